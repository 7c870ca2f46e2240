//! Shows what a transaction would leave. Its verbs run as in the commit, flush included, on an [`Overlay`] that stores
//! nothing. So no rule about what a verb does is repeated here, and any view can read the result.

use std::rc::Rc;

use super::stages::{self, Removed};
use super::{State, Transaction};
use crate::base::Result;
use crate::runtime::driver::Driver;
use crate::store::{Mode, Overlay, StoreName, transact};
use crate::verbs::Verb;
use crate::work::{ChangeSet, Interrupt, Purpose, ReadSet, VerbResult};

/// A transaction's turn for previews. Its other calls wait until this is dropped.
pub(crate) struct Preview<'a> {
    transaction: &'a Transaction,
    state: Option<State>,
    /// The verbs that a replay runs: at first, those that the transaction would commit.
    pub(crate) verbs: Vec<Rc<Verb>>,
}

/// A storage transaction on an overlay. The driver reads the committed state until [`Self::run`].
pub(crate) struct Replay<'a> {
    pub(crate) driver: Driver<'a>,
    verbs: &'a [Rc<Verb>],
    transaction: u64,
}

impl Transaction {
    /// Waits for its earlier calls.
    pub(crate) async fn preview(&self) -> Result<Preview<'_>> {
        let state = self.borrow_state().await?;
        Ok(Preview { transaction: self, verbs: self.with_failures(&state.done), state: Some(state) })
    }
}

impl Preview<'_> {
    /// As a view does, it repairs a corrupt record and tries again, and leaves out rows whose repair has to wait.
    pub(crate) async fn read<T>(&self, reader: impl AsyncFn(Replay<'_>) -> VerbResult<T>) -> Result<T> {
        let core = &self.transaction.core;
        let (mut repaired, mut omits_unreadable, mut is_stale) = (None, false, false);
        let store = Overlay(&*core.host.store);
        loop {
            self.transaction.check_open()?;
            let result = transact(&store, &StoreName::ALL, Mode::ReadOnly, async |tx| {
                core.check_database(tx).await?;
                let (mut reads, mut changes) = (ReadSet::default(), Box::<ChangeSet>::default());
                let mut driver = Driver { omits_unreadable, ..Driver::new(core, tx, &mut reads, &mut changes) };
                if is_stale {
                    driver.read_definitions().await?;
                }
                reader(Replay { driver, verbs: &self.verbs, transaction: self.transaction.number }).await
            });
            match result.await {
                Err(Interrupt::StaleCatalog) if !is_stale => is_stale = true,
                Err(Interrupt::Failed(error)) if core.repair(&error, &mut repaired).await? => {}
                Err(Interrupt::Failed(error)) if error.is_corrupt() && !omits_unreadable => omits_unreadable = true,
                result => return self.transaction.check_open().and_then(|()| Ok(result?)),
            }
        }
    }

    /// Keeps a `cancel` for the commit. Later receives pass over the lanes that it changes, whose stored rows are outdated.
    pub(crate) fn keep(&mut self, cancel: Verb, mut removed: Removed) {
        let cancel = Rc::new(cancel);
        self.verbs.push(Rc::clone(&cancel));
        if let Some(state) = &mut self.state {
            state.done.push(cancel);
            state.changes.ended.append(&mut removed.lanes);
            // A later `enqueue` must find the dedupe keys of the cancelled messages free.
            state.changes.seen = removed.seen;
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
    /// Runs the verbs, so that the driver reads what they leave.
    pub(crate) async fn run(&mut self) -> VerbResult<Removed> {
        let Self { driver, verbs, transaction } = self;
        if verbs.is_empty() {
            return Ok(Removed::default());
        }
        let core = driver.core;
        Verb::All(verbs.to_vec(), 0).prefetch(core, driver.reads);
        let removed = stages::run(driver, Purpose::CommitOf(*transaction), verbs, core.gate.closings()).await?;
        driver.hand_over().await?;
        Ok(Removed { seen: driver.changes.seen.clone(), ..removed })
    }
}
