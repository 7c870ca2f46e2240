//! The options with which a broker is opened in a browser.

use std::rc::Rc;

use js_sys::Function;
use serde::Deserialize;
use wasm_bindgen::prelude::*;

use super::clock::WebClock;
use super::timer::WebTimer;
use crate::base::{Clock, Timer, Value};
use crate::model::DelayedSettings;
use crate::runtime::ports::CustomStore;
use crate::store::Durability;
use crate::verbs::redrive::SizeLimit;

/// The plain-data options. `durability` and `delayed` must be the same for all brokers on one connection.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Settings {
    pub(crate) durability: Durability,
    pub(crate) storage: Storage,
    pub(crate) lock_timeout: f64,
    pub(crate) delayed: DelayedSettings,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            durability: Durability::Strict,
            storage: Storage::IndexedDb,
            lock_timeout: crate::broker::LOCK_TIMEOUT,
            delayed: DelayedSettings::default(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Storage {
    IndexedDb,
    Memory,
}

/// The options that are objects of the application. They must be the same for all brokers on one connection.
pub(crate) struct Given {
    pub(crate) clock: Rc<dyn Clock>,
    pub(crate) timer: Rc<dyn Timer>,
    pub(crate) store: Option<CustomStore>,
    pub(crate) identities: Identities,
    /// The codec's id and a sample of its output, or undefined.
    pub(crate) codec: Value,
}

/// Values that are equal for the same object of the application, and undefined if it gave none.
#[derive(Debug, Default)]
pub(crate) struct Identities {
    pub(crate) clock: (JsValue, JsValue),
    pub(crate) store: JsValue,
}

impl Default for Given {
    fn default() -> Self {
        Self {
            clock: Rc::new(WebClock { now: None }),
            timer: Rc::new(WebTimer { clock: None }),
            store: None,
            identities: Identities::default(),
            codec: Value::undefined(),
        }
    }
}

/// A broker's callbacks: for notifications, for the reason why it was closed, and for its size limits.
#[derive(Clone, Debug)]
pub(crate) struct Callbacks {
    pub(crate) on_notification: Function,
    pub(crate) on_close: Function,
    pub(crate) size_limit: SizeLimit,
}

impl Callbacks {
    /// Those of a Rust application, which has no size limit.
    pub(crate) fn new(on_notification: impl Fn(JsValue) + 'static, on_close: impl Fn(JsValue) + 'static) -> Self {
        Self { on_notification: function(on_notification), on_close: function(on_close), size_limit: SizeLimit(None) }
    }
}

fn function(body: impl Fn(JsValue) + 'static) -> Function {
    Closure::<dyn Fn(JsValue)>::new(body).into_js_value().unchecked_into()
}
