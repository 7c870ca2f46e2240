//! Runs of delayed messages: the records of the object store `delayed`.
//!
//! A run has up to 256 messages or 64 KiB with one destination and one time, in the order in which they were stored.
//! Its key has the time, the last stamp, the count and the sending endpoint, if any, so counters stay right even if the
//! record is unreadable. Stamps are consecutive when a run is stored, so the run of a place is the first one whose last
//! message is not before that place.
//!
//! Cancelling or rescheduling a message rewrites its run without it. An empty run is deleted.

use std::cmp::Ordering;
use std::rc::Rc;

use uuid::Uuid;

use super::{Delayed, Place, To};
use crate::base::{CollectVec, EndpointId, Instant, Value};
use crate::model::columns::Columns;
use crate::model::countdown::Countdown;
use crate::model::expiry::NEVER;
use crate::model::message::{RUN_ROWS, Row, count};
use crate::model::record::{self, Fields, Read, Unreadable, float};
use crate::store::{Key, Range};

/// The key of a run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct RunKey {
    /// When it is due.
    at: Instant,
    /// The stamp of its last message.
    last: u64,
    /// How many messages it has.
    pub(crate) count: u64,
    /// The side that they are sent by.
    pub(crate) side: Option<EndpointId>,
}

impl RunKey {
    pub(crate) fn of(messages: &[Rc<Delayed>]) -> Option<Self> {
        let last = messages.last()?;
        Some(Self { at: last.place.at, last: last.place.stamp, count: count(messages.len()), side: last.to.side() })
    }

    pub(crate) fn key(self) -> Key {
        let mut parts = vec![self.at.into(), float(self.last).into(), float(self.count).into()];
        parts.extend(self.side.map(|side| float(side.number()).into()));
        Key::List(parts)
    }

    /// As their keys sort.
    pub(crate) fn order(&self, other: &Self) -> Ordering {
        self.at.total_cmp(&other.at).then(self.last.cmp(&other.last))
    }

    pub(crate) fn read(key: &Value) -> Read<Self> {
        let mut parts = Fields::part(key)?;
        let key = Self {
            at: parts.float()?,
            last: parts.number()?,
            count: parts.number()?,
            side: parts.optional_number()?.map(EndpointId::from_number),
        };
        if key.count > count(RUN_ROWS) { Err(Unreadable::Field("its key says too much")) } else { Ok(key) }
    }

    /// The key of the run's [`Mark`], if an endpoint sends it.
    pub(crate) fn mark(self) -> Option<Key> {
        let place = [self.at.into(), float(self.last).into(), float(self.count).into()];
        let mut parts = vec!["d".into(), float(self.side?.number()).into()];
        parts.extend(place);
        Some(Key::List(parts))
    }

    /// The key of the run's lookup, if its messages were enqueued.
    pub(crate) fn lookup(self, to: &To) -> Option<Key> {
        let (queue, key) = to.queue_and_key()?;
        let (queue, key) = (Key::Text(Rc::clone(queue)), Key::text_or_zero(key));
        Some(Key::list(["k".into(), queue, key, self.at.into(), float(self.last).into(), float(self.count).into()]))
    }

    pub(crate) fn of_lookup(lookup: &Value) -> Option<Self> {
        Self::read(&lookup.slice(3, 6)).ok()
    }

    pub(crate) fn of_mark(mark: &Value) -> Read<Self> {
        let mut parts = Fields::part(mark)?;
        parts.any();
        let side = parts.number()?;
        Ok(Self {
            side: Some(EndpointId::from_number(side)),
            at: parts.float()?,
            last: parts.number()?,
            count: parts.number()?,
        })
    }

    /// The keys of its large bodies, provided that no message has left the run.
    pub(crate) fn bodies(self) -> Range {
        let body = |stamp| Place { at: self.at, stamp }.body();
        Range::between(body((self.last + 1).saturating_sub(self.count)), body(self.last))
    }
}

/// The number of messages in the runs with these keys. An unreadable key counts as 0.
pub(crate) fn count_messages(keys: &[Value]) -> u64 {
    keys.iter().filter_map(|key| RunKey::read(key).ok()).map(|key| key.count).sum()
}

/// The same for the keys of marks.
pub(crate) fn count_marked(marks: &[Value]) -> u64 {
    marks.iter().filter_map(|mark| RunKey::of_mark(mark).ok()).map(|key| key.count).sum()
}

/// A record of the store `delayed`.
#[derive(Clone, Debug)]
pub(crate) struct Run {
    pub(crate) key: RunKey,
    pub(crate) messages: Vec<Delayed>,
}

impl Run {
    /// Reads the record under a key.
    pub(crate) fn read(key: &Value, record: &Value) -> Read<Self> {
        Self::of(RunKey::read(key)?, record)
    }

