//! [`Activation`]: starts readers while there is work, up to `max_readers`.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::select;

use super::backlog::Backlog;
use super::backoff::Backoffs;
use super::busy::is_busy;
use super::pace::Pace;
use super::phase::{Activity, Event, Phase, State};
use super::{Handler, Settings, SharedBroker};
use crate::base::{Error, ErrorCode, Notifier, Result, doubled};
use crate::model::{Notification, Thrown};
use crate::runtime::core::Observer;
use crate::runtime::lookahead::Lookahead;
use crate::runtime::skipper::Skipper;
use crate::verbs::ReceiveOptions;

/// A queue that is off is checked this often, because a notification can be lost. All times are in milliseconds.
const RECHECK: f64 = 15_000.0;
const FIRST_PAUSE: f64 = 1_000.0;
const LONGEST_PAUSE: f64 = 60_000.0;
const THROTTLE: f64 = 250.0;
/// A timer does not count the time for which the device has slept, so the clock is read this often. That needs no storage.
const LONGEST_SLEEP: f64 = 4_000.0;

/// The readers of one queue and one handler.
pub(crate) struct Activation {
    pub(crate) broker: SharedBroker,
    pub(crate) settings: Settings,
    pub(crate) handler: Box<dyn Handler>,
    pub(crate) backoffs: Rc<Backoffs>,
    pub(super) backlog: Backlog,
    pub(super) skipper: Skipper,
    pub(super) pace: Pace,
    /// The latest of any reader. While it lasts, no reader starts.
    pub(super) lookahead: RefCell<Weak<Lookahead>>,
    /// The fraction by which the waits of messages are shortened. Those that failed together are woken by one storage transaction.
    pub(super) jitter: f64,
    pub(super) state: Cell<State>,
    /// How many of the next messages are taken one at a time, because another reader got a failed batch before it was split.
    pub(super) single_receives: Cell<usize>,
    /// The messages that are done.
    pub(crate) handled: Cell<usize>,
    /// The messages whose attempt has failed, and is not repeated at once.
    pub(crate) failed: Cell<usize>,
    /// Why it can't go on.
    fatal: Cell<Option<Error>>,
    /// The state that the present tick has read is outdated.
    is_woken: Cell<bool>,
    woken: Notifier,
    pub(super) stopping: Notifier,
    /// The calls of `idle` that have no answer yet, oldest first.
    idle_waiters: RefCell<Vec<IdleWaiter>>,
}

struct IdleWaiter {
    answer: oneshot::Sender<()>,
    is_here_only: bool,
}

impl Activation {
    /// `random` gives numbers from 0 to 1.
    pub(crate) fn new(
        broker: SharedBroker,
        settings: Settings,
        handler: Box<dyn Handler>,
        random: fn() -> f64,
    ) -> Rc<Self> {
        Rc::new_cyclic(|this: &Weak<Self>| {
            broker.core.observe(this.clone());
            let this = this.clone();
            let recheck = move || {
                if let Some(this) = this.upgrade() {
                    this.dispatch(Event::Recheck);
                }
            };
            let backoffs = Backoffs::new(&broker, Some(Rc::clone(&settings.queue)), random, Box::new(recheck));
            Self {
                jitter: backoffs.jitter(),
                skipper: Skipper::new(&broker.core),
                broker,
                settings,
                handler,
                backoffs,
                backlog: Backlog::default(),
                pace: Pace::default(),
                lookahead: RefCell::default(),
                state: Cell::default(),
                single_receives: Cell::new(0),
                handled: Cell::new(0),
                failed: Cell::new(0),
                fatal: Cell::new(None),
                is_woken: Cell::new(false),
                woken: Notifier::default(),
                stopping: Notifier::default(),
                idle_waiters: RefCell::default(),
            }
        })
    }

