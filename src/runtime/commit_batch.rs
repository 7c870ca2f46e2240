//! Commits one batch of a [group commit](super::commit): requests its locks, runs its storage transaction, and publishes
//! the changes. A storage transaction that was rolled back for one of the reasons in [`Restart`] runs again.

use std::rc::Rc;

use crate::base::{CollectVec, Result};
use crate::context::group_locks::Assumed;
use crate::model::{Catalog, Notification};
use crate::runtime::batch::{Command, Done};
use crate::runtime::core::Core;
use crate::runtime::forecast::lock_ahead;
use crate::runtime::{reserve, sweeper};
use crate::store::{Mode, StoreName, Tx, transact};
use crate::work::{ChangeSet, Interrupt, Purpose, Stores};

/// The stores that messages go through: a narrower scope costs less, and lets readers of the other stores go on.
const PLAIN: [StoreName; 10] = [
    StoreName::Meta,
    StoreName::Queues,
    StoreName::Conversations,
    StoreName::Members,
    StoreName::Messages,
    StoreName::Bodies,
    StoreName::Turns,
    StoreName::Due,
    StoreName::Seen,
    StoreName::Archive,
];

/// How often a batch as a whole requests locks that were not predicted. After that, each call requests its own.
const LOCK_REQUESTS: u32 = 4;

/// Why a batch runs again in a new storage transaction.
enum Restart {
    /// Its verbs need these locks. The whole batch waits for them, so that the verbs stay in order.
    MissingLocks(Vec<Assumed>),
    /// Another context has changed the definitions.
    StaleCatalog,
    /// A suspension or a lost value has ended the storage transaction.
    CutOff,
    /// The storage failed before anything was written, and the cause may be transient (D27).
    StorageFailed,
}

/// The restarts of a batch so far, for those that are limited.
#[derive(Default)]
struct Restarts {
    lock_requests: u32,
    /// The batch reads the definitions from now on, so they can't be stale again.
    had_stale_catalog: bool,
    /// A second failure goes to the callers.
    had_storage_failure: bool,
}

impl Restarts {
    /// The object stores for the next storage transaction.
    fn scope(&self, batch: &[Command]) -> &'static [StoreName] {
        let is_plain = batch.iter().all(|command| command.needs.stores == Stores::Plain);
        if is_plain && !self.had_stale_catalog { &PLAIN } else { &StoreName::ALL }
    }

    /// Why the batch runs again, or the error that ends it. `closings` is the gate's count before the storage transaction.
    fn decide(&self, core: &Core, interrupt: Interrupt, assumed: Vec<Assumed>, closings: u64) -> Result<Restart> {
        match interrupt {
            Interrupt::NeedsLock(_) if !assumed.is_empty() => Ok(Restart::MissingLocks(assumed)),
            Interrupt::StaleCatalog if !self.had_stale_catalog => Ok(Restart::StaleCatalog),
            Interrupt::Failed(error) if core.was_cut_off(&error, closings) => Ok(Restart::CutOff),
            Interrupt::Failed(error) if error.is_rolled_back() && !self.had_storage_failure => {
                Ok(Restart::StorageFailed)
            }
            interrupt => Err(interrupt.into()),
        }
    }
}

impl Core {
    /// Commits all commands in one storage transaction, or none. Returns the result of each.
    pub(super) async fn commit_batch(self: &Rc<Self>, batch: &[Command]) -> Result<Vec<Done>> {
        if batch.iter().any(|command| reserve::share(command.needs) == 0) {
            self.require_reserve().await?;
        }
        if self.locks.are_cheap() {
            self.locks.request_all(self.predict_locks(batch)).await;
        }
        let mut forecasts = Vec::new();
        if batch.last().is_some_and(Command::is_successor) {
            let verbs: Vec<_> = batch.iter().map(|command| (&*command.verb, command.call)).collect_vec();
            forecasts = lock_ahead(self, &verbs).await;
        }

        let mut restarts = Restarts::default();
        loop {
            if restarts.lock_requests < LOCK_REQUESTS {
                self.locks.assume();
            }
            let closings = self.gate.closings();
            let run = async |tx: &Tx| self.run_batch(tx, batch, &forecasts, restarts.had_stale_catalog).await;
            let result = transact(&*self.host.store, restarts.scope(batch), Mode::ReadWrite, run).await;
            let assumed = self.locks.assumed();
            self.locks.forget_committing();
            let interrupt = match result {
                Ok((results, changes, catalog)) => {
                    for notification in self.publish(changes, catalog) {
                        self.next_task().await;
                        self.announce(&notification);
                    }
                    return Ok(results);
                }
                Err(interrupt) => interrupt,
            };

            self.release_successors(batch);
            let restart = restarts.decide(self, interrupt, assumed, closings)?;
            self.forget_uncommitted();
            match restart {
                Restart::MissingLocks(wanted) => {
                    restarts.lock_requests += 1;
                    self.locks.request_all(wanted).await;
                }
                Restart::StaleCatalog => restarts.had_stale_catalog = true,
                Restart::CutOff => {}
                Restart::StorageFailed => {
                    restarts.had_storage_failure = true;
                    // The successors' reads may be the cause, and must not fail the commits before them.
                    forecasts.clear();
                    for command in batch {
                        command.is_skipped.set(command.is_successor());
                    }
                }
            }
        }
    }

    /// The groups that the calls outside a transaction will probably lock, each with its call.
    fn predict_locks(&self, batch: &[Command]) -> Vec<Assumed> {
        let mut locks = Vec::new();
        for command in batch.iter().filter(|command| command.purpose == Purpose::Commit) {
            for group in command.verb.predict_groups(self) {
                locks.push((group, command.call));
            }
        }
        locks
    }

    /// After a rollback the successors have received nothing, so they give up their groups.
    fn release_successors(&self, batch: &[Command]) {
        for command in batch {
            if let Purpose::Successor(transaction) = command.purpose {
                self.locks.release(transaction);
            }
        }
    }

    /// Updates the caches after a commit, and announces it. Returns the parts of a long notification that are left, each
    /// for a task of its own.
    fn publish(self: &Rc<Self>, mut changes: Box<ChangeSet>, catalog: Rc<Catalog>) -> Vec<Notification> {
        self.keep_catalog(catalog);
        self.keep_block(changes.block);
        if let Some(numbers) = &changes.numbers {
            self.stamp_ages.note(numbers.next_stamp(), &*self.host.clock);
        }
        let has_tasks = self.commits.next_task.get().is_some();
        let later = if has_tasks { changes.notification.split_off_states() } else { Vec::new() };
        self.announce(&changes.notification);
        self.watch_unrouted(&changes);
        self.heads.apply(changes.index_changes);
        sweeper::after_commit(self);
        later
    }
}
