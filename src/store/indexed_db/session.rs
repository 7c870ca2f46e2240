//! One transaction on IndexedDB.

use std::cell::{Cell, RefCell};
use std::future;
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use idb::ObjectStore;
use js_sys::Array;
use wasm_bindgen::prelude::*;
use web_sys::{IdbIndex, IdbObjectStore, IdbRequest};

use super::super::failure::{connection_lost, finished, outcome_unknown};
use super::super::{Change, Direction, Key, Mode, ORDER_INDEX, Range, Session, Source, StoreName};
use super::connection::Connection;
use super::error::{from_exception, from_idb, is_over};
use super::lost::Read;
use super::own_blobs::OwnBlobs;
use super::request::Answer;
use super::sys::Readable;
use super::transaction::{Completion, Running};
use super::{keys, stall, sys};
use crate::base::CollectVec;
use crate::base::body::Value;
use crate::base::error::{Error, Result};

pub(super) struct IndexedDbSession {
    connection: Rc<Connection>,
    running: Rc<Running>,
    /// Of a read-write transaction.
    outcome: Option<Completion>,
    /// One handle per object store.
    stores: RefCell<Vec<(StoreName, ObjectStore)>>,
    wrote: Cell<bool>,
    expects_commit: Cell<bool>,
    /// The write that nothing follows, where the commit has to be asked for after its success.
    last_write: RefCell<Option<IdbRequest>>,
    own_blobs: RefCell<OwnBlobs>,
}

impl IndexedDbSession {
    pub(super) fn begin(connection: Rc<Connection>, scope: &[StoreName], mode: Mode) -> Result<Self> {
        let transaction = connection.begin(scope, mode)?;
        let (running, outcome) = match mode {
            // A read-only transaction needs no outcome: its requests report every failure.
            Mode::ReadOnly => (Rc::new(Running::new(transaction)), None),
            Mode::ReadWrite | Mode::Relaxed => {
                let (running, outcome) = connection.transactions.follow(transaction);
                (running, Some(outcome))
            }
        };
        connection.watch(&running);
        Ok(Self {
            connection,
            running,
            outcome,
            stores: RefCell::default(),
            wrote: Cell::new(false),
            expects_commit: Cell::new(false),
            last_write: RefCell::default(),
            own_blobs: RefCell::default(),
        })
    }

    fn store(&self, name: StoreName) -> Result<ObjectStore> {
        let mut stores = self.stores.borrow_mut();
        if let Some((_, store)) = stores.iter().find(|(other, _)| *other == name) {
            return Ok(store.clone());
        }
        let store = self
            .running
            .transaction()
            .object_store(name.name())
            .map_err(|exception| if is_over(&exception) { finished() } else { from_exception(exception) })?;
        let store = ObjectStore::from(store);
        stores.push((name, store.clone()));
        Ok(store)
    }

    /// The object store or index to read, and the range as its requests take it.
    fn rows(&self, source: Source, range: &Range) -> Result<(Readable, JsValue)> {
        let store = self.store(source.store())?;
        let rows = match source {
            Source::Store(_) => IdbObjectStore::from(store).unchecked_into(),
            Source::Order => IdbIndex::from(store.index(ORDER_INDEX).map_err(from_idb)?).unchecked_into(),
        };
        Ok((rows, keys::query(range)?.map_or(JsValue::UNDEFINED, Into::into)))
    }

    /// A read: `ask` makes the request and says how to understand the result. `values`: those that it asks for.
    fn read<T, U>(
        &self,
        values: Option<Read>,
        ask: impl FnOnce() -> Result<(Answer, U)>,
    ) -> LocalBoxFuture<'_, Result<T>>
    where
        T: 'static,
        U: FnOnce(JsValue) -> Result<T> + 'static,
    {
        self.last_write.take();
        match ask() {
            Ok((answer, understand)) => {
                self.connection.requests.describe_last(values);
                async move {
                    let answer = answer.await.unwrap_or_else(|_| Err(connection_lost()));
                    understand(answer.map_err(|error| self.failed(error))?)
                }
                .boxed_local()
            }
            // If the transaction has aborted, its cause says more than the refusal.
            Err(error) => future::ready(Err(self.running.failure().unwrap_or(error))).boxed_local(),
        }
    }

    /// The error of a read. A lost value fails all pending reads, and any of them may be the one that is reported.
    fn failed(&self, error: Error) -> Error {
        if self.running.failed_read.borrow().is_some() { self.connection.repeatable(error) } else { error }
    }

