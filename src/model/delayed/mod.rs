//! Delayed messages: messages to be sent, or put into a queue, at a later time.
//!
//! Until then a message is in the object store `delayed`, in a [`run`]. Its *place* is [time, stamp], so messages with
//! the same time keep the order in which they were stored. The commit that removes a message also sends it
//! ([`crate::rules::delayed::dispatch`]), so it is sent once, whichever context tries.
//!
//! If the commit chooses the id, the id encodes the place: cancelling needs no index, and dispatching no second delete.
//! A transaction's message has its id before its place, and rescheduling changes the place. In both cases a *name*, a
//! record of `members`, maps the id to the place. A *mark*, also in `members`, links an endpoint to one of its runs, so
//! that END can delete them. A run for a key has a lookup instead: see [`crate::model::pending`].
//!
//! This module must not read or write storage, or call a custom store.

pub(crate) mod properties;
pub(crate) mod run;
pub(crate) mod settings;
pub(crate) mod store;

use std::rc::Rc;

use num_traits::ToPrimitive;
use uuid::{Builder, Uuid};

use crate::base::ids::text;
use crate::base::{Body, Decoded, EndpointId, Error, Instant, Part, Result, Role, Value};
use crate::model::countdown::Countdown;
use crate::model::dependency::MessageRef;
use crate::model::lane::LaneKey;
use crate::model::message::{self, Class, OutgoingMessage, Row};
use crate::model::record::{Fields, Read, Unreadable, float};
use crate::model::time_units::{check_duration, check_instant};
use crate::store::{Bound, Key, Range, StoreName};

/// The length of a claim on a handoff row, in milliseconds. It outlasts a call to the custom store.
pub(crate) const CLAIM: f64 = 61_000.0;

/// The last instant that a JavaScript Date has.
const LATEST: Instant = 8.64e15;
/// Times and stamps below these fit into an id.
const TIMES: u64 = 1 << 48;
const STAMPS: u64 = 1 << 42;
/// The number of random bits that follow the stamp in an id.
const RANDOM_BITS: u32 = 32;

/// When a message is to be delivered. Whole milliseconds: fractions are rounded up, so that nothing comes early.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Delay {
    /// This many milliseconds after the commit. With 0 the message is not delayed.
    After(f64),
    /// At this instant. With one in the past the message is not delayed.
    At(Instant),
}

impl Delay {
    /// Refuses a time in the wrong unit.
    pub(crate) fn check_units(self, now: Instant) -> Result<()> {
        match self {
            Self::After(ms) => check_duration("delay", Some(ms), now),
            Self::At(at) => check_instant("deliverAt", Some(at), now),
        }
    }

    /// Validates the delay, without reading storage. `now` is the time of the call.
    pub(crate) fn check(self, now: Instant) -> Result<()> {
        match self {
            Self::After(delay) if !(delay >= 0.0 && self.due(now) <= LATEST) => {
                Err(Error::invalid_duration("delay", delay))
            }
            Self::At(at) if !(-LATEST..=LATEST).contains(&at) => Err(Error::invalid_instant("deliverAt")),
            _ => Ok(()),
        }
    }

    /// Whether a message that is stored at `now` has nothing to wait for.
    pub(crate) fn is_over(self, now: Instant) -> bool {
        match self {
            Self::After(delay) => delay == 0.0,
            Self::At(at) => at <= now,
        }
    }

    /// The due time of a message that is stored at `now`.
    pub(crate) fn due(self, now: Instant) -> Instant {
        match self {
            Self::After(delay) => (now + delay).ceil(),
            Self::At(at) => at.ceil(),
        }
    }
}

/// When a message that is due `at` expires. A time in the past means now.
pub(crate) fn expires(at: Instant, now: Instant, time_to_live: f64) -> Instant {
    at.max(now.ceil()) + time_to_live
}

/// Where a message goes.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum To {
    /// It is sent on the conversation with this handle.
    Conversation(Rc<str>),
    /// It goes into a lane of a queue.
    Lane { queue: Rc<str>, key: LaneKey, priority: u32 },
}

impl To {
    /// The handle of the endpoint that it is sent by.
    pub(crate) fn handle(&self) -> Option<&Rc<str>> {
        match self {
            Self::Conversation(handle) => Some(handle),
            Self::Lane { .. } => None,
        }
    }

    /// The queue and the key that `enqueue` was given.
    pub(crate) fn queue_and_key(&self) -> Option<(&Rc<str>, Option<&Rc<str>>)> {
        match self {
            Self::Conversation(_) => None,
            Self::Lane { queue, key, .. } => Some((queue, key.text())),
        }
    }

