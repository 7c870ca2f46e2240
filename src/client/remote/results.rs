//! What became of an envelope, for its sender and for its receiver. Both have the JSON of the npm package's types.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::envelope::{Acknowledgement, Envelope, MessageEnvelope, present};
use super::millis;
use crate::model::DEFAULT;

/// What a [`Transport`](super::Transport) did with a message.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "status", rename_all = "lowercase", rename_all_fields = "camelCase")]
#[non_exhaustive]
pub enum SendResult {
    /// It has arrived, and is not sent again.
    Acknowledged {
        /// All messages up to this number have arrived. The default is the message's own.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        up_to: Option<u64>,
        /// The instance id of the other broker. From then on, the conversation is with that one alone.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from_broker: Option<String>,
        /// A server's answer, which arrives on the conversation. It goes to the
        /// [archive](crate::client::Client::archive) instead if the contract does not allow it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reply: Option<Reply>,
    },
    /// It is on its way, and its acknowledgement will be [delivered](crate::client::Client::deliver).
    Accepted {
        /// Without an acknowledgement, it is sent again after this time. The default is a minute.
        #[serde(default, with = "millis", skip_serializing_if = "Option::is_none")]
        retry_after: Option<Duration>,
    },
    /// It is sent again later. The rest of its conversation waits.
    Retry {
        /// At most an hour. The default is a second, which doubles up to a minute.
        #[serde(default, with = "millis", skip_serializing_if = "Option::is_none")]
        after: Option<Duration>,
        /// Shown in the transmission queue.
        #[serde(default)]
        reason: String,
    },
    /// It can never arrive.
    Refused {
        /// A number of the transport's choice, such as an HTTP status.
        code: i32,
        /// What is wrong.
        description: String,
        /// What becomes of the conversation.
        #[serde(default)]
        then: AfterRefusal,
    },
}

impl SendResult {
    /// [`Acknowledged`](Self::Acknowledged) by a server that is no broker, with its reply if there is one.
    pub fn acknowledged(reply: Option<Reply>) -> Self {
        Self::Acknowledged { up_to: None, from_broker: None, reply }
    }

    /// [`Accepted`](Self::Accepted), with the default time.
    pub fn accepted() -> Self {
        Self::Accepted { retry_after: None }
    }
}

/// What follows [`SendResult::Refused`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum AfterRefusal {
    /// The conversation fails at both ends. Use this if the other end is a broker, which would wait for the message.
    #[default]
    End,
    /// The message moves to the error queue, and later ones overtake it. The conversation goes on, unless a broker has acknowledged a part of it.
    /// [`Client::retry_failed`](crate::client::Client::retry_failed) sends the message again.
    ErrorQueue,
    /// The message goes on hold, and the rest of its conversation waits, so send nothing behind it. The conversation goes on
    /// after [`Client::retry_failed`](crate::client::Client::retry_failed) or
    /// [`discard_failed`](crate::client::Client::discard_failed). If a broker has acknowledged a part of it, this is as `ErrorQueue`.
    Hold,
}

/// A message that comes with a server's answer. Read it from JSON such as `{ "messageType": "Confirmed", "body": 5 }`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Reply {
    /// The default is "DEFAULT".
    #[serde(default = "default_type")]
    pub message_type: String,
    /// Its body, if it has one.
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub body: Option<Json>,
}

fn default_type() -> String {
    DEFAULT.into()
}

/// What [`Client::deliver`](crate::client::Client::deliver) did with an envelope.
///
/// Send its [`answer`](Self::answer) back. Or, if the sender waits for it, convert it into a [`SendResult`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "status", rename_all = "lowercase")]
#[non_exhaustive]
pub enum Delivery {
    /// It is stored.
    Stored {
        /// `None` for an acknowledgement, and while the conversation's first message is missing.
        acknowledgement: Option<Acknowledgement>,
    },
    /// It is a duplicate, or its conversation no longer takes it.
    Repeated {
        /// As for `Stored`.
        acknowledgement: Option<Acknowledgement>,
    },
    /// Nothing was stored. Deliver it again, or leave that to its sender.
    Later {
        /// The shortest wait.
        #[serde(default, with = "millis", skip_serializing_if = "Option::is_none")]
        after: Option<Duration>,
        /// Why it was not stored.
        reason: String,
    },
    /// Delivering it again would change nothing.
    Refused {
        /// The name of the refusal, such as "no such service", and the details.
        reason: String,
        /// The Error that fails the sender's conversation.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reply: Option<Box<MessageEnvelope>>,
    },
}

impl Delivery {
    /// What the sender must get: an acknowledgement or an Error.
    pub fn answer(self) -> Option<Envelope> {
        match self {
            Self::Stored { acknowledgement } | Self::Repeated { acknowledgement } => acknowledgement.map(Into::into),
            Self::Later { .. } => None,
            Self::Refused { reply, .. } => reply.map(Envelope::Message),
        }
    }
}

impl From<Delivery> for SendResult {
    fn from(delivery: Delivery) -> Self {
        #[derive(Deserialize)]
        struct Error {
            code: i32,
            description: String,
        }
        match delivery {
            Delivery::Stored { acknowledgement } | Delivery::Repeated { acknowledgement } => match acknowledgement {
                Some(Acknowledgement { sequence, from_broker, .. }) => {
                    Self::Acknowledged { up_to: Some(sequence), from_broker: Some(from_broker), reply: None }
                }
                None => Self::accepted(),
            },
            Delivery::Later { after, reason } => Self::Retry { after, reason },
            Delivery::Refused { reason, reply } => {
                let error = reply.and_then(|reply| reply.body().ok());
                let Error { code, description } = error.unwrap_or(Error { code: 0, description: reason });
                Self::Refused { code, description, then: AfterRefusal::End }
            }
        }
    }
}
