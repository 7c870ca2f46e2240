//! Shows what a transaction would leave. Its verbs run as in the commit, flush included, on an [`Overlay`] that stores
//! nothing. So no rule about what a verb does is repeated here, and any view can read the result.

use std::rc::Rc;

use super::stages::{self, Removed};
use super::{State, Transaction};
use crate::base::Result;
use crate::runtime::call::{Execute, with_groups};
use crate::runtime::driver::Driver;
use crate::store::{Mode, Overlay, StoreName, transact};
use crate::verbs::RetainedRead;
use crate::verbs::commit::Commit;
use crate::work::{ChangeSet, Interrupt, Purpose, ReadSet, Verb, VerbResult};

/// A transaction's turn for previews. Its other calls wait until this is dropped.
pub(crate) struct Preview<'a> {
    transaction: &'a Transaction,
    state: Option<State>,
    /// The verbs that a replay runs: at first, those that the transaction would commit.
    pub(crate) verbs: Vec<Rc<dyn Verb>>,
}

/// A storage transaction on an overlay. The driver reads the committed state until [`Self::run`].
pub(crate) struct Replay<'a> {
    pub(crate) driver: Driver<'a>,
    verbs: &'a [Rc<dyn Verb>],
    transaction: u64,
}

impl Transaction {
    /// Waits for its earlier calls.
    pub(crate) async fn preview(&self) -> Result<Preview<'_>> {
        let state = self.borrow_state().await?;
        self.staged.catch_up().await;
        Ok(Preview { transaction: self, verbs: self.with_failures(&state.done), state: Some(state) })
    }
}

impl Preview<'_> {
    /// As a view does, it repairs a corrupt record and tries again, and leaves out rows whose repair has to wait.
    pub(crate) async fn read<T>(&self, reader: impl AsyncFn(Replay<'_>) -> VerbResult<T>) -> Result<T> {
        let Transaction { core, lock_timeout, number, .. } = self.transaction;
        let locking = core.locking();
        let mut omits_unreadable = false;
        loop {
            let attempt = async || self.attempt(locking.call, omits_unreadable, &reader).await;
            let outcome = with_groups(core, *lock_timeout, locking.call, Vec::new(), attempt).await;
            if outcome.is_err() {
                core.locks.undo_claims(*number, locking.call);
            }
            core.ensure_heartbeat();
            match outcome {
                Err(error) if error.is_corrupt() && !omits_unreadable => omits_unreadable = true,
                outcome => return self.transaction.check_open().and(outcome),
            }
        }
    }

    async fn attempt<T>(
        &self,
        call: u64,
        omits_unreadable: bool,
        reader: &impl AsyncFn(Replay<'_>) -> VerbResult<T>,
    ) -> VerbResult<T> {
        let core = &self.transaction.core;
        let store = Overlay(&*core.host.store);
        let mut is_stale = false;
        loop {
            self.transaction.check_open()?;
            let result = transact(&store, &StoreName::ALL, Mode::ReadOnly, async |tx| {
                core.check_database(tx).await?;
                let (mut reads, mut changes) = (ReadSet::default(), Box::<ChangeSet>::default());
                let mut driver = Driver { call, omits_unreadable, ..Driver::new(core, tx, &mut reads, &mut changes) };
                if is_stale {
                    driver.read_definitions().await?;
                }
                reader(Replay { driver, verbs: &self.verbs, transaction: self.transaction.number }).await
            });
            match result.await {
                Err(Interrupt::StaleCatalog) if !is_stale => is_stale = true,
                result => return result,
            }
        }
    }

    /// Keeps the verbs that a `cancel` has added for the commit. Later receives pass over the lanes that they change,
    /// whose stored rows are outdated.
    pub(crate) fn keep(mut self, mut removed: Removed) {
        let Some(state) = self.state.as_mut().filter(|state| state.done.len() < self.verbs.len()) else { return };
        state.done.extend(self.verbs.drain(state.done.len()..));
        state.changes.ended.append(&mut removed.lanes);
        // A later `enqueue` must find the dedupe keys of the cancelled messages free.
        *state.changes.seen.settle() = removed.seen;
    }

    /// Has the commit check a read of retained rows.
    pub(crate) fn check_at_commit(&mut self, read: RetainedRead) {
        let place = self.verbs.len();
        if let Some(State { retained_read, .. }) = &mut self.state {
            retained_read.insert(retained_read.partition_point(|(other, _)| *other <= place), (place, read));
        }
    }
}

impl Drop for Preview<'_> {
    fn drop(&mut self) {
        if let Some(state) = self.state.take() {
            // `read` has reported an end of the transaction.
            let _ = self.transaction.end_call(state);
        }
    }
}

impl Replay<'_> {
    /// Locks a group for the transaction.
    pub(crate) async fn lock(&mut self, group: &Rc<str>) -> VerbResult<()> {
        self.driver.run(Purpose::DryRun(self.transaction), |work| work.lock(group)).await
    }

    /// Runs the verbs, so that the driver reads what they leave.
    pub(crate) async fn run(&mut self) -> VerbResult<Removed> {
        let Self { driver, verbs, transaction } = self;
        if verbs.is_empty() {
            return Ok(Removed::default());
        }
        let core = driver.core;
        Commit { verbs: verbs.to_vec(), closings: 0 }.prefetch(core, driver.reads);
        let removed = stages::run(driver, Purpose::CommitOf(*transaction), verbs, core.gate.closings()).await?;
        driver.hand_over().await?;
        Ok(Removed { seen: driver.changes.seen.clone(), ..removed })
    }
}
