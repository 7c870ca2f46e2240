//! A conversation: one record for both of its sides.
//!
//! ```text
//!            begin            first send           EndDialog arrives          END
//!  (nothing) ─────▶ SO ─────────────────▶ CO ─────────────────────▶ DI ─────────────▶ (gone)
//!                                         ▲ │  Error arrives
//!  (nothing) ─── first message arrives ───┘ ├─────────────────────▶ ER ── END ───────▶ (gone)
//!                                           │  END, nothing waits outside
//!                                           ├───────────────────────────────────────▶ (gone)
//!                                           │  END, something waits outside
//!                                           └─────────────────────▶ DO ── the last of it has gone ─▶ (gone)
//! ```
//!
//! Delivery inside one broker acknowledges at once, so DO is seen only while messages wait outside: because the far queue is off, or because
//! the far service is not here. SI is never seen: a message arrives whole. A target whose far side is elsewhere does not go at once: it is
//! shown in state CD for a while (`transmission/closed.rs`).

pub(crate) mod endpoint;
pub(crate) mod record;
pub(crate) mod reorder;
mod state;

pub use state::State;

use std::rc::Rc;

use crate::base::{Bits, Decoded, EndpointId, Instant, Role};
use crate::model::conversation::endpoint::EndpointRecord;
use crate::model::lane::Place;

/// A stretch of sequence numbers: `from` is the first, `to` the one after the last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Interval {
    pub(crate) from: u64,
    pub(crate) to: u64,
}

/// What a row of class system is. In the order in which they are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum System {
    /// Read before everything else.
    DialogTimer,
    /// Read before the rest.
    Error,
    /// A message that came back from the error queue: read before the ordinary ones.
    Returned,
}

/// A system row that has not been received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SystemRow {
    pub(crate) kind: System,
    /// Its number within the class.
    pub(crate) number: u64,
    /// It waits outside: the queue is off.
    pub(crate) held: bool,
    /// The broker made it for this side: it does not come from the far one, and does not go with it.
    pub(crate) own: bool,
}

/// A timer that runs.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Timer {
    /// "" unless it was given one. A side has one timer of a name.
    pub(crate) name: Rc<str>,
    /// When, and the stamp of its due row.
    pub(crate) at: Instant,
    pub(crate) stamp: u64,
}

/// Messages that wait outside because the queue is off: those from `from` on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Held {
    pub(crate) from: u64,
    /// The last of them is an EndDialog.
    pub(crate) ends: bool,
}

/// What a side has to do with a far broker. Numbers are those of what the side has sent.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Outgoing {
    /// The next number that is not acknowledged.
    pub(crate) acknowledged: u64,
    /// Since when something waits, as its turn to transmit says; `None`: nothing waits, or it is held.
    pub(crate) entry: Option<Instant>,
    /// How often in a row the transport could not take the next one.
    pub(crate) attempts: u64,
    /// Why, and until when nothing is handed over.
    pub(crate) reason: Rc<str>,
    pub(crate) retry_at: Option<Instant>,
    /// The number after the highest that was ever handed over.
    pub(crate) handed: u64,
    /// A transport has accepted what comes before this number: it is offered again then.
    pub(crate) accepted: u64,
    pub(crate) offer_again_at: Option<Instant>,
    /// The far broker has acknowledged something, so it is known which one it is.
    pub(crate) is_confirmed: bool,
    /// The route that something was handed to last.
    pub(crate) via: Option<Rc<str>>,
    /// What waits is an Error: it goes although nothing else may be sent any more.
    pub(crate) is_last_word: bool,
    /// How many of the last messages that were handed over are known not to have been sent.
    pub(crate) unsent: u64,
    /// See [`History::refused_since`](crate::model::history::History::refused_since).
    pub(crate) refused_since: Option<Instant>,
}

/// The most messages of a conversation that are handed over and not acknowledged.
const WINDOW: u64 = 10_000;

impl Outgoing {
    /// The first number that is to be handed over next.
    pub(crate) fn next(&self) -> u64 {
        self.acknowledged.max(self.accepted)
    }

    /// The number after the last that may be handed over before more is acknowledged. The first message goes alone;
    /// after that, the window bounds how much one acknowledgement has to read and delete.
    pub(crate) fn window_end(&self, next_send: u64) -> u64 {
        next_send.min(self.acknowledged + if self.is_confirmed { WINDOW } else { 1 })
    }

    /// When something may be handed over, as far as the side's numbers go; 0: at once.
    pub(crate) fn ready_at(&self, next_send: u64) -> Instant {
        if let Some(at) = self.retry_at {
            return at;
        }
        if self.next() < self.window_end(next_send) { 0.0 } else { self.offer_again_at.unwrap_or(0.0) }
    }
}

/// A record of the store `conversations`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Conversation {
    pub(crate) number: u64,
    pub(crate) bits: Bits,
    /// Shared by both ends; it travels.
    pub(crate) id: Rc<str>,
    pub(crate) contract: Rc<str>,
    pub(crate) created_at: Instant,
    /// When it expires, and the stamp of its due row; `None`: it has expired.
    pub(crate) lifetime: Option<(Instant, Option<u64>)>,
    /// Names, of services here or elsewhere.
    pub(crate) initiator_service: Rc<str>,
    pub(crate) target_service: Rc<str>,
    /// The broker that the initiator asked for.
    pub(crate) to_broker: Option<Rc<str>>,
    /// The far broker, once it is known.
    pub(crate) far_broker: Option<Rc<str>>,
    /// Both ends are in this broker. Decided by the first message.
    pub(crate) local: Option<bool>,
    pub(crate) initiator: Option<EndpointRecord>,
    pub(crate) target: Option<EndpointRecord>,
    /// What its beginner asked for to find it again, as long as it can be found.
    pub(crate) reuse: Option<Rc<str>>,
    /// It is a lane: its target is there alone.
    pub(crate) lane: Option<Place>,
    /// Its target, whose far side is elsewhere, is finished and goes then: the time and the stamp of the due row.
    pub(crate) closes: Option<(Instant, u64)>,
}

impl Conversation {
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

    /// Whether a handle, or the id of a side's own group, is one of its own.
    pub(crate) fn has(&self, decoded: Decoded) -> bool {
        self.bits == decoded.bits && self.side(decoded.side.role).is_some()
    }

    /// Whether what this end sends waits for its transmission: the far end is elsewhere, or is here by now and what was sent before waits.
    pub(crate) fn transmits(&self, role: Role) -> bool {
        self.local == Some(false) || self.side(role).is_some_and(|side| side.outgoing.is_some())
    }

    /// Whether the other end is known to be in another broker, which expects every sequence number.
    pub(crate) fn is_with_far_broker(&self) -> bool {
        self.local == Some(false) && self.far_broker.is_some()
    }

    /// Whether nothing of it is left.
    pub(crate) fn is_gone(&self) -> bool {
        self.initiator.is_none() && self.target.is_none()
    }
}

impl Conversation {
    /// Whether one of its ends was begun from outside, and is not finished.
    pub(crate) fn is_from_outside(&self, role: Role) -> bool {
        let is_open = self.side(role).is_some_and(|side| side.state != State::Closed);
        role == Role::Target && self.local == Some(false) && is_open
    }
}
