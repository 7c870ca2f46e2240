//! Runs the verbs of a group commit in one storage transaction.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use futures_channel::oneshot;

use crate::base::{Error, ErrorCode, Value};
use crate::context::lease;
use crate::model::{Catalog, Counts, Tally};
use crate::rules::poison::{Attempt, EndAttempt};
use crate::rules::retention;
use crate::runtime::core::Core;
use crate::runtime::driver::Driver;
use crate::runtime::transaction::stages;
use crate::store::{Key, StoreName, Tx};
use crate::verbs::automatic_end::end_deferred;
use crate::verbs::commit::Commit;
use crate::verbs::receive_next::Forecast;
use crate::work::{ChangeSet, Interrupt, Needs, Purpose, Ran, ReadSet, Then, Verb, VerbResult};

/// Returns whether the caller has cancelled the call.
pub type Cancelled = Rc<dyn Fn() -> bool>;

/// A verb that waits for its commit.
pub(super) struct Command {
    pub(super) verb: Rc<dyn Verb>,
    pub(super) needs: Needs,
    pub(super) purpose: Purpose,
    pub(super) call: u64,
    pub(super) cancelled: Option<Cancelled>,
    /// It is answered as if it were cancelled.
    pub(super) is_skipped: Cell<bool>,
    pub(super) dropped_rows: RefCell<DroppedRows>,
    pub(super) tally: Option<Rc<Tally>>,
    pub(super) answer: oneshot::Sender<VerbResult<Ran>>,
}

/// What is known about the archive records of the rows that a verb drops.
#[derive(Default)]
pub(super) enum DroppedRows {
    #[default]
    Unknown,
    /// The verb ran alone, and wrote some.
    Written,
    /// They did not fit beside the rows themselves, so the commit leaves them here.
    Deferred(Vec<(Key, Value)>),
}

impl Command {
    pub(super) fn is_successor(&self) -> bool {
        matches!(self.purpose, Purpose::Successor(_))
    }
}

/// A command's result, and what it adds to the statistics once committed.
pub(super) type Done = (VerbResult<Ran>, Counts);

impl Core {
    /// `is_stale`: the definitions must be read first.
    pub(super) async fn run_batch(
        &self,
        tx: &Tx,
        batch: &[Command],
        forecasts: &[Forecast],
        is_stale: bool,
    ) -> VerbResult<(Vec<Done>, Box<ChangeSet>, Rc<Catalog>)> {
        self.check_database(tx).await?;
        let (mut reads, mut changes) = (ReadSet::default(), Box::<ChangeSet>::default());
        for forecast in forecasts {
            forecast.prefetch(&mut reads);
        }
        for command in batch {
            command.verb.prefetch(self, &mut reads);
            if let Purpose::CommitOf(transaction) = command.purpose {
                let leased = self.locks.leases_of(transaction);
                for (group, _) in &leased {
                    reads.want(StoreName::Meta, lease::key(group));
                }
            }
        }
        let only = if let [only] = batch { Some(&only.dropped_rows) } else { None };
        changes.defers_dropped_rows = only.is_some_and(|rows| matches!(*rows.borrow(), DroppedRows::Deferred(_)));
        let mut driver = Driver::new(self, tx, &mut reads, &mut changes);
        let results = run_verbs(&mut driver, batch, forecasts, is_stale).await;
        let catalog = driver.catalog;
        match only {
            Some(rows) if changes.defers_dropped_rows => {
                rows.replace(DroppedRows::Deferred(std::mem::take(&mut changes.dropped_rows)));
            }
            Some(rows) if changes.has_dropped_rows => _ = rows.replace(DroppedRows::Written),
            _ => {}
        }
        changes.notification.settle();
        Ok((results?, changes, catalog))
    }
}

