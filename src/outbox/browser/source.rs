//! The requests to a staging store. Its connection gives way to an upgrade or a deletion, and none of them creates it.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use futures_channel::oneshot;
use gloo_timers::callback::Timeout;
use js_sys::{JSON, Promise};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use web_sys::{IdbDatabase, IdbKeyRange, IdbObjectStore, IdbRequest, IdbTransaction};

use super::record::{self, Stored};
use crate::base::browser::{Listener, close};
use crate::base::{CollectVec, Error, ErrorCode, Result, Value};
use crate::model::relay::Receipt;
use crate::store::{Database, open_existing};

/// Milliseconds to wait for a transaction. It may be behind one of the application's, or the browser may have lost it.
const TIMEOUT: u32 = 30_000;
/// How often an open is tried while an upgrade blocks it. Together they take as long.
const OPENS: u32 = 6;
/// How many values are read at a time in a search.
const SEARCH_PAGE: u32 = 128;

#[wasm_bindgen]
extern "C" {
    /// An `IDBDatabase`, for the options of `transaction`.
    type Transactional;

    #[wasm_bindgen(method, catch)]
    fn transaction(this: &Transactional, store: &str, mode: &str, options: &JsValue) -> Thrown<IdbTransaction>;

    #[wasm_bindgen(js_namespace = indexedDB, catch)]
    fn databases() -> Thrown<Promise>;
}

pub(super) type Thrown<T> = std::result::Result<T, JsValue>;

/// An object store with staged records.
pub(crate) struct Source {
    pub(crate) database: String,
    pub(crate) store: String,
    /// The name of its checkpoint.
    pub(super) name: Rc<str>,
    /// How many relays the application runs for it. `None`: it has never started one on this broker.
    pub(crate) relays: Cell<Option<u32>>,
    connection: RefCell<Option<Rc<Connection>>>,
    running: RefCell<Option<Rc<Ending>>>,
    /// The database was there when the relay last closed its connection.
    has_existed: Cell<bool>,
}

struct Connection {
    database: Database,
    is_closed: Rc<Cell<bool>>,
    /// The last key that was read. A recreated store uses its keys again, so this lasts only as long as the connection.
    position: Cell<f64>,
    _listeners: [Option<Listener>; 2],
}

impl Source {
    pub(crate) fn new(database: &str, store: &str) -> Self {
        let name = JSON::stringify(&Value::list(vec![database.into(), store.into()]).0);
        let name = name.map(String::from).unwrap_or_default().into();
        let (relays, connection, running, has_existed) = Default::default();
        Self { database: database.into(), store: store.into(), name, relays, connection, running, has_existed }
    }

    /// A store in one of the broker's own databases. `kind`: "outbox" or "leaving".
    pub(super) fn own(kind: &str, broker: &str) -> Self {
        Self::new(&format!("pocket-broker:{kind}:{broker}"), "staged")
    }

    /// `None`: the checkpoint is that of the fetch entry, which relays its requests itself.
    pub(super) fn named(name: &str) -> Option<Self> {
        let names = Value(JSON::parse(name).ok()?);
        Some(Self::new(&names.item(0).text()?, &names.item(1).text()?))
    }

    pub(super) fn is_connected(&self) -> bool {
        self.connection.borrow().as_ref().is_some_and(|connection| !connection.is_closed.get())
    }

    /// Connects if the database exists.
    pub(super) async fn connect(&self) -> Result<bool> {
        if self.is_connected() {
            return Ok(true);
        }
        // Opening a missing database starts to create it. That is undone, but WebKit goes on listing the name.
        if !self.has_existed.take()
            && let Ok(listing) = databases()
            && let Ok(listed) = JsFuture::from(listing).await
            && !Value(listed).items().iter().any(|one| one.field("name").0 == self.database)
        {
            return Ok(false);
        }
        self.open().await
    }

    pub(super) async fn open(&self) -> Result<bool> {
        let mut opens = 1;
        let database = loop {
            match open_existing(&self.database).await {
                Ok(Some(database)) => break database,
                Ok(None) => return Ok(false),
                Err(error) if error.code() == ErrorCode::UpgradeBlocked && opens < OPENS => opens += 1,
                Err(error) => return Err(self.unavailable(ErrorCode::StorageUnavailable, &error.to_string())),
            }
        };
        let is_closed = Rc::new(Cell::new(false));
        let _listeners = ["versionchange", "close"].map(|event| {
            let own = database.handle();
            let is_closed = Rc::clone(&is_closed);
            Listener::new(database.handle().into(), event, move |_| {
                is_closed.set(true);
                close(&own);
            })
        });
        let position = Cell::new(f64::NEG_INFINITY);
        self.connection.replace(Some(Rc::new(Connection { database, is_closed, position, _listeners })));
        Ok(true)
    }

    /// Aborts a running transaction too. In WebKit, that of a page in the back/forward cache would block the store for all.
    pub(super) fn disconnect(&self) {
        if let Some(running) = self.running.take() {
            running.give_up("its page was suspended");
        }
        if let Some(connection) = self.connection.take() {
            self.has_existed.set(!connection.is_closed.get());
            close(&connection.database);
        }
    }

