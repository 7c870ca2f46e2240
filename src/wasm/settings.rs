//! The options of `openBroker`, as the package passes them.

use js_sys::Function;
use serde::Deserialize;
use wasm_bindgen::JsValue;

use super::convert::{Opaque, read_or_default};
use super::delayed_store::GivenStore;
use super::given::method;
use crate::base::{Result, Value};
use crate::model::DelayedSettings;
use crate::store::Durability;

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

/// The application's clock. The package passes the same functions for the same clock, so they can be compared.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct GivenClock {
    pub(super) now: Option<Function>,
    pub(super) sleep: Option<Function>,
}
