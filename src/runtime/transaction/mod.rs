//! The application's transactions: how their calls are checked and recorded. `ending` commits and rolls back, and
//! `preview` shows what the commit would leave.
//!
//! A transaction holds group locks and a list of verbs, never an open storage transaction, so the application may await
//! anything between two calls. Each call is a dry run in a read-only storage transaction, against the committed state
//! plus the transaction's own changes. The exceptions are the first receive from a queue and each from a lane: they
//! store the attempt's mark, in a read-write one with relaxed durability or, for a `successor`, in the previous commit.
//! The commit runs all verbs again in one read-write storage transaction, which rechecks every precondition. A group is
//! held from the first call that needs it until the transaction ends. A call that fails leaves no change and no lock.

mod ahead;
mod batches;
mod cancellation;
mod circumstances;
mod dry_run;
mod ending;
#[cfg(target_arch = "wasm32")]
mod holding;
mod owner;
mod preview;
mod replay;
pub(crate) mod stages;
mod successor;
mod verdicts;

pub(crate) use self::preview::Preview;

use std::any::Any;
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::VecDeque;
use std::fmt;
use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::future::LocalBoxFuture;
use uuid::Uuid;

use self::circumstances::Circumstances;
use self::owner::Amendments;
use self::replay::Replay;
use self::verdicts::FirstReceive;
use crate::base::{Body, EndpointId, Error, ErrorCode, Instant, Means, Notifier, Result};
use crate::context::group_locks::Caller;
use crate::model::{Assessment, Class, Loss, Tally};
use crate::rules::consume::Consume;
use crate::rules::finish::Results;
use crate::rules::poison::Attempt;
use crate::runtime::attempts::{Attempts, lock_next_ready};
use crate::runtime::batch::Cancelled;
use crate::runtime::call::{Execute, with_groups};
use crate::runtime::core::Core;
use crate::runtime::lookahead::Lookahead;
use crate::runtime::staged::Staged;
use crate::runtime::wait_for::wait_for;
use crate::verbs::RetainedRead;
use crate::verbs::commit::Finish;
use crate::verbs::receive::{Receive, Received, note_received};
use crate::verbs::receive_next::ReceiveNext;
use crate::work::{ChangeSet, Ran, Then, Verb};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Open,
    Committing,
    Over,
    /// Its broker was closed while it was open.
    Closed,
    /// It lost its locks or its messages.
    Lost(Loss),
    /// Its commit failed.
    Refused(ErrorCode),
}

/// Called once, when a transaction is lost.
type OnLost = Box<dyn FnOnce(&Error)>;

/// Verbs that are committed together or not at all; see [`Broker::begin`](crate::broker::Broker::begin). Dropping it
/// rolls it back.
///
/// Each verb is checked when it is called and again at the commit. Besides the errors that it lists, each fails with
/// `TransactionClosed` once the transaction has ended.
pub struct Transaction {
    pub(crate) core: Rc<Core>,
    lock_timeout: f64,
    pub(crate) tally: Rc<Tally>,
    staged: Rc<Staged>,
    number: u64,
    phase: Cell<Phase>,
    /// Taken by the running call. Later calls queue in `waiting`.
    state: RefCell<Option<State>>,
    waiting: RefCell<VecDeque<oneshot::Sender<()>>>,
    ended: Notifier,
    attempts: Attempts,
    circumstances: OnceCell<Circumstances>,
    results: Results,
    /// The first row received: the one that [`Self::recover`] counts a failure against.
    first: RefCell<Option<(EndpointId, (Class, u64))>>,
    first_receive: RefCell<FirstReceive>,
    amendments: Amendments,
    /// What it has received from lanes, where `cancel` can remove it.
    cancellable: RefCell<Vec<Consume>>,
    /// Its batch across keys, or the one that it reserves.
    batch: RefCell<Vec<Consume>>,
    /// Dropping it releases the locks that were requested for the next batch.
    next_locks: Cell<Option<oneshot::Sender<()>>>,
    /// Its cover keeps other contexts from the group of the first messages.
    lookahead: Cell<Option<Rc<Lookahead>>>,
    /// It has received messages that no handler has had before. Only a successor knows.
    is_first_attempt: Cell<bool>,
    /// When a reader's handler got its messages, in real time.
    handling_since: Cell<Option<Instant>>,
    stays_open_when_full: Cell<bool>,
    /// It holds only the group whose messages it waits for, so that wait can't deadlock.
    awaits_own_group: Cell<bool>,
    on_lost: RefCell<Option<OnLost>>,
    on_commit: RefCell<Vec<Box<dyn FnOnce()>>>,
}