    /// Runs until it is stopped and its last reader has ended.
    ///
    /// # Errors
    /// `QueueNotFound`, `Closed`, `Terminated`, `VersionTooNew`, and `InvalidArgument` for a saga's queue; in a drain, any error of a receive.
    pub(crate) async fn run(self: Rc<Self>) -> Result<()> {
        if let Some(owner) = &self.settings.owner {
            owner.started(&self);
        }
        while !self.is_stopping() || self.readers() > 0 {
            self.is_woken.set(false);
            if let Err(error) = self.tick().await {
                self.recover_from(error);
            }
        }
        self.end_waits().await;
        if let Some(error) = self.fatal.take() { Err(error) } else { Ok(()) }
    }

    /// Takes no more messages.
    pub(crate) fn stop(&self) {
        self.dispatch(Event::Stop);
    }

    /// Stops as soon as no message is ready.
    pub(crate) fn drain(&self) {
        self.state.set(State { is_drain: true, ..self.state.get() });
        self.dispatch(Event::Recheck);
    }

    /// Resolves when no message is ready and no handler of the queue runs, in any context unless `is_here_only`. It is
    /// cancelled if the activation stops first.
    pub(crate) fn idle(&self, is_here_only: bool) -> oneshot::Receiver<()> {
        let (answer, answered) = oneshot::channel();
        self.idle_waiters.borrow_mut().push(IdleWaiter { answer, is_here_only });
        // A poll that is under way still answers the earlier calls, and another one follows it.
        if self.state.get().phase != Phase::Polling {
            self.dispatch(Event::Recheck);
        }
        answered
    }

    /// How many readers are running.
    pub(crate) fn readers(&self) -> u32 {
        self.state.get().readers
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.state.get().phase == Phase::Stopping
    }

    /// Whether a receive is to give up. One that waits for messages does so at any change of phase.
    pub(super) fn cancels_receive(&self, waits: bool) -> bool {
        self.is_stopping() || (waits && self.is_woken.get())
    }

    pub(super) fn dispatch(&self, event: Event) {
        let before = self.state.get();
        let mut state = before.after(event);
        // `idle` waits for another reader, whose commit this may be. A waiting receive would not return for that.
        if matches!(event, Event::Activity(_)) && state.is_idle() && !self.idle_waiters.borrow().is_empty() {
            state = state.after(Event::Recheck);
        }
        self.state.set(state);
        if state.phase == Phase::Stopping {
            self.idle_waiters.take();
            self.stopping.notify();
        }
        if state.phase != before.phase || (state.readers < before.readers && state.phase != Phase::Paused) {
            self.is_woken.set(true);
            self.woken.notify();
            if matches!(before.phase, Phase::Listening | Phase::Polling) {
                self.broker.nudge();
            }
        }
    }

    /// Ticks run one after the other, so at most one receive waits for messages, however many readers are allowed.
    async fn tick(self: &Rc<Self>) -> Result<()> {
        let State { phase, readers, failures, is_drain, .. } = self.state.get();
        let host = &self.broker.core.host;
        let real = &host.pulse.timer;
        let gone = self.lookahead.borrow().upgrade().map(|lookahead| lookahead.gone());
        let sleep = match phase {
            Phase::Ready if let Some(gone) = gone => gone.map(drop).boxed_local(),
            Phase::Ready if readers < self.settings.max_readers => return self.poll().await,
            Phase::Listening => return self.listen().await,
            Phase::Waiting if !is_drain => {
                let due_in = if self.is_restricted() { self.due_in().ceil() } else { 0.0 };
                let due = host.timer.sleep(due_in);
                let check = real.sleep(LONGEST_SLEEP);
                Box::pin(async { drop(select(due, check).await) })
            }
            Phase::Throttled => real.sleep(THROTTLE),
            Phase::Off => real.sleep(RECHECK),
            Phase::Paused => real.sleep(doubled(FIRST_PAUSE, failures.saturating_sub(1).into(), LONGEST_PAUSE)),
            _ => real.sleep(f64::INFINITY),
        };
        select(self.woken.listen(), sleep).await;
        self.elapse();
        Ok(())
    }

    fn elapse(&self) {
        if !self.is_woken.get() {
            self.dispatch(Event::Elapsed);
        }
    }

