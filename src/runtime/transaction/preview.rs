//! Shows what a transaction would leave. Its verbs run as in the commit, flush included, on an [`Overlay`] that stores
//! nothing. So no rule about what a verb does is repeated here, and any view can read the result.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use num_traits::ToPrimitive;

use super::replay::Replay;
use super::stages::{self, Removed};
use super::{State, Transaction};
use crate::base::Result;
use crate::model::message::count;
use crate::model::record::float;
use crate::runtime::call::{Calling, Execute, calling, with_groups};
use crate::runtime::driver::Driver;
use crate::runtime::view::{Extent, Query, Reader, Seen, View, Viewpoint};
use crate::store::{Mode, Overlay, StoreName, Written, transact};
use crate::verbs::RetainedRead;
use crate::work::{ChangeSet, Interrupt, Purpose, ReadSet, Verb, VerbResult};

/// A replay of up to so many verbs costs less than the check that keeping it needs.
const FEW: usize = 4;

/// A transaction's turn for previews. Its other calls wait until this is dropped.
pub(crate) struct Preview<'a> {
    transaction: &'a Transaction,
    state: RefCell<Option<State>>,
    /// The verbs that a replay runs: at first, those that the transaction would commit.
    pub(crate) verbs: Vec<Rc<dyn Verb>>,
    /// See [`View::shows_empty_lanes`].
    shows_empty_lanes: bool,
    /// What the overlay shows in place of the stored records.
    written: Rc<RefCell<Written>>,
    /// The replay of the running read, if it is to be checked and kept.
    running: Cell<Option<Box<Replay>>>,
    /// The running read goes on from an earlier replay.
    is_resumed: Cell<bool>,
}

impl Transaction {
    /// Waits for its earlier calls.
    pub(crate) async fn preview(&self) -> Result<Preview<'_>> {
        let state = self.borrow_state().await?;
        self.core.end_lookaheads();
        self.core.settle_lookaheads().await;
        self.staged.catch_up().await;
        Ok(Preview {
            transaction: self,
            verbs: self.with_failures(&state.done),
            state: RefCell::new(Some(state)),
            shows_empty_lanes: false,
            written: Rc::default(),
            running: Cell::default(),
            is_resumed: Cell::default(),
        })
    }
}

impl Query for Transaction {
    fn query<'a>(
        &'a self,
        view: Box<dyn View>,
        position: Option<&'a [f64]>,
        extent: Extent,
    ) -> LocalBoxFuture<'a, Result<Seen>> {
        Box::pin(async move {
            view.check(self.core.host.clock.now())?;
            let mut preview = self.preview().await?;
            preview.shows_empty_lanes = view.shows_empty_lanes();
            let position = preview.rewind(position);
            let extent = if view.has_pages_after(&preview.verbs) { extent } else { Extent::All };
            let from =
                Viewpoint { core: &self.core, tally: Some(&self.tally), preview: Some(&preview), position, extent };
            Ok(Seen { output: view.query_erased(from).await?, verbs: Some(preview.seen()) })
        })
    }
}

