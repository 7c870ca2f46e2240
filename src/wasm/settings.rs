//! The options of `openBroker`, as the package passes them.

use std::rc::Rc;

use js_sys::Function;
use num_traits::ToPrimitive;
use wasm_bindgen::JsValue;

use super::delayed_store::GivenStore;
use super::input::{field, number, text};
use crate::base::Value;
use crate::model::{DelayedSettings, TransactionMode};

/// The plain-data options. `durability` and `delayed` must be the same for all brokers on one connection.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    pub(super) durability: Rc<str>,
    pub(super) storage: Rc<str>,
    pub(super) lock_timeout: f64,
    pub(super) delayed: DelayedSettings,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            durability: "strict".into(),
            storage: "indexeddb".into(),
            lock_timeout: crate::broker::LOCK_TIMEOUT,
            delayed: DelayedSettings::default(),
        }
    }
}

impl Settings {
    /// Reads options that the package has already checked.
    pub(super) fn read(options: &JsValue) -> Self {
        let default = Self::default();
        Self {
            durability: text(options, "durability").unwrap_or(default.durability),
            storage: text(options, "storage").unwrap_or(default.storage),
            lock_timeout: number(options, "lockTimeout").unwrap_or(default.lock_timeout),
            delayed: delayed(&field(options, "delayed").0, default.delayed),
        }
    }
}

fn delayed(options: &JsValue, default: DelayedSettings) -> DelayedSettings {
    let mode = text(options, "transactionMode").unwrap_or_default();
    let retries = number(options, "numberOfRetries");
    DelayedSettings {
        mode: TransactionMode::ALL.into_iter().find(|known| known.name() == &*mode).unwrap_or(default.mode),
        number_of_retries: retries.map_or(default.number_of_retries, |retries| retries.to_u64().unwrap_or(u64::MAX)),
        store_breaker: number(options, "timeToTriggerStoreCircuitBreaker").unwrap_or(default.store_breaker),
        fetch_breaker: number(options, "timeToTriggerFetchCircuitBreaker").unwrap_or(default.fetch_breaker),
        dispatch_breaker: number(options, "timeToTriggerDispatchCircuitBreaker").unwrap_or(default.dispatch_breaker),
        recovery_failures: number(options, "maximumRecoveryFailuresPerSecond").unwrap_or(default.recovery_failures),
        error_queue: text(options, "errorQueue").unwrap_or(default.error_queue),
    }
}

/// The options that are JavaScript objects. They must be the same for all brokers on one connection.
#[derive(Clone, Debug)]
pub(super) struct Given {
    pub(super) clock: GivenClock,
    pub(super) store: Option<GivenStore>,
    /// The codec's id and a sample of its output, or undefined.
    pub(super) codec: Value,
}

/// The application's clock. The package passes the same functions for the same clock, so they can be compared.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct GivenClock {
    pub(super) now: Option<Function>,
    pub(super) sleep: Option<Function>,
}
