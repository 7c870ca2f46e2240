//! A store that counts the records and keys that are read. `Faults` counts requests, and one request may read any number.

use std::cell::Cell;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use futures_util::{FutureExt, TryFutureExt};
use pocket_broker::engine::body::Value;
use pocket_broker::engine::error::Result;
use pocket_broker::engine::store::{Change, Direction, Key, Mode, Range, Session, Source, Store, StoreName};

use super::host::tick;

pub(crate) struct Counted<T> {
    pub(crate) inner: T,
    pub(crate) counts: Rc<Counts>,
}

#[derive(Default)]
pub(crate) struct Counts {
    pub(crate) records: Cell<usize>,
    /// Counted only while it is `Some`. Reads that are made before any of them is answered are one round trip.
    pub(crate) round_trips: Cell<Option<usize>>,
    is_waiting: Cell<bool>,
    /// The most records in one answer, and the most writes between two answers. A browser gives each a single task.
    pub(crate) most_read: Cell<usize>,
    pub(crate) most_written: Cell<usize>,
    written: Cell<usize>,
}

impl<T> Counted<T> {
    fn add<'a, R: 'a>(&'a self, read: Read<'a, R>, records: fn(&R) -> usize) -> Read<'a, R> {
        let Counts { records: all, round_trips, is_waiting, most_read, written, .. } = &*self.counts;
        is_waiting.set(true);
        Box::pin(async move {
            // Or the memory store would answer before the other reads of the phase are made.
            for _ in 0..round_trips.get().map_or(0, |_| 4) {
                tick().await;
            }
            let found = read.await?;
            all.update(|before| before + records(&found));
            most_read.update(|most| most.max(records(&found)));
            written.set(0);
            round_trips.update(|before| Some(before? + usize::from(is_waiting.take())));
            Ok(found)
        })
    }
}

type Read<'a, R> = LocalBoxFuture<'a, Result<R>>;

impl Store for Counted<Rc<dyn Store>> {
    fn begin<'a>(&'a self, scope: &'a [StoreName], mode: Mode) -> LocalBoxFuture<'a, Result<Box<dyn Session>>> {
        let counted = |inner| -> Box<dyn Session> { Box::new(Counted { inner, counts: Rc::clone(&self.counts) }) };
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
        self.add(self.inner.get(store, key), |found| found.iter().len())
    }

    fn get_range<'a>(
        &'a self,
        source: Source,
        range: &Range,
        limit: Option<u32>,
        direction: Direction,
    ) -> LocalBoxFuture<'a, Result<Vec<Value>>> {
        self.add(self.inner.get_range(source, range, limit, direction), Vec::len)
    }

    fn get_keys<'a>(
        &'a self,
        source: Source,
        range: &Range,
        limit: Option<u32>,
    ) -> LocalBoxFuture<'a, Result<Vec<Key>>> {
        self.add(self.inner.get_keys(source, range, limit), Vec::len)
    }

    /// A count visits each record.
    fn count<'a>(&'a self, source: Source, range: &Range) -> LocalBoxFuture<'a, Result<u64>> {
        self.add(self.inner.count(source, range), |count| usize::try_from(*count).expect("it is small"))
    }

    fn write(&self, change: Change) -> Result<()> {
        self.counts.written.update(|before| before + 1);
        self.counts.most_written.update(|most| most.max(self.counts.written.get()));
        self.inner.write(change)
    }

    fn commit(self: Box<Self>) -> LocalBoxFuture<'static, Result<()>> {
        self.inner.commit()
    }

    fn abort(self: Box<Self>) -> LocalBoxFuture<'static, ()> {
        self.inner.abort()
    }
}