async fn run_verbs(
    driver: &mut Driver<'_>,
    batch: &[Command],
    forecasts: &[Forecast],
    is_stale: bool,
) -> VerbResult<Vec<Done>> {
    let (locks, tx) = (&driver.core.locks, driver.tx);
    if is_stale {
        driver.read_definitions().await?;
    }
    for forecast in forecasts {
        // Any other failure that matters comes again in the verbs.
        match driver.run(Purpose::Commit, |work| forecast.read_ahead(work)).await {
            Err(Interrupt::Failed(error)) if error.is_storage() => return Err(error.into()),
            _ => {}
        }
    }
    let mut results = Vec::with_capacity(batch.len());
    // Consuming rows leaves outdated entries in the stored ready index, which a successor skips. Other verbs may add entries.
    let mut is_index_usable = true;
    for command in batch {
        if !command.is_successor() {
            is_index_usable &= command.verb.keeps_ready_index();
        } else if !std::mem::replace(&mut is_index_usable, true) || driver.changes.has_unstored_rows_to_receive() {
            driver.hand_over().await?;
        }
        let result = run_verb(driver, command).await?;
        let timer_sides = command.verb.timer_sides();
        if result.is_ok() && !timer_sides.is_empty() {
            let effects = driver.changes.effects;
            driver.run(command.purpose, |work| end_deferred(work, &timer_sides)).await?;
            is_index_usable &= driver.changes.effects == effects;
        }
        // So does the release of a dependent, which changes its node.
        is_index_usable &= driver.changes.members.is_empty();
        let gives_back = matches!(command.verb.downcast(), Some(EndAttempt { attempt: Attempt::Unused, .. }));
        if let (Ok(_), Purpose::CommitOf(transaction)) = (&result, command.purpose)
            && (gives_back || command.verb.downcast::<Commit>().is_some())
        {
            locks.set_committing(transaction);
        }
        results.push((result, std::mem::take(&mut driver.changes.counts)));
    }
    if let Some(group) = locks.check_assumed(tx).await? {
        return Err(Interrupt::NeedsLock(group.into()));
    }
    driver.hand_over().await?;
    if driver.run(Purpose::Commit, retention::enforce_limits).await? {
        driver.hand_over().await?;
    }
    Ok(results)
}

/// The inner result is the verb's own. The outer one ends the storage transaction.
async fn run_verb(driver: &mut Driver<'_>, command: &Command) -> VerbResult<VerbResult<Ran>> {
    if command.is_skipped.get() || command.cancelled.as_ref().is_some_and(|cancelled| cancelled()) {
        return Ok(Err(aborted().into()));
    }
    driver.call = command.call;
    if let Some(Commit { verbs, closings }) = command.verb.downcast()
        && verbs.iter().any(stages::is_cancel)
    {
        driver.hand_over().await?;
        // Boxed, so that the future of every other commit stays small.
        Box::pin(stages::run(driver, command.purpose, verbs, *closings)).await?;
        return Ok(Ok(Ran { output: Box::new(()), then: Then::Keep }));
    }
    let (mut verb, mut is_flushed, mut has_pages) = (Rc::clone(&command.verb), false, false);
    loop {
        let effects = driver.changes.effects;
        match driver.run_verb(command.purpose, &*verb).await {
            Ok(Ran { then: Then::NextPage(next), .. }) => {
                driver.hand_over().await?;
                driver.changes.forget_flushed();
                (verb, has_pages) = (next, true);
            }
            // Earlier pages are written, so a failure must roll back the storage transaction.
            Err(interrupt) if has_pages => return Err(interrupt),
            Err(Interrupt::NeedsFlush) if !is_flushed => {
                driver.hand_over().await?;
                is_flushed = true;
            }
            Err(Interrupt::StaleCatalog) => return Err(Interrupt::StaleCatalog),
            // The verb failed after it had effects. Only rolling back the storage transaction undoes them.
            Err(interrupt) if driver.changes.effects != effects => return Err(Error::from(interrupt).into()),
            Err(Interrupt::Failed(error)) if error.is_storage() => return Err(error.into()),
            result => return Ok(result),
        }
    }
}

/// The caller gave up before the storage transaction began.
pub(crate) fn aborted() -> Error {
    Error::new(ErrorCode::Timeout, "The call was aborted before anything was stored.").with("aborted", true)
}
