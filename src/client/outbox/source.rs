//! The relay's connection to a staging store. It lasts for one pass, and gives way to an upgrade or a deletion. So within
//! a pass, the store is never recreated.

use std::cell::Cell;
use std::rc::Rc;

use futures_channel::oneshot;
use uuid::Uuid;
use wasm_bindgen::prelude::*;
use web_sys::{IdbDatabase, IdbFactory, IdbKeyRange, IdbObjectStore, IdbRequest, IdbTransaction};

use super::record::{self, Stored};
use crate::base::browser::{Listener, close};
use crate::base::{ErrorCode, Value};
use crate::client::error::{ClientError, Result};
use crate::model::relay::Receipt;

/// The most records in one read. A batch blocks the page while it is written.
pub(super) const PAGE: u32 = 64;

#[wasm_bindgen]
extern "C" {
    /// An `IDBDatabase`, for the options of `transaction`.
    type Transactional;

    #[wasm_bindgen(method, catch)]
    fn transaction(this: &Transactional, store: &str, mode: &str, options: &JsValue) -> Thrown<IdbTransaction>;
}

type Thrown<T> = Result<T, JsValue>;

pub(super) struct Source<'a> {
    database: IdbDatabase,
    store: &'a str,
    has_given_way: Rc<Cell<bool>>,
    _listener: Option<Listener>,
}

impl<'a> Source<'a> {
    /// `None` if the database does not exist. It is not created.
    pub(super) async fn open(name: &str, store: &'a str) -> Result<Option<Self>> {
        let opened = open_existing(name).await.map_err(|cause| unavailable(name, store, cause))?;
        let Some(database) = opened else { return Ok(None) };
        let has_given_way = Rc::new(Cell::new(false));
        let own = database.clone();
        let flag = Rc::clone(&has_given_way);
        let listener = Listener::new(database.clone().into(), "versionchange", move |_| {
            flag.set(true);
            close(&own);
        });
        let source = Self { database, store, has_given_way, _listener: listener };
        if !source.database.object_store_names().contains(store) {
            return Err(missing_store(name, store));
        }
        Ok(Some(source))
    }

    pub(super) fn has_given_way(&self) -> bool {
        self.has_given_way.get()
    }

    /// The oldest values, or those after a key, each with its key.
    pub(super) async fn read(&self, after: Option<f64>, limit: u32) -> Result<Vec<(Value, Value)>> {
        self.transact("readonly", async |store| read(store, after, limit).await).await
    }

    /// Deletes the records of a batch that are still there. `waiting` has the ids of earlier records that stay.
    pub(super) async fn delete(&self, receipts: &[Receipt], waiting: &[Uuid]) -> Result<()> {
        if receipts.is_empty() {
            return Ok(());
        }
        self.transact("readwrite", async |store| {
            let mut found = 0;
            let requests = receipts.iter().map(|receipt| store.get(&receipt.key.into()).map(result));
            for (receipt, value) in receipts.iter().zip(requests.collect::<Thrown<Vec<_>>>()?) {
                // A recreated store uses its keys again.
                if record::id_of(&value.await?) == Some(receipt.id) {
                    store.delete(&receipt.key.into())?;
                    found += 1;
                }
            }
            if found < receipts.len() {
                delete_moved(store, receipts, waiting).await?;
            }
            Ok(())
        })
        .await
    }

    /// Resolves after the commit.
    async fn transact<T>(&self, mode: &str, work: impl AsyncFnOnce(&IdbObjectStore) -> Thrown<T>) -> Result<T> {
        let transact = async {
            // The next batch replaces the receipts, so a delete that a power failure undid would repeat messages.
            let options = Value::object(vec![("durability", "strict".into())]);
            let transaction =
                self.database.unchecked_ref::<Transactional>().transaction(self.store, mode, &options.0)?;
            let completed = succeeds(&transaction, "complete", "abort");
            let output = work(&transaction.object_store(self.store)?).await?;
            if completed.await { Ok(output) } else { Err(transaction.error().into()) }
        };
        transact.await.map_err(|cause| unavailable(&self.database.name(), self.store, cause))
    }
}

