//! The poller: sleeps until the earliest due time, then [polls](super::poll), which dispatches delayed messages and fires timers.
//!
//! Every context with an open broker has one, without a leader: the storage transaction that deletes a due row does its
//! work. A poller knows only the earliest due time. It reads that at open and in each poll, and notifications move it
//! earlier. It also rereads it about once a minute, because a tab may close between its commit and its notification.
//!
//! [`run`] is the loop. The last poll sets the [`Pace`], the pace chooses a [`Sleep`], and the end of that sleep chooses
//! the next [`Step`].

use std::cell::Cell;
use std::rc::{Rc, Weak};

use futures_util::FutureExt;
use futures_util::future::{Either, LocalBoxFuture, select};

use crate::base::{BLUR, BreakerState, Clock, Error, ErrorCode, Instant, Notifier, Result};
use crate::model::NEVER;
use crate::model::delayed::all_messages;
use crate::rules::clock_skew;
use crate::runtime::breakers::{Breakers, Operation};
use crate::runtime::core::Core;
use crate::store::{Direction, Mode, Range, StoreName, Tx, transact};
use crate::verbs::Polled;

/// The shortest sleep, in milliseconds. Whatever is due by then is done together.
const SHORTEST: f64 = 10.0;
/// The longest sleep. It bounds how long a changed clock or a missed notification goes unnoticed.
const LONGEST: f64 = 60_000.0;
/// The sleep when nothing is scheduled.
pub const IDLE: f64 = 50_000.0;

#[derive(Debug, Default)]
pub(crate) struct Poller {
    /// When the earliest row is due, as far as is known.
    next: Cell<Option<Instant>>,
    is_running: Cell<bool>,
    /// The last reading of the clock.
    seen: Cell<Instant>,
    /// The clock has gone back, and the stored waits have not been checked since.
    pub(super) was_set_back: Cell<bool>,
    /// Wakes the poller when `next` has changed.
    pub(crate) wake: Notifier,
    pub(crate) breakers: Breakers,
    /// The application has given the dispatch breaker a time. Otherwise the fetch breaker covers the dispatch too.
    pub(crate) has_dispatch_time: Cell<bool>,
    /// Storing has failed again since its breaker was armed. A single failure is only its caller's concern.
    store_keeps_failing: Cell<bool>,
}

impl Poller {
    /// Records a reading of the clock. If that was set back, a poll is due now.
    pub(crate) fn observe(&self, now: Instant) {
        if now < self.seen.replace(now) - BLUR {
            self.was_set_back.set(true);
            self.next.set(Some(now));
            self.wake.notify();
        }
    }
}

impl Core {
    /// Makes the poller run at `at` or earlier.
    pub(crate) fn poll_by(self: &Rc<Self>, at: Instant) {
        let poller = &self.poller;
        // The due row of a hold never fires.
        if poller.next.get().unwrap_or(NEVER) <= at {
            return;
        }
        poller.next.set(Some(at));
        poller.wake.notify();
        self.keep_polling();
    }

    /// Starts the poller unless it is running.
    pub(crate) fn keep_polling(self: &Rc<Self>) {
        if self.is_open() && !self.poller.is_running.replace(true) {
            (self.host.spawn)(run(Rc::downgrade(self)).boxed_local());
        }
    }

    /// Counts a failed commit of a delayed message, unless the storage is not the cause.
    pub(super) fn storing_failed(self: &Rc<Self>, error: &Error) {
        if error.code() == ErrorCode::Closed || !(error.is_storage() || error.code() == ErrorCode::QuotaExceeded) {
            return;
        }
        let is_repeated = self.poller.breakers.store.state() != BreakerState::Disarmed;
        let was_repeated = self.poller.store_keeps_failing.replace(is_repeated);
        self.poller.breakers.failure(self, Operation::Store, error);
        if is_repeated && !was_repeated {
            // `watch_store_breaker` has a deadline now.
            self.poller.wake.notify();
        }
    }

    /// Rereads the earliest due time, in case a notification was missed.
    async fn look_up_next(self: &Rc<Self>) {
        let clock = &*self.host.clock;
        let first =
            transact::<_, Error>(&*self.host.store, &FIRST_DUE, Mode::ReadOnly, async |tx| first_due(tx, clock).await);
        // A failed read is repeated after the next sleep. Only polls report errors.
        let Ok((due, stamp)) = first.await else { return };
        self.stamp_ages.note(stamp, &*self.host.clock);
        if let Some(at) = due {
            self.poll_by(at);
        }
    }
}

