//! Due rows: scheduled work. The key is [time, stamp, kind, number], so one short read finds the earliest.
//!
//! | kind | number | value |
//! |---|---|---|
//! | dialog timer | of the side | side, name, body, packing, size, countdown |
//! | lifetime | of the conversation | conversation |
//! | dedupe key expires (the id is a fifth part of the key) | of the queue | |
//! | oldest retained row expires | of the queue | |
//! | delivery to services that were defined late | 0 | the last outgoing entry that was handled |
//! | back-off after a failure ends; for a hold, the time is infinity | of the side | side, start of the wait; for a hold also the error's name, code and stack, and the broker's name |
//! | back-off of a delayed message ends | 0 | start of the wait |
//! | endpoint in state CD, or a saga's ended run, is removed | of the conversation | conversation |
//! | transmission may be retried | of the side | |
//! | a message of a lane may have expired | of the side | |
//! | outcomes expire, from the stamp on (the list is a fifth part of the key) | of the queue | |
//! | rows that the broker archived on its own, under this stamp, are deleted | 0 | |
//!
//! Exactly one record of `conversations`, `seen`, `members` or `queues` refers to each row by its time and stamp, except
//! for late delivery, the archive, the outcomes of one key, and the back-off of a delayed message. The last has the message's time and stamp in
//! its key, and stays until that time even if the message is gone.

use std::rc::Rc;

use crate::base::{Body, EndpointId, Instant, Value};
use crate::model::conversation::endpoint::EndpointRecord;
use crate::model::conversation::{Conversation, Timer};
use crate::model::countdown::Countdown;
use crate::model::ready_index::OutgoingEntry;
use crate::model::record::{self, Fields, Read, Unreadable, float};
use crate::store::Key;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DueKind {
    /// A DialogTimer for one side.
    Timer,
    /// The end of a conversation's lifetime.
    Lifetime,
    /// A dedupe key expires.
    Dedupe(Rc<str>),
    /// The oldest row that a queue retains is too old.
    Retention,
    /// An endpoint's back-off after a failure ends.
    Retry,
    /// Waiting messages are delivered to services that have been defined since.
    Delivery,
    /// Records when a delayed message's back-off began. The message is dispatched by its own record, not by this row.
    PutBack,
    /// An endpoint in state CD, or a saga's ended run, is removed.
    Closed,
    /// An endpoint may transmit again. Its outgoing entry stays until a context with the route transmits.
    Transmit,
    /// A message of a lane may have expired.
    Expiry,
    /// Outcomes of a queue expire, or those of one key.
    Outcomes(Option<Rc<str>>),
    /// Rows that the broker archived on its own are deleted.
    Archive,
}

/// The key of a due row.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Due {
    pub(crate) at: Instant,
    /// Orders the rows of one time. 0 for `Retention`, `Transmit` and `Expiry`, where kind and number are unique.
    pub(crate) stamp: u64,
    pub(crate) kind: DueKind,
    pub(crate) number: u64,
}

impl Due {
    pub(crate) fn timer(side: EndpointId, timer: &Timer) -> Self {
        Self { at: timer.at, stamp: timer.stamp, kind: DueKind::Timer, number: side.number() }
    }

    /// The row that ends an endpoint's back-off.
    pub(crate) fn retry(side: EndpointId, (at, stamp): (Instant, u64)) -> Self {
        Self { at, stamp, kind: DueKind::Retry, number: side.number() }
    }

    /// The row that ends a conversation's lifetime. `None` if it has none, or has expired.
    pub(crate) fn lifetime(conversation: &Conversation) -> Option<Self> {
        let (at, stamp) = conversation.lifetime?;
        Some(Self { at, stamp: stamp?, kind: DueKind::Lifetime, number: conversation.number })
    }

    /// The row of an outgoing entry that must wait before it is transmitted.
    pub(crate) fn transmit(entry: &OutgoingEntry) -> Option<Self> {
        let waits = entry.is_far && entry.at > 0.0;
        waits.then(|| Self { at: entry.at, stamp: 0, kind: DueKind::Transmit, number: entry.side.number() })
    }

    /// The row at which a lane is checked for expired messages, if any may expire.
    pub(crate) fn expiry(id: EndpointId, side: &EndpointRecord) -> Option<Self> {
        Some(Self { at: side.expiry?.at, stamp: 0, kind: DueKind::Expiry, number: id.number() })
    }

    /// The row at which a list of outcomes is checked, from the stamp `from` on.
    pub(crate) fn outcomes(queue: u32, list: Option<Rc<str>>, at: Instant, from: u64) -> Self {
        Self { at, stamp: from, kind: DueKind::Outcomes(list), number: queue.into() }
    }

