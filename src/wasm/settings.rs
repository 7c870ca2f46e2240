//! The options of `openBroker`, as the package passes them.

use js_sys::Function;
use num_traits::ToPrimitive;
use serde::Deserialize;

use super::delayed_store::GivenStore;
use crate::base::Value;
use crate::model::{DelayedSettings, TransactionMode};

/// The plain-data options. `durability` and `delayed` must be the same for all brokers on one connection.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Settings {
    pub(super) durability: String,
    pub(super) storage: String,
    pub(super) lock_timeout: f64,
    pub(super) delayed: DelayedOptions,
}

impl Default for Settings {
    fn default() -> Self {
        let delayed = DelayedSettings::default();
        Self {
            durability: "strict".into(),
            storage: "indexeddb".into(),
            lock_timeout: crate::broker::LOCK_TIMEOUT,
            delayed: DelayedOptions {
                transaction_mode: delayed.mode.name().into(),
                number_of_retries: delayed.number_of_retries.to_f64().unwrap_or_default(),
                time_to_trigger_store_circuit_breaker: delayed.store_breaker,
                time_to_trigger_fetch_circuit_breaker: delayed.fetch_breaker,
                time_to_trigger_dispatch_circuit_breaker: delayed.dispatch_breaker,
                maximum_recovery_failures_per_second: delayed.recovery_failures,
                error_queue: delayed.error_queue.to_string(),
            },
        }
    }
}

/// Settings of delayed delivery.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DelayedOptions {
    transaction_mode: String,
    number_of_retries: f64,
    time_to_trigger_store_circuit_breaker: f64,
    time_to_trigger_fetch_circuit_breaker: f64,
    time_to_trigger_dispatch_circuit_breaker: f64,
    maximum_recovery_failures_per_second: f64,
    error_queue: String,
}

impl DelayedOptions {
    pub(super) fn settings(&self) -> DelayedSettings {
        let mode = TransactionMode::ALL.into_iter().find(|mode| mode.name() == self.transaction_mode);
        DelayedSettings {
            mode: mode.unwrap_or_default(),
            number_of_retries: self.number_of_retries.to_u64().unwrap_or(u64::MAX),
            store_breaker: self.time_to_trigger_store_circuit_breaker,
            fetch_breaker: self.time_to_trigger_fetch_circuit_breaker,
            dispatch_breaker: self.time_to_trigger_dispatch_circuit_breaker,
            recovery_failures: self.maximum_recovery_failures_per_second,
            error_queue: self.error_queue.as_str().into(),
        }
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