    /// Makes the next [`read`](Self::read) begin after this key.
    pub(super) fn seek(&self, key: f64) {
        if let Some(connection) = &*self.connection.borrow() {
            connection.position.set(key);
        }
    }

    /// Runs `work` in a transaction, and waits for its commit. `None`: the database does not exist.
    pub(super) async fn transact<T>(
        &self,
        mode: &str,
        work: impl AsyncFnOnce(&Access) -> Thrown<T>,
    ) -> Result<Option<T>> {
        let Some(access) = self.begin(mode).await? else { return Ok(None) };
        let output = work(&access).await.map_err(|cause| self.failed(cause))?;
        access.complete().await.map_err(|cause| self.failed(cause))?;
        Ok(Some(output))
    }

    pub(super) async fn begin(&self, mode: &str) -> Result<Option<Access>> {
        let connection = if self.connect().await? { self.connection.borrow().clone() } else { None };
        let Some(connection) = connection else { return Ok(None) };
        let database = &self.database;
        let store = &self.store;
        let misnamed = |problem: &str| {
            let text = format!("names \"{store}\", {problem}. Name the store that `stage` writes to");
            Error::invalid_argument("source.store", &text)
        };
        let stores = connection.database.object_store_names();
        if !stores.contains(store) {
            let others = JSON::stringify(&js_sys::Array::from(&stores)).map(String::from).unwrap_or_default();
            let problem = format!("but the database \"{database}\" has only the stores {others}");
            return Err(misnamed(&problem).with("missing", true));
        }
        let access = Access::begin(&connection.database, store, mode).map_err(|cause| self.failed(cause))?;
        if !access.store.auto_increment() {
            return Err(misnamed("which has no auto-increment keys"));
        }
        self.running.replace(Some(Rc::clone(&access.ending)));
        Ok(Some(access))
    }

    /// The next values, each with its key.
    pub(super) async fn read(&self, limit: u32) -> Result<Option<Vec<(Value, Value)>>> {
        let read = async |access: &Access| {
            let Some(connection) = self.connection.borrow().clone() else { return Ok(Vec::new()) };
            let page = access.page(connection.position.get(), limit).await?;
            if let Some(last) = page.last().and_then(|(key, _)| key.number()) {
                connection.position.set(last);
            }
            Ok(page)
        };
        self.transact("readonly", read).await
    }

    pub(super) async fn get(&self, key: &Value) -> Result<Value> {
        let value = self.transact("readonly", async |access| access.result(access.store.get(&key.0)).await).await?;
        Ok(value.unwrap_or_default())
    }

    /// Deletes the records of a batch that are still there. `is_waiting` knows earlier records that stay.
    pub(super) async fn delete(&self, receipts: &[Receipt], is_waiting: &dyn Fn(uuid::Uuid) -> bool) -> Result<()> {
        let (Some(first), Some(last)) = (receipts.first(), receipts.last()) else { return Ok(()) };
        let delete = async |access: &Access| {
            // One record shows that this is still the store that the batch came from.
            if record::id_of(&access.result(access.store.get(&last.key.into())).await?) == Some(last.id) {
                return access.delete_keys(receipts, first.key, last.key).await;
            }
            // A migration may have copied them to new keys. They are then the first staged records of the store.
            let is_relayed = |id| receipts.iter().any(|receipt| receipt.id == id);
            let choose = |stored: Stored| match stored {
                Stored::Record(record) if is_relayed(record.id) => Some(true),
                Stored::Record(record) if record.key >= last.key && !is_waiting(record.id) => None,
                _ => Some(false),
            };
            access.delete_chosen(&choose).await
        };
        self.transact("readwrite", delete).await.map(drop)
    }

    /// The error of a transaction. Its connection may be lost, so the next one gets another.
    fn failed(&self, cause: JsValue) -> Error {
        self.disconnect();
        let cause = Value(cause);
        let code = match cause.field("name").text().as_deref() {
            Some("QuotaExceededError") => ErrorCode::QuotaExceeded,
            Some("AbortError") => ErrorCode::StorageLost,
            _ => ErrorCode::StorageUnavailable,
        };
        let text = cause.field("message").text().or_else(|| cause.text());
        self.unavailable(code, text.as_deref().unwrap_or("its transaction was aborted")).caused_by(cause)
    }

    fn unavailable(&self, code: ErrorCode, cause: &str) -> Error {
        let Self { database, store, .. } = self;
        let text = format!("The broker can't use the store \"{store}\" of the database \"{database}\" ({cause}).");
        Error::new(code, text).with("database", &**database).with("store", &**store)
    }
}

/// A transaction on one store. Dropping it aborts it, so work that is cut short neither commits nor blocks the application.
pub(super) struct Access {
    pub(super) store: IdbObjectStore,
    ending: Rc<Ending>,
    _listeners: [Option<Listener>; 2],
    _limit: Timeout,
}