    fn result(&self, request: IdbRequest) -> Answer {
        self.connection.requests.result(self.guarded(request), &self.running)
    }

    fn guarded(&self, request: IdbRequest) -> IdbRequest {
        if self.wrote.get() {
            stall::guard(&request);
        }
        request
    }

    /// Asks for the commit, and resolves with its outcome.
    pub(super) fn finish(mut self) -> LocalBoxFuture<'static, Result<()>> {
        if let Some(error) = self.running.failure() {
            return future::ready(Err(error)).boxed_local();
        }
        let records = self.own_blobs.get_mut().restore();
        if let Err(error) = self.issue_all(&records) {
            return future::ready(Err(error)).boxed_local();
        }
        self.running.set_committing();
        let outcome = self.outcome.take().filter(|_| self.wrote.get());
        match self.last_write.take() {
            Some(request) => self.connection.requests.commit_after(request, &self.running),
            None => self.running.commit(),
        }
        async move {
            // Dropping it would stop following the transaction.
            let session = self;
            match outcome {
                Some(outcome) => {
                    let outcome = outcome.await.unwrap_or_else(|_| Err(outcome_unknown()));
                    outcome.inspect_err(|_| session.connection.note_failure(&session.running))
                }
                // Nothing was written, so nothing can go wrong; and some engines never complete an empty transaction.
                None => Ok(()),
            }
        }
        .boxed_local()
    }

    /// Issues a write. A failure also keeps the transaction from committing.
    fn issue(&self, change: &Change) -> Result<()> {
        match self.request_write(change) {
            Ok(request) => {
                if self.connection.commits_late {
                    self.last_write.replace(Some(request));
                }
                Ok(())
            }
            Err(error) => {
                self.running.fail(error);
                // If the transaction has aborted, its cause says more than the refusal.
                self.running.failure().map_or(Ok(()), Err)
            }
        }
    }

    fn issue_all(&self, changes: &[Change]) -> Result<()> {
        for change in changes {
            self.issue(change)?;
        }
        Ok(())
    }

    fn request_write(&self, change: &Change) -> Result<IdbRequest> {
        let store = self.store(change.store())?;
        if !self.wrote.replace(true) {
            // The work may still have to check what an earlier read finds.
            if let Some(request) = &self.connection.requests.last_of(&self.running) {
                stall::guard(request);
            }
            if self.connection.needs_sentinel && self.expects_commit.get() {
                self.connection.requests.add_sentinel(store.clone().into(), &self.running)?;
            }
        }
        match change {
            Change::Put(_, key, value) => store.put(&value.0, Some(&keys::to_js(key))).map(Into::into),
            Change::Delete(_, key) => store.delete(keys::to_js(key)).map(Into::into),
            Change::DeleteRange(_, range) => match keys::query(range)? {
                Some(query) => store.delete(query).map(Into::into),
                None => store.clear().map(Into::into),
            },
        }
        .map_err(from_idb)
    }
}

