//! A store that counts the records and keys that are read. `Faults` counts requests, and one request may read any number.

use std::cell::Cell;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use futures_util::{FutureExt, TryFutureExt};
use pocket_broker::body::Value;
use pocket_broker::error::Result;
use pocket_broker::store::{Change, Direction, Key, Mode, Range, Session, Source, Store, StoreName};

pub(crate) struct Counted<T> {
    pub(crate) inner: T,
    pub(crate) records: Rc<Cell<usize>>,
}

impl<T> Counted<T> {
    fn add(&self, records: usize) {
        self.records.set(self.records.get() + records);
    }
}

impl Store for Counted<Rc<dyn Store>> {
    fn begin<'a>(&'a self, scope: &'a [StoreName], mode: Mode) -> LocalBoxFuture<'a, Result<Box<dyn Session>>> {
        let counted = |inner| -> Box<dyn Session> { Box::new(Counted { inner, records: Rc::clone(&self.records) }) };
        self.inner.begin(scope, mode).map_ok(counted).boxed_local()
    }

    fn let_go(&self) {
        self.inner.let_go();
    }

    fn connections(&self) -> u64 {
        self.inner.connections()
    }

    fn take_lost(&self) -> Vec<(StoreName, Key)> {
        self.inner.take_lost()
    }

    fn close(&self) {
        self.inner.close();
    }
}

impl Session for Counted<Box<dyn Session>> {
    fn get<'a>(&'a self, store: StoreName, key: &Key) -> LocalBoxFuture<'a, Result<Option<Value>>> {
        self.inner.get(store, key).inspect_ok(|found| self.add(found.iter().len())).boxed_local()
    }

    fn get_range<'a>(
        &'a self,
        source: Source,
        range: &Range,
        limit: Option<u32>,
        direction: Direction,
    ) -> LocalBoxFuture<'a, Result<Vec<Value>>> {
        self.inner.get_range(source, range, limit, direction).inspect_ok(|found| self.add(found.len())).boxed_local()
    }

    fn get_keys<'a>(
        &'a self,
        source: Source,
        range: &Range,
        limit: Option<u32>,
    ) -> LocalBoxFuture<'a, Result<Vec<Key>>> {
        self.inner.get_keys(source, range, limit).inspect_ok(|found| self.add(found.len())).boxed_local()
    }

    /// A count visits each record.
    fn count<'a>(&'a self, source: Source, range: &Range) -> LocalBoxFuture<'a, Result<u64>> {
        let add = |count: &u64| self.add(usize::try_from(*count).expect("it is small"));
        self.inner.count(source, range).inspect_ok(add).boxed_local()
    }

    fn write(&self, change: Change) -> Result<()> {
        self.inner.write(change)
    }

    fn commit(self: Box<Self>) -> LocalBoxFuture<'static, Result<()>> {
        self.inner.commit()
    }

    fn abort(self: Box<Self>) -> LocalBoxFuture<'static, ()> {
        self.inner.abort()
    }
}
