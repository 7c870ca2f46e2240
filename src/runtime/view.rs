//! [`View`]: a query that takes no locks, and writes only to repair a corrupt record. It shows what is committed or, in a
//! transaction, what its commit would leave.

use std::any::Any;
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, Map};
use serde::Serialize;

use crate::base::{Error, Instant, Result};
use crate::model::Tally;
use crate::runtime::call::{Calling, calling};
use crate::runtime::core::Core;
use crate::runtime::driver::{Driver, SCOPE};
use crate::runtime::transaction::Preview;
use crate::store::{Mode, StoreName, transact};
use crate::verbs::commit::Finish;
use crate::work::{ChangeSet, Interrupt, ReadSet, Verb, VerbResult, Work, typed};

/// A query with its arguments. As with a [`Verb`], the runtime holds it as `dyn View`.
pub(crate) trait View: QueryErased {
    type Output: Any
    where
        Self: Sized;

    /// Validates the arguments, without reading anything.
    fn check(&self, _now: Instant) -> Result<()> {
        Ok(())
    }

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output>
    where
        Self: Sized;

    /// Whether a transaction with these verbs may read it in pages. Each replay gives the transaction's own rows other
    /// times and stamps, so a later page could not continue among them.
    fn has_pages_after(&self, verbs: &[Rc<dyn Verb>]) -> bool {
        verbs.iter().all(|verb| verb.downcast::<Finish>().is_some())
    }

    /// Whether it would show a lane without messages. A transaction's replay leaves those, for the verbs that may follow.
    fn shows_empty_lanes(&self) -> bool {
        false
    }
}

/// [`View::query`] for a `dyn View`.
pub(crate) trait QueryErased {
    fn query_erased<'a>(&'a self, from: Viewpoint<'a>) -> LocalBoxFuture<'a, Result<Box<dyn Any>>>;
}

impl<V: View> QueryErased for V {
    fn query_erased<'a>(&'a self, from: Viewpoint<'a>) -> LocalBoxFuture<'a, Result<Box<dyn Any>>> {
        Box::pin(async move { self.query(from).await.map(erased) })
    }
}

fn erased<T: Any>(output: T) -> Box<dyn Any> {
    Box::new(output)
}

/// Where a view is read: a broker or a transaction.
pub(crate) trait Query {
    fn query<'a>(
        &'a self,
        view: Box<dyn View>,
        position: Option<&'a [f64]>,
        extent: Extent,
    ) -> LocalBoxFuture<'a, Result<Seen>>;

    fn see<V: View + 'static>(&self, view: V) -> Seeing<'_, V::Output>
    where
        Self: Sized,
    {
        self.query(Box::new(view), None, Extent::All).map(|seen| typed(seen?.output))
    }

    /// `position` is the [`next`](Page::next) of the previous page.
    fn list<'a, T: Any>(
        &'a self,
        view: impl View<Output = Page<T>> + 'static,
        position: Option<&'a [f64]>,
        extent: Extent,
    ) -> Seeing<'a, Page<T>>
    where
        Self: Sized,
    {
        self.query(Box::new(view), position, extent).map(|seen| seen?.page())
    }
}

type Seeing<'a, T> = Map<LocalBoxFuture<'a, Result<Seen>>, fn(Result<Seen>) -> Result<T>>;

/// The output of a `dyn View`.
pub(crate) struct Seen {
    pub(crate) output: Box<dyn Any>,
    /// In a transaction: how many verbs it shows. A position begins with that, so that all pages see the same verbs, and a
    /// loop that sends a message for each row ends.
    pub(crate) verbs: Option<f64>,
}

impl Seen {
    pub(crate) fn page<T: Any>(self) -> Result<Page<T>> {
        let mut page: Page<T> = typed(self.output)?;
        if let (Some(next), Some(verbs)) = (&mut page.next, self.verbs) {
            next.insert(0, verbs);
        }
        Ok(page)
    }
}

/// How much of a view is wanted at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// A page: at most 256 rows or 4 MiB.
    Page,
    /// Everything, as one snapshot.
    All,
}

