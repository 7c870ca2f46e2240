//! The error of the typed API. Unlike the engine's, it holds no JavaScript value, so it is `Send` and `Sync`.

use std::cell::Cell;
use std::fmt;

use crate::base::{Error, ErrorCode};

/// The result of a call.
pub type Result<T, E = ClientError> = std::result::Result<T, E>;

/// Why a call has failed. Besides the codes that it lists, any call can fail with `Closed` or an error of the storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientError {
    code: ErrorCode,
    message: String,
    operation: Option<Box<str>>,
}

thread_local! {
    /// The code of the error that was displayed last: see [`ClientError::find_in`].
    static DISPLAYED: Cell<Option<ErrorCode>> = const { Cell::new(None) };
}

impl ClientError {
    /// Formats a handler's error, and finds the code of a `ClientError` in it. Such an error only has to implement
    /// `Display`, and may wrap ours, as anyhow does. So it can't be downcast, but ours notes that it was displayed.
    pub(super) fn find_in(error: &dyn fmt::Display) -> (String, Option<ErrorCode>) {
        DISPLAYED.set(None);
        let text = format!("{error:#}");
        (text, DISPLAYED.take())
    }

    pub(super) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), operation: None }
    }

    pub(super) fn during(self, operation: &str) -> Self {
        Self { operation: Some(operation.into()), ..self }
    }

    /// In [`on_critical_error`](super::ClientBuilder::on_critical_error): what keeps failing, as the `source` of
    /// JavaScript's `critical-error`. The circuit breakers give "store", "fetch", "dispatch" or "recovery".
    pub fn operation(&self) -> Option<&str> {
        self.operation.as_deref()
    }

    /// The kind of error. JavaScript has the same codes.
    pub fn code(&self) -> ErrorCode {
        self.code
    }

    /// Whether the same call may work later.
    pub fn is_retryable(&self) -> bool {
        self.code.is_retryable()
    }
}

#[doc(hidden)]
impl From<Error> for ClientError {
    fn from(error: Error) -> Self {
        Self::new(error.code(), with_rust_names(&error.to_string()))
    }
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        DISPLAYED.set(Some(self.code));
        f.write_str(&self.message)
    }
}

impl std::error::Error for ClientError {}

/// The engine's texts name the functions, options and units of the npm package.
pub(super) fn with_rust_names(text: &str) -> String {
    const NAMES: &[(&str, &str)] = &[
        (" openBroker.", " `Client::builder`."),
        ("with define or alterQueue", "with `Client::queue`"),
        ("limit with alterQueue", "limit with `Client::queue`"),
        ("with broker.define,", "with `Client::queue`, `Client::service` or `ServiceBuilder::contract`,"),
        ("with deleteBroker", "with `Client::delete`"),
        ("with retryNow,", "with `retry_now`,"),
        ("`ordered: false`", "`unordered`"),
        ("that service's `contracts`", "that service with `ServiceBuilder::contract`"),
        ("handle `SystemMessage.Error`", "activate the `Service`, and handle `DialogEvent::Error`"),
        ("define the service, or add a route with `broker.route`", "or define the service with `Client::service`"),
        ("Give epoch milliseconds, not seconds or a duration.", "Check the unit of the `SystemTime`."),
        ("a duration in milliseconds, not an instant", "the `Duration` from now"),
        ("`purgeArchive`", "`purge_archive`"),
        ("`retention: true`", "`retention(true)`"),
        ("`dedupeId`", "`dedupe_id`"),
        ("`dedupeWindow`", "`window`"),
        ("`deliverAt`", "`deliver_at`"),
        ("`keepOutcomes`", "`keep_outcomes`"),
        ("`lockTimeout`", "`lock_timeout`"),
        ("`maxLength`", "`max_length`"),
        ("`timeToLive`", "`time_to_live`"),
        ("`storage: \"memory\"`", "`in_memory`"),
        ("`error` can't be given together with `cleanup`", "`with_error` can't be given together with `with_cleanup`"),
        ("END WITH CLEANUP removes", "`end().with_cleanup()` removes"),
        ("`message` is not one of the messages", "`id` is not that of one of the messages"),
        ("`message` can't fail alone", "The message can't fail alone"),
        ("the function given to `transaction` has settled", "it is committed or dropped, or its handler returns"),
        ("one \"initiator\" or \"any\"", "one `SentBy::Initiator` or `SentBy::Any`"),
        ("is sent by \"initiator\"", "is `SentBy::Initiator`"),
        ("is sent by \"target\"", "is `SentBy::Target`"),
        ("is sent by \"any\"", "is `SentBy::Any`"),
        // Delayed delivery.
        ("`delayedDelivery`", "`delayed_delivery`"),
        ("`delayedDelivery.store`", "`delayed_store`"),
        ("`delayedDelivery.errorQueue`", "`DelayedDelivery::error_queue`"),
        ("`transactionMode` \"transaction-scope\"", "`TransactionMode::TransactionScope`"),
        ("give \"sends-atomic-with-receive\"", "give `TransactionMode::SendsAtomicWithReceive`"),
        ("`setupInfrastructure`", "`setup_infrastructure`"),
        ("`incrementFailureCount`", "`increment_failure_count`"),
        ("`fetchNextDueTimeout", "`fetch_next_due"),
        ("messages whose `time`", "messages whose `due_at`"),
        ("has not answered `select`", "has not answered `list`"),
        // Only JavaScript can do these.
        (" on with alterQueue", " on from JavaScript, with `alterQueue`"),
        ("`codec` must be the codec", "Rust can't open an encrypted database. Only JavaScript can give the codec"),
        // Times.
        ("the last instant that a Date has", "the year 275760"),
        ("must be a valid Date or a finite number of epoch milliseconds", "is beyond the year 275760"),
        ("is not an instant, or beyond the last one that a Date has", "is beyond the year 275760"),
        // A `Duration` is never negative, so only one bound can be at fault.
        ("is not a number of milliseconds from 0 on", "is too long"),
        ("is neither a number of milliseconds from 0 on nor null, which cancels the timer", "is too long"),
        ("is not a number of milliseconds from 0 to 3 155 760 000 000,", "is longer than"),
        ("Give milliseconds from 1 to 2 147 483 647 000 (68 years)", "Give a time from 1 ms to 68 years"),
    ];
    NAMES.iter().fold(text.to_owned(), |text, (js, rust)| text.replace(js, rust))
}