#[derive(Default)]
struct State {
    /// What the transaction has read, and what it will have changed.
    changes: ChangeSet,
    done: Vec<Rc<dyn Verb>>,
    /// They come first in a commit that has other verbs.
    checks: Vec<Rc<dyn Verb>>,
    /// Each with the number of verbs that it has seen.
    retained_read: Vec<(usize, RetainedRead)>,
    /// What the last preview has left.
    replay: Option<Box<Replay>>,
}

impl State {
    /// Puts the check of each read of retained rows at its place among `verbs`, which stand for `done`.
    fn with_checks(&self, mut verbs: Vec<Rc<dyn Verb>>) -> Vec<Rc<dyn Verb>> {
        // A transaction that has only read commits nothing.
        if !verbs.is_empty() {
            for (place, read) in self.retained_read.iter().rev() {
                if let Some(check) = read.for_commit(&self.changes.ended) {
                    verbs.insert(verbs.len().min(*place), Rc::new(check));
                }
            }
        }
        verbs
    }
}

impl fmt::Debug for Transaction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transaction").field("phase", &self.phase.get()).finish_non_exhaustive()
    }
}

impl Execute for Transaction {
    fn core(&self) -> &Rc<Core> {
        &self.core
    }

    fn execute(&self, verb: Rc<dyn Verb>, cancelled: Option<Cancelled>) -> LocalBoxFuture<'_, Result<Box<dyn Any>>> {
        Box::pin(self.try_and_keep(verb, cancelled))
    }

    fn check_open(&self) -> Result<()> {
        match self.phase.get() {
            Phase::Open => Ok(()),
            Phase::Closed => Err(Error::closed()),
            Phase::Lost(loss) => Err(loss.error()),
            Phase::Committing | Phase::Over | Phase::Refused(_) => {
                let text = "The transaction is over. Begin another one, or make every call before it ends.";
                Err(Error::new(ErrorCode::TransactionClosed, text).by(Means::TransactionEnd))
            }
        }
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        self.rollback();
    }
}

impl Transaction {
    pub(crate) fn new(core: Rc<Core>, lock_timeout: f64, tally: Rc<Tally>, staged: Rc<Staged>) -> Self {
        let number = core.unique();
        Self {
            attempts: Attempts::new(core.salt + number),
            core,
            lock_timeout,
            tally,
            staged,
            number,
            phase: Cell::new(Phase::Open),
            state: RefCell::new(Some(State::default())),
            waiting: RefCell::default(),
            ended: Notifier::default(),
            circumstances: OnceCell::new(),
            results: Results::default(),
            first: RefCell::default(),
            first_receive: RefCell::default(),
            amendments: Amendments::default(),
            cancellable: RefCell::default(),
            batch: RefCell::default(),
            next_locks: Cell::default(),
            lookahead: Cell::default(),
            is_first_attempt: Cell::new(false),
            handling_since: Cell::new(None),
            stays_open_when_full: Cell::new(false),
            awaits_own_group: Cell::new(false),
            on_lost: RefCell::default(),
            on_commit: RefCell::default(),
        }
    }

    /// Calls `lost` with the reason if the transaction is rolled back because it lost its locks or its messages.
    pub fn on_lost(&self, lost: impl FnOnce(&Error) + 'static) {
        self.on_lost.replace(Some(Box::new(lost)));
    }

