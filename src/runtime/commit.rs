//! Group commit: verbs that were issued together share one storage transaction.
//!
//! Verbs issued while a storage transaction runs wait for the next one, so ten thousand calls without `await` need only
//! a handful. A refused verb fails alone. If the shared transaction fails and the storage may be intact (a full
//! quota, a File that is gone), the batch is split until the failing verbs are isolated. Order is kept.
//! A verb that then still does not fit may use the [reserve].

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::VecDeque;
use std::fmt;
use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;

use crate::base::{Error, ErrorCode, Notifier, Result};
use crate::model::Tally;
use crate::runtime::batch::{Cancelled, Command, Done};
use crate::runtime::core::Core;
use crate::runtime::forecast::{lock_ahead, lock_further};
use crate::runtime::reserve;
use crate::store::{Mode, StoreName, Tx, transact};
use crate::verbs::{Answer, Verb};
use crate::work::{Interrupt, Purpose, VerbResult};

/// The most verbs, and bytes of bodies, in one storage transaction.
const VERBS: usize = 4_096;
const BYTES: f64 = 16_777_216.0;

/// The stores that messages go through: a narrower scope costs less, and lets readers of the other stores go on.
const PLAIN: [StoreName; 9] = [
    StoreName::Meta,
    StoreName::Queues,
    StoreName::Conversations,
    StoreName::Members,
    StoreName::Messages,
    StoreName::Bodies,
    StoreName::Turns,
    StoreName::Due,
    StoreName::Seen,
];

/// Resolves in a later task of the event loop, after the microtasks that are due.
pub(crate) type NextTask = Rc<dyn Fn() -> LocalBoxFuture<'static, ()>>;

