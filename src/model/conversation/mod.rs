//! Conversations. Both endpoints share one record, so a local SEND reads and writes one record for sender and receiver.
//!
//! ```text
//!            begin            first send           EndDialog arrives          END
//!  (nothing) ─────▶ SO ─────────────────▶ CO ─────────────────────▶ DI ─────────────▶ (gone)
//!                                         ▲ │  Error arrives
//!  (nothing) ─── first message arrives ───┘ ├─────────────────────▶ ER ── END ───────▶ (gone)
//!                                           │  END, nothing undelivered
//!                                           ├───────────────────────────────────────▶ (gone)
//!                                           │  END, messages undelivered
//!                                           └─────────────────────▶ DO ── the last is delivered ─▶ (gone)
//! ```
//!
//! Delivery within one broker is acknowledged at once. So DO appears only while messages are undelivered, because the
//! peer's queue is off or its service is not in this broker. SI never appears, because a message arrives whole. Only a
//! target with a remote peer stays in CD for a while (`rules/remote/closed.rs`). Any other finished endpoint is removed
//! at once, and only its last event says CD.
//!
//! This module must not read or write storage. The verbs and rules make the transitions.

pub(crate) mod attempted;
pub(crate) mod endpoint;
mod gaps;
pub(crate) mod links;
mod outgoing;
pub(crate) mod record;
pub(crate) mod reorder;
mod state;

pub(crate) use outgoing::{Outgoing, Services};
pub use state::State;

use std::rc::Rc;

use crate::base::{Bits, Decoded, EndpointId, Error, Instant, Result, Role};
use crate::model::conversation::endpoint::EndpointRecord;
use crate::model::lane::LaneRecord;

/// The sequence numbers `from..to`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Interval {
    pub(crate) from: u64,
    pub(crate) to: u64,
}

/// The kinds of system row, in the order in which they are received.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum System {
    DialogTimer,
    Error,
    /// A message redriven from the error queue. It is received before the ordinary messages.
    Returned,
}

/// A system row that has not been received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SystemRow {
    pub(crate) kind: System,
    /// Its number within the class.
    pub(crate) number: u64,
    /// Held back because the queue is off.
    pub(crate) held: bool,
    /// Created by the broker for this endpoint: a DialogTimer, or the Error of an expired lifetime. The peer's END does
    /// not drop it.
    pub(crate) own: bool,
    /// Of a DialogTimer: the name of its timer. Builds up to 0.3.0 do not store it.
    pub(crate) timer: Option<Rc<str>>,
}

/// A running dialog timer.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Timer {
    /// Empty by default. An endpoint has at most one timer per name.
    pub(crate) name: Rc<str>,
    /// When it fires, and the stamp of its due row.
    pub(crate) at: Instant,
    pub(crate) stamp: u64,
}

/// What the automatic end knows about a dialog's timers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TimerWait {
    /// The cursor when the latest timer began. A message from this number on is a reply.
    pub(crate) since: u64,
    /// The endpoint ends as soon as it has no timer left.
    pub(crate) defers_end: bool,
}

/// The messages that are held back because the queue is off: sequence numbers `from` and above.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Held {
    pub(crate) from: u64,
    /// The last of them is an EndDialog.
    pub(crate) ends: bool,
}

/// A record of the store `conversations`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Conversation {
    pub(crate) number: u64,
    pub(crate) bits: Bits,
    /// Shared by both endpoints, and sent in envelopes.
    pub(crate) id: Rc<str>,
    pub(crate) contract: Rc<str>,
    pub(crate) created_at: Instant,
    /// When it expires, and the stamp of its due row. The stamp is `None` once it has expired.
    pub(crate) lifetime: Option<(Instant, Option<u64>)>,
    /// The names of the services, local or remote.
    pub(crate) initiator_service: Rc<str>,
    pub(crate) target_service: Rc<str>,
    /// The broker that the initiator asked for.
    pub(crate) to_broker: Option<Rc<str>>,
    /// The remote broker, once it is known.
    pub(crate) far_broker: Option<Rc<str>>,
    /// Both ends are in this broker. Decided by the first message.
    pub(crate) local: Option<bool>,
    pub(crate) initiator: Option<EndpointRecord>,
    pub(crate) target: Option<EndpointRecord>,
    /// The `reuse` key that `beginDialog` was given, while the dialog can still be reused.
    pub(crate) reuse: Option<Rc<str>>,
    /// Set if this is a lane, which has only a target.
    pub(crate) lane: Option<LaneRecord>,
    /// For a target in state CD, or a saga's ended run: when it is removed, and the stamp of the due row.
    pub(crate) closes: Option<(Instant, u64)>,
}

