//! The transport interface and its results.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;

use super::envelope::MessageEnvelope;
use crate::base::{Body, Result};
use crate::model::history::{History, Report};

/// A call of a [`Transport`].
pub type Sending = LocalBoxFuture<'static, Result<(Vec<SendResult>, Report)>>;

/// Carries envelopes to another broker, or to a server. It may lose, repeat, delay and reorder them.
pub trait Transport {
    /// Sends envelopes of one conversation in order, and returns one result for each. After an error all of them are
    /// retried. The broker drops the future when it no longer waits for the answer.
    /// The report is about the first result that is a retry, and becomes the next history.
    fn send(&self, envelopes: Vec<MessageEnvelope>, history: History) -> Sending;

    /// Whether the transport takes *early* messages: those that follow a conversation's first before it is acknowledged.
    /// It must bring them to the broker that gets the first, with the field `early: true`. See spec/wire.md.
    fn takes_early(&self) -> bool {
        false
    }

    /// [`send`](Self::send) for early messages.
    fn send_early(&self, envelopes: Vec<MessageEnvelope>, history: History) -> Sending {
        self.send(envelopes, history)
    }

    /// Whether the history is to include [`History::pauses`]. That costs a read for each call.
    fn wants_pauses(&self) -> bool {
        false
    }

    /// For how many milliseconds the route hands nothing over, because the transport's destination is down.
    fn back_off(&self) -> f64 {
        0.0
    }

    /// Whether a call is within a time limit of the transport's own. While one is, the broker waits beyond its usual 120 s.
    fn needs_more_time(&self) -> bool {
        false
    }

    /// Whether the destination is probably unreachable. The broker then still sends, but one conversation at a time.
    fn is_slow(&self) -> bool {
        false
    }
}

/// The result of sending one envelope.
#[derive(Clone, Debug)]
pub enum SendResult {
    /// It has arrived, and is not sent again.
    Acknowledged {
        /// Everything up to this sequence number has arrived. `None`: up to the envelope's own.
        up_to: Option<u64>,
        /// The remote broker, if the transport knows it.
        from_broker: Option<Rc<str>>,
        /// A message that came with the answer.
        reply: Option<Reply>,
    },
    /// The acknowledgement will come separately. Without one, the envelope is sent again after this many milliseconds.
    Accepted(f64),
    /// It failed, and is to be retried.
    Retry {
        /// After this many milliseconds, an hour at most. `None`: 1 s, doubling up to 60 s.
        after: Option<f64>,
        /// A human-readable reason.
        reason: Rc<str>,
    },
    /// It failed permanently.
    Refused(Refusal),
    /// The same, but the message goes on hold instead of to the error queue, and the rest of its conversation waits.
    Held(Refusal),
}

/// A message that comes with the answer to another one.
#[derive(Clone, Debug)]
pub struct Reply {
    /// Its type.
    pub message_type: Rc<str>,
    /// Its body.
    pub body: Body,
    /// Why it cannot be accepted, if its body is invalid for its type.
    pub problem: Option<Rc<str>>,
}

/// Why an envelope was refused permanently, and the consequence.
#[derive(Clone, Debug)]
pub struct Refusal {
    /// A code of the transport's choice, such as an HTTP status.
    pub code: f64,
    /// A human-readable description.
    pub description: Rc<str>,
    /// `true`: the conversation gets an Error. `false`: the message goes to the error queue, and the conversation
    /// continues.
    pub ends: bool,
    /// Headers that the message gets in the error queue, or on hold.
    pub headers: Vec<(&'static str, Rc<str>)>,
}
