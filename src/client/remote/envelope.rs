//! What brokers exchange, with the JSON of the wire protocol.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, de};
use serde_json::Value as Json;

use super::millis;
use super::wire_body::{self, BYTES, Decoder, Encoding, Problem};
use crate::base::ErrorCode;
use crate::client::body::{decode, headers};
use crate::client::error::{ClientError, Result};
use crate::client::id::MessageId;
use crate::model;
use crate::model::message::system;
use crate::remote;

/// What travels between two brokers. As JSON, it is what the npm package sends and accepts.
///
/// Any JSON value can be read as one, so a bad envelope does not cost the others of its array.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
#[non_exhaustive]
pub enum Envelope {
    /// A message of a conversation.
    Message(Box<MessageEnvelope>),
    /// The confirmation of messages.
    Acknowledgement(Acknowledgement),
    /// Anything else. [`Client::deliver`](crate::client::Client::deliver) refuses it, and says why.
    Invalid(Json),
}

impl From<MessageEnvelope> for Envelope {
    fn from(message: MessageEnvelope) -> Self {
        Self::Message(Box::new(message))
    }
}

impl From<Acknowledgement> for Envelope {
    fn from(acknowledgement: Acknowledgement) -> Self {
        Self::Acknowledgement(acknowledgement)
    }
}

/// A message on its way to another broker or a server.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MessageEnvelope {
    #[serde(deserialize_with = "version")]
    v: u8,
    kind: MessageKind,
    /// The same at every attempt.
    pub message_id: MessageId,
    /// Shared by both ends.
    pub conversation_id: String,
    /// Whether the sender began the conversation.
    pub from_initiator: bool,
    /// From 0, for each conversation and direction.
    pub sequence: u64,
    /// The service that sent it.
    pub from_service: String,
    /// The sender's [`instance_id`](crate::client::Client::instance_id).
    pub from_broker: String,
    /// The service that it is for.
    pub to_service: String,
    /// `None` until the sender knows the other broker.
    #[serde(deserialize_with = "Option::deserialize")]
    pub to_broker: Option<String>,
    /// The conversation's contract.
    pub contract: String,
    /// The message's type.
    pub message_type: String,
    /// What is left of the conversation's lifetime. A transport that holds the envelope for long subtracts that time.
    #[serde(with = "millis")]
    pub lifetime: Option<Duration>,
    /// The message's headers.
    pub headers: BTreeMap<String, String>,
    body_encoding: Encoding,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    body_type: Option<String>,
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    body: Option<Json>,
}

impl MessageEnvelope {
    pub(super) fn new(message: &remote::MessageEnvelope) -> Result<Self, Problem> {
        let (body_encoding, body) = wire_body::encode(&message.body)?;
        Ok(Self {
            v: VERSION,
            kind: MessageKind::Message,
            message_id: MessageId(message.message_id),
            conversation_id: message.conversation_id.to_string(),
            from_initiator: message.from_initiator,
            sequence: message.sequence,
            from_service: message.from_service.to_string(),
            from_broker: message.from_broker.to_string(),
            to_service: message.to_service.to_string(),
            to_broker: message.to_broker.as_deref().map(Into::into),
            contract: message.contract.to_string(),
            message_type: message.message_type.to_string(),
            lifetime: message.lifetime.and_then(millis::duration),
            headers: message.headers.as_ref().map(|stored| headers(&stored.value())).unwrap_or_default(),
            body_encoding,
            body_type: (body_encoding == Encoding::Base64).then(|| BYTES.into()),
            body,
        })
    }

    /// The body, for a server that takes no envelopes.
    ///
    /// # Errors
    /// `ValidationFailed` if it is no `T`, or is larger than 4 MiB.
    pub fn body<T: DeserializeOwned>(&self) -> Result<T> {
        let body = Decoder::default().body(self.body_encoding, self.body_type.as_deref(), self.body.as_ref());
        let body = body.map_err(|problem| {
            ClientError::new(ErrorCode::ValidationFailed, format!("The body can't be read: {problem}."))
        })?;
        decode(&self.message_type, &body.value.value(), body.packing)
    }

    /// The `Idempotency-Key` that JavaScript's `httpTransport` sends with this message. It changes after a refusal.
    pub fn idempotency_key(&self) -> String {
        let end = if self.from_initiator { 'i' } else { 't' };
        let first = || format!("{}/{end}/{}", self.conversation_id, self.sequence);
        self.headers.get(model::RETRY_KEY).cloned().unwrap_or_else(first)
    }

    /// Whether it only says that the sender has ended the conversation, with or without an error.
    pub fn is_end(&self) -> bool {
        matches!(&*self.message_type, system::END_DIALOG | system::ERROR)
    }
}

/// Says that a broker has stored all messages of one end of a conversation, up to a number. Losing one is harmless.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Acknowledgement {
    #[serde(deserialize_with = "version")]
    v: u8,
    kind: AcknowledgementKind,
    /// Shared by both ends.
    pub conversation_id: String,
    /// Whether the messages are the initiator's.
    pub from_initiator: bool,
    /// No message is missing up to this number.
    pub sequence: u64,
    /// The broker that has stored them.
    pub from_broker: String,
    /// The broker that has sent them.
    pub to_broker: String,
}

impl Acknowledgement {
    pub(super) fn new(stored: remote::Acknowledgement) -> Self {
        Self {
            v: VERSION,
            kind: AcknowledgementKind::Acknowledgement,
            conversation_id: stored.conversation_id.to_string(),
            from_initiator: stored.from_initiator,
            sequence: stored.sequence,
            from_broker: stored.from_broker.to_string(),
            to_broker: stored.to_broker.to_string(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum MessageKind {
    Message,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum AcknowledgementKind {
    Acknowledgement,
}

const VERSION: u8 = 1;

fn version<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u8, D::Error> {
    match u8::deserialize(deserializer)? {
        VERSION => Ok(VERSION),
        other => Err(de::Error::custom(format!("`v` is {other}, and this broker reads {VERSION}"))),
    }
}

/// Tells a body of `null` from none.
pub(super) fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Json>, D::Error> {
    Json::deserialize(deserializer).map(Some)
}
