//! Errors cross the boundary as plain objects. The package turns them into a `BrokerError` with the caller's stack.

use std::future::Future;

use futures_util::TryFutureExt;
use futures_util::future::LocalBoxFuture;
use js_sys::Promise;
use serde::Serialize;
use wasm_bindgen::JsValue;
use wasm_bindgen_futures::future_to_promise;

use crate::base::{Error, Means, Result, Value};
use crate::web::convert::{Opaque, write};

#[derive(Serialize)]
struct RawError {
    code: &'static str,
    message: String,
    number: Option<u16>,
    retryable: bool,
    details: Opaque,
    cause: Opaque,
}

pub(super) fn to_js(error: &Error) -> JsValue {
    let raw = RawError {
        code: if error.is_aborted() { "Aborted" } else { error.code().name() },
        message: error.worded(|key| format!("`{key}`"), ending),
        number: error.number(),
        retryable: error.is_retryable(),
        details: Opaque(Value::object(error.details().to_vec()).0),
        cause: error.cause().map(Opaque::from).unwrap_or_default(),
    };
    // It holds no `u64`, so writing cannot fail.
    write(&raw).unwrap_or_default()
}

fn ending(means: Means) -> &'static str {
    match means {
        Means::Open => " with openBroker",
        Means::Delete => " with deleteBroker",
        Means::Define => " with broker.define",
        Means::LimitQueue | Means::SwitchQueueOn => " with alterQueue",
        Means::MoveService => " with alterService",
        Means::EmptyQueue => ": see cancel(queue, {}) and `cleanup: true`",
        Means::Retention => " (`retention: true`)",
        Means::Cleanup => " (`cleanup: true`)",
        Means::TransactionEnd => ", which is when the function given to `transaction` settles",
        Means::AtomicSends => " (`transactionMode: \"sends-atomic-with-receive\"`)",
        Means::Codec => "",
        Means::Memory => " (`storage: \"memory\"`)",
        Means::Substitute => " (`storage: \"memory\"`). In Node, import \"fake-indexeddb/auto\"",
        Means::Duration => ", in milliseconds",
        Means::Instant => ". Give a Date or epoch milliseconds",
    }
}

/// Runs a future as a promise, which rejects with the plain object of its error.
pub(super) fn promise(future: impl Future<Output = Result<JsValue>> + 'static) -> Promise {
    boxed_promise(Box::pin(future))
}

/// Not generic, so that the promise machinery is compiled once instead of once per method.
fn boxed_promise(future: LocalBoxFuture<'static, Result<JsValue>>) -> Promise {
    future_to_promise(future.map_err(|error| to_js(&error)))
}

/// The promise that `start` returns, or a rejected one if `start` can't read its arguments.
pub(super) fn checked(start: impl FnOnce() -> Result<Promise>) -> Promise {
    start().unwrap_or_else(|error| Promise::reject(&to_js(&error)))
}
