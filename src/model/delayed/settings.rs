//! Settings of delayed delivery.

use std::rc::Rc;

use serde::Deserialize;

use super::store::TransactionMode;
use crate::model::definitions::ERROR_QUEUE;

/// Settings of delayed delivery. Most concern custom stores.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct DelayedSettings {
    /// Whether dispatched messages are remembered, to prevent a second delivery.
    #[serde(rename = "transactionMode")]
    pub mode: TransactionMode,
    /// How often a dispatch that has failed is tried again, before the message goes to the error queue. Default 0.
    pub number_of_retries: u64,
    /// For how many milliseconds storing may keep failing before it is reported. Default 30 000.
    #[serde(rename = "timeToTriggerStoreCircuitBreaker")]
    pub store_breaker: f64,
    /// The same for fetching due messages, from a custom or the built-in store. Default 30 000.
    #[serde(rename = "timeToTriggerFetchCircuitBreaker")]
    pub fetch_breaker: f64,
    /// The same for dispatching. Default 30 000.
    #[serde(rename = "timeToTriggerDispatchCircuitBreaker")]
    pub dispatch_breaker: f64,
    /// How often per second, averaged over 30 s, recording a failure may fail before it is reported. Default 1.
    #[serde(rename = "maximumRecoveryFailuresPerSecond")]
    pub recovery_failures: f64,
    /// The queue for failed messages, including those of handlers. "error" is the default and the fallback.
    pub error_queue: Rc<str>,
}

impl Default for DelayedSettings {
    fn default() -> Self {
        let length = 30_000.0;
        Self {
            mode: TransactionMode::default(),
            number_of_retries: 0,
            store_breaker: length,
            fetch_breaker: length,
            dispatch_breaker: length,
            recovery_failures: 1.0,
            error_queue: ERROR_QUEUE.into(),
        }
    }
}
