//! `transact`: one storage transaction around a closure.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::future::Future;
use std::task::Poll;

use futures_util::future::{LocalBoxFuture, poll_fn};

use super::{Change, Direction, Key, Mode, Range, Session, Source, Store, StoreName};
use crate::base::Map;
use crate::base::body::Value;
use crate::base::error::{Error, Result};

/// The view that a closure given to [`transact`] has of its storage transaction.
///
/// Writes are kept as a list of changes and handed to the store before the next read and at the end, so a read sees the writes before it.
pub struct Tx {
    session: Box<dyn Session>,
    changes: RefCell<Vec<Change>>,
    /// Requests that have been made and not answered: while it is 0 nothing may be awaited.
    outstanding: Cell<u32>,
}

impl fmt::Debug for Tx {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tx").field("changes", &self.changes.borrow().len()).finish_non_exhaustive()
    }
}

impl Tx {
    /// One value.
    ///
    /// # Errors
    /// What the store says: see [`Session`].
    pub async fn get(&self, store: StoreName, key: &Key) -> Result<Option<Value>> {
        self.flush()?;
        self.counted(self.session.get(store, key)).await
    }

    /// Up to `limit` values of a range.
    ///
    /// # Errors
    /// What the store says: see [`Session`].
    pub async fn get_range(
        &self,
        source: impl Into<Source>,
        range: &Range,
        limit: Option<u32>,
        direction: Direction,
    ) -> Result<Vec<Value>> {
        self.flush()?;
        self.counted(self.session.get_range(source.into(), range, limit, direction)).await
    }

    /// The first value of a range.
    ///
    /// # Errors
    /// What the store says: see [`Session`].
    pub async fn first(&self, source: impl Into<Source>, range: &Range) -> Result<Option<Value>> {
        Ok(self.get_range(source, range, Some(1), Direction::Forward).await?.pop())
    }

    /// Up to `limit` primary keys of a range.
    ///
    /// # Errors
    /// What the store says: see [`Session`].
    pub async fn get_keys(&self, source: impl Into<Source>, range: &Range, limit: Option<u32>) -> Result<Vec<Key>> {
        self.flush()?;
        self.counted(self.session.get_keys(source.into(), range, limit)).await
    }

    /// How many keys a range holds.
    ///
    /// # Errors
    /// What the store says: see [`Session`].
    pub async fn count(&self, source: impl Into<Source>, range: &Range) -> Result<u64> {
        self.flush()?;
        self.counted(self.session.count(source.into(), range)).await
    }

    /// Runs reads that are written for a [`Session`].
    pub(crate) async fn read<T>(&self, read: impl AsyncFnOnce(&dyn Session) -> Result<T>) -> Result<T> {
        self.flush()?;
        self.counted(read(&*self.session)).await
    }

    /// Stores a value.
    pub fn put(&self, store: StoreName, key: Key, value: Value) {
        self.changes.borrow_mut().push(Change::Put(store, key, value));
    }

    /// Removes a value.
    pub fn delete(&self, store: StoreName, key: Key) {
        self.changes.borrow_mut().push(Change::Delete(store, key));
    }

    /// Removes every value of a range.
    pub fn delete_range(&self, store: StoreName, range: Range) {
        self.changes.borrow_mut().push(Change::DeleteRange(store, range));
    }

    /// A write, whichever it is.
    pub fn apply(&self, change: Change) {
        self.changes.borrow_mut().push(change);
    }

    /// Drops the puts into `store` that have not been issued, and that `writes` will replace.
    pub(crate) fn drop_replaced(&self, store: StoreName, writes: &[Change]) {
        let mut waiting = self.changes.borrow_mut();
        if waiting.is_empty() {
            return;
        }
        let mut replaced = Map::default();
        for key in writes.iter().filter_map(|change| change.key_put_into(store)) {
            replaced.insert(key.clone(), ());
        }
        waiting.retain(|change| change.key_put_into(store).is_none_or(|key| !replaced.contains_key(key)));
    }

    /// Hands the waiting writes to the store.
    pub(crate) fn flush(&self) -> Result<()> {
        let changes = self.changes.take();
        for change in changes {
            self.session.write(change)?;
        }
        Ok(())
    }

    async fn counted<T>(&self, request: impl Future<Output = Result<T>>) -> Result<T> {
        let _outstanding = Outstanding::new(&self.outstanding);
        request.await
    }
}

/// A request that has been made and not answered. Dropping its future counts as an answer.
struct Outstanding<'a>(&'a Cell<u32>);

impl<'a> Outstanding<'a> {
    fn new(count: &'a Cell<u32>) -> Self {
        count.set(count.get().saturating_add(1));
        Self(count)
    }
}

impl Drop for Outstanding<'_> {
    fn drop(&mut self) {
        self.0.set(self.0.get().saturating_sub(1));
    }
}

/// Runs `work` in one storage transaction: `Ok` commits, and the result comes after the commit is complete; `Err` rolls back.
///
/// `work` acts through the [`Tx`] only, so that it can be run again from the start. It must not await anything else: IndexedDB would
/// commit half of it. Such an await is an error, and rolls back.
///
/// # Errors
/// Those of `work`; those of [`Store::begin`]; the cause of an abort.
pub async fn transact<T, E: From<Error>>(
    store: &dyn Store,
    scope: &[StoreName],
    mode: Mode,
    work: impl AsyncFnOnce(&Tx) -> Result<T, E>,
) -> Result<T, E> {
    let mut task = Task { work: Some(work), outcome: None };
    run(store, scope, mode, &mut task).await?;
    task.outcome.unwrap_or_else(|| Err(Error::foreign_await().into()))
}

/// The closure of a [`transact`], and then its result.
struct Task<F, R> {
    work: Option<F>,
    outcome: Option<R>,
}

/// A [`Task`] without its types, so that [`run`] is compiled once.
trait Runnable {
    /// Resolves to whether the closure succeeded.
    fn start<'a>(&'a mut self, tx: &'a Tx) -> LocalBoxFuture<'a, bool>;
}

impl<T, E, F: AsyncFnOnce(&Tx) -> Result<T, E>> Runnable for Task<F, Result<T, E>> {
    fn start<'a>(&'a mut self, tx: &'a Tx) -> LocalBoxFuture<'a, bool> {
        Box::pin(async move {
            let Some(work) = self.work.take() else { return false };
            self.outcome.insert(work(tx).await).is_ok()
        })
    }
}

/// Commits if `work` succeeds. It rolls back if `work` fails, or leaves it unfinished at a foreign await.
async fn run(store: &dyn Store, scope: &[StoreName], mode: Mode, work: &mut dyn Runnable) -> Result<()> {
    let session = store.begin(scope, mode).await?;
    session.expect_commit();
    let tx = Tx { session, changes: RefCell::default(), outstanding: Cell::new(0) };
    let has_succeeded = {
        let mut work = work.start(&tx);
        poll_fn(|context| match work.as_mut().poll(context) {
            Poll::Pending if tx.outstanding.get() == 0 => Poll::Ready(false),
            poll => poll,
        })
        .await
    };
    let flushed = if has_succeeded { tx.flush() } else { Ok(()) };
    if has_succeeded && flushed.is_ok() {
        return tx.session.commit().await;
    }
    tx.session.abort().await;
    flushed
}