    async fn listen(self: &Rc<Self>) -> Result<()> {
        // For `idle`, it polls again in case the notification of another reader's last commit is lost.
        let recheck = if self.idle_waiters.borrow().is_empty() { f64::INFINITY } else { RECHECK };
        let timeout = Some(recheck.min(self.skipper.due_in()).min(self.backoffs.wake_in()));
        let tx = self.begin()?;
        let rows = self.receive(&tx, ReceiveOptions { timeout, ..ReceiveOptions::default() }).await;
        self.start_reader(tx, rows).await?;
        self.elapse();
        Ok(())
    }

    async fn poll(self: &Rc<Self>) -> Result<()> {
        let was_restricted = self.is_restricted();
        let asked = self.idle_waiters.borrow().len();
        self.dispatch(Event::Poll);
        let tx = self.begin()?;
        let rows = self.take(&tx).await;
        self.dispatch(match self.start_reader(tx, rows).await {
            Ok(true) => return Ok(()),
            Ok(false) if self.is_restricted() != was_restricted || self.may_find_more() => Event::Recheck,
            Ok(false) if was_restricted => Event::Empty(Phase::Waiting),
            Ok(false) => Event::Empty(Phase::Listening),
            Err(error) if error.code() == ErrorCode::QueueDisabled => Event::Empty(Phase::Off),
            Err(error) => return Err(error),
        });
        if self.state.get().is_idle() {
            self.answer_idle_waiters(asked).await?;
        }
        Ok(())
    }

    /// The poll that the first `asked` calls have waited for has found nothing. But it ignores the groups of other readers.
    async fn answer_idle_waiters(&self, asked: usize) -> Result<()> {
        let or_ready = self.state.get().phase == Phase::Listening;
        let has_later_calls = self.idle_waiters.borrow().len() > asked;
        let asks_all = self.idle_waiters.borrow().iter().take(asked).any(|waiter| !waiter.is_here_only);
        let is_busy = asks_all && is_busy(&self.broker.core, &self.settings.queue, &self.skipper, or_ready).await?;
        for (index, waiter) in self.idle_waiters.take().into_iter().enumerate() {
            if index < asked && (waiter.is_here_only || !is_busy) {
                _ = waiter.answer.send(());
            } else {
                self.idle_waiters.borrow_mut().push(waiter);
            }
        }
        if has_later_calls {
            self.dispatch(Event::Recheck);
        }
        Ok(())
    }

    /// A receive has failed.
    fn recover_from(&self, error: Error) {
        use ErrorCode::{
            Closed, DefinitionConflict, InvalidArgument, QueueDisabled, QueueNotFound, Terminated, TransactionClosed,
            VersionTooNew,
        };
        // After an abort, the phase has changed already.
        if error.is_aborted() || self.is_stopping() {
            return;
        }
        let is_lasting = matches!(
            error.code(),
            QueueNotFound | InvalidArgument | DefinitionConflict | Closed | Terminated | VersionTooNew
        );
        if matches!(error.code(), TransactionClosed | QueueDisabled) {
            // If the page is suspended, the next poll waits until it is back.
            self.dispatch(Event::Recheck);
        } else if is_lasting || self.state.get().is_drain {
            self.fatal.set(Some(error));
            self.stop();
        } else {
            self.report_and_pause(&Thrown::from(&error));
        }
    }

    /// Reports a failure that no message has caused, and pauses.
    pub(super) fn report_and_pause(&self, error: &Thrown) {
        if !self.broker.is_closed() {
            self.broker.warn("recovery", error.clone());
            self.handler.stalled(error, None);
            self.dispatch(Event::Failed);
        }
    }
}

impl Observer for Activation {
    fn notified(&self, notification: &Notification) {
        use Activity::{Change, Work};
        if let Some(owner) = &self.settings.owner {
            owner.notified(self, notification);
        }
        let is_enqueued = notification.enqueued.contains(&self.settings.queue);
        if is_enqueued || notification.queues.contains(&self.settings.queue) {
            self.backlog.note(if is_enqueued { Work } else { Change });
            self.dispatch(Event::Activity(if is_enqueued || self.may_find_more() { Work } else { Change }));
        }
    }
}
