//! Group commit: verbs that were issued together share one storage transaction.
//!
//! Verbs issued while a storage transaction runs wait for the next one, so ten thousand calls without `await` need only
//! a handful. A refused verb fails alone. If the shared transaction fails and the storage may be intact (a full
//! quota, a File that is gone), the batch is split until the failing verbs are isolated. Order is kept.
//! A verb that then still does not fit may use the [reserve](super::reserve). If the rows that it drops are too many for
//! that, it commits without their archive records, which follow in the space that it has freed.
//!
//! This file has the queue and the splitting. [`super::commit_batch`] commits one batch.

use std::any::Any;
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::VecDeque;
use std::fmt;
use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;

use crate::base::{CollectVec, Error, ErrorCode, Notifier, Result};
use crate::model::Tally;
use crate::runtime::batch::{Cancelled, Command, Done, DroppedRows};
use crate::runtime::call::{Calling, calling};
use crate::runtime::core::Core;
use crate::verbs::receive_ahead::ReceiveAhead;
use crate::verbs::{Poll, Which};
use crate::work::{Purpose, Ran, Verb, VerbResult};

/// The most verbs, and bytes of bodies, in one storage transaction.
const VERBS: usize = 4_096;
const BYTES: f64 = 16_777_216.0;

/// Resolves in a later task of the event loop, after the microtasks that are due.
pub(crate) type NextTask = Rc<dyn Fn() -> LocalBoxFuture<'static, ()>>;

/// The waiting commands, and whether a task is committing them.
#[derive(Default)]
pub(crate) struct GroupCommit {
    waiting: RefCell<VecDeque<Command>>,
    running: Cell<bool>,
    idle: Notifier,
    /// The package or `Client` sets it. Without it, readers are not brought together, no locks are requested in advance, and long
    /// work is not split over tasks.
    pub(crate) next_task: OnceCell<NextTask>,
}

impl GroupCommit {
    pub(crate) fn is_running(&self) -> bool {
        self.running.get()
    }

    /// Takes the commands for the next storage transaction. A command that exceeds [`BYTES`] goes alone.
    fn next_batch(&self) -> Option<Vec<Command>> {
        let mut waiting = self.waiting.borrow_mut();
        if waiting.is_empty() {
            return None;
        }
        let mut size = 0.0;
        let fits = |command: &&Command| {
            size += command.needs.bytes;
            size <= BYTES
        };
        let length = waiting.iter().take(VERBS).take_while(fits).count().max(1);
        let mut batch = Vec::new();
        let mut successors = Vec::new();
        for command in (0..length).map_while(|_| waiting.pop_front()) {
            if command.is_successor() {
                successors.push(command);
            } else {
                batch.push(command);
            }
        }
        // Successors come last, so that each can have the group of any commit.
        batch.append(&mut successors);
        Some(batch)
    }

    /// Whether a waiting command dispatches the delayed messages that are due.
    fn has_dispatch(&self) -> bool {
        let is_dispatch = |poll: &Poll| matches!(poll, Poll { which: Which::Delayed(None), rows: VERBS });
        self.waiting.borrow().iter().any(|command| command.verb.downcast().is_some_and(is_dispatch))
    }

    /// Whether a reader waits for its next messages.
    fn has_successor(&self) -> bool {
        self.waiting.borrow().iter().any(Command::is_successor)
    }
}

impl fmt::Debug for GroupCommit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GroupCommit").field("waiting", &self.waiting.borrow().len()).finish_non_exhaustive()
    }
}

impl Core {
    /// Queues a verb and resolves after its commit. `tally`: the calling broker's; `None`: the context's own work.
    pub(crate) fn commit(
        self: &Rc<Self>,
        verb: Rc<dyn Verb>,
        purpose: Purpose,
        call: u64,
        cancelled: Option<Cancelled>,
        tally: Option<Rc<Tally>>,
    ) -> impl Future<Output = VerbResult<Ran>> + use<> {
        let now = self.host.clock.now();
        if verb.addressees().iter().any(|to| to.delay.is_some_and(|delay| delay.is_over(now)))
            && !self.commits.has_dispatch()
        {
            // Its message must not overtake delayed ones that were due before. If this fails, the poller reports why.
            drop(self.commit_own(Poll { which: Which::Delayed(None), rows: VERBS }));
        }
        let (answer, result) = oneshot::channel();
        self.commits.waiting.borrow_mut().push_back(Command {
            needs: verb.needs(),
            verb,
            purpose,
            call,
            cancelled,
            is_skipped: Cell::new(false),
            dropped_rows: RefCell::default(),
            tally,
            answer,
        });
        if !self.commits.running.replace(true) {
            let core = Rc::clone(self);
            (self.host.spawn)(async move { core.commit_waiting().await }.boxed_local());
        }
        result.map(|result| result.unwrap_or_else(|_| Err(Error::closed().into())))
    }

