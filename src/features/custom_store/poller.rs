//! The poller of a store of the application's own: pumps, fetches what is due, dispatches it, has it removed, and sleeps until the next is due.

use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::{Either, join3, select};

use super::calls::ask;
use super::clean::clean;
use super::fetch::fetch_all;
use super::forwarder::forward;
use super::leader::run;
use crate::base::{CircuitBreaker, Error, ErrorCode, Instant};
use crate::model::DelayedMessageStore;
use crate::runtime::core::Core;
use crate::runtime::store_poller::{Job, State};

/// The shortest sleep, and the longest, in milliseconds.
const SHORTEST: f64 = 10.0;
const LONGEST: f64 = 60_000.0;
/// For so many milliseconds of real time whoever asks for a poll waits for what is not delivering.
const PATIENCE: f64 = 5_000.0;
/// The first wait after a failure.
const FIRST: f64 = 1_000.0;

/// The earlier of two times.
pub(crate) fn again_at(again: &mut Option<Instant>, at: Instant) {
    *again = Some(again.map_or(at, |again| again.min(at)));
}

/// What a round has done.
#[derive(Debug, Default)]
pub(crate) struct Round {
    pub(crate) moved: u64,
    /// When something is to be done again.
    pub(crate) again: Option<Instant>,
    pub(crate) problem: Option<Error>,
}

/// The wait after so many failures of one message: 1 s, doubling to 60 s, and not the same for all.
pub(crate) fn back_off(core: &Core, failures: u64) -> f64 {
    let doubled = crate::model::record::float(1 << failures.min(6));
    let chance = core.host.ids.uuid().as_bytes().last().copied().map_or(0.0, f64::from) / 256.0;
    (FIRST * doubled).min(LONGEST) * (1.0 - chance / 4.0)
}

/// A failure: tells it, if it is time to, and gives the pause before it is tried again.
pub(crate) fn pause(core: &Rc<Core>, breaker: &CircuitBreaker, length: f64, source: &str, error: &Error) -> f64 {
    let failing = breaker.failure(core.host.clock.now(), length);
    breaker.keep(error.clone());
    // Whoever watches the breakers has something to wait for.
    core.stored.wake.notify();
    if failing.should_report && core.is_open() {
        core.warn(source, error.into());
    }
    failing.pause
}

/// Sees to it that there is a poller, if there is a store of the application's own.
pub(crate) fn keep_polling_store(core: &Rc<Core>) {
    if core.is_open() && core.host.delayed_store.is_some() {
        core.stored.calls.open();
        if !core.stored.is_running.replace(true) {
            (core.host.spawn)(run(Rc::downgrade(core)).boxed_local());
        }
    }
}

/// One round of each chore, after those that run. `eager`: what has failed is not waited for. A store that hangs over what it is given is not waited
/// for until it has taken too long: that goes on by itself.
pub(crate) async fn poll_store(core: &Rc<Core>, eager: bool) -> Round {
    if core.host.delayed_store.is_none() {
        return Round::default();
    }
    let (forwarded, cleaned, fetched) = join3(
        do_beside(core, Job::Forward, eager),
        do_beside(core, Job::Clean, eager),
        run_round(core, Job::Fetch, eager),
    )
    .await;
    // What was pumped is perhaps due.
    let more = if forwarded.moved > 0 { run_round(core, Job::Fetch, eager).await } else { Round::default() };
    let problem = forwarded.problem.or(cleaned.problem).or(fetched.problem).or(more.problem);
    Round { moved: fetched.moved + more.moved, again: more.again, problem }
}

/// A round that goes on when nobody waits for it any more.
async fn do_beside(core: &Rc<Core>, job: Job, eager: bool) -> Round {
    let (sender, round) = oneshot::channel();
    let own = Rc::clone(core);
    (core.host.spawn)(async move { _ = sender.send(run_round(&own, job, eager).await) }.boxed_local());
    match select(round, core.host.pulse.timer.sleep(PATIENCE)).await {
        Either::Left((Ok(round), _)) => round,
        _ => Round::default(),
    }
}

/// One round of a chore, after the one that runs, if one does.
pub(crate) async fn run_round(core: &Rc<Core>, job: Job, eager: bool) -> Round {
    let Some(store) = core.host.delayed_store.clone() else { return Round::default() };
    let state = core.stored.state(job);
    loop {
        let running = state.waiters.borrow_mut().as_mut().map(|waiting| {
            let (sender, receiver) = oneshot::channel();
            waiting.push(sender);
            receiver
        });
        let Some(running) = running else { break };
        // However it ended: this one looks for itself.
        let _ = running.await;
    }
    state.waiters.replace(Some(Vec::new()));
    let running_round = RunningRound(state);
    state.is_wanted.set(false);
    let now = core.host.clock.now();
    let until = state.paused_until.get();
    let mut round = Round::default();
    // A pause further ahead than it can be: the clock was set back.
    if !eager && until > now && until <= now + job.longest_pause() {
        round.again = Some(until);
        return round;
    }
    let pause = match job {
        Job::Forward => match forward(core, &store, eager, &mut round.moved).await {
            Ok(again) => {
                round.again = again;
                None
            }
            Err(pause) => {
                round.problem = pause.error;
                Some(pause.wait)
            }
        },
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

/// Dispatches what is due, and finds out what is next. Gives the pause after a failure.
async fn fetch_due(core: &Rc<Core>, store: &Rc<dyn DelayedMessageStore>, round: &mut Round) -> Option<f64> {
    let failed = |round: &mut Round, error: Error| {
        let is_closed = error.code() == ErrorCode::Closed;
        let wait =
            (!is_closed).then(|| pause(core, &core.stored.fetch, core.host.delayed.fetch_breaker, "fetch", &error));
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
            core.stored.fetch.success();
            next.into_iter().for_each(|next| again_at(&mut round.again, look_again(core, next)));
            None
        }
        Err(error) => failed(round, error),
    }
}

/// The round that runs; whoever waits for it is told of its end.
struct RunningRound<'a>(&'a State);

impl Drop for RunningRound<'_> {
    fn drop(&mut self) {
        let waiting = self.0.waiters.take();
        waiting.into_iter().flatten().for_each(|waiter| _ = waiter.send(()));
    }
}

/// What is due and could not be had is held by another instance: it is looked at less and less often.
fn look_again(core: &Core, next: Instant) -> Instant {
    let now = core.host.clock.now();
    if next > now {
        core.stored.passed.set(0);
        return next;
    }
    let passed = core.stored.passed.get();
    core.stored.passed.set(passed + 1);
    now + (SHORTEST * crate::model::record::float(1 << passed.min(7))).min(FIRST)
}
