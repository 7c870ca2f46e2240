//! Runs a verb in a storage transaction: fetches the records that it misses, and runs it again.

use std::rc::Rc;

use crate::base::Result;
use crate::model::{Catalog, Numbers};
use crate::rules::definitions::load;
use crate::rules::flush::flush;
use crate::runtime::core::Core;
use crate::runtime::{body_references, range_deletes};
use crate::store::{StoreName, Tx};
use crate::verbs::commit;
use crate::work::{ChangeSet, Interrupt, Purpose, Ran, ReadSet, Verb, VerbResult, Work};

/// The object stores that views and dry runs read.
pub(crate) const SCOPE: [StoreName; 9] = [
    StoreName::Meta,
    StoreName::Definitions,
    StoreName::Queues,
    StoreName::Conversations,
    StoreName::Members,
    StoreName::Messages,
    StoreName::Bodies,
    StoreName::Turns,
    StoreName::Seen,
];

/// The rows that are archived in one task of the browser, and how many of them a record counts as besides its own.
const COPIED_ROWS: u64 = 1_024;
const ROWS_PER_COPY: u64 = 8;

/// [`SCOPE`] and the due rows, which show whether an endpoint is waiting for a retry.
pub(crate) fn scope_with_due() -> Vec<StoreName> {
    [&SCOPE[..], &[StoreName::Due]].concat()
}

/// The state that the verbs of one storage transaction share.
pub(crate) struct Driver<'a> {
    pub(crate) core: &'a Core,
    pub(crate) tx: &'a Tx,
    /// The call that the next verb is run for.
    pub(crate) call: u64,
    pub(crate) catalog: Rc<Catalog>,
    /// The catalogue was read in this very storage transaction.
    pub(crate) is_fresh: bool,
    /// A view leaves out rows that are unreadable, because their repair has to wait.
    pub(crate) omits_unreadable: bool,
    pub(crate) reads: &'a mut ReadSet,
    pub(crate) changes: &'a mut ChangeSet,
}

impl<'a> Driver<'a> {
    /// Starts with the cached catalogue and no call.
    pub(crate) fn new(core: &'a Core, tx: &'a Tx, reads: &'a mut ReadSet, changes: &'a mut ChangeSet) -> Self {
        Self { core, tx, call: 0, catalog: core.catalog(), is_fresh: false, omits_unreadable: false, reads, changes }
    }

    /// Reads the definitions. They stay current until the storage transaction ends, whatever other contexts do.
    pub(crate) async fn read_definitions(&mut self) -> Result<()> {
        self.catalog = Rc::new(load::load(self.tx).await?);
        self.is_fresh = true;
        self.core.keep_catalog(Rc::clone(&self.catalog));
        Ok(())
    }

    /// Flushes the changes into the storage transaction, so that later reads see them.
    pub(crate) async fn hand_over(&mut self) -> VerbResult<()> {
        self.run(Purpose::Commit, flush).await?;
        let writes = body_references::resolve(self.tx, std::mem::take(&mut self.changes.writes)).await?;
        let writes = range_deletes::merge(self.tx, writes).await?;
        // A commit and the receive that follows it write the same records.
        for store in [StoreName::Conversations, StoreName::Queues] {
            self.tx.drop_replaced(store, &writes);
        }
        for change in writes {
            self.tx.apply(change);
        }
        self.write_copies().await?;
        self.changes.handed_over();
        self.reads.clear();
        Ok(())
    }

    async fn write_copies(&mut self) -> Result<()> {
        let mut rows = 0;
        for copy in std::mem::take(&mut self.changes.copies) {
            if rows >= COPIED_ROWS {
                // Only the answer to a request continues a storage transaction in a later task.
                self.tx.get(StoreName::Meta, &Numbers::key()).await?;
                rows = 0;
            }
            rows += copy.rows + ROWS_PER_COPY;
            let (key, record) = (copy.record)();
            if copy.is_dropped && self.changes.defers_dropped_rows {
                self.changes.dropped_rows.push((key, record));
            } else {
                self.tx.put(StoreName::Archive, key, record);
            }
        }
        Ok(())
    }

    /// Runs a function as a dry run.
    pub(crate) fn look<T>(
        &mut self,
        view: impl Fn(&mut Work<'_>) -> VerbResult<T>,
    ) -> impl Future<Output = VerbResult<T>> {
        self.run(Purpose::DryRun(0), view)
    }

    /// [`Self::run`] for a [`Verb`].
    pub(crate) fn run_verb(&mut self, purpose: Purpose, verb: &dyn Verb) -> impl Future<Output = VerbResult<Ran>> {
        self.run(purpose, |work| commit::run(verb, work))
    }

    /// Runs `verb` until it has all the records that it needs. Its effects are undone before each new run.
    pub(crate) async fn run<T>(
        &mut self,
        purpose: Purpose,
        verb: impl Fn(&mut Work<'_>) -> VerbResult<T>,
    ) -> VerbResult<T> {
        // A run that succeeds replaces this.
        let mut answer = Err(Interrupt::NeedsRead);
        self.repeat(purpose, &mut |work| verb(work).map(|value| answer = Ok(value))).await?;
        answer
    }

    /// [`Self::run`] without its types, so that it is compiled once.
    async fn repeat(
        &mut self,
        purpose: Purpose,
        verb: &mut dyn FnMut(&mut Work<'_>) -> VerbResult<()>,
    ) -> VerbResult<()> {
        if !self.reads.is_complete() {
            self.reads.fetch(self.tx, self.changes).await?;
        }
        // One instant for all runs, so that a read that depends on the time is the same request each time.
        let now = self.core.host.clock.now();
        let mark = self.changes.mark();
        loop {
            let catalog = Rc::clone(&self.catalog);
            let mut work = Work {
                context: self.core,
                catalog,
                is_fresh: self.is_fresh,
                now,
                purpose,
                call: self.call,
                reads: &mut *self.reads,
                changes: &mut *self.changes,
            };
            let result = verb(&mut work);
            let catalog = work.catalog;
            match result {
                Err(Interrupt::NeedsRead) => {
                    let progress = self.changes.progress.take();
                    self.changes.back_to(progress.as_ref().map_or(&mark, |(_, savepoint)| savepoint));
                    self.changes.progress = progress;
                    self.reads.fetch(self.tx, self.changes).await?;
                }
                Err(interrupt) if interrupt.is_undone() => {
                    self.changes.back_to(&mark);
                    return Err(interrupt);
                }
                result => {
                    self.catalog = catalog;
                    return result;
                }
            }
        }
    }
}