/// How often a batch as a whole requests locks that were not predicted. After that, each call requests its own.
const ASKS: u32 = 4;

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
    fn next(&self) -> Vec<Command> {
        let mut waiting = self.waiting.borrow_mut();
        let mut size = 0.0;
        let fits = |command: &&Command| {
            size += command.verb.size();
            size <= BYTES
        };
        let length = waiting.iter().take(VERBS).take_while(fits).count().max(1).min(waiting.len());
        // Successors come last, so that each can have the group of any commit.
        let (mut batch, mut successors) = (Vec::new(), Vec::new());
        for command in (0..length).map_while(|_| waiting.pop_front()) {
            if command.is_successor() { &mut successors } else { &mut batch }.push(command);
        }
        batch.append(&mut successors);
        batch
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
        verb: Rc<Verb>,
        purpose: Purpose,
        call: u64,
        cancelled: Option<Cancelled>,
        tally: Option<Rc<Tally>>,
    ) -> impl Future<Output = VerbResult<Answer>> + use<> {
        let (answer, result) = oneshot::channel();
        self.commits.waiting.borrow_mut().push_back(Command {
            verb,
            purpose,
            call,
            cancelled,
            is_skipped: Cell::new(false),
            tally,
            answer,
        });
        if !self.commits.running.replace(true) {
            let core = Rc::clone(self);
            (self.host.spawn)(async move { core.commit_waiting().await }.boxed_local());
        }
        result.map(|result| result.unwrap_or_else(|_| Err(Error::closed().into())))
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
        loop {
            let batch = self.commits.next();
            if batch.is_empty() {
                break;
            }
            let has_readers = batch.last().is_some_and(Command::is_successor);
            self.commit_together(batch).await;
            // Other readers are waiting. If these finish at once, they join them instead of taking turns with them for good.
            let are_split = has_readers && self.commits.waiting.borrow().iter().any(Command::is_successor);
            if are_split {
                self.next_task().await;
            }
        }
        self.commits.running.set(false);
        self.commits.idle.notify();
    }

    /// Commits a batch. On failure, splits it in half and retries until the failing verbs are isolated.
    async fn commit_together(self: &Rc<Self>, batch: Vec<Command>) {
        let mut parts = vec![batch];
        while let Some(mut part) = parts.pop() {
            match self.attempt(&part).await {
                Ok(results) => {
                    for (command, (result, counts)) in part.into_iter().zip(results) {
                        if result.is_ok() {
                            self.count(command.tally.as_ref(), &counts);
                            if command.verb.stores_delayed() {
                                self.poller.breakers.store.success();
                            }
                        }
                        drop(command.answer.send(result));
                    }
                    self.keep_reserve().await;
                }
                Err(error) => {
                    self.forget_uncommitted();
                    // The commit may have succeeded, so live views and waiting readers must check.
                    if error.code() == ErrorCode::StorageLost && !error.is_rolled_back() {
                        self.announce(&self.anything_changed());
                    }
                    if let [command] = part.as_slice()
                        && self.make_room(&command.verb, &error).await
                    {
                        parts.push(part);
                    } else if part.len() == 1 || (error.is_storage() && !error.may_be_file()) {
                        if part.iter().any(|command| command.verb.stores_delayed()) {
                            self.storing_failed(&error);
                        }
                        for command in part {
                            drop(command.answer.send(Err(error.clone().into())));
                        }
                    } else {
                        // In order: what was issued first is committed first.
                        let second = part.split_off(part.len() / 2);
                        parts.extend([second, part]);
                    }
                }
            }
        }
    }

    /// Runs a batch in one storage transaction. Starts over for missing locks, a stale catalogue, a suspension or a rollback.
    async fn attempt(self: &Rc<Self>, batch: &[Command]) -> Result<Vec<Done>> {
        if batch.iter().any(|command| reserve::share(&command.verb) == 0) {
            self.require_reserve().await?;
        }
        let (mut is_stale, mut retried, mut asks) = (false, false, ASKS);
        let predicted = batch.iter().filter(|command| command.purpose == Purpose::Commit);
        let predicted = predicted
            .flat_map(|command| command.verb.predict_groups(self).into_iter().map(|group| (group, command.call)));
        if self.locks.are_asked_for_cheaply() {
            self.locks.ask_all(predicted.collect()).await;
        }
        let mut forecasts = Vec::new();
        if batch.last().is_some_and(Command::is_successor) {
            let verbs: Vec<_> = batch.iter().map(|command| (&*command.verb, command.call)).collect();
            forecasts = lock_ahead(self, &verbs).await;
        }
        let _further = lock_further(self, forecasts.iter().flat_map(|forecast| forecast.next_groups.clone()).collect());
        let is_plain = batch.iter().all(|command| command.verb.is_plain());
        loop {
            let scope: &[StoreName] = if is_plain && !is_stale { &PLAIN } else { &StoreName::ALL };
            if asks > 0 {
                self.locks.assume();
            }
            let closings = self.gate.closings();
            let run = async |tx: &Tx| self.run_batch(tx, batch, &forecasts, is_stale).await;
            let result = transact(&*self.host.store, scope, Mode::ReadWrite, run).await;
            let wanted = self.locks.assumed();
            self.locks.forget_committing();
            for command in batch.iter().filter(|_| result.is_err()) {
                if let Purpose::Successor(transaction) = command.purpose {
                    self.locks.release(transaction);
                }
            }
            match result {
                Ok((results, mut changes, catalog)) => {
                    self.keep_catalog(catalog);
                    self.keep_block(changes.block);
                    if let Some(numbers) = &changes.numbers {
                        self.stamp_ages.note(numbers.next_stamp(), &*self.host.clock);
                    }
                    let later = self.commits.next_task.get().map(|_| changes.notification.split_off_states());
                    self.announce(&changes.notification);
                    self.watch_unrouted(&changes);
                    self.speculation.keep(&changes);
                    self.heads.apply(changes.index_changes);
                    crate::runtime::sweeper::after_commit(self);
                    for notification in later.unwrap_or_default() {
                        self.next_task().await;
                        self.announce(&notification);
                    }
                    return Ok(results);
                }
                // The whole batch waits for the locks, so that its verbs stay in order.
                Err(Interrupt::NeedsLock(_)) if !wanted.is_empty() => {
                    self.forget_uncommitted();
                    asks = asks.saturating_sub(1);
                    self.locks.ask_all(wanted).await;
                }
                Err(Interrupt::StaleRecords) => {
                    self.forget_uncommitted();
                    self.speculation.missed();
                }
                Err(Interrupt::StaleCatalog) if !is_stale => {
                    self.forget_uncommitted();
                    is_stale = true;
                }
                Err(Interrupt::Failed(error)) if self.was_cut_off(&error, closings) => self.forget_uncommitted(),
                // Nothing was written and the cause may be transient, so retry once (D27).
                Err(Interrupt::Failed(error)) if !retried && error.is_rolled_back() => {
                    self.forget_uncommitted();
                    retried = true;
                    // The successors' reads may be the cause, and must not fail the commits before them.
                    forecasts.clear();
                    for command in batch {
                        command.is_skipped.set(command.is_successor());
                    }
                }
                Err(interrupt) => return Err(interrupt.into()),
            }
        }
    }
}
