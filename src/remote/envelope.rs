//! The envelopes that brokers exchange, in version 1 of the wire format.

use std::rc::Rc;

use serde::Serialize;
use uuid::Uuid;

use crate::base::{Body, Part};

/// A message in transit.
#[derive(Clone, Debug)]
pub struct MessageEnvelope {
    /// The same at every attempt.
    pub message_id: Uuid,
    /// Shared by both ends.
    pub conversation_id: Rc<str>,
    /// The initiator sent it.
    pub from_initiator: bool,
    /// From 0, per conversation and direction.
    pub sequence: u64,
    /// The sender.
    pub from_service: Rc<str>,
    /// Its broker.
    pub from_broker: Rc<str>,
    /// The receiver.
    pub to_service: Rc<str>,
    /// Its broker; `None`: not known yet.
    pub to_broker: Option<Rc<str>>,
    /// The contract.
    pub contract: Rc<str>,
    /// The type of the message, or of a system message.
    pub message_type: Rc<str>,
    /// The conversation's remaining lifetime in milliseconds. `None`: no limit.
    pub lifetime: Option<f64>,
    /// A plain object of texts.
    pub headers: Option<Part>,
    /// The body.
    pub body: Body,
}

/// Confirms that all messages up to a sequence number have arrived.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Acknowledgement {
    /// The conversation.
    pub conversation_id: Rc<str>,
    /// Whether the acknowledged messages are the initiator's.
    pub from_initiator: bool,
    /// The highest sequence number up to which nothing is missing.
    pub sequence: u64,
    /// The broker that acknowledges.
    pub from_broker: Rc<str>,
    /// The broker that sent the messages.
    pub to_broker: Rc<str>,
}