/// Runs while a broker is open and the page is not suspended.
async fn run(weak: Weak<Core>) {
    let mut pace = Pace::WhenDue;
    while let Some(core) = weak.upgrade() {
        if !core.is_open() {
            core.poller.is_running.set(false);
            return;
        }
        let now = core.host.clock.now();
        core.poller.observe(now);
        let due = core.poller.next.get();
        let sleep = pace.next_sleep(due, now);
        let sleeping = sleep.begin(&core);
        // A sleeping poller must not keep the database open.
        drop(core);
        let waking = sleeping.await;

        let Some(core) = weak.upgrade() else { return };
        match Step::after(&core, sleep, waking, due) {
            Step::StartOver => {}
            Step::LookUp => core.look_up_next().await,
            Step::Poll { due } => pace = poll_and_report(&core, due).await,
        }
    }
}

/// How soon the next poll follows, given what the last one has found.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Pace {
    /// It has caught up, or has moved no message.
    WhenDue,
    /// It has moved messages, and more are due. Even the shortest sleep may last a minute on a hidden page.
    AtOnce,
    /// It has failed. This pace lasts until a poll succeeds.
    BackOff { pause: f64 },
}

impl Pace {
    fn after(polled: &Polled, now: Instant) -> Self {
        let has_backlog = polled.moved > 0 && polled.next.is_some_and(|next| next <= now);
        if has_backlog { Self::AtOnce } else { Self::WhenDue }
    }

    /// Chooses the sleep for the earliest due time. [`Self::AtOnce`] skips only one sleep, so the poller can't spin.
    fn next_sleep(&mut self, due: Option<Instant>, now: Instant) -> Sleep {
        match (*self, due) {
            (Self::AtOnce, _) => {
                *self = Self::WhenDue;
                Sleep::Skipped
            }
            (_, None) => Sleep::Idle,
            (Self::BackOff { pause }, Some(_)) => Sleep::For(pause),
            (Self::WhenDue, Some(due)) if due <= now => Sleep::Shortest { until: now + SHORTEST },
            (Self::WhenDue, Some(due)) => Sleep::For((due - now).clamp(SHORTEST, LONGEST)),
        }
    }
}

/// The wait before a step.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Sleep {
    /// The last poll has left a backlog.
    Skipped,
    /// Work is due already.
    Shortest { until: Instant },
    /// The milliseconds until the due time, or of a back-off.
    For(f64),
    /// Nothing is scheduled.
    Idle,
}

/// What has ended a sleep.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Waking {
    /// Its time is over.
    Elapsed,
    /// The poller was woken, or the store breaker needs a check.
    Interrupted,
}

impl Sleep {
    /// Starts the timers. The future does not hold `core`.
    fn begin(self, core: &Rc<Core>) -> LocalBoxFuture<'static, Waking> {
        let (timer, length) = match self {
            Self::Skipped => return std::future::ready(Waking::Elapsed).boxed_local(),
            Self::Shortest { .. } => (&core.host.timer, SHORTEST),
            Self::For(length) => (&core.host.timer, length),
            // Real time, because a test's clock stands still while nothing is due.
            Self::Idle => (&core.host.pulse.timer, IDLE),
        };
        let interruption = select(core.poller.wake.listen(), watch_store_breaker(core));
        let waking = select(timer.sleep(length), interruption).map(|first| match first {
            Either::Left(_) => Waking::Elapsed,
            Either::Right(_) => Waking::Interrupted,
        });
        waking.boxed_local()
    }

    /// A hidden page's timers are late. Restarting the shortest sleep at every interruption would starve due work.
    fn is_overdue(self, now: Instant) -> bool {
        matches!(self, Self::Shortest { until } if now > until)
    }
}

/// What the poller does after a sleep.
enum Step {
    /// The due time may have changed, or the broker is no longer open.
    StartOver,
    /// Nothing is known to be due, but a notification may have been missed.
    LookUp,
    /// This due time has come.
    Poll { due: Instant },
}

impl Step {
    /// `due` is the earliest due time that was known before the sleep.
    fn after(core: &Core, sleep: Sleep, waking: Waking, due: Option<Instant>) -> Self {
        let now = core.host.clock.now();
        let is_cut_short = waking == Waking::Interrupted && !sleep.is_overdue(now);
        match due {
            _ if is_cut_short || !core.is_open() => Self::StartOver,
            Some(due) if due <= now => Self::Poll { due },
            _ => Self::LookUp,
        }
    }
}

