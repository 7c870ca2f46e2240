//! Runs one round of a custom store's job, and pauses the job after a failure.

use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::{Either, join3, select};

use super::calls::ask;
use super::clean::clean;
use super::fetch::fetch_all;
use super::forwarder::forward;
use super::round::{Round, again_at, back_off, pause};
use super::state::store_poller;
use crate::base::{BreakerState, Error, ErrorCode, Instant, doubled};
use crate::custom_store::state::{Job, State};
use crate::model::{DelayedMessageStore, Notification};
use crate::runtime::breakers::Operation;
use crate::runtime::core::Core;

/// The first and the longest wait for a due message that another instance holds, in milliseconds.
const FIRST_HELD_WAIT: f64 = 10.0;
const LONGEST_HELD_WAIT: f64 = 1_000.0;
/// How long [`poll_store`] waits for the forward and clean jobs, in milliseconds of real time.
const DETACH_AFTER: f64 = 5_000.0;

/// Runs one round of each job, and ignores pauses and back-offs. A forward or clean round that hangs goes on in the
/// background after [`DETACH_AFTER`].
pub(crate) async fn poll_store(core: &Rc<Core>) -> (u64, Option<Error>) {
    let (forwarded, cleaned, fetched) =
        join3(run_detached(core, Job::Forward), run_detached(core, Job::Clean), run_round(core, Job::Fetch, true))
            .await;
    // A forwarded message may be due already.
    let more = if forwarded.moved > 0 { run_round(core, Job::Fetch, true).await } else { Round::default() };
    let problem = forwarded.problem.or(cleaned.problem).or(fetched.problem).or(more.problem);
    (fetched.moved + more.moved, problem)
}

/// Runs a round in its own task, which goes on if the wait for it times out.
async fn run_detached(core: &Rc<Core>, job: Job) -> Round {
    let (sender, round) = oneshot::channel();
    let own = Rc::clone(core);
    (core.host.spawn)(async move { _ = sender.send(run_round(&own, job, true).await) }.boxed_local());
    match select(round, core.host.pulse.timer.sleep(DETACH_AFTER)).await {
        Either::Left((Ok(round), _)) => round,
        _ => Round::default(),
    }
}

/// Runs one round of a job, after any round that is already running.
pub(crate) async fn run_round(core: &Rc<Core>, job: Job, eager: bool) -> Round {
    let Some(store) = core.host.delayed_store.clone() else { return Round::default() };
    let poller = store_poller(core);
    let state = poller.state(job);
    loop {
        let running = state.waiters.borrow_mut().as_mut().map(|waiting| {
            let (sender, receiver) = oneshot::channel();
            waiting.push(sender);
            receiver
        });
        let Some(running) = running else { break };
        // However that round ended, check again.
        let _ = running.await;
    }
    state.waiters.replace(Some(Vec::new()));
    let running_round = RunningRound(state);
    state.is_wanted.set(false);
    let now = core.host.clock.now();
    let until = state.paused_until.get();
    let mut round = Round::default();
    // A pause longer than the maximum means that the clock was set back.
    if !eager && until > now && until <= now + job.longest_pause() {
        round.again = Some(until);
        return round;
    }
    let pause = match job {
        Job::Forward => {
            let forwarded = forward(core, &store, eager).await;
            round.moved = forwarded.stored;
            match forwarded.again {
                Ok(again) => {
                    round.again = again;
                    None
                }
                Err(pause) => {
                    round.problem = pause.error;
                    Some(pause.wait)
                }
            }
        }
        Job::Clean => match clean(core, &store).await {
            Ok(again) => {
                round.again = again;
                None
            }
            Err(error) => {
                let wait = back_off(core, state.failures.get());
                round.problem = Some(error);
                Some(wait)
            }
        },
        Job::Fetch => fetch_due(core, &store, &mut round).await,
    };
    let is_closed = round.problem.as_ref().is_some_and(|problem| problem.code() == ErrorCode::Closed);
    round.problem = round.problem.filter(|_| !is_closed);
    match pause.filter(|_| !is_closed) {
        Some(pause) => {
            let until = core.host.clock.now() + pause;
            state.paused_until.set(until);
            state.failures.set(state.failures.get() + 1);
            again_at(&mut round.again, until);
        }
        None => {
            state.paused_until.set(0.0);
            state.failures.set(0);
        }
    }
    drop(running_round);
    round
}

/// Dispatches what is due and asks the store for the next due time. Returns the pause after a failure.
async fn fetch_due(core: &Rc<Core>, store: &Rc<dyn DelayedMessageStore>, round: &mut Round) -> Option<f64> {
    let failed = |round: &mut Round, error: Error| {
        let is_closed = error.code() == ErrorCode::Closed;
        let wait = if is_closed { None } else { Some(pause(core, Operation::Fetch, &error)) };
        round.problem = round.problem.take().or(Some(error));
        wait
    };
    match fetch_all(core, store, round).await {
        Ok(None) => {}
        Ok(pause) => return pause,
        Err(error) => return failed(round, error),
    }
    match ask(core, "next", store.next()).await {
        Ok(next) => {
            let poller = &store_poller(core);
            if poller.breakers.fetch.state() != BreakerState::Disarmed || poller.listing.is_reported.get() {
                // The store is back, so live lists can be completed.
                core.announce(&Notification { delayed: true, ..Notification::default() });
            }
            poller.breakers.fetch.success();
            if let Some(next) = next {
                again_at(&mut round.again, look_again(core, next));
            }
            None
        }
        Err(error) => failed(round, error),
    }
}

/// On drop, wakes the callers that await the end of the round.
struct RunningRound<'a>(&'a State);

impl Drop for RunningRound<'_> {
    fn drop(&mut self) {
        let waiting = self.0.waiters.take();
        for waiter in waiting.into_iter().flatten() {
            _ = waiter.send(());
        }
    }
}

/// When to fetch again. A due message that could not be fetched is held by another instance, so the polling slows down.
fn look_again(core: &Core, next: Instant) -> Instant {
    let now = core.host.clock.now();
    if next > now {
        store_poller(core).passed.set(0);
        return next;
    }
    let passed = store_poller(core).passed.get();
    store_poller(core).passed.set(passed + 1);
    now + doubled(FIRST_HELD_WAIT, passed, LONGEST_HELD_WAIT)
}