    fn of(key: RunKey, record: &Value) -> Read<Self> {
        let mut fields = Fields::open(record)?;
        let (to, is_named) = (To::read(&fields.any())?, fields.flag()?);
        let columns = Columns::read(std::array::from_fn(|_| fields.any()))?;
        let (time, waits) = (fields.float()?, fields.number()?);
        let (stamps, seen) = (read_stamps(key, &fields.any())?, fields.optional_text()?);
        let until_expiry = fields.any().number().unwrap_or(NEVER);
        // Older records end here.
        let time_to_live = fields.any().number().unwrap_or(until_expiry);
        let countdown = Countdown::read(&fields.any());
        columns.check(stamps.len())?;
        if to.side() != key.side {
            return Err(Unreadable::Field("it does not go where its key says"));
        }
        let message = |(stamp, row): (u64, Row)| Delayed {
            place: Place { at: key.at, stamp },
            to: to.clone(),
            id: row.id,
            is_named,
            message_type: row.message_type,
            headers: row.headers,
            body: row.body,
            time,
            countdown,
            waits,
            expires: time + until_expiry,
            time_to_live,
            seen: seen.clone(),
            handoff: None,
        };
        Ok(Self { key, messages: stamps.into_iter().zip(columns.rows(time)).map(message).collect_vec() })
    }

    /// The key of its lookup, if its messages were enqueued.
    pub(crate) fn lookup(&self) -> Option<Key> {
        self.key.lookup(&self.messages.first()?.to)
    }

    /// The message with an id, if it is in it.
    pub(crate) fn take(self, id: Uuid) -> Option<Delayed> {
        self.messages.into_iter().find(|delayed| delayed.id == id)
    }
}

/// The stamps of a run's messages. The record has null if they are consecutive.
fn read_stamps(key: RunKey, stamps: &Value) -> Read<Vec<u64>> {
    if stamps.is_null() {
        return Ok(((key.last + 1).saturating_sub(key.count)..=key.last).collect_vec());
    }
    let mut list = Fields::part(stamps)?;
    let stamps: Vec<u64> = (0..stamps.len()).map(|_| list.number()).collect::<Read<_>>()?;
    let is_in_order = stamps.is_sorted() && stamps.last() == Some(&key.last) && count(stamps.len()) == key.count;
    if is_in_order { Ok(stamps) } else { Err(Unreadable::Field("its stamps are not those of its key")) }
}

pub(crate) fn record(messages: &[Rc<Delayed>]) -> Value {
    let Some((first, last)) = messages.first().zip(messages.last()) else { return Value::null() };
    let rows: Vec<Row> = messages.iter().map(|delayed| delayed.row(delayed.time)).collect_vec();
    let columns = Columns::of(&rows);
    let follow = first.place.stamp + count(messages.len()) == last.place.stamp + 1;
    let stamps = || Value::list(messages.iter().map(|delayed| record::value(delayed.place.stamp)).collect_vec());
    Value::list(vec![
        Value::from(1u32),
        first.to.record(),
        Value::from(first.is_named),
        columns.types_record(),
        columns.ids.clone(),
        columns.headers.clone(),
        columns.bodies.clone(),
        columns.packings.clone(),
        columns.large_record(),
        Value::from(columns.size),
        Value::from(first.time),
        record::value(first.waits),
        if follow { Value::null() } else { stamps() },
        record::optional(first.seen.as_deref()),
        Value::from(first.expires - first.time),
        Value::from(first.time_to_live),
        first.countdown.map_or_else(Value::null, Countdown::record),
    ])
}

impl Delayed {
    /// The record of a run with only this message.
    pub(crate) fn record(&self) -> Value {
        record(&[Rc::new(self.clone())])
    }

    /// Reads such a record.
    pub(crate) fn read(place: Place, record: &Value) -> Read<Self> {
        let side = To::read(&record.item(1))?.side();
        let run = Run::of(RunKey { at: place.at, last: place.stamp, count: 1, side }, record)?;
        run.messages.into_iter().next().ok_or(Unreadable::Field("the message is missing"))
    }
}

/// An endpoint's record of one of its runs. Lists the names and large bodies to delete with the run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Mark {
    /// The ids of the messages that have a name in `members`.
    pub(crate) names: Vec<Uuid>,
    /// The stamps of its large bodies.
    pub(crate) large: Vec<u64>,
}

impl Mark {
    pub(crate) fn of(messages: &[Rc<Delayed>]) -> Self {
        let named = messages.iter().filter(|delayed| delayed.is_named);
        let large = messages.iter().filter(|delayed| delayed.is_large());
        Self {
            names: named.map(|delayed| delayed.id).collect_vec(),
            large: large.map(|delayed| delayed.place.stamp).collect_vec(),
        }
    }

    pub(crate) fn record(&self) -> Value {
        let bytes: Vec<u8> = self.names.iter().flat_map(|id| *id.as_bytes()).collect_vec();
        let names = if bytes.is_empty() { Value::null() } else { Value::from_bytes(&bytes) };
        let large = self.large.iter().map(|stamp| record::value(*stamp)).collect_vec();
        Value::list(vec![Value::from(1u32), names, Value::list(large)])
    }

    pub(crate) fn read(record: &Value) -> Read<Self> {
        let mut fields = Fields::open(record)?;
        let names = read_ids(&fields.any());
        let large = fields.any();
        let mut stamps = Fields::part(&large)?;
        Ok(Self { names, large: (0..large.len()).map(|_| stamps.number()).collect::<Read<_>>()? })
    }
}

/// Ids of 16 bytes each.
pub(crate) fn read_ids(column: &Value) -> Vec<Uuid> {
    let bytes = column.bytes().unwrap_or_default();
    bytes.as_chunks().0.iter().copied().map(Uuid::from_bytes).collect_vec()
}