impl Session for IndexedDbSession {
    fn get<'a>(&'a self, store: StoreName, key: &Key) -> LocalBoxFuture<'a, Result<Option<Value>>> {
        let range = Range::only(key);
        let own = self.own_blobs.borrow_mut().get(store, key);
        if let Some(value) = own {
            // The count is answered in its turn, and fails if the write has failed.
            return self.count(store.into(), &range).map(move |count| count.and(value.copy().map(Some))).boxed_local();
        }
        let read = Read(store.into(), range, None, Direction::Forward);
        self.read(Some(read), || {
            let request = self.store(store)?.get(keys::to_js(key)).map_err(from_idb)?;
            let understand = |value: JsValue| Ok((!value.is_undefined()).then_some(Value(value)));
            Ok((self.result(request.into()), understand))
        })
    }

    fn get_range<'a>(
        &'a self,
        source: Source,
        range: &Range,
        limit: Option<u32>,
        direction: Direction,
    ) -> LocalBoxFuture<'a, Result<Vec<Value>>> {
        if is_nothing(range, limit) {
            return future::ready(Ok(Vec::new())).boxed_local();
        }
        let stand_ins = self.own_blobs.borrow_mut().hide(source, range);
        if let Err(error) = self.issue_all(&stand_ins) {
            return future::ready(Err(error)).boxed_local();
        }
        let read = self.read(Some(Read(source, range.clone(), limit, direction)), || {
            let (rows, query) = self.rows(source, range)?;
            let understand: fn(JsValue) -> Result<Vec<Value>>;
            let answer = match (direction, limit) {
                (Direction::Forward, _) => {
                    understand = values;
                    self.result(rows.get_all(&query, limit).map_err(from_exception)?)
                }
                (Direction::Backward, None) => {
                    understand = values_backward;
                    self.result(rows.get_all(&query, None).map_err(from_exception)?)
                }
                (Direction::Backward, Some(limit)) => match sys::get_all_backward(&rows, &query, limit) {
                    Some(request) => {
                        understand = values_of_records;
                        self.result(request.map_err(from_exception)?)
                    }
                    None => {
                        understand = values;
                        let request = self.guarded(rows.open_cursor(&query, "prev").map_err(from_exception)?);
                        self.connection.requests.walk(request, &self.running, limit)
                    }
                },
            };
            Ok((answer, understand))
        });
        read.map(|values| self.own_blobs.borrow().reveal(values?)).boxed_local()
    }

    fn get_keys<'a>(
        &'a self,
        source: Source,
        range: &Range,
        limit: Option<u32>,
    ) -> LocalBoxFuture<'a, Result<Vec<Key>>> {
        if is_nothing(range, limit) {
            return future::ready(Ok(Vec::new())).boxed_local();
        }
        self.read(None, || {
            let (rows, query) = self.rows(source, range)?;
            let request = rows.get_all_keys(&query, limit).map_err(from_exception)?;
            Ok((self.result(request), move |found: JsValue| keys::list_from_js(source.store().name(), &found)))
        })
    }

    fn count<'a>(&'a self, source: Source, range: &Range) -> LocalBoxFuture<'a, Result<u64>> {
        if range.is_empty() {
            return future::ready(Ok(0)).boxed_local();
        }
        self.read(None, || {
            let (rows, query) = self.rows(source, range)?;
            let request = rows.count(&query).map_err(from_exception)?;
            Ok((self.result(request), |count: JsValue| Ok(sys::count(&count))))
        })
    }

    fn write(&self, change: Change) -> Result<()> {
        if matches!(&change, Change::DeleteRange(_, range) if range.is_empty()) {
            return Ok(());
        }
        self.issue(&change)?;
        self.own_blobs.borrow_mut().note(change);
        Ok(())
    }

    fn expect_commit(&self) {
        self.expects_commit.set(true);
    }

    fn commit(self: Box<Self>) -> LocalBoxFuture<'static, Result<()>> {
        if !self.wrote.get() {
            return self.finish();
        }
        let connection = Rc::clone(&self.connection);
        let outcome = self.finish();
        async move { connection.recounted(outcome.await).await }.boxed_local()
    }

    fn abort(mut self: Box<Self>) -> LocalBoxFuture<'static, ()> {
        self.running.abort();
        async move {
            if let Some(outcome) = self.outcome.take() {
                // That it aborted is what was wanted.
                let _ = outcome.await;
            }
            self.connection.note_failure(&self.running);
            let (connection, read) = (Rc::clone(&self.connection), self.running.failed_read.take());
            drop(self);
            if let Some(read) = read {
                // The caller already has the error of its read. The next one tries this again.
                let _ = connection.replace_lost(read).await;
            }
        }
        .boxed_local()
    }
}

impl Drop for IndexedDbSession {
    /// Rolls back, unless the commit was asked for or the end is known.
    fn drop(&mut self) {
        self.connection.unwatch(&self.running);
        self.connection.requests.forget(&self.running);
        if self.connection.transactions.forget(&self.running) && !self.running.is_committing() {
            self.running.abort();
        }
    }
}

/// Whether there is nothing to read. IndexedDB refuses to make an empty range, and takes the limit 0 for no limit.
fn is_nothing(range: &Range, limit: Option<u32>) -> bool {
    range.is_empty() || limit == Some(0)
}

fn items(array: JsValue) -> impl DoubleEndedIterator<Item = JsValue> {
    array.unchecked_into::<Array>().into_iter()
}

fn values(array: JsValue) -> Result<Vec<Value>> {
    Ok(items(array).map(Value).collect_vec())
}

fn values_backward(array: JsValue) -> Result<Vec<Value>> {
    Ok(items(array).rev().map(Value).collect_vec())
}

fn values_of_records(array: JsValue) -> Result<Vec<Value>> {
    Ok(items(array).map(sys::record_value).map(Value).collect_vec())
}