impl Preview<'_> {
    /// A position begins with the number of verbs that the first read has seen, and later reads see the same ones. Returns
    /// the rest of the position.
    pub(crate) fn rewind<'a>(&mut self, position: Option<&'a [f64]>) -> Option<&'a [f64]> {
        let (seen, position) = position?.split_first()?;
        self.verbs.truncate(seen.to_usize().unwrap_or(usize::MAX));
        Some(position)
    }

    /// What a position begins with.
    pub(crate) fn seen(&self) -> f64 {
        float(count(self.verbs.len()))
    }

    /// Reads in a storage transaction on an overlay, which shows the committed state until [`Self::replay`]. As a view
    /// does, it repairs a corrupt record and tries again, and leaves out rows whose repair has to wait.
    pub(crate) fn read<'a, T: Any>(
        &'a self,
        reader: impl AsyncFn(&mut Driver<'_>) -> VerbResult<T> + 'a,
    ) -> Calling<'a, T> {
        calling(Box::pin(self.read_erased(Box::new(reader))))
    }

    async fn read_erased(&self, reader: Box<dyn Reader + '_>) -> Result<Box<dyn Any>> {
        let Transaction { core, lock_timeout, number, .. } = self.transaction;
        let locking = core.locking();
        let mut omits_unreadable = false;
        loop {
            let attempt = async || self.attempt(locking.call, omits_unreadable, &*reader).await;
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

    async fn attempt(&self, call: u64, omits_unreadable: bool, reader: &dyn Reader) -> VerbResult<Box<dyn Any>> {
        let core = &self.transaction.core;
        let store = Overlay(&*core.host.store, &self.written);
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
                let result = reader.read(&mut driver).await;
                self.end_read(&mut driver, result).await
            });
            let result = result.await;
            self.written.take();
            match result {
                // The earlier replay may have been outdated, and is gone now.
                _ if self.is_resumed.take() => {}
                Err(Interrupt::StaleCatalog) if !is_stale => is_stale = true,
                result => return result,
            }
        }
    }

    /// Keeps the replay, unless it is outdated. If it is kept, `result` holds, even an error.
    async fn end_read<T>(&self, driver: &mut Driver<'_>, result: VerbResult<T>) -> VerbResult<T> {
        let Some(mut replay) = self.running.take() else { return result };
        driver.tx.flush()?;
        replay.written = self.written.take();
        if replay.is_current(driver).await? {
            self.is_resumed.set(false);
            if let Some(state) = self.state.borrow_mut().as_mut() {
                state.replay = Some(replay);
            }
        }
        result
    }

    /// Locks a group for the transaction.
    pub(crate) async fn lock(&self, driver: &mut Driver<'_>, group: &Rc<str>) -> VerbResult<()> {
        driver.run(Purpose::DryRun(self.transaction.number), |work| work.lock(group)).await
    }

    /// Runs the verbs, so that the driver reads what they leave.
    pub(crate) async fn replay(&self, driver: &mut Driver<'_>) -> VerbResult<Removed> {
        if self.verbs.is_empty() {
            return Ok(Removed::default());
        }
        let kept = self.state.borrow_mut().as_mut().and_then(|state| state.replay.take());
        let kept = kept.filter(|kept| kept.leads_to(&self.verbs, driver.core));
        self.is_resumed.set(kept.is_some());
        let mut replay = kept.unwrap_or_default();
        self.written.replace(std::mem::take(&mut replay.written));
        driver.changes.is_preview = true;
        let purpose = Purpose::CommitOf(self.transaction.number);
        let removed = replay.run(driver, purpose, &self.verbs).await?;
        if self.shows_empty_lanes && !driver.changes.spared_lanes.is_empty() {
            replay.is_finished = true;
            stages::finish(driver, purpose).await?;
            driver.hand_over().await?;
        }
        if self.verbs.len() > FEW {
            self.running.set(Some(replay));
        }
        Ok(Removed { seen: driver.changes.seen.clone(), ..removed })
    }

    /// Keeps the verbs that a `cancel` has added for the commit. Later receives pass over the lanes that they change,
    /// whose stored rows are outdated.
    pub(crate) fn keep(mut self, mut removed: Removed) {
        let Some(state) = self.state.get_mut().as_mut().filter(|state| state.done.len() < self.verbs.len()) else {
            return;
        };
        state.done.extend(self.verbs.drain(state.done.len()..));
        state.changes.ended.append(&mut removed.lanes);
        // A later `enqueue` must find the dedupe keys of the cancelled messages free.
        *state.changes.seen.settle() = removed.seen;
    }

    /// Has the commit check a read of retained rows.
    pub(crate) fn check_at_commit(&self, read: Option<RetainedRead>) {
        let place = self.verbs.len();
        if let Some(State { retained_read, .. }) = &mut *self.state.borrow_mut()
            && let Some(read) = read
        {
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