impl Drop for Source<'_> {
    fn drop(&mut self) {
        close(&self.database);
    }
}

async fn open_existing(name: &str) -> Thrown<Option<IdbDatabase>> {
    let factory: IdbFactory = js_sys::Reflect::get(&js_sys::global(), &"indexedDB".into())?.unchecked_into();
    let request = factory.open(name)?;
    let is_missing = Rc::new(Cell::new(false));
    let own = request.clone();
    let flag = Rc::clone(&is_missing);
    let _listener = Listener::new(request.clone().into(), "upgradeneeded", move |_| {
        flag.set(true);
        if let Some(creation) = own.transaction() {
            // It has just begun, so it can be aborted.
            let _ = creation.abort();
        }
    });
    match result(request.into()).await {
        Err(_) if is_missing.get() => Ok(None),
        opened => Ok(Some(opened?.0.unchecked_into())),
    }
}

async fn read(store: &IdbObjectStore, after: Option<f64>, limit: u32) -> Thrown<Vec<(Value, Value)>> {
    // Staged records have numbers as keys, and all other keys sort after those.
    let after = after.unwrap_or(f64::NEG_INFINITY);
    let range = IdbKeyRange::bound_with_lower_open(&after.into(), &f64::MAX.into(), true)?;
    let keys = result(store.get_all_keys_with_key_and_limit(&range, limit)?);
    let values = result(store.get_all_with_key_and_limit(&range, limit)?);
    Ok(keys.await?.items().into_iter().zip(values.await?.items()).collect())
}

/// A migration may have copied relayed records to new keys. They are then the first staged ones of the store.
async fn delete_moved(store: &IdbObjectStore, receipts: &[Receipt], waiting: &[Uuid]) -> Thrown<()> {
    let mut after = None;
    loop {
        let mut is_last = false;
        let page = read(store, after, PAGE).await?;
        for (key, value) in &page {
            if let Stored::Record(record) = record::read(key, value) {
                if receipts.iter().any(|receipt| receipt.id == record.id) {
                    store.delete(&key.0)?;
                } else {
                    is_last |= !waiting.contains(&record.id);
                }
            }
        }
        match page.last() {
            Some((key, _)) if !is_last => after = key.number(),
            _ => return Ok(()),
        }
    }
}

/// It listens from this call on, and wakes its task while the transaction is still active.
fn result(request: IdbRequest) -> impl Future<Output = Thrown<Value>> {
    let succeeded = succeeds(&request, "success", "error");
    async move { if succeeded.await { request.result().map(Value) } else { Err(request.error()?.into()) } }
}

/// Whether the event `success` comes before `failure`.
fn succeeds(target: &JsValue, success: &'static str, failure: &'static str) -> impl Future<Output = bool> + use<> {
    let (sender, outcome) = oneshot::channel();
    let sender = Rc::new(Cell::new(Some(sender)));
    let listeners = [success, failure].map(|event| {
        let sender = Rc::clone(&sender);
        Listener::new(target.clone(), event, move |_| {
            if let Some(sender) = sender.take() {
                // The listeners do not outlive the receiver.
                let _ = sender.send(event == success);
            }
        })
    });
    async move {
        let _listeners = listeners;
        outcome.await.unwrap_or(false)
    }
}

pub(super) fn missing_store(database: &str, store: &str) -> ClientError {
    let text = format!("The database {database:?} has no store {store:?}. Create it with auto-increment keys.");
    ClientError::new(ErrorCode::InvalidArgument, text)
}

fn unavailable(database: &str, store: &str, cause: JsValue) -> ClientError {
    let cause = Value(cause).field("message").text().unwrap_or_else(|| "its transaction was aborted".into());
    let text =
        format!("The relay can't use the store {store:?} of the database {database:?}, and tries again: {cause}");
    ClientError::new(ErrorCode::StorageUnavailable, text)
}
