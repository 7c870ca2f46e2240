//! Lanes: the partitions of a queue that `enqueue` puts messages into, one for each key and priority.
//!
//! A lane is stored as a conversation that has only a target endpoint. A record of `members` maps service, key and
//! priority to its number.

use std::rc::Rc;

use num_traits::ToPrimitive;
use uuid::Uuid;

use crate::base::{Role, Value};
use crate::model::conversation::Conversation;
use crate::model::conversation::endpoint::EndpointRecord;
use crate::model::dependency::MessageRef;
use crate::model::failure::FailedAt;
use crate::model::record::{self, Fields, Read, Unreadable};
use crate::store::{Key, Range};

/// The number of lanes that unordered messages are spread over.
pub(crate) const UNORDERED_LANES: u32 = 16;

/// The role of a lane's only endpoint.
pub(crate) const ROLE: Role = Role::Target;

/// Distinguishes the lanes of one queue and priority.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LaneKey {
    /// Chosen by the broker: below [`UNORDERED_LANES`] for unordered messages, or [`LaneKey::DEFAULT`].
    Number(u32),
    /// The application's key.
    Text(Rc<str>),
    /// The lane of a single message that was separated from the others. Holds the lane's conversation number.
    Own(u64),
}

impl LaneKey {
    /// The lane of ordered messages without a key.
    pub(crate) const DEFAULT: Self = Self::Number(UNORDERED_LANES);

    /// The application's key, if it has one.
    pub(crate) fn text(&self) -> Option<&Rc<str>> {
        match self {
            Self::Number(_) | Self::Own(_) => None,
            Self::Text(text) => Some(text),
        }
    }

    /// Whether the order of its messages does not matter.
    pub(crate) fn is_unordered(&self) -> bool {
        matches!(self, Self::Number(number) if *number < UNORDERED_LANES)
    }

    /// Whether its messages were enqueued as ordered ones. Only unordered messages of a queue get a lane of their own.
    pub(crate) fn keeps_order(&self) -> bool {
        !self.is_unordered() && !matches!(self, Self::Own(_))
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

/// The identity of a lane, which need not exist.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Lane {
    /// The service that has the queue's name.
    pub(crate) service: u32,
    pub(crate) priority: u32,
    pub(crate) key: LaneKey,
}

impl Lane {
    /// The lane that a conversation is, if it is one.
    pub(crate) fn of(conversation: &Conversation) -> Option<Self> {
        let (place, side) = (conversation.lane.as_ref()?, conversation.side(ROLE)?);
        Some(Self { service: side.service, priority: side.priority, key: place.key.clone() })
    }

    /// The lane of a saga's run.
    pub(crate) fn of_run(service: u32, id: &Rc<str>) -> Self {
        Self { service, priority: 5, key: LaneKey::Text(Rc::clone(id)) }
    }

    /// The key of its record in `members`.
    pub(crate) fn name(&self) -> Key {
        let key = match &self.key {
            LaneKey::Number(number) => Key::from(*number),
            LaneKey::Text(text) => Key::Text(Rc::clone(text)),
            // Offset so that it cannot collide with a `LaneKey::Number`.
            LaneKey::Own(number) => Key::from(record::float(*number + u64::from(UNORDERED_LANES))),
        };
        Key::list(["l".into(), self.service.into(), key, self.priority.into()])
    }
}

/// The lane's part of a conversation record.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LaneRecord {
    pub(crate) key: LaneKey,
    /// The row number that is shown as 0. After an END the next lane reuses the conversation number and counts on.
    pub(crate) base: u64,
    /// For a lane of the error queue: where its one message failed.
    pub(crate) failed: Option<Rc<FailedAt>>,
}

impl LaneRecord {
    /// The key that its messages were enqueued with.
    pub(crate) fn enqueue_key(&self) -> Option<&Rc<str>> {
        self.failed.as_ref().map_or(self.key.text(), |failed| failed.key())
    }
}

/// The `members` keys of all lanes of a service.
pub(crate) fn names_of(service: u32) -> Range {
    Range::prefix(vec!["l".into(), service.into()])
}

/// The `members` keys of a key's lanes, one for each priority in use.
pub(crate) fn names_of_key(service: u32, key: &Rc<str>) -> Range {
    Range::prefix(vec!["l".into(), service.into(), Key::Text(Rc::clone(key))])
}

/// Reads the conversation number from a lane's `members` record.
pub(crate) fn named(record: &Value) -> Read<u64> {
    Fields::open(record)?.number()
}

impl Conversation {
    /// Whether it is a lane for messages whose order does not matter.
    pub(crate) fn is_unordered(&self) -> bool {
        self.lane.as_ref().is_some_and(|lane| lane.key.is_unordered())
    }

    /// Where its message failed, if this is the lane of a dead-lettered message.
    pub(crate) fn failed(&self) -> Option<&Rc<FailedAt>> {
        self.lane.as_ref()?.failed.as_ref()
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.failed().is_some()
    }

    /// The queue that `enqueue` put its messages into. `None`: they came by a dialog.
    pub(crate) fn enqueued_to(&self) -> Option<&Rc<str>> {
        match &self.lane.as_ref()?.failed {
            Some(failed) => failed.lane.as_ref().map(|_| &failed.queue),
            None => Some(&self.target_service),
        }
    }

    /// One of its messages, if they were enqueued.
    pub(crate) fn message(&self, id: Uuid) -> Option<MessageRef> {
        Some(MessageRef { queue: Rc::clone(self.enqueued_to()?), key: self.lane.as_ref()?.enqueue_key().cloned(), id })
    }

    /// Whether any of its messages may have a node.
    pub(crate) fn is_linked(&self) -> bool {
        self.side(ROLE).is_some_and(|side| side.links.is_some())
    }

    /// Whether it is a lane that later messages join in order, and whose group may have a state.
    pub(crate) fn may_keep_state(&self) -> bool {
        self.lane.as_ref().is_some_and(|lane| lane.key.keeps_order())
            && self.side(ROLE).is_some_and(|side| side.has_group_state || side.group.is_some())
    }

    /// Whether it is a lane without rows and timers.
    pub(crate) fn is_empty_lane(&self) -> bool {
        let is_empty = |side: &EndpointRecord| {
            side.unread + side.kept + side.copies + side.parked + side.held_count() == 0 && side.timers.is_empty()
        };
        self.lane.is_some() && self.side(ROLE).is_some_and(is_empty)
    }
}

/// The subjects of the commits that may change a list of a saga's runs. A run that just takes its steps names none.
/// `pkg/src/broker/features/saga/runs.ts` knows them too.
pub(crate) const STUCK_RUNS: &str = "runs:stuck";
pub(crate) const WAITING_RUNS: &str = "runs:waiting";
/// Those that compensate, are undone or were abandoned.
pub(crate) const TURNED_RUNS: &str = "runs:turned";

/// The subject of the notification that a run has ended or is stuck. `pkg/src/broker/features/saga/results.ts` knows it too.
pub(crate) fn result_subject(id: &str) -> Rc<str> {
    format!("result:{id}").into()
}
