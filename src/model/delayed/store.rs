//! The interface of a custom delayed message store.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use num_traits::ToPrimitive;
use serde::Deserialize;

use crate::base::{Body, Error, Instant, Part, Result, sort};

/// A message that waits for its time.
#[derive(Clone, Debug)]
pub struct DelayedMessage {
    /// The UUID that the sending call returned.
    pub message_id: Rc<str>,
    /// A queue, or the handle of the conversation that it is sent on.
    pub destination: Rc<str>,
    /// When it is to be delivered, in milliseconds since 1970.
    pub time: Instant,
    /// A plain object of texts.
    pub headers: Option<Part>,
    /// Message type, key, priority and the like: to be kept and given back as they are.
    pub properties: Vec<(Rc<str>, Rc<str>)>,
    /// The body.
    pub body: Body,
    /// How often its dispatch has failed.
    pub number_of_retries: u64,
}

impl DelayedMessage {
    /// A message of which nothing but the id is known: enough for [`DelayedMessageStore::remove`].
    pub fn with_id(id: Rc<str>) -> Self {
        Self {
            message_id: id,
            destination: "".into(),
            time: 0.0,
            headers: None,
            properties: Vec::new(),
            body: Body::none(),
            number_of_retries: 0,
        }
    }

    /// Sorts by time, and keeps the order of equal times.
    pub(crate) fn sort(messages: &mut [Self]) {
        sort::by(messages, |one, other| one.time.total_cmp(&other.time));
    }
}

/// What a store has fetched.
#[derive(Clone, Debug)]
pub enum Fetched {
    /// No message is due, apart from those that other instances hold.
    Nothing,
    /// A message.
    Message(DelayedMessage),
    /// A value that is not a valid message. It goes to the error queue unchanged.
    Unreadable {
        /// As the store gave it.
        raw: Body,
        /// Its id, if there is one.
        message_id: Option<Rc<str>>,
        /// What is wrong with it.
        problem: Rc<str>,
    },
}

/// How atomic removing a delayed message and dispatching it are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TransactionMode {
    /// Dispatches are not remembered, so a message may be delivered twice after a crash.
    None,
    /// Behaves like `None`.
    ReceiveOnly,
    /// The commit that dispatches a message also remembers it. If the store returns it again, it is only removed.
    #[default]
    SendsAtomicWithReceive,
    /// The store takes part in the commit, which only the built-in one does.
    TransactionScope,
}

impl TransactionMode {
    /// Every mode.
    pub const ALL: [Self; 4] = [Self::None, Self::ReceiveOnly, Self::SendsAtomicWithReceive, Self::TransactionScope];

    /// The name.
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::ReceiveOnly => "receive-only",
            Self::SendsAtomicWithReceive => "sends-atomic-with-receive",
            Self::TransactionScope => "transaction-scope",
        }
    }

    /// Whether what was dispatched is remembered.
    pub(crate) fn remembers(self) -> bool {
        matches!(self, Self::SendsAtomicWithReceive | Self::TransactionScope)
    }
}

/// A store for delayed messages outside the broker's database. It must identify a message by its id alone: `remove` and
/// `increment_failure_count` may get a message with no other field set. Dropping a future cancels the call.
pub trait DelayedMessageStore {
    /// Creates what is missing. Called before [`DelayedMessageStore::initialize`], perhaps by several contexts at once.
    fn setup_infrastructure(
        &self,
        endpoint_name: &str,
        mode: TransactionMode,
        instance_id: &str,
    ) -> LocalBoxFuture<'static, Result<()>>;

    /// Must fail if it can't honour the mode.
    fn initialize(&self, endpoint_name: &str, mode: TransactionMode) -> LocalBoxFuture<'static, Result<()>>;

    /// Whether an error of [`DelayedMessageStore::initialize`] is reported as `UnsupportedTransactionMode`.
    fn initialize_fails_only_for_mode(&self) -> bool {
        true
    }

    /// Stores a message. `false`: it holds one with this id already, which stays as it is.
    fn store(&self, message: DelayedMessage) -> LocalBoxFuture<'static, Result<bool>>;

    /// Deletes a message. `false`: it was already gone.
    fn remove(&self, message: DelayedMessage) -> LocalBoxFuture<'static, Result<bool>>;

    /// Adds one to the count of a message, which is not due again before `next_attempt`. `false`: it was already gone.
    fn increment_failure_count(
        &self,
        message: DelayedMessage,
        next_attempt: Instant,
    ) -> LocalBoxFuture<'static, Result<bool>>;

    /// When the earliest message is due, held or not.
    fn next(&self) -> LocalBoxFuture<'static, Result<Option<Instant>>>;

    /// The earliest message due by `at` that no other instance holds; among equal times, the one stored first. Holds it
    /// for 60 s, or until it is removed or released or its count is incremented.
    fn fetch_next_due_timeout(&self, at: Instant) -> LocalBoxFuture<'static, Result<Fetched>>;

    /// Releases a fetched message.
    fn release(&self, message: DelayedMessage) -> LocalBoxFuture<'static, Result<()>>;

    /// Messages in the order of their times. `None` if the store cannot list them.
    fn select(&self, filter: &DelayedFilter) -> LocalBoxFuture<'static, Result<Option<Vec<DelayedMessage>>>>;

    /// False if [`DelayedMessageStore::select`] returns `None`. Calls that find messages by queue or key then fail with
    /// `NotSupported` before they change anything.
    fn can_select(&self) -> bool {
        true
    }

    /// The number of messages. `None` if the store cannot count them.
    fn count(&self) -> LocalBoxFuture<'static, Result<Option<u64>>>;
}

/// Selects delayed messages. An absent field matches every message.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct DelayedFilter {
    /// Those for this queue, or this conversation by its handle.
    pub destination: Option<Rc<str>>,
    /// Those that are to be delivered before this instant.
    pub before: Option<f64>,
    /// At most this many.
    pub limit: Option<f64>,
}

impl DelayedFilter {
    /// The limit as a length.
    pub(crate) fn max_rows(&self) -> usize {
        self.limit.and_then(|limit| limit.to_usize()).unwrap_or(usize::MAX)
    }

    /// Validates the fields, without reading storage.
    pub(crate) fn check(&self) -> Result<()> {
        if self.limit.is_some_and(|limit| !(limit >= 0.0 && (limit.fract() == 0.0 || limit.is_infinite()))) {
            return Err(Error::invalid_argument("limit", "is not a whole number from 0 on"));
        }
        if self.before.is_some_and(f64::is_nan) {
            return Err(Error::invalid_instant("before"));
        }
        Ok(())
    }
}
