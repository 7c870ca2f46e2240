//! Calls the wrapper objects that the package puts around the application's transports and stores.

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use js_sys::{Array, Function, Promise, Reflect};
use serde::Deserialize;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use web_sys::AbortController;

use crate::web::abort::AbortOnDrop;
use crate::web::convert::{Opaque, read};

/// What a wrapper rejects with.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Rejection {
    /// Empty if the application gave no reason.
    pub(super) message: String,
    pub(super) unrecoverable: bool,
    pub(super) cause: Opaque,
}

/// The function in a field of an object, if there is one.
pub(super) fn method(of: &JsValue, method: &str) -> Option<Function> {
    Reflect::get(of, &method.into()).ok().and_then(|method| method.dyn_into().ok())
}

/// Calls a method with an `AbortSignal` as its last argument. The signal aborts if the future is dropped before the
/// method's promise settles. `Ok(None)`: there is no such method.
pub(super) fn call(
    of: &JsValue,
    name: &str,
    arguments: &[JsValue],
) -> LocalBoxFuture<'static, Result<Option<JsValue>, Rejection>> {
    let Some(function) = method(of, name) else { return std::future::ready(Ok(None)).boxed_local() };
    let controller = AbortController::new().ok();
    let signal = controller.as_ref().map_or(JsValue::UNDEFINED, |controller| controller.signal().into());
    let all: Array = arguments.iter().cloned().chain([signal]).collect();
    // The wrappers never throw, and call the application in a separate task.
    let promise = function.apply(&JsValue::UNDEFINED, &all).and_then(JsCast::dyn_into::<Promise>);
    // Subscribe at once: a rejection must be handled even if the future is never polled.
    let promise = promise.map(JsFuture::from);
    let unanswered = AbortOnDrop(controller);
    async move {
        let answer = match promise {
            Ok(promise) => promise.await,
            Err(thrown) => Err(thrown),
        };
        unanswered.disarm();
        answer.map(Some).map_err(|thrown| read(&thrown, "rejection").unwrap_or_default())
    }
    .boxed_local()
}