    /// Calls `committed` after a successful commit, while the transaction still holds its groups.
    pub(crate) fn on_commit(&self, committed: impl FnOnce() + 'static) {
        self.on_commit.borrow_mut().push(Box::new(committed));
    }

    /// Attempts that never ended do not make its receives switch the queue off. The caller decides what they mean, by
    /// [`Precedents::attempts_left`](crate::model::Precedents::attempts_left).
    pub fn tolerate_unfinished(&self) {
        self.attempts.start.set(Attempt::Activated);
    }

    /// If `commit` or `recover` fails with `QuotaExceeded`, the transaction stays open and the call can be repeated. It
    /// keeps its groups meanwhile, so no reader repeats its work.
    pub fn stay_open_when_full(&self) {
        self.stays_open_when_full.set(true);
    }

    /// Whether what it has received is marked as in flight. On a full disk it may not be, and a crash leaves no trace.
    pub fn is_marked(&self) -> bool {
        self.attempts.has_begun()
    }

    /// Describes the attempt, before it is rolled back or recovered. A rollback stores only [`Assessment::applied`].
    pub fn assess(&self, assessment: Assessment) {
        self.attempts.assessment.replace(assessment);
    }

    /// Sets the result in the outcome of a message that it has received. The commit stores it, if the queue keeps outcomes.
    ///
    /// # Errors
    /// `InvalidArgument` if `message_id` is not an id.
    pub fn set_result(&self, message_id: &str, result: Body) -> Result<()> {
        let id = Uuid::try_parse(message_id)
            .map_err(|_| Error::invalid_argument("messageId", "is not the id of a message"))?;
        if let Some(state) = &mut *self.state.borrow_mut() {
            state.replay = None;
        }
        let mut results = self.results.borrow_mut();
        let index = results.partition_point(|(other, _)| *other < id);
        match results.get_mut(index).filter(|(other, _)| *other == id) {
            Some((_, known)) => *known = result,
            None => results.insert(index, (id, result)),
        }
        Ok(())
    }

    /// Whether it was begun by the broker that owns this tally.
    pub(crate) fn is_of(&self, tally: &Rc<Tally>) -> bool {
        Rc::ptr_eq(&self.tally, tally)
    }

    /// The number by which it marks rows as in flight. No transaction of another context has the same.
    #[cfg(target_arch = "wasm32")]
    pub(crate) fn reader(&self) -> u64 {
        self.attempts.reader.get()
    }

    /// Whether it has received from a lane.
    pub(crate) fn has_lane_messages(&self) -> bool {
        !self.cancellable.borrow().is_empty()
    }

    pub(crate) fn is_number(&self, number: u64) -> bool {
        self.number == number
    }

    /// Whether it still accepts calls.
    pub fn is_open(&self) -> bool {
        self.phase.get() == Phase::Open
    }