    /// The endpoint that it is sent by.
    pub(crate) fn side(&self) -> Option<EndpointId> {
        self.handle().and_then(|handle| Decoded::parse(handle)).map(|decoded| decoded.side)
    }

    fn record(&self) -> Value {
        match self {
            Self::Conversation(handle) => Value::from(&**handle),
            Self::Lane { queue, key, priority } => {
                Value::list(vec![Value::from(&**queue), key.record(), Value::from(*priority)])
            }
        }
    }

    fn read(to: &Value) -> Read<Self> {
        if let Some(handle) = to.text() {
            return Ok(Self::Conversation(handle.into()));
        }
        let mut fields = Fields::part(to)?;
        Ok(Self::Lane { queue: fields.text()?, key: LaneKey::read(&fields.any())?, priority: fields.small()? })
    }
}

/// A message's unique position in due order. Among equal times, the message stored first has the lower stamp.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Place {
    pub(crate) at: Instant,
    pub(crate) stamp: u64,
}

impl Place {
    /// A key that sorts in due order.
    pub(crate) fn key(self) -> Key {
        Key::list([self.at.into(), float(self.stamp).into()])
    }

    /// The place that an id encodes, if any.
    pub(crate) fn of(id: Uuid) -> Option<Self> {
        let bits = (id.get_version_num() == 8).then_some(id.as_u128())?;
        let rest = ((bits >> 64 & 0xfff) << 62) | (bits & ((1 << 62) - 1));
        let stamp = u64::try_from(rest >> RANDOM_BITS).ok()?;
        Some(Self { at: (bits >> 80).to_f64()?, stamp })
    }

    /// An id that encodes this place, with random bits from `random`. `None` if the place does not fit.
    pub(crate) fn id(self, random: Uuid) -> Option<Uuid> {
        let at = self.at.to_u64().filter(|at| self.at >= 0.0 && *at < TIMES)?;
        let stamp = Some(self.stamp).filter(|stamp| *stamp < STAMPS)?;
        let rest = (u128::from(stamp) << RANDOM_BITS) | (random.as_u128() & ((1 << RANDOM_BITS) - 1));
        let bits = (u128::from(at) << 80) | ((rest >> 62) << 64) | (rest & ((1 << 62) - 1));
        Some(Builder::from_custom_bytes(bits.to_be_bytes()).into_uuid())
    }