    /// [`commit`](Self::commit) for the context's own work.
    pub(crate) fn commit_own<V: Verb>(self: &Rc<Self>, verb: V) -> Calling<'static, V::Output> {
        calling(self.commit_erased(Rc::new(verb)))
    }

    pub(crate) fn commit_erased(self: &Rc<Self>, verb: Rc<dyn Verb>) -> LocalBoxFuture<'static, Result<Box<dyn Any>>> {
        self.commit(verb, Purpose::Commit, 0, None, None).map(|ran| Ok(ran?.output)).boxed_local()
    }

    /// Queues the verb that ends what `holder` has received, before the verbs that wait.
    pub(super) fn commit_first(
        self: &Rc<Self>,
        verb: Rc<dyn Verb>,
        holder: u64,
    ) -> impl Future<Output = VerbResult<Ran>> + use<> {
        let later = self.commits.waiting.take();
        let committed = self.commit(verb, Purpose::CommitOf(holder), 0, None, None);
        for command in later {
            self.commits.waiting.borrow_mut().push_back(command);
        }
        committed
    }

    /// Resolves once nothing waits to be committed.
    pub(crate) async fn idle(&self) {
        if self.commits.running.get() {
            // Either way nothing is running any more.
            let _ = self.commits.idle.listen().await;
        }
    }

    pub(crate) async fn next_task(&self) {
        if let Some(next_task) = self.commits.next_task.get() {
            next_task().await;
        }
    }

    async fn commit_waiting(self: Rc<Self>) {
        while let Some(batch) = self.commits.next_batch() {
            let has_readers = batch.last().is_some_and(Command::is_successor);
            let aheads = batch.iter().filter_map(|command| command.verb.downcast::<ReceiveAhead>());
            let all_handled: Vec<_> = aheads.filter_map(|ahead| ahead.handled.take()).collect_vec();
            self.commit_or_split(batch).await;
            for handled in all_handled {
                // The sender is only ever dropped.
                let _ = handled.await;
            }
            // Other readers are waiting. If these finish at once, they join them instead of taking turns with them for good.
            if has_readers && self.commits.has_successor() {
                self.next_task().await;
            }
        }
        self.commits.running.set(false);
        self.commits.idle.notify();
    }

    /// Commits a batch, in parts if it fails as a whole, and answers each of its commands.
    async fn commit_or_split(self: &Rc<Self>, batch: Vec<Command>) {
        let mut parts = vec![batch];
        while let Some(mut part) = parts.pop() {
            match self.commit_batch(&part).await {
                Ok(results) => {
                    if let [only] = part.as_slice()
                        && let DroppedRows::Deferred(records) = only.dropped_rows.take()
                    {
                        self.archive_deferred(records).await;
                    }
                    self.answer_each(part, results);
                    self.keep_reserve().await;
                    self.keep_upgrading().await;
                }
                Err(error) => match self.recover(&part, &error).await {
                    Recovery::MadeRoom => parts.push(part),
                    Recovery::Split => {
                        // `parts` is a stack, so what was issued first is committed first.
                        let second_half = part.split_off(part.len() / 2);
                        parts.extend([second_half, part]);
                    }
                    Recovery::GiveUp => self.fail_each(part, &error),
                },
            }
        }
    }

    /// Cleans up after a batch that has failed, and decides what becomes of it.
    async fn recover(self: &Rc<Self>, batch: &[Command], error: &Error) -> Recovery {
        self.forget_uncommitted();
        // The commit may have succeeded, so live views and waiting readers must check.
        if error.code() == ErrorCode::StorageLost && !error.is_rolled_back() {
            self.announce(&self.anything_changed());
        }
        let is_full = error.code() == ErrorCode::QuotaExceeded;
        match batch {
            [only] if self.make_room(only.needs, error).await => Recovery::MadeRoom,
            [only] if is_full && matches!(*only.dropped_rows.borrow(), DroppedRows::Written) => {
                only.dropped_rows.replace(DroppedRows::Deferred(Vec::new()));
                self.reserve.allow_compactions();
                Recovery::MadeRoom
            }
            [_] => Recovery::GiveUp,
            _ if error.is_storage() && !error.may_be_file() => Recovery::GiveUp,
            _ => Recovery::Split,
        }
    }

    fn answer_each(&self, batch: Vec<Command>, results: Vec<Done>) {
        for (command, (result, counts)) in batch.into_iter().zip(results) {
            if result.is_ok() {
                self.count(command.tally.as_ref(), &counts);
                if command.verb.stores_delayed() {
                    self.poller.breakers.store.success();
                }
            }
            drop(command.answer.send(result));
        }
    }

    fn fail_each(self: &Rc<Self>, batch: Vec<Command>, error: &Error) {
        if batch.iter().any(|command| command.verb.stores_delayed()) {
            self.storing_failed(error);
        }
        for command in batch {
            drop(command.answer.send(Err(error.clone().into())));
        }
    }
}

/// What becomes of a batch whose commit has failed.
enum Recovery {
    /// Its only verb did not fit the quota. Space was freed or it needs less now, so it runs again.
    MadeRoom,
    /// One of its verbs may be the cause, so each half is committed by itself.
    Split,
    /// The failing verb is isolated, or the storage itself has failed. Every command gets the error.
    GiveUp,
}
