//! The options of `openBroker`, as the package passes them.

use std::rc::Rc;

use js_sys::{Array, Function};
use serde::Deserialize;
use wasm_bindgen::JsValue;

use super::convert::{Opaque, read_or_default};
use super::delayed_store::GivenStore;
use super::given::method;
use crate::base::{Part, Result, Value};
use crate::model::{DelayedSettings, Row};
use crate::store::Durability;
use crate::verbs::redrive::SizeLimit;

/// The plain-data options. `durability` and `delayed` must be the same for all brokers on one connection.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Settings {
    pub(super) durability: Durability,
    pub(super) storage: Storage,
    pub(super) lock_timeout: f64,
    pub(super) delayed: DelayedSettings,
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
pub(super) enum Storage {
    IndexedDb,
    Memory,
}

/// The options that are JavaScript objects. They must be the same for all brokers on one connection.
#[derive(Clone, Debug)]
pub(super) struct Given {
    pub(super) clock: GivenClock,
    pub(super) store: Option<GivenStore>,
    /// The codec's id and a sample of its output, or undefined.
    pub(super) codec: Value,
}

impl Given {
    pub(super) fn read(options: &JsValue) -> Result<Self> {
        #[derive(Default, Deserialize)]
        #[serde(default)]
        struct Objects {
            store: Option<Opaque>,
            codec: Opaque,
        }
        let Objects { store, codec } = read_or_default(options, "options")?;
        let clock = GivenClock { now: method(options, "now"), sleep: method(options, "sleep") };
        Ok(Self { clock, store: store.map(|store| GivenStore(store.0)), codec: codec.into() })
    }
}

/// The package's function `fits(body, packing, size, headers)`.
pub(super) fn size_limit(options: &JsValue) -> SizeLimit {
    let Some(fits) = method(options, "fits") else { return SizeLimit::default() };
    SizeLimit(Some(Rc::new(move |Row { body, headers, .. }| {
        let headers = headers.as_ref().map(Part::value).unwrap_or_default();
        let arguments = Array::of4(&body.value.value().0, &body.packing.into(), &body.size.into(), &headers.0);
        fits.apply(&JsValue::UNDEFINED, &arguments).is_ok_and(|answer| answer.is_truthy())
    })))
}

/// The application's clock. The package passes the same functions for the same clock, so they can be compared.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct GivenClock {
    pub(super) now: Option<Function>,
    pub(super) sleep: Option<Function>,
}
