//! The custom store's background task: waits for the leader role, then runs the jobs and watches the breakers.

use std::rc::{Rc, Weak};

use futures_util::FutureExt;
use futures_util::future::{join, join3, select};

use super::poller::run_round;
use super::state::store_poller;
use crate::base::Instant;
use crate::custom_store::state::Job;
use crate::runtime::breakers::Operation;
use crate::runtime::core::Core;
use crate::runtime::election::lead;

/// The shortest sleep, and the longest, in milliseconds.
const SHORTEST: f64 = 10.0;
const LONGEST: f64 = 60_000.0;

/// Runs while a broker is open. It does not keep the database open.
pub(super) async fn run(core: Weak<Core>) {
    loop {
        let Some(this) = core.upgrade() else { return };
        if !this.is_open() {
            store_poller(&this).is_running.set(false);
            return;
        }
        if !store_poller(&this).role.is_held() {
            let woken = store_poller(&this).wake.listen();
            let role = Rc::clone(&store_poller(&this).role);
            lead(this, role, woken).await;
            continue;
        }
        drop(this);
        let jobs = join3(run_job(&core, Job::Forward), run_job(&core, Job::Clean), run_job(&core, Job::Fetch));
        join(jobs, watch_breakers(&core)).await;
    }
}

/// Runs rounds of a job while this context leads.
async fn run_job(core: &Weak<Core>, job: Job) {
    loop {
        let Some(this) = core.upgrade().filter(|this| this.is_open() && store_poller(this).role.is_held()) else {
            return;
        };
        let poller = store_poller(&this);
        let state = poller.state(job);
        let woken = state.wake.listen();
        let round = run_round(&this, job, state.is_eager.take()).await;
        if !this.is_open() || !store_poller(&this).role.is_held() || state.is_wanted.get() {
            // After a close, the check at the top ends the loop.
            continue;
        }
        let wait = round.again.map_or(LONGEST, |at| (at - this.host.clock.now()).clamp(SHORTEST, LONGEST));
        let sleep = this.host.timer.sleep(wait);
        drop(this);
        select(sleep, woken).await;
    }
}

/// Trips each breaker when its time is up, even if nothing is being tried.
async fn watch_breakers(core: &Weak<Core>) {
    loop {
        let Some(this) = core.upgrade().filter(|this| this.is_open() && store_poller(this).role.is_held()) else {
            return;
        };
        let woken = store_poller(&this).wake.listen();
        let sleep = match trip(&this) {
            Some(at) => this.host.timer.sleep((at - this.host.clock.now()).clamp(SHORTEST, LONGEST)),
            None => std::future::pending().boxed_local(),
        };
        drop(this);
        select(sleep, woken).await;
    }
}

/// Reports the breakers that have failed for long enough. Returns when the next one would trip.
fn trip(core: &Rc<Core>) -> Option<Instant> {
    let mut next: Option<Instant> = None;
    for operation in Operation::ALL {
        let at = store_poller(core).breakers.trigger_if_due(core, operation);
        next = [next, at].into_iter().flatten().reduce(f64::min);
    }
    next
}
