//! Settings of delayed delivery.

use std::rc::Rc;

use serde::Deserialize;

use super::store::TransactionMode;
use crate::model::definitions::ERROR_QUEUE;

/// The default of each circuit breaker, in milliseconds.
const TIME_TO_TRIGGER: f64 = 30_000.0;

/// Settings of delayed delivery.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct DelayedSettings {
    /// Whether dispatched messages are remembered, to prevent a second delivery.
    #[serde(rename = "transactionMode")]
    pub mode: TransactionMode,
    /// How often a dispatch that has failed, as for a missing queue, is tried again, before the message goes to the error queue. Default 0.
    pub number_of_retries: u64,
    /// For how many milliseconds storing may keep failing before it is reported. Default 30 000.
    #[serde(rename = "timeToTriggerStoreCircuitBreaker")]
    pub store_breaker: f64,
    /// The same for fetching due messages. Default 30 000.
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

impl DelayedSettings {
    /// These settings can't say whether a value was given that equals the default. The poller knows that.
    pub(crate) fn has_own_dispatch_time(&self) -> bool {
        self.dispatch_breaker.total_cmp(&TIME_TO_TRIGGER).is_ne()
    }
}

impl Default for DelayedSettings {
    fn default() -> Self {
        Self {
            mode: TransactionMode::default(),
            number_of_retries: 0,
            store_breaker: TIME_TO_TRIGGER,
            fetch_breaker: TIME_TO_TRIGGER,
            dispatch_breaker: TIME_TO_TRIGGER,
            recovery_failures: 1.0,
            error_queue: ERROR_QUEUE.into(),
        }
    }
}