/// Polls, reports the result to the breakers, and schedules the next poll.
async fn poll_and_report(core: &Rc<Core>, due: Instant) -> Pace {
    // The poll reads what was committed before now, and notifications report the rest.
    core.poller.next.set(None);
    let polled = match core.poll().await {
        Ok(polled) => polled,
        // There is no caller to fail, so try again.
        Err(error) => {
            let pause = report_failure(core, &error).await;
            core.poll_by(due);
            return Pace::BackOff { pause };
        }
    };
    // A transmission's retry may be due, even if another context took its row and the notification was lost.
    core.transmit_by();
    let pace = Pace::after(&polled, core.host.clock.now());
    if let Some(next) = polled.next {
        core.poll_by(next);
    }
    if let Some(problem) = &polled.problem {
        // Only the skipped row waits for the pause. The others go on meanwhile.
        let pause = report_failure(core, problem).await;
        core.poll_by(core.host.clock.now() + pause);
    } else {
        core.poller.breakers.fetch.success();
        core.poller.breakers.dispatch.success();
    }
    pace
}

/// The object stores that [`first_due`] reads.
const FIRST_DUE: [StoreName; 3] = [StoreName::Meta, StoreName::Due, StoreName::Delayed];

/// The earliest time at which a due row, a delayed message or a clock that was set back needs a poll. Also returns the
/// next stamp.
pub(crate) async fn first_due(tx: &Tx, clock: &dyn Clock) -> Result<(Option<Instant>, u64)> {
    let mut due = tx.get_keys(StoreName::Due, &Range::all(), Some(1)).await?;
    due.extend(tx.get_keys(StoreName::Delayed, &all_messages(), Some(1)).await?);
    let due = due.iter().filter_map(|key| key.to_value().item(0).number());
    let (set_back, stamp) = clock_skew::next(tx, clock).await?;
    Ok((due.chain(set_back).reduce(f64::min), stamp))
}

/// Records a failed poll. Returns the pause before the next one, which comes by the time that the breaker triggers.
async fn report_failure(core: &Rc<Core>, error: &Error) -> f64 {
    let breakers = &core.poller.breakers;
    let has_dispatch_time = core.poller.has_dispatch_time.get() || core.host.delayed.has_own_dispatch_time();
    let operation = if has_dispatch_time && can_fetch(core).await {
        breakers.fetch.success();
        Operation::Dispatch
    } else {
        Operation::Fetch
    };
    let pause = breakers.failure(core, operation, error);
    match breakers.trigger_if_due(core, operation) {
        Some(at) => (at - core.host.clock.now()).max(SHORTEST).min(pause),
        None => pause,
    }
}

/// A poll fetches and dispatches in one storage transaction. Repeating only a read shows which of the two fails.
async fn can_fetch(core: &Core) -> bool {
    let read = transact::<_, Error>(&*core.host.store, &FIRST_DUE, Mode::ReadOnly, async |tx| {
        first_due(tx, &*core.host.clock).await?;
        tx.get_range(StoreName::Delayed, &all_messages(), Some(1), Direction::Forward).await
    });
    read.await.is_ok()
}

/// Triggers the store breaker on time, because no task repeats a failed call. Resolves when it should be called again.
fn watch_store_breaker(core: &Rc<Core>) -> LocalBoxFuture<'static, ()> {
    if core.poller.store_keeps_failing.get()
        && let Some(at) = core.poller.breakers.trigger_if_due(core, Operation::Store)
    {
        return core.host.timer.sleep((at - core.host.clock.now()).clamp(SHORTEST, LONGEST));
    }
    std::future::pending().boxed_local()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Instant = 1_000.0;

    #[test]
    fn a_backlog_skips_only_one_sleep() {
        let mut pace = Pace::after(&Polled { moved: 1, next: Some(NOW), ..Polled::default() }, NOW);
        assert_eq!(pace.next_sleep(Some(NOW), NOW), Sleep::Skipped);
        assert_eq!(pace.next_sleep(Some(NOW), NOW), Sleep::Shortest { until: NOW + SHORTEST });
    }

    #[test]
    fn a_back_off_outlasts_an_interrupted_sleep_and_is_never_overdue() {
        let mut pace = Pace::BackOff { pause: 500.0 };
        let first = pace.next_sleep(Some(NOW), NOW);
        assert_eq!([first, pace.next_sleep(Some(NOW), NOW)], [Sleep::For(500.0); 2]);
        assert!(!first.is_overdue(NOW + LONGEST));
    }
}