struct Ending {
    transaction: IdbTransaction,
    outcome: RefCell<Option<Thrown<()>>>,
    waker: Cell<Option<oneshot::Sender<()>>>,
}

impl Ending {
    fn wake(&self) {
        self.waker.take();
    }

    fn end(&self, outcome: Thrown<()>) {
        self.outcome.borrow_mut().get_or_insert(outcome);
        self.wake();
    }

    fn give_up(&self, cause: &str) {
        if self.outcome.borrow().is_none() {
            // It throws if the transaction is committing.
            let _ = self.transaction.abort();
        }
        self.end(Err(cause.into()));
    }

    async fn next_event(&self) {
        let (waker, woken) = oneshot::channel();
        self.waker.set(Some(waker));
        // The sender is only ever dropped.
        let _ = woken.await;
    }
}

impl Access {
    pub(super) fn begin(database: &IdbDatabase, store: &str, mode: &str) -> Thrown<Self> {
        // The next batch replaces the receipts, so a delete that a power failure undid would repeat messages.
        let options = Value::object(vec![("durability", "strict".into())]);
        let transaction = database.unchecked_ref::<Transactional>().transaction(store, mode, &options.0)?;
        let store = transaction.object_store(store)?;
        let ending = Rc::new(Ending { transaction, outcome: RefCell::default(), waker: Cell::default() });
        let _listeners = ["complete", "abort"].map(|event| {
            let own = Rc::clone(&ending);
            Listener::new(ending.transaction.clone().into(), event, move |_| {
                own.end(if event == "abort" { Err(own.transaction.error().into()) } else { Ok(()) });
            })
        });
        let own = Rc::clone(&ending);
        let _limit = Timeout::new(TIMEOUT, move || own.give_up("it gave no answer for 30 seconds"));
        Ok(Self { store, ending, _listeners, _limit })
    }

    /// Resolves while the transaction is still active.
    pub(super) async fn result(&self, request: Thrown<IdbRequest>) -> Thrown<Value> {
        let request = request?;
        let _listeners = ["success", "error"].map(|event| {
            let ending = Rc::clone(&self.ending);
            Listener::new(request.clone().into(), event, move |_| ending.wake())
        });
        self.ending.next_event().await;
        self.ending.outcome.borrow().clone().unwrap_or(Ok(()))?;
        request.error()?.map_or_else(|| request.result().map(Value), |error| Err(error.into()))
    }

    async fn complete(self) -> Thrown<()> {
        if self.ending.outcome.borrow().is_none() {
            self.ending.next_event().await;
        }
        self.ending.outcome.borrow().clone().unwrap_or(Ok(()))
    }

    async fn page(&self, after: f64, limit: u32) -> Thrown<Vec<(Value, Value)>> {
        // Staged records have numbers as keys, and all other keys sort after those.
        let range = IdbKeyRange::bound_with_lower_open(&after.into(), &f64::MAX.into(), true)?;
        let keys = self.store.get_all_keys_with_key_and_limit(&range, limit)?;
        let values = self.result(self.store.get_all_with_key_and_limit(&range, limit)).await?;
        Ok(Value(keys.result()?).items().into_iter().zip(values.items()).collect_vec())
    }

    /// Deletes each run of neighbours with one request. Other values may lie between them.
    async fn delete_keys(&self, receipts: &[Receipt], first: f64, last: f64) -> Thrown<()> {
        let range = |first: f64, last: f64| IdbKeyRange::bound(&first.into(), &last.into());
        let keys = self.result(self.store.get_all_keys_with_key(&*range(first, last)?)).await?.items();
        let keys: Vec<f64> = keys.iter().filter_map(Value::number).collect_vec();
        let is_taken = |key: &f64| receipts.binary_search_by(|receipt| receipt.key.total_cmp(key)).is_ok();
        for run in keys.split(|key| !is_taken(key)) {
            if let (Some(first), Some(last)) = (run.first(), run.last()) {
                self.store.delete(&*range(*first, *last)?)?;
            }
        }
        Ok(())
    }

    /// Deletes the values for which `choose` gives true, up to the page in which it gives `None`.
    pub(super) async fn delete_chosen(&self, choose: &dyn Fn(Stored) -> Option<bool>) -> Thrown<()> {
        let mut after = f64::NEG_INFINITY;
        let mut limit = 1;
        loop {
            let mut goes_on = true;
            let page = self.page(after, limit).await?;
            for (key, value) in &page {
                match choose(record::read(key, value)) {
                    Some(true) => drop(self.store.delete(&key.0)?),
                    choice => goes_on &= choice.is_some(),
                }
            }
            let Some(last) = page.last().and_then(|(key, _)| key.number()).filter(|_| goes_on) else { return Ok(()) };
            after = last;
            limit = SEARCH_PAGE;
        }
    }
}

impl Drop for Access {
    fn drop(&mut self) {
        self.ending.give_up("it has ended");
    }
}