    /// The key of the message's large body. It uses endpoint number 0, which no endpoint has.
    pub(crate) fn body(self) -> Key {
        message::key(EndpointId { conversation: 0, role: Role::Initiator }, Class::System, self.stamp)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Delayed {
    pub(crate) place: Place,
    pub(crate) to: To,
    pub(crate) id: Uuid,
    /// A record of `members` maps its id to its place.
    pub(crate) is_named: bool,
    pub(crate) message_type: Rc<str>,
    pub(crate) headers: Option<Part>,
    /// The value of a large body is absent until it is read.
    pub(crate) body: Body,
    /// The requested delivery time. The place is later if the dispatch was postponed.
    pub(crate) time: Instant,
    /// Set for a relative delay in the built-in store.
    pub(crate) countdown: Option<Countdown>,
    /// How often the dispatch was postponed.
    pub(crate) waits: u64,
    /// When it expires; infinity if it does not.
    pub(crate) expires: Instant,
    /// The milliseconds that it was given to live. Rescheduling counts them from the new time.
    pub(crate) time_to_live: f64,
    /// The dedupe key that `enqueue` was given.
    pub(crate) seen: Option<Rc<str>>,
    /// Set while it waits to be forwarded to a custom store.
    pub(crate) handoff: Option<Handoff>,
}

impl Delayed {
    /// A message that has no time yet, for the built-in store.
    pub(crate) fn new(to: To, message_type: Rc<str>, message: &OutgoingMessage, time_to_live: f64) -> Self {
        Self {
            place: Place { at: 0.0, stamp: 0 },
            to,
            id: message.id,
            is_named: true,
            message_type,
            headers: message.headers.clone(),
            body: message.body.clone(),
            time: 0.0,
            countdown: None,
            waits: 0,
            expires: time_to_live,
            time_to_live,
            seen: None,
            handoff: None,
        }
    }

    /// The key of its large body.
    pub(crate) fn body_key(&self) -> Key {
        self.place.body()
    }

    pub(crate) fn is_large(&self) -> bool {
        self.body.is_large()
    }

    /// Whether its large body was not found. Meaningful only after that has been read.
    pub(crate) fn lacks_body(&self) -> bool {
        self.is_large() && self.body.value.value().is_undefined()
    }

    /// The endpoint that it is sent by.
    pub(crate) fn side(&self) -> Option<EndpointId> {
        self.to.side()
    }

    /// The handle of the endpoint that sends it.
    pub(crate) fn handle(&self) -> Option<&Rc<str>> {
        self.to.handle()
    }

    /// `None`: it is for a dialog.
    pub(crate) fn message(&self) -> Option<MessageRef> {
        let (queue, key) = self.to.queue_and_key()?;
        Some(MessageRef { queue: Rc::clone(queue), key: key.cloned(), id: self.id })
    }

    /// The message with another delivery time, as requested at `now`.
    pub(crate) fn rescheduled(self, at: Instant, now: Instant) -> Self {
        Self { time: at, countdown: None, waits: 0, expires: expires(at, now, self.time_to_live), ..self }
    }

    pub(crate) fn row(&self, time: Instant) -> Row {
        Row {
            message_type: Rc::clone(&self.message_type),
            id: self.id,
            time,
            expires: self.expires,
            headers: self.headers.clone(),
            body: self.body.clone(),
        }
    }

    /// The key of the record that maps this id to a place.
    pub(crate) fn name(id: Uuid) -> Key {
        Key::list(["i".into(), Key::Text(text(id))])
    }
}

/// The keys of an endpoint's marks.
pub(crate) fn marks_of(side: EndpointId) -> Range {
    Range::prefix(vec!["d".into(), float(side.number()).into()])
}

/// The keys of all runs. Records under any other key are outside this range, so they block nothing.
pub(crate) fn all_messages() -> Range {
    Range::up_to(Key::list([f64::NEG_INFINITY.into()]), Key::list(["".into()]))
}

/// The keys of the runs that are due at `now`, and of those that are not.
pub(crate) fn due_at(now: Instant) -> (Range, Range) {
    // Sorts after every run with that time.
    let end = Key::list([now.into(), Key::List(Vec::new())]);
    let all = all_messages();
    (Range { upper: Bound::Excluding(end.clone()), ..all.clone() }, Range { lower: Bound::Including(end), ..all })
}

impl Unreadable {
    /// The error for a run under a key.
    pub(crate) fn of_delayed(self, key: &Value) -> Error {
        self.at(StoreName::Delayed, &Key::from_value(key).unwrap_or(Key::Number(-1.0)))
    }
}

/// The state of a message that waits to be forwarded to a custom store.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Handoff {
    /// The store may already have the message with another time. That copy must be removed first.
    pub(crate) replaces: bool,
    /// The earliest time for the next attempt.
    pub(crate) not_before: Instant,
    /// How often storing it has failed.
    pub(crate) failures: u64,
    /// Until then one context may be removing the old copy. No other may, or it could remove the newly stored one.
    pub(crate) claimed: Instant,
}

impl Handoff {
    /// The state after another reschedule. The claim is kept, because its holder does not know about the change.
    pub(crate) fn moved(self) -> Self {
        Self { replaces: true, claimed: self.claimed, ..Self::default() }
    }

    /// The end of the current claim, if any. A claim that ends too far ahead is ignored: the clock was set back.
    pub(crate) fn claimed_until(&self, now: Instant) -> Option<Instant> {
        Some(self.claimed).filter(|until| *until > now && *until <= now + CLAIM)
    }
}

/// A pending change to a delayed message.
#[derive(Clone, Debug)]
pub(crate) struct Shift {
    /// The place to remove it from, if any.
    pub(crate) from: Option<Place>,
    /// The message to store. `None`: it is gone.
    pub(crate) to: Option<Rc<Delayed>>,
}

impl Shift {
    /// For a message that has already been removed from the object store.
    pub(crate) fn gone() -> Self {
        Self { from: None, to: None }
    }

    pub(crate) fn is_gone(&self) -> bool {
        self.to.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_round_trips_through_its_id_unless_it_is_out_of_range() {
        let random = Uuid::from_u128(0x1234_5678_9abc_4def_8123_4567_89ab_cdef);
        for (at, stamp) in [(0.0, 1), (1.7e12, 77), (253_402_300_799_999.0, STAMPS - 1)] {
            let place = Place { at, stamp };
            let id = place.id(random).expect("it fits");
            assert_eq!(Place::of(id), Some(place));
            assert_eq!(id.get_version_num(), 8);
        }
        for (at, stamp) in [(-1.0, 1), (281_474_976_710_656.0, 1), (0.0, STAMPS)] {
            assert_eq!(Place { at, stamp }.id(random), None, "{at} {stamp}");
        }
        assert_eq!(Place::of(random), None);
    }
}