/// Where a page of a view begins. Only that view knows what the numbers mean.
pub(crate) type Position = Vec<f64>;

/// A part of a view, and where the next one begins.
#[derive(Clone, Debug, Serialize)]
pub struct Page<T> {
    /// The rows.
    pub rows: Vec<T>,
    /// The position to pass for the next page. `None`: this is the last.
    pub next: Option<Position>,
}

/// Which state a view shows, and which part of it. Every read of a view goes through it.
#[derive(Clone, Copy)]
pub(crate) struct Viewpoint<'a> {
    pub(crate) core: &'a Rc<Core>,
    /// That of the calling broker.
    pub(crate) tally: Option<&'a Tally>,
    /// `None`: what is committed.
    pub(crate) preview: Option<&'a Preview<'a>>,
    pub(crate) position: Option<&'a [f64]>,
    pub(crate) extent: Extent,
}

impl<'a> Viewpoint<'a> {
    /// All that is committed.
    pub(crate) fn committed(core: &'a Rc<Core>) -> Self {
        Self { core, tally: None, preview: None, position: None, extent: Extent::All }
    }

    /// Reads in one storage transaction on `stores`.
    pub(crate) fn read<T: Any>(
        self,
        stores: &'a [StoreName],
        reader: impl AsyncFn(&mut Driver<'_>) -> VerbResult<T> + 'a,
    ) -> Calling<'a, T> {
        calling(Box::pin(self.read_erased(stores, Box::new(reader))))
    }

    /// [`Self::read`] for a function that needs only the unit of work, and the stores in [`SCOPE`].
    pub(crate) fn look<T: Any>(self, look: impl Fn(&mut Work<'_>) -> VerbResult<T> + 'a) -> Calling<'a, T> {
        calling(self.look_erased(Box::new(move |work| look(work).map(erased))))
    }

    fn look_erased(self, look: Box<Look<'a>>) -> LocalBoxFuture<'a, Result<Box<dyn Any>>> {
        Box::pin(self.read(&SCOPE, async move |driver| driver.look(&*look).await))
    }

    /// If it meets a corrupt record, repairs that and tries again. Messages whose repair has to wait are left out.
    async fn read_erased(self, stores: &[StoreName], reader: Box<dyn Reader + 'a>) -> Result<Box<dyn Any>> {
        let core = self.core;
        if let Some(preview) = self.preview {
            return preview
                .read(async |driver| {
                    preview.replay(driver).await?;
                    reader.read(driver).await
                })
                .await;
        }
        let mut repaired = None;
        let mut omits_unreadable = false;
        loop {
            let result = transact(&*core.host.store, stores, Mode::ReadOnly, async |tx| {
                core.check_database(tx).await?;
                let mut reads = ReadSet::default();
                let mut changes = ChangeSet::default();
                let mut driver = Driver { omits_unreadable, ..Driver::new(core, tx, &mut reads, &mut changes) };
                match reader.read(&mut driver).await {
                    Err(Interrupt::StaleCatalog) => {
                        driver.read_definitions().await?;
                        reader.read(&mut driver).await
                    }
                    result => result,
                }
            });
            match result.await.map_err(Error::from) {
                Err(error) if core.repair(&error, &mut repaired).await? => {}
                Err(error) if error.is_corrupt() && !omits_unreadable => omits_unreadable = true,
                result => return result,
            }
        }
    }
}

type Look<'a> = dyn Fn(&mut Work<'_>) -> VerbResult<Box<dyn Any>> + 'a;

/// An async function that reads, without its type.
pub(super) trait Reader {
    fn read<'a>(&'a self, driver: &'a mut Driver<'_>) -> LocalBoxFuture<'a, VerbResult<Box<dyn Any>>>;
}

impl<T: Any, F: AsyncFn(&mut Driver<'_>) -> VerbResult<T>> Reader for F {
    fn read<'a>(&'a self, driver: &'a mut Driver<'_>) -> LocalBoxFuture<'a, VerbResult<Box<dyn Any>>> {
        Box::pin(async move { self(driver).await.map(erased) })
    }
}