impl Conversation {
    /// A copy that a verb may change.
    pub(crate) fn boxed(&self) -> Box<Self> {
        Box::new(self.clone())
    }

    pub(crate) fn side(&self, role: Role) -> Option<&EndpointRecord> {
        match role {
            Role::Initiator => self.initiator.as_ref(),
            Role::Target => self.target.as_ref(),
        }
    }

    pub(crate) fn side_mut(&mut self, role: Role) -> &mut Option<EndpointRecord> {
        match role {
            Role::Initiator => &mut self.initiator,
            Role::Target => &mut self.target,
        }
    }

    /// An endpoint that the verb has already found. Its absence is an [internal error](Error::internal).
    pub(crate) fn require_side(&self, role: Role) -> Result<&EndpointRecord> {
        self.side(role).ok_or_else(no_endpoint)
    }

    /// [`Self::require_side`], to change the endpoint.
    pub(crate) fn require_side_mut(&mut self, role: Role) -> Result<&mut EndpointRecord> {
        self.side_mut(role).as_mut().ok_or_else(no_endpoint)
    }

    pub(crate) fn id_of(&self, role: Role) -> EndpointId {
        EndpointId { conversation: self.number, role }
    }

    /// The handle of one of its ends.
    pub(crate) fn handle(&self, role: Role) -> Rc<str> {
        Decoded { side: self.id_of(role), is_group: false, bits: self.bits }.text()
    }

    /// The id of the group that a side is in.
    pub(crate) fn group(&self, role: Role) -> Rc<str> {
        let explicit = self.side(role).and_then(|side| side.group.clone());
        explicit.unwrap_or_else(|| self.own_group(role))
    }

    /// The id of the group that a side is in as long as it is put into no other.
    pub(crate) fn own_group(&self, role: Role) -> Rc<str> {
        Decoded { side: self.id_of(role), is_group: true, bits: self.bits }.text()
    }

    /// The name of the service at one of its ends.
    pub(crate) fn service(&self, role: Role) -> &Rc<str> {
        match role {
            Role::Initiator => &self.initiator_service,
            Role::Target => &self.target_service,
        }
    }

    /// Whether a handle or a default group id belongs to one of its endpoints.
    pub(crate) fn has(&self, decoded: Decoded) -> bool {
        self.bits == decoded.bits && self.side(decoded.side.role).is_some()
    }

    /// Whether this endpoint's messages go through the transmission queue. They do if the peer is not in this broker,
    /// or if its service was defined late and earlier messages still wait: new ones must not overtake them.
    pub(crate) fn transmits(&self, role: Role) -> bool {
        self.local == Some(false) || self.side(role).is_some_and(|side| side.outgoing.is_some())
    }

    /// Whether the other end is known to be in another broker, which expects every sequence number.
    pub(crate) fn is_with_far_broker(&self) -> bool {
        self.local == Some(false) && self.far_broker.is_some()
    }

    /// Whether both endpoints have been removed.
    pub(crate) fn is_gone(&self) -> bool {
        self.initiator.is_none() && self.target.is_none()
    }

    /// Whether the endpoint is the unfinished target of a conversation that a remote broker began.
    pub(crate) fn is_from_outside(&self, role: Role) -> bool {
        let is_open = self.side(role).is_some_and(|side| side.state != State::Closed);
        role == Role::Target && self.local == Some(false) && is_open
    }
}

fn no_endpoint() -> Error {
    Error::internal("an endpoint exists while a verb changes it")
}
