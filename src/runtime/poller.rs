//! The poller: sleeps until the earliest due time, then commits `Verb::Poll`.
//!
//! Every context with an open broker has one, without a leader: the storage transaction that deletes a due row does its
//! work. A poller knows only the earliest due time. It reads that at open and in each poll, and notifications move it
//! earlier. It also rereads it about once a minute, because a tab may close between its commit and its notification.

use std::cell::Cell;
use std::rc::{Rc, Weak};

use futures_util::FutureExt;
use futures_util::future::{Either, LocalBoxFuture, select};

use crate::base::{BLUR, BreakerState, Error, ErrorCode, Instant, Notifier, Result};
use crate::model::NEVER;
use crate::model::Services;
use crate::model::delayed::all_messages;
use crate::rules::clock_skew::{self, Scan};
use crate::runtime::breakers::{Breakers, Operation};
use crate::runtime::core::Core;
use crate::store::{Bound, Direction, Key, Mode, Range, StoreName, Tx, transact};
use crate::verbs::{Answer, Poll, Polled, Verb, Which};
use crate::work::Purpose;

/// The shortest sleep, in milliseconds. Whatever is due by then is done together.
const SHORTEST: f64 = 10.0;
/// The longest sleep. It bounds how long a changed clock or a missed notification goes unnoticed.
const LONGEST: f64 = 60_000.0;
/// The sleep when nothing is scheduled.
pub(crate) const IDLE: f64 = 50_000.0;
/// The most due rows in one storage transaction.
const ROWS: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct Poller {
    /// When the earliest row is due, as far as is known.
    next: Cell<Option<Instant>>,
    is_running: Cell<bool>,
    /// The last reading of the clock.
    seen: Cell<Instant>,
    /// The clock has gone back, and the stored waits have not been checked since.
    was_set_back: Cell<bool>,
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

    /// Does one batch of what is due. Falls back to single rows if one row fails the batch.
    pub(crate) async fn poll(self: &Rc<Self>) -> Result<Polled> {
        let mut repaired = None;
        loop {
            match self.poll_all().await {
                // If the repair fails, as on a full disk, the other rows still go on.
                Err(error) if self.repair(&error, &mut repaired).await.unwrap_or(false) => {}
                Err(error) if is_row_error(&error) => return self.poll_singly().await,
                polled => return polled,
            }
        }
    }

    /// After the clock was set back, this shortens the waits instead, a page at a time. Only the last page records that it is
    /// done, so another context starts over if this one dies.
    async fn poll_all(self: &Rc<Self>) -> Result<Polled> {
        self.poller.observe(self.host.clock.now());
        let mut polled = if self.poller.was_set_back.take() {
            Polled { waits: Some(Scan::default()), ..Polled::default() }
        } else {
            self.poll_some(Which::All, ROWS).await?
        };
        if polled.waits.is_some() {
            self.reset_backoffs().await?;
            self.reset_backoffs_of(Some(Services::AllBut(Vec::new()))).await?;
        }
        while let Some(scan) = polled.waits.take() {
            polled = self.commit_poll(Verb::ShortenWaits(scan)).await?;
        }
        Ok(polled)
    }

    /// Whether `next` was due when a poll began and still is. Without the second test, a clock that was set back would
    /// make the caller spin.
    pub(crate) fn is_still_due(&self, next: Option<Instant>, began: Instant) -> bool {
        next.is_some_and(|next| next <= began && next <= self.host.clock.now())
    }

    /// Polls row by row, so that a row that is corrupt or exceeds the quota does not hold up the others.
    async fn poll_singly(self: &Rc<Self>) -> Result<Polled> {
        let now = self.host.clock.now();
        let mut all = self.poll_delayed(now).await?;
        let delayed = all.next.take();
        let mut range = Range::all();
        loop {
            match self.poll_some(Which::Due(range.clone()), 1).await {
                Ok(polled) => {
                    all.moved += polled.moved;
                    all.next = polled.next;
                }
                Err(error) if is_row_error(&error) => {
                    let keys =
                        transact::<Vec<Key>, Error>(&*self.host.store, &[StoreName::Due], Mode::ReadOnly, async |tx| {
                            tx.get_keys(StoreName::Due, &range, Some(2)).await
                        });
                    let mut keys = keys.await?.into_iter();
                    let Some(left) = keys.next() else { return Err(error) };
                    range.lower = Bound::Excluding(left);
                    all.next = keys.next().and_then(|key| key.to_value().item(0).number());
                    all.problem = Some(error);
                }
                Err(error) => return Err(error),
            }
            if !self.is_still_due(all.next, now) {
                break;
            }
        }
        all.next = [all.next, delayed].into_iter().flatten().reduce(f64::min);
        Ok(all)
    }

    /// Dispatches as many delayed messages as fit, before any lifetime that has ended meanwhile. A message that a
    /// corrupt record keeps from being sent goes to the error queue.
    async fn poll_delayed(self: &Rc<Self>, now: Instant) -> Result<Polled> {
        let mut all = Polled::default();
        let mut attempts = vec![(Which::Delayed(None), 1), (Which::Delayed(None), ROWS)];
        while let Some((which, rows)) = attempts.pop() {
            match self.poll_some(which.clone(), rows).await {
                Ok(polled) => {
                    all.moved += polled.moved;
                    all.next = polled.next;
                    if !self.is_still_due(polled.next, now) {
                        break;
                    }
                    attempts = vec![(Which::Delayed(None), 1), (Which::Delayed(None), ROWS)];
                }
                Err(error) if is_row_error(&error) => {
                    let may_refuse = rows == 1 && error.is_corrupt() && matches!(which, Which::Delayed(None));
                    attempts.extend(may_refuse.then(|| (Which::Delayed(Some(error.clone())), 1)));
                    all.problem = Some(error);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(all)
    }

    /// Rereads the earliest due time, in case a notification was missed.
    async fn look_up_next(self: &Rc<Self>) {
        let now = self.host.clock.now();
        let first =
            transact::<_, Error>(&*self.host.store, &FIRST_DUE, Mode::ReadOnly, async |tx| first_due(tx, now).await);
        // A failed read is repeated after the next sleep. Only polls report errors.
        let Ok((due, stamp)) = first.await else { return };
        self.stamp_ages.note(stamp, &*self.host.clock);
        if let Some(at) = due {
            self.poll_by(at);
        }
    }

    async fn poll_some(self: &Rc<Self>, which: Which, rows: usize) -> Result<Polled> {
        self.commit_poll(Verb::Poll(Poll { which, rows })).await
    }

    async fn commit_poll(self: &Rc<Self>, poll: Verb) -> Result<Polled> {
        // Expiry may ask for the lock of a group, to learn whether a handler is running.
        let locking = self.locking();
        match self.commit(Rc::new(poll), Purpose::Commit, locking.call, None, None).await? {
            Answer::Polled(polled) => Ok(polled),
            _ => Err(crate::runtime::call::unexpected()),
        }
    }
}

/// The object stores that [`first_due`] reads.
const FIRST_DUE: [StoreName; 3] = [StoreName::Meta, StoreName::Due, StoreName::Delayed];

/// The earliest time at which a due row, a delayed message or a clock that was set back needs a poll. Also returns the
/// next stamp.
pub(crate) async fn first_due(tx: &Tx, now: Instant) -> Result<(Option<Instant>, u64)> {
    let mut due = tx.get_keys(StoreName::Due, &Range::all(), Some(1)).await?;
    due.extend(tx.get_keys(StoreName::Delayed, &all_messages(), Some(1)).await?);
    let due = due.iter().filter_map(|key| key.to_value().item(0).number());
    let (set_back, stamp) = clock_skew::next(tx, now).await?;
    Ok((due.chain(set_back).reduce(f64::min), stamp))
}

/// Whether a single row may have caused the error, so that the others can go on.
fn is_row_error(error: &Error) -> bool {
    error.is_corrupt() || error.code() == ErrorCode::QuotaExceeded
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
        first_due(tx, core.host.clock.now()).await?;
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

/// Runs while a broker is open and the page is not suspended. It does not keep the database open.
async fn run(core: Weak<Core>) {
    let (mut pause, mut is_more) = (0.0, false);
    loop {
        let Some(this) = core.upgrade() else { return };
        let now = this.host.clock.now();
        if !this.is_open() {
            this.poller.is_running.set(false);
            return;
        }
        this.poller.observe(now);
        let next = this.poller.next.get();
        if !std::mem::take(&mut is_more) {
            let woken = select(this.poller.wake.listen(), watch_store_breaker(&this));
            let sleep = match next {
                Some(_) if pause > 0.0 => this.host.timer.sleep(pause),
                Some(next) => this.host.timer.sleep((next - now).clamp(SHORTEST, LONGEST)),
                // Real time, because a test's clock stands still while nothing is due.
                None => this.host.pulse.timer.sleep(IDLE),
            };
            drop(this);
            let was_woken = matches!(select(sleep, woken).await, Either::Right(_));
            // A hidden page's timers are late. Restarting the shortest sleep at every wake would starve due work.
            let was_shortest = pause == 0.0 && next.is_some_and(|next| next <= now);
            let is_late = was_shortest && core.upgrade().is_some_and(|this| this.host.clock.now() > now + SHORTEST);
            if was_woken && !is_late {
                continue;
            }
        }

        let Some(this) = core.upgrade() else { return };
        if !this.is_open() {
            continue;
        }
        let Some(next) = next.filter(|next| *next <= this.host.clock.now()) else {
            this.look_up_next().await;
            continue;
        };
        // The poll reads what was committed before now, and notifications report the rest.
        this.poller.next.set(None);
        match this.poll().await {
            Ok(polled) => {
                // A transmission's retry may be due, even if another context took its row and the notification was lost.
                this.transmit_by();
                pause = 0.0;
                // Skip the sleep between two productive polls: on a hidden page it may last a minute.
                is_more = polled.moved > 0 && polled.next.is_some_and(|next| next <= this.host.clock.now());
                if let Some(next) = polled.next {
                    this.poll_by(next);
                }
                match polled.problem {
                    // The other rows go on meanwhile.
                    Some(problem) => {
                        let again = report_failure(&this, &problem).await;
                        this.poll_by(this.host.clock.now() + again);
                    }
                    None => {
                        this.poller.breakers.fetch.success();
                        this.poller.breakers.dispatch.success();
                    }
                }
            }
            // There is no caller to fail, so try again.
            Err(error) => {
                pause = report_failure(&this, &error).await;
                this.poll_by(next);
            }
        }
    }
}
