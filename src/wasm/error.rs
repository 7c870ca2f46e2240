//! Errors cross the boundary as plain objects. The package turns them into a `BrokerError` with the caller's stack.

use std::future::Future;

use futures_util::TryFutureExt;
use futures_util::future::LocalBoxFuture;
use js_sys::Promise;
use wasm_bindgen::JsValue;
use wasm_bindgen_futures::future_to_promise;

use crate::base::{Error, Result, Value};

/// `{ code, message, number, retryable, details, cause }`.
pub(super) fn to_js(error: &Error) -> JsValue {
    let is_aborted = error.details().iter().any(|(name, _)| *name == "aborted");
    let number = error.number().map_or_else(Value::undefined, |number| Value::from(u32::from(number)));
    let error = Value::object(vec![
        ("code", Value::from(if is_aborted { "Aborted" } else { error.code().name() })),
        ("message", Value::from(&*error.to_string())),
        ("number", number),
        ("retryable", Value::from(error.is_retryable())),
        ("details", Value::object(error.details().to_vec())),
        ("cause", error.cause().cloned().unwrap_or_default()),
    ]);
    error.0
}

/// Runs a future as a promise, which rejects with the plain object of its error.
pub(super) fn promise(future: impl Future<Output = Result<JsValue>> + 'static) -> Promise {
    // Boxed, so that the promise machinery is compiled once instead of once per method.
    let future: LocalBoxFuture<'static, Result<JsValue>> = Box::pin(future);
    future_to_promise(future.map_err(|error| to_js(&error)))
}