    /// Dry-runs a verb and, if it changes anything, keeps it for the commit.
    async fn try_and_keep(&self, verb: Rc<dyn Verb>, cancelled: Option<Cancelled>) -> Result<Box<dyn Any>> {
        self.check_open()?;
        verb.check(self.core.host.clock.now())?;
        let receive = verb.downcast::<Receive>();
        let next = verb.downcast::<ReceiveNext>();
        let queue = receive.or(next.map(|next| &next.receive)).map(|receive| &receive.queue);
        let mut state = self.borrow_state().await?;
        if next.is_none() && !receive.is_some_and(|receive| receive.options.activated) {
            self.core.settle_lookaheads().await;
        }
        // New messages take their place at the commit, which catches up too.
        if verb.addressees().is_empty() {
            self.staged.catch_up().await;
        }
        state.changes.is_of_handler = self.attempts.start.get() == Attempt::Activated;
        let locking = self.core.locking();
        let (call, changes) = (locking.call, &mut state.changes);
        let mut attempt = async || {
            if let Some(receive) = receive {
                self.core.give_way(receive, cancelled.as_ref(), self.is_open().then_some(&self.ended)).await;
            }
            if queue.is_some_and(|queue| self.must_wait(queue)) {
                return self.check_open().map(|()| Ran { output: Box::<Received>::default(), then: Then::Wait });
            }
            with_groups(&self.core, self.lock_timeout, call, verb.predict_groups(&self.core), async || {
                if let Some(queue) = receive.and_then(|receive| receive.unfiltered_queue(&self.core)) {
                    lock_next_ready(&self.core, queue, Caller { call, transaction: Some(self.number) }).await;
                }
                self.check_open()?;
                let outcome = match next {
                    Some(next) => self.attempt_next(&verb, next, call, cancelled.clone()).await,
                    None => self.attempt(&*verb, call, changes).await,
                };
                // Not after the call: it may have locked one group and now wait for another.
                self.core.ensure_heartbeat();
                outcome
            })
            .await
        };
        let outcome = match verb.wait() {
            Some(mut wait) => {
                // A transaction that holds a group waits for another only up to the lock timeout, or two could deadlock.
                if receive.is_some_and(Receive::names_a_group)
                    && !self.awaits_own_group.get()
                    && self.core.locks.holds_any(self.number)
                {
                    wait.timeout = wait.timeout.min(self.lock_timeout);
                }
                wait_for(&self.core, call, &wait, cancelled.as_ref(), Some(&self.ended), attempt).await
            }
            None => attempt().await,
        };
        if outcome.is_err() {
            self.core.locks.undo_claims(self.number, call);
        }
        drop(locking);
        if let (Some(queue), Ok(ran)) = (queue, &outcome)
            && let Some(received) = ran.output.downcast_ref()
        {
            self.keep_received(&mut state, queue, received);
        }
        let output = outcome.map(|Ran { output, then }| {
            match then {
                Then::Keep => state.done.push(verb),
                Then::KeepInstead(other) => state.done.push(other),
                Then::Check(check) => state.checks.push(check),
                Then::Forget | Then::Wait | Then::NextPage(_) => {}
            }
            output
        });
        self.end_call(state).and(output)
    }

    /// Makes the commit consume the rows.
    fn keep_received(&self, state: &mut State, queue: &Rc<str>, Received { rows, consumes }: &Received) {
        let Some(first) = consumes.first() else { return };
        self.begin_attempt(queue);
        note_received(&mut state.changes, consumes);
        self.first_receive.borrow_mut().note(rows, consumes);
        self.first.borrow_mut().get_or_insert((first.side, first.first()));
        self.cancellable.borrow_mut().extend(consumes.iter().filter(|consume| consume.is_lane).cloned());
        state.done.push(Rc::new(Finish { consumes: consumes.clone(), results: Rc::clone(&self.results) }));
    }

    /// Lets the next call run. Fails if the transaction has ended meanwhile.
    fn end_call(&self, state: State) -> Result<()> {
        let is_open = self.check_open();
        self.return_state(state);
        if !matches!(self.phase.get(), Phase::Open | Phase::Committing) {
            // The transaction ended during this call, which may have locked a group since.
            self.core.locks.release(self.number);
        }
        is_open
    }

    /// Waits for the state, so that calls run one at a time in the order in which they were made.
    async fn borrow_state(&self) -> Result<State> {
        loop {
            self.check_open()?;
            if let Some(state) = self.state.take() {
                return Ok(state);
            }
            let (sender, receiver) = oneshot::channel();
            self.waiting.borrow_mut().push_back(sender);
            // Either outcome means that the previous call is over.
            let _ = receiver.await;
        }
    }

    fn return_state(&self, state: State) {
        if self.is_open() {
            self.state.replace(Some(state));
        } else if !state.done.is_empty() {
            self.count_rollback();
        }
        let mut waiting = self.waiting.borrow_mut();
        // Skips calls that were dropped while they waited.
        while waiting.pop_front().is_some_and(|next| next.send(()).is_err()) {}
    }
}
