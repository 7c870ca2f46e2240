//! The list of the messages that were sent and have not arrived.

use std::rc::Rc;
use std::time::SystemTime;

use num_traits::ToPrimitive;
use serde::de::DeserializeOwned;

use super::error::Result;
use super::handle::Client;
use super::id::{ConversationHandle, ConversationRef};
use super::list::List;
use super::message::{DialogEvent, event};
use super::time::system_time;
use crate::runtime::view::Query;
use crate::views::Page;
use crate::views::transmission::{TransmissionQueue, TransmissionRow};

/// A message that was sent and has not reached its queue. See [`Client::transmission_queue`].
#[derive(Clone, Debug)]
pub struct UnsentMessage(TransmissionRow);

impl UnsentMessage {
    /// The end that has sent it.
    pub fn conversation(&self) -> ConversationHandle {
        ConversationHandle::of(&self.0.conversation_handle)
    }

    /// The service that has sent it.
    pub fn sender(&self) -> &str {
        &self.0.from_service
    }

    /// The service that it is addressed to.
    pub fn service(&self) -> &str {
        &self.0.to_service
    }

    /// Its place among the messages that its end has sent, from 0.
    pub fn sequence_number(&self) -> u64 {
        self.0.message_sequence_number
    }

    /// The name of its message type.
    pub fn message_type(&self) -> &str {
        &self.0.message_type
    }

    /// When it was sent.
    pub fn sent_at(&self) -> SystemTime {
        system_time(self.0.enqueue_time)
    }

    /// How many attempts of its conversation have failed in a row.
    pub fn attempts(&self) -> u64 {
        self.0.attempts
    }

    /// When its conversation is tried again.
    pub fn next_attempt_at(&self) -> Option<SystemTime> {
        self.0.next_attempt.map(system_time)
    }

    /// Why it is still here. `None` if it has not been tried yet.
    pub fn reason(&self) -> Option<&str> {
        Some(&*self.0.transmission_status).filter(|reason| !reason.is_empty())
    }

    /// What the other end will receive.
    ///
    /// # Errors
    /// `ValidationFailed` if the body is no `T`.
    pub fn body<T: DeserializeOwned>(&self) -> Result<DialogEvent<T>> {
        event(&self.0.message_type, &self.0.body, self.0.packing.to_u32().unwrap_or_default())
    }
}

/// The filter of [`Client::transmission_queue`].
#[derive(Clone, Debug, Default)]
pub struct TransmissionFilter(Option<Rc<str>>);

impl List<UnsentMessage, TransmissionFilter> {
    /// Only what this end has sent.
    pub fn conversation(self, conversation: impl ConversationRef) -> Self {
        self.only(|filter| &mut filter.0, conversation.handle().text())
    }
}

impl Client {
    /// The messages that were sent and have not arrived, because their service is remote or unknown, or its queue is off.
    /// Those of one conversation come in order.
    pub fn transmission_queue(&self) -> List<UnsentMessage, TransmissionFilter> {
        List::new(&self.connection, async |broker, TransmissionFilter(sender), position, extent| {
            let Page { rows, next } = broker.list(TransmissionQueue(sender.clone()), position, extent).await?;
            Ok(Page { rows: rows.into_iter().map(|unsent| UnsentMessage(unsent.row)).collect(), next })
        })
    }
}
