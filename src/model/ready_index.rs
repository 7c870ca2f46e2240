//! The ready index (object store `turns`): small entries that say which endpoints have work. Finding the next one takes
//! one short read, however many conversations there are.
//!
//! | kind | key | exists exactly while |
//! |---|---|---|
//! | to receive | [queue, 0, 10 − priority, order, side] | the side has unread rows and no retry wait |
//! | to receive in a group | [queue, 1, group, 10 − priority, order, side] | the same, and the side was put into a group |
//! | held | [queue, 2, order, side] | messages are held back because the queue is off |
//! | to transmit | [0, 3, remote service, when, 10 − priority, time, side] and [0, 4, time, side] | rows await transmission |
//!
//! "When" is the earliest time to transmit, or 0 for now. "Time" is when the wait began. "Order" is a lower bound of
//! the queuing order of the oldest unread row: it is corrected lazily, not at every RECEIVE. A row that keeps failing
//! gets a new order here after each wait, which puts it behind the ready ones.
//!
//! The transmission queue has no object store. Held messages are already stored at the receiver, hidden, and messages
//! for a remote service stay at the sender. The entries of kinds 2 and 4 find them.

use std::rc::Rc;

use num_traits::ToPrimitive;

use crate::base::{CollectVec, EndpointId, Instant, Role, Value};
use crate::model::conversation::Conversation;
use crate::model::record::{self, Fields, Read};
use crate::store::{Bound, Key, Range};

/// The entry of an endpoint that has unread rows.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ReadyEntry {
    pub(crate) queue: u32,
    pub(crate) priority: u32,
    pub(crate) order: u64,
    pub(crate) side: EndpointId,
    pub(crate) service: u32,
    /// The group that has to be held to receive.
    pub(crate) group: Rc<str>,
    /// The endpoint was put into its group, so the entry has a twin under the group's key.
    pub(crate) is_shared: bool,
}

/// The position of a [`ReadyEntry`] in its queue.
pub(crate) type Place = (u32, u64, EndpointId);

/// The endpoint in an entry's key.
pub(crate) fn side_of(key: &Key) -> Option<EndpointId> {
    let Key::List(parts) = key else { return None };
    match parts.last()? {
        Key::Number(number) => number.to_u64().map(EndpointId::from_number),
        _ => None,
    }
}

fn rank(priority: u32) -> Key {
    Key::from(10u32.saturating_sub(priority))
}

fn number(number: u64) -> Key {
    Key::from(record::float(number))
}

impl ReadyEntry {
    /// All entries of a queue, in receive order.
    pub(crate) fn of_queue(queue: u32) -> Range {
        Range::prefix(vec![queue.into(), 0u32.into()])
    }

    /// Those of one priority.
    pub(crate) fn of_priority(queue: u32, priority: u32) -> Range {
        Range::prefix(vec![queue.into(), 0u32.into(), rank(priority)])
    }

    /// The key at which the lower priorities begin.
    pub(crate) fn after_priority(queue: u32, priority: u32) -> Key {
        Key::list([queue.into(), 0u32.into(), rank(priority.saturating_sub(1))])
    }

    /// The twin entries of a group.
    pub(crate) fn of_group(queue: u32, group: &str) -> Range {
        Range::prefix(vec![queue.into(), 1u32.into(), group.into()])
    }

    /// The entry of an endpoint. `None` if it has nothing to receive.
    pub(crate) fn of(conversation: &Conversation, id: EndpointId, queue: u32) -> Option<Self> {
        let side = conversation.side(id.role)?;
        Some(Self {
            queue,
            priority: side.priority,
            order: side.entry?,
            side: id,
            service: side.service,
            group: conversation.group(id.role),
            is_shared: side.group.is_some(),
        })
    }

    /// Sorts as its key does.
    pub(crate) fn place(&self) -> Place {
        (10u32.saturating_sub(self.priority), self.order, self.side)
    }

    pub(crate) fn key(&self) -> Key {
        Key::list([self.queue.into(), 0u32.into(), rank(self.priority), number(self.order), number(self.side.number())])
    }

    /// The key of its twin, if its side was put into a group.
    pub(crate) fn twin_key(&self) -> Option<Key> {
        self.is_shared.then(|| {
            Key::list([
                self.queue.into(),
                1u32.into(),
                (&*self.group).into(),
                rank(self.priority),
                number(self.order),
                number(self.side.number()),
            ])
        })
    }

    pub(crate) fn record(&self) -> Value {
        Value::list(vec![
            Value::from(1u32),
            Value::from(self.queue),
            Value::from(self.priority),
            record::value(self.order),
            record::value(self.side.number()),
            Value::from(self.service),
            Value::from(&*self.group),
            Value::from(self.is_shared),
        ])
    }

    pub(crate) fn read(value: &Value) -> Read<Self> {
        let mut fields = Fields::open(value)?;
        Ok(Self {
            queue: fields.small()?,
            priority: fields.small()?,
            order: fields.number()?,
            side: EndpointId::from_number(fields.number()?),
            service: fields.small()?,
            group: fields.text()?,
            is_shared: fields.flag()?,
        })
    }
}

/// The entry of an endpoint whose messages are held back because the queue is off.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct HeldEntry {
    pub(crate) queue: u32,
    pub(crate) order: u64,
    pub(crate) side: EndpointId,
}