    pub(crate) fn key(&self) -> Key {
        let kind: u32 = match self.kind {
            DueKind::Timer => 0,
            DueKind::Lifetime => 1,
            DueKind::Dedupe(_) => 2,
            DueKind::Retention => 3,
            DueKind::Retry => 4,
            DueKind::Delivery => 5,
            DueKind::PutBack => 6,
            DueKind::Closed => 7,
            DueKind::Transmit => 8,
            DueKind::Expiry => 9,
            DueKind::Outcomes(_) => 10,
            DueKind::Archive => 11,
        };
        let mut parts = vec![self.at.into(), float(self.stamp).into(), kind.into(), float(self.number).into()];
        if let DueKind::Dedupe(id) | DueKind::Outcomes(Some(id)) = &self.kind {
            parts.push(Key::Text(Rc::clone(id)));
        }
        Key::List(parts)
    }

    /// Reads a key. `None` if it is unreadable, or of a kind that only a newer build knows.
    pub(crate) fn read(key: &Value) -> Option<Self> {
        let read = || {
            let mut parts = Fields::part(key)?;
            let (at, stamp) = (parts.float()?, parts.number()?);
            let (kind, number) = (parts.number()?, parts.number()?);
            let kind = match kind {
                0 => DueKind::Timer,
                1 => DueKind::Lifetime,
                2 => DueKind::Dedupe(parts.text()?),
                3 => DueKind::Retention,
                4 => DueKind::Retry,
                5 => DueKind::Delivery,
                6 => DueKind::PutBack,
                7 => DueKind::Closed,
                8 => DueKind::Transmit,
                9 => DueKind::Expiry,
                10 => DueKind::Outcomes(parts.optional_text()?),
                11 => DueKind::Archive,
                other => return Err(Unreadable::Format(other)),
            };
            Ok(Self { at, stamp, kind, number })
        };
        read().ok()
    }

    /// The endpoint that is in a back-off or on hold, if the key is that of its row.
    pub(crate) fn waiting(key: &Value) -> Option<EndpointId> {
        Self::read(key).filter(|due| due.kind == DueKind::Retry).map(|due| EndpointId::from_number(due.number))
    }

    /// The conversation that it is about.
    pub(crate) fn conversation(&self) -> Option<u64> {
        match self.kind {
            DueKind::Timer | DueKind::Retry | DueKind::Transmit | DueKind::Expiry => {
                Some(EndpointId::from_number(self.number).conversation)
            }
            DueKind::Lifetime | DueKind::Closed => Some(self.number),
            DueKind::Dedupe(_)
            | DueKind::Retention
            | DueKind::Delivery
            | DueKind::PutBack
            | DueKind::Outcomes(_)
            | DueKind::Archive => None,
        }
    }

    /// The key of a timer's large body.
    pub(crate) fn body_key(&self) -> Key {
        Key::list(["timer".into(), record::float(self.stamp).into()])
    }

    /// The row that removes an endpoint in state CD.
    pub(crate) fn closes(conversation: u64, (at, stamp): (f64, u64)) -> Self {
        Self { at, stamp, kind: DueKind::Closed, number: conversation }
    }
}

/// The value of a timer's row.
pub(crate) fn timer_record(side: EndpointId, name: &str, body: &Body, countdown: Option<Countdown>) -> Value {
    Value::list(vec![
        Value::from(1u32),
        record::value(side.number()),
        Value::from(name),
        body.value.value(),
        Value::from(body.packing),
        Value::from(body.size),
        countdown.map_or_else(Value::null, Countdown::record),
    ])
}

/// The body in a timer's row.
pub(crate) fn timer_body(record: &Value) -> Read<Body> {
    let mut fields = Fields::open(record)?;
    // Skipped: the row's key has the endpoint, and the endpoint's record has the timer's name.
    let (_side, _name) = (fields.any(), fields.any());
    Ok(Body { value: fields.any().into(), packing: fields.small()?, size: fields.float()? })
}

/// The countdown in a timer's row.
pub(crate) fn timer_countdown(record: &Value) -> Option<Countdown> {
    Countdown::read(&record.item(6))
}

/// The value of a `Retry` row.
pub(crate) fn retry_record(side: EndpointId, since: Instant) -> Value {
    Value::list(vec![Value::from(1u32), record::value(side.number()), Value::from(since)])
}

/// The value of a hold's `Retry` row, with four optional texts about the failure.
pub(crate) fn hold_record(side: EndpointId, since: Instant, details: [Value; 4]) -> Value {
    let mut record = vec![Value::from(1u32), record::value(side.number()), Value::from(since)];
    record.extend(details);
    Value::list(record)
}

/// The time and the texts of [`hold_record`].
pub(crate) fn read_hold(record: &Value) -> (Instant, [Option<Rc<str>>; 4]) {
    (record.item(2).number().unwrap_or_default(), [3, 4, 5, 6].map(|index| record.item(index).text().map(Rc::from)))
}

/// The value of a `PutBack` row.
pub(crate) fn put_back_record(since: Instant) -> Value {
    Value::list(vec![Value::from(1u32), Value::from(since)])
}

/// The value of a lifetime's row.
pub(crate) fn lifetime_record(conversation: u64) -> Value {
    Value::list(vec![Value::from(1u32), record::value(conversation)])
}
