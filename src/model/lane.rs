//! TODO

use std::rc::Rc;

use num_traits::ToPrimitive;

use crate::base::{Role, Value};
use crate::model::conversation::Conversation;
use crate::model::conversation::endpoint::EndpointRecord;
use crate::model::failure::FailedAt;
use crate::model::record::{self, Fields, Read, Unreadable};
use crate::store::{Key, Range};

/// The lanes of messages whose order does not matter.
pub(crate) const LOOSE: u32 = 16;

/// The end that a lane has.
pub(crate) const ROLE: Role = Role::Target;

/// What tells the lanes of one queue and priority apart.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LaneKey {
    /// One of the broker's own: below [`LOOSE`] for messages whose order does not matter, [`LOOSE`] for those without a key.
    Number(u32),
    /// The application's.
    Text(Rc<str>),
    /// Of one message that was moved away from others, by the number of its conversation.
    Own(u64),
}

impl LaneKey {
    /// What the application calls it.
    pub(crate) fn text(&self) -> Option<&Rc<str>> {
        match self {
            Self::Number(_) | Self::Own(_) => None,
            Self::Text(text) => Some(text),
        }
    }

    /// Whether the order of its messages does not matter.
    pub(crate) fn is_loose(&self) -> bool {
        matches!(self, Self::Number(number) if *number < LOOSE)
    }

    pub(crate) fn record(&self) -> Value {
        match self {
            Self::Number(number) => Value::from(*number),
            Self::Text(text) => Value::from(&**text),
            Self::Own(number) => Value::list(vec![record::value(*number)]),
        }
    }

    pub(crate) fn read(value: &Value) -> Read<Self> {
        if value.is_list() {
            return Ok(Self::Own(Fields::part(value)?.number()?));
        }
        let number = value.number().and_then(|number| number.to_u32()).map(Self::Number);
        number
            .or_else(|| value.text().map(|text| Self::Text(text.into())))
            .ok_or(Unreadable::Field("the key of a lane is missing"))
    }
}

/// A lane, whether it is there or not.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Lane {
    /// The queue's own.
    pub(crate) service: u32,
    pub(crate) priority: u32,
    pub(crate) key: LaneKey,
}

/// What the conversation of a lane says of it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Place {
    pub(crate) key: LaneKey,
    /// The number within the side that is shown as 0: the first after the END before.
    pub(crate) base: u64,
    /// Where its one message failed: it lies in the error queue.
    pub(crate) failed: Option<Rc<FailedAt>>,
}

impl Lane {
    /// The lane that a conversation is, if it is one.
    pub(crate) fn of(conversation: &Conversation) -> Option<Self> {
        let (place, side) = (conversation.lane.as_ref()?, conversation.side(ROLE)?);
        Some(Self { service: side.service, priority: side.priority, key: place.key.clone() })
    }

    /// The key of the record that names it.
    pub(crate) fn name(&self) -> Key {
        let key = match &self.key {
            LaneKey::Number(number) => Key::from(*number),
            LaneKey::Text(text) => Key::Text(Rc::clone(text)),
            // Above those that are numbers themselves.
            LaneKey::Own(number) => Key::from(record::float(*number + u64::from(LOOSE))),
        };
        Key::list(["l".into(), self.service.into(), key, self.priority.into()])
    }
}

/// The records that name the lanes of a service.
pub(crate) fn names_of(service: u32) -> Range {
    Range::prefix(vec!["l".into(), service.into()])
}

/// The number of the conversation in a record.
pub(crate) fn named(record: &Value) -> Read<u64> {
    Fields::open(record)?.number()
}

impl Conversation {
    /// Whether it is the lane of a message that failed.
    pub(crate) fn has_failed(&self) -> bool {
        self.lane.as_ref().is_some_and(|lane| lane.failed.is_some())
    }

    /// Whether it is a lane with nothing in it.
    pub(crate) fn is_empty_lane(&self) -> bool {
        let is_empty = |side: &EndpointRecord| {
            side.unread + side.kept + side.copies + side.parked + side.held_count() == 0 && side.timers.is_empty()
        };
        self.lane.is_some() && self.side(ROLE).is_some_and(is_empty)
    }
}