impl HeldEntry {
    pub(crate) fn of_queue(queue: u32) -> Range {
        Range::prefix(vec![queue.into(), 2u32.into()])
    }

    pub(crate) fn key(&self) -> Key {
        Key::list([self.queue.into(), 2u32.into(), number(self.order), number(self.side.number())])
    }

    pub(crate) fn record(&self) -> Value {
        Value::list(vec![
            Value::from(1u32),
            Value::from(self.queue),
            record::value(self.order),
            record::value(self.side.number()),
        ])
    }

    pub(crate) fn read(value: &Value) -> Read<Self> {
        let mut fields = Fields::open(value)?;
        Ok(Self { queue: fields.small()?, order: fields.number()?, side: EndpointId::from_number(fields.number()?) })
    }
}

/// The entry of an endpoint with rows to transmit. It is stored twice: by remote service, and (the twin) by age.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct OutgoingEntry {
    /// The remote service.
    pub(crate) service: Rc<str>,
    /// The earliest time to transmit. 0: now.
    pub(crate) at: Instant,
    pub(crate) priority: u32,
    /// When the wait began.
    pub(crate) time: Instant,
    pub(crate) side: EndpointId,
    /// Whether a route may carry it. If not, the target is in this broker and only the twin is stored.
    pub(crate) is_far: bool,
}

impl OutgoingEntry {
    /// The entry of an endpoint. `None` if it has nothing to transmit, or may not transmit, as in state ER.
    pub(crate) fn of(conversation: &Conversation, role: Role) -> Option<Self> {
        let side = conversation.side(role)?;
        let outgoing = side.outgoing.as_ref()?;
        Some(Self {
            service: Rc::clone(conversation.service(role.other())),
            at: outgoing.ready_at(side.next_send),
            priority: side.priority,
            time: outgoing.entry?,
            side: conversation.id_of(role),
            is_far: conversation.local != Some(true) && conversation.to_broker.as_deref() != Some("current"),
        })
    }

    /// All twin entries, oldest first.
    pub(crate) fn all() -> Range {
        Range::prefix(vec![0u32.into(), 4u32.into()])
    }

    /// All entries, grouped by service.
    pub(crate) fn by_service() -> Range {
        Range::prefix(vec![0u32.into(), 3u32.into()])
    }

    /// The entries of one service, the ready ones first.
    pub(crate) fn of_service(service: &str) -> Range {
        Range::prefix(vec![0u32.into(), 3u32.into(), service.into()])
    }

    /// The service and the earliest time to transmit in a key.
    pub(crate) fn place(key: &Key) -> Option<(Rc<str>, Instant)> {
        let Key::List(parts) = key else { return None };
        match (parts.get(2)?, parts.get(3)?) {
            (Key::Text(service), Key::Number(at)) => Some((Rc::clone(service), *at)),
            _ => None,
        }
    }

    /// The key at which the following services begin.
    pub(crate) fn after_service(service: &str) -> Key {
        // An empty list sorts after every part of a key.
        Key::list([0u32.into(), 3u32.into(), service.into(), Key::List(Vec::new())])
    }

    /// The entries of a service that are ready now, highest priority first.
    pub(crate) fn ready(service: &str) -> Range {
        Range::prefix(vec![0u32.into(), 3u32.into(), service.into(), 0u32.into()])
    }

    /// The ready entries of one priority, oldest first.
    pub(crate) fn ready_of(service: &str, priority: u32) -> Range {
        Range::prefix(vec![0u32.into(), 3u32.into(), service.into(), 0u32.into(), rank(priority)])
    }

    /// The entries of a service that wait for a time, earliest first.
    pub(crate) fn waiting(service: &str) -> Range {
        let kind = [0u32.into(), 3u32.into(), Key::from(service)];
        let behind =
            |parts: &[Key]| Key::List(kind.iter().chain(parts).cloned().chain([Key::List(Vec::new())]).collect_vec());
        Range { lower: Bound::Excluding(behind(&[0u32.into()])), upper: Bound::Excluding(behind(&[])) }
    }

    pub(crate) fn key(&self) -> Key {
        Key::list([
            0u32.into(),
            3u32.into(),
            (&*self.service).into(),
            self.at.into(),
            rank(self.priority),
            self.time.into(),
            number(self.side.number()),
        ])
    }

    pub(crate) fn twin_key(&self) -> Key {
        Key::list([0u32.into(), 4u32.into(), self.time.into(), number(self.side.number())])
    }

    /// The keys under which it is stored.
    pub(crate) fn keys(&self) -> impl Iterator<Item = Key> + use<> {
        [self.is_far.then(|| self.key()), Some(self.twin_key())].into_iter().flatten()
    }

    pub(crate) fn record(&self) -> Value {
        Value::list(vec![
            Value::from(1u32),
            Value::from(&*self.service),
            Value::from(self.at),
            Value::from(self.priority),
            Value::from(self.time),
            record::value(self.side.number()),
            Value::from(self.is_far),
        ])
    }

    pub(crate) fn read(value: &Value) -> Read<Self> {
        let mut fields = Fields::open(value)?;
        Ok(Self {
            service: fields.text()?,
            at: fields.float()?,
            priority: fields.small()?,
            time: fields.float()?,
            side: EndpointId::from_number(fields.number()?),
            is_far: fields.flag()?,
        })
    }
}
