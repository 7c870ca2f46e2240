//! Delayed messages, and the settings of their delivery.

use std::time::{Duration, SystemTime};

use serde::de::DeserializeOwned;

use super::body::decode;
use super::error::Result;
use super::handle::Client;
use super::id::{ConversationRef, MessageId};
use super::list::{List, earlier};
use super::time::{instant, millis, system_time};
use crate::model::{self, DEFAULT, DelayedSettings, TransactionMode};
use crate::runtime::view::Query;
use crate::views::Page;

/// The settings of delayed delivery, for [`ClientBuilder::delayed_delivery`](super::ClientBuilder::delayed_delivery).
/// A circuit breaker reports to
/// [`on_critical_error`](super::ClientBuilder::on_critical_error), and the broker keeps trying.
#[derive(Clone, Debug, Default, PartialEq)]
#[must_use]
pub struct DelayedDelivery {
    pub(super) settings: DelayedSettings,
    pub(super) has_dispatch_time: bool,
}

impl DelayedDelivery {
    /// The default settings.
    pub fn new() -> Self {
        Self::default()
    }

    /// How atomic it is to dispatch a message and remove it from the store. The default prevents a second delivery.
    pub fn transaction_mode(self, mode: TransactionMode) -> Self {
        Self { settings: DelayedSettings { mode, ..self.settings }, ..self }
    }

    /// How often a due message whose queue is missing is retried before it moves to the error queue. The default is 0. The
    /// pause starts at a second, and doubles up to a minute.
    ///
    /// With a [`DelayedStore`](super::DelayedStore), it also counts a delivery that the broker's own database fails to
    /// commit, as on a full disk. If the move to the error queue fails too, the message stays in the store.
    ///
    /// It does not apply to:
    /// - A failing method of the store, or a failed commit of the built-in store. Both are repeated without limit.
    /// - A message that is unreadable, or whose conversation has ended. It moves to the error queue at once.
    /// - A failing handler. [`WorkerBuilder`](super::WorkerBuilder) sets those retries.
    pub fn number_of_retries(self, retries: u32) -> Self {
        Self { settings: DelayedSettings { number_of_retries: retries.into(), ..self.settings }, ..self }
    }

    /// How long storing may keep failing before that is reported. The default is 30 seconds.
    pub fn time_to_trigger_store_circuit_breaker(self, time: Duration) -> Self {
        Self { settings: DelayedSettings { store_breaker: millis(time), ..self.settings }, ..self }
    }

    /// How long fetching due messages may keep failing before that is reported. The default is 30 seconds.
    pub fn time_to_trigger_fetch_circuit_breaker(self, time: Duration) -> Self {
        Self { settings: DelayedSettings { fetch_breaker: millis(time), ..self.settings }, ..self }
    }

    /// How long dispatching may keep failing before that is reported. The default is 30 seconds. Unless you call this,
    /// the fetch breaker reports the failed dispatches of the built-in store.
    pub fn time_to_trigger_dispatch_circuit_breaker(self, time: Duration) -> Self {
        Self { settings: DelayedSettings { dispatch_breaker: millis(time), ..self.settings }, has_dispatch_time: true }
    }

    /// How often per second, averaged over 30 seconds, recording a failure may fail before that is reported. The default is 1.
    /// Only a [`DelayedStore`](super::DelayedStore) records failures.
    pub fn maximum_recovery_failures_per_second(self, failures: u32) -> Self {
        Self { settings: DelayedSettings { recovery_failures: failures.into(), ..self.settings }, ..self }
    }

    /// The queue for failed messages, including those of handlers. It is defined if it is missing. The default is "error".
    pub fn error_queue(self, name: impl AsRef<str>) -> Self {
        Self { settings: DelayedSettings { error_queue: name.as_ref().into(), ..self.settings }, ..self }
    }
}

/// A message that waits for its time.
///
/// A [`DelayedStore`](super::DelayedStore) can save and load it with serde, natively and in a browser. For IndexedDB,
/// convert it to a plain object with `JsValue::from`, and back with `DelayedMessage::from`.
///
/// serde can't save a body with a `Blob` or a `Date`. Either save the plain object, or implement
/// [`is_unrecoverable`](super::DelayedStore::is_unrecoverable), so that such a message moves to the error queue.
#[derive(Clone, Debug)]
pub struct DelayedMessage(pub(super) model::DelayedMessage);

impl DelayedMessage {
    /// The id that `enqueue` or `send` gave it.
    pub fn id(&self) -> MessageId {
        MessageId::of(&self.0.message_id)
    }

    /// The name of its queue, or the handle of the conversation that it is sent on.
    pub fn destination(&self) -> &str {
        &self.0.destination
    }

    /// The name of its message type.
    pub fn message_type(&self) -> &str {
        self.0.property("messageType").map_or(DEFAULT, |name| name)
    }

    /// When it is to be delivered.
    pub fn due_at(&self) -> SystemTime {
        system_time(self.0.time.ceil())
    }

    /// How often its dispatch, or the `remove` after it, has failed.
    pub fn number_of_retries(&self) -> u64 {
        self.0.number_of_retries
    }

    /// Its body.
    ///
    /// # Errors
    /// `ValidationFailed` if that is no `T`.
    pub fn body<T: DeserializeOwned>(&self) -> Result<T> {
        decode(self.message_type(), &self.0.body.value.value(), self.0.body.packing)
    }

    /// For [`DelayedStore::increment_failure_count`](super::DelayedStore::increment_failure_count): counts a failed
    /// dispatch, and makes the message due at `next_attempt`.
    pub fn record_failure(&mut self, next_attempt: SystemTime) {
        self.0.number_of_retries = self.0.number_of_retries.saturating_add(1);
        self.0.time = instant(next_attempt);
    }
}

/// The filters of [`Client::delayed`].
#[derive(Clone, Debug, Default)]
pub struct DelayedFilter(model::DelayedFilter);

impl List<DelayedMessage, DelayedFilter> {
    /// Only the messages that were enqueued to this queue.
    pub fn queue(self, name: impl AsRef<str>) -> Self {
        self.only(|filter| &mut filter.0.destination, name.as_ref().into())
    }

    /// Only the messages that this end has sent.
    pub fn conversation(self, conversation: impl ConversationRef) -> Self {
        self.only(|filter| &mut filter.0.destination, conversation.handle().text())
    }

    /// Only the messages that are due before this time.
    pub fn before(mut self, time: SystemTime) -> Self {
        self.filter.0.before = earlier(self.filter.0.before, time);
        self
    }
}

impl Client {
    /// The delayed messages of all queues and conversations, earliest first. Those of a
    /// [`DelayedStore`](super::DelayedStore) are read in one page.
    pub fn delayed(&self) -> List<DelayedMessage, DelayedFilter> {
        List::new(&self.connection, async |broker, DelayedFilter(filter), position, extent| {
            let Page { rows, next } = broker.list(filter, position, extent).await?;
            Ok(Page { rows: rows.into_iter().map(DelayedMessage).collect(), next })
        })
    }
}
