//! What neither `idb` nor web-sys binds, or binds at the cost of a conversion per call.

use js_sys::{Array, Object, Reflect};
use wasm_bindgen::prelude::*;
use web_sys::{IdbDatabase, IdbRequest, IdbTransaction};

use super::super::{Durability, Mode};
use crate::base::browser::{is_webkit, user_agent};

#[wasm_bindgen]
extern "C" {
    /// An `IDBDatabase`, for the options of `transaction`.
    type Transactional;

    #[wasm_bindgen(method, catch)]
    fn transaction(
        this: &Transactional,
        scope: &Array,
        mode: &JsValue,
        options: &JsValue,
    ) -> Result<IdbTransaction, JsValue>;

    /// An `IDBTransaction`, whose mode may be Firefox's own.
    type Begun;

    #[wasm_bindgen(method, getter)]
    fn mode(this: &Begun) -> JsValue;

    /// An `IDBObjectStore` or `IDBIndex`. A `query` of undefined means all keys.
    pub(super) type Readable;

    #[wasm_bindgen(method, catch, js_name = getAll)]
    pub(super) fn get_all(this: &Readable, query: &JsValue, limit: Option<u32>) -> Result<IdbRequest, JsValue>;

    #[wasm_bindgen(method, catch, js_name = getAllKeys)]
    pub(super) fn get_all_keys(this: &Readable, query: &JsValue, limit: Option<u32>) -> Result<IdbRequest, JsValue>;

    #[wasm_bindgen(method, catch)]
    pub(super) fn count(this: &Readable, query: &JsValue) -> Result<IdbRequest, JsValue>;

    #[wasm_bindgen(method, catch, js_name = openCursor)]
    pub(super) fn open_cursor(this: &Readable, query: &JsValue, direction: &str) -> Result<IdbRequest, JsValue>;

    #[wasm_bindgen(method, catch, js_name = getAllRecords)]
    fn get_all_records(this: &Readable, options: &Object) -> Result<IdbRequest, JsValue>;

    /// An `IDBRecord`.
    type Record;

    #[wasm_bindgen(method, getter)]
    fn value(this: &Record) -> JsValue;

    #[wasm_bindgen(js_name = Number)]
    fn to_u32(value: &JsValue) -> u32;
}

/// The arguments of `IDBDatabase.transaction`, made once per connection.
#[derive(Debug)]
pub(super) struct TransactionArguments {
    read_only: JsValue,
    read_write: JsValue,
    options: JsValue,
    relaxed: JsValue,
}

impl TransactionArguments {
    pub(super) fn new(durability: Durability) -> Self {
        let options = |durability: Durability| {
            let options = Object::new();
            let durability = match durability {
                Durability::Strict => "strict",
                Durability::Relaxed => "relaxed",
            };
            set(&options, "durability", &durability.into());
            options.into()
        };
        Self {
            read_only: "readonly".into(),
            read_write: "readwrite".into(),
            options: options(durability),
            relaxed: options(Durability::Relaxed),
        }
    }

    pub(super) fn begin(
        &self,
        database: &IdbDatabase,
        scope: &Array,
        mode: Mode,
        only_deletes: bool,
    ) -> Result<IdbTransaction, JsValue> {
        let (mode, options) = match mode {
            Mode::ReadOnly => (&self.read_only, &self.options),
            Mode::ReadWrite => (&self.read_write, &self.options),
            Mode::Relaxed => (&self.read_write, &self.relaxed),
        };
        let begin = || database.unchecked_ref::<Transactional>().transaction(scope, mode, options);
        let transaction = begin()?;
        // After a quota error, Firefox gives the next writer the mode "cleanup", which needs no room but refuses `put`.
        // For other work, that one is left to finish empty.
        if only_deletes || transaction.unchecked_ref::<Begun>().mode() == *mode { Ok(transaction) } else { begin() }
    }
}

/// `getAllRecords` in descending order, where it exists.
pub(super) fn get_all_backward(source: &Readable, query: &JsValue, limit: u32) -> Option<Result<IdbRequest, JsValue>> {
    if !has(source, "getAllRecords") {
        return None;
    }
    let options = Object::new();
    set(&options, "query", query);
    set(&options, "count", &limit.into());
    set(&options, "direction", &"prev".into());
    Some(source.get_all_records(&options))
}

/// The value of an item of what [`get_all_backward`] gives.
pub(super) fn record_value(record: JsValue) -> JsValue {
    record.unchecked_into::<Record>().value()
}

/// A count as IndexedDB gives it.
pub(super) fn count(value: &JsValue) -> u64 {
    to_u32(value).into()
}

pub(super) fn has(object: &JsValue, name: &str) -> bool {
    Reflect::has(object, &name.into()).unwrap_or(false)
}

/// Whether `commit()` must wait until the writes have succeeded. If it is called earlier, Firefox commits the other
/// writes when one fails, and WebKit locks the database for all contexts when the worker is terminated.
pub(super) fn commits_late() -> bool {
    is_firefox()
        || !user_agent().contains("AppleWebKit")
        || (has(&js_sys::global(), "WorkerGlobalScope") && is_webkit())
}

/// `InternalError` identifies Firefox even when its user agent is spoofed.
pub(super) fn is_firefox() -> bool {
    has(&js_sys::global(), "InternalError")
}

pub(super) fn is_dedicated_worker() -> bool {
    has(&js_sys::global(), "DedicatedWorkerGlobalScope")
}

fn set(object: &Object, name: &str, value: &JsValue) {
    // Setting a field of a plain object cannot fail.
    let _ = Reflect::set(object, &name.into(), value);
}
