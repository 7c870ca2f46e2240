//! Messages and how they are stored: a `Row` is one message, and a `Run` is a record of several.
//!
//! A run holds up to 256 rows or 64 KiB of one endpoint that were stored together, and is never modified. RECEIVE only
//! advances the endpoint's cursor, so it writes the same for any number of rows. Runs that are no longer needed are
//! deleted by one key range.
//!
//! A run names its service, not its queue, so a service can move to another queue without rewriting any row. Runs are
//! the only records that are objects, because the index `order` needs a key path.

use std::rc::Rc;

use num_traits::ToPrimitive;
use uuid::Uuid;

use crate::base::{Body, CollectVec, EndpointId, Instant, Part, Value};
use crate::model::columns::{Column, Columns};
use crate::model::expiry::NEVER;
use crate::model::record::{self, Fields, Read, Unreadable};
use crate::store::{Key, Range};

/// The most rows and bytes in a run.
pub(crate) const RUN_ROWS: usize = 256;
pub(crate) const RUN_BYTES: f64 = 65_536.0;
/// A number above that of every row, for a range without an end.
pub(crate) const ABOVE_ALL_ROWS: u64 = 1 << 53;

/// The `status` column of a queue row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Status {
    /// 0: received, and retained.
    RetainedReceived,
    /// 1: ready to be received.
    Ready,
    /// 2: incomplete, or arrived out of order.
    NotYetComplete,
    /// 3: a copy of what this side sent.
    RetainedSent,
    /// 4, only in the archive: this side tried to send it, and the broker dropped it without a confirmed delivery.
    Undelivered,
}

impl Status {
    /// The number.
    pub fn number(self) -> u32 {
        match self {
            Self::RetainedReceived => 0,
            Self::Ready => 1,
            Self::NotYetComplete => 2,
            Self::RetainedSent => 3,
            Self::Undelivered => 4,
        }
    }

    /// Whether the row is addressed to the other side.
    pub(crate) fn is_outgoing(self) -> bool {
        matches!(self, Self::RetainedSent | Self::Undelivered)
    }
}

/// The kind of rows in a run: the second part of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Class {
    /// DialogTimer and Error, with numbers of their own.
    System,
    /// Arrived, in sequence.
    Received,
    /// Arrived out of order, and waiting for the gap to close.
    Parked,
    /// Sent: retained, to be transmitted, or both.
    Sent,
}

impl Class {
    pub(crate) const ALL: [Self; 4] = [Self::System, Self::Received, Self::Parked, Self::Sent];

    pub(crate) fn number(self) -> u32 {
        match self {
            Self::System => 0,
            Self::Received => 1,
            Self::Parked => 2,
            Self::Sent => 3,
        }
    }
}

/// A message on its way into a run.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    pub(crate) message_type: Rc<str>,
    pub(crate) id: Uuid,
    pub(crate) time: Instant,
    /// [`NEVER`], unless it was enqueued with a time to live.
    pub(crate) expires: Instant,
    /// A plain object.
    pub(crate) headers: Option<Part>,
    pub(crate) body: Body,
}

impl Row {
    /// The same message with more headers.
    pub(crate) fn with_headers(mut self, more: &Value) -> Self {
        if !more.is_undefined() {
            self.headers = Some(self.headers.as_ref().map(Part::value).unwrap_or_default().merged(more).into());
        }
        self
    }
}

/// Headers as a plain object; undefined if there are none.
pub(crate) fn header_object(headers: &[(&'static str, Rc<str>)]) -> Value {
    let fields = headers.iter().map(|(name, value)| (*name, Value::from(&**value)));
    if headers.is_empty() { Value::undefined() } else { Value::object(fields.collect_vec()) }
}

/// A record of the store `messages`.
#[derive(Clone, Debug)]
pub(crate) struct Run {
    pub(crate) side: EndpointId,
    pub(crate) class: Class,
    /// The service whose queue shows it; `None`: it is in no queue.
    pub(crate) service: Option<u32>,
    /// The queuing order of the first row. Each further row has the next one.
    pub(crate) first_order: u64,
    /// The number of the last row within side and class.
    pub(crate) last: u64,
    pub(crate) count: usize,
    /// The sequence number of the first row.
    pub(crate) sequence: u64,
    pub(crate) times: Column<Instant>,
    pub(crate) expires: Column<Instant>,
    pub(crate) columns: Columns,
}

/// A body that gets its own record: the row's number and the value.
pub(crate) type LargeBody = (u64, Part);

impl Run {
    /// Makes a run of consecutive rows, and returns the large bodies to store separately. `first` is the first row's
    /// number within its class. It differs from `sequence` only in the system class.
    pub(crate) fn of(
        side: EndpointId,
        class: Class,
        service: Option<u32>,
        first_order: u64,
        first: u64,
        sequence: u64,
        rows: &[Row],
    ) -> (Self, Vec<LargeBody>) {
        let large = rows
            .iter()
            .enumerate()
            .filter(|(_, row)| row.body.is_large())
            .map(|(index, row)| (first + count(index), row.body.value.clone()))
            .collect_vec();
        let run = Self {
            side,
            class,
            service,
            first_order,
            last: first + count(rows.len().saturating_sub(1)),
            count: rows.len(),
            sequence,
            times: Column::of(rows.iter().map(|row| row.time).collect_vec()),
            expires: Column::of(rows.iter().map(|row| row.expires).collect_vec()),
            columns: Columns::of(rows),
        };
        (run, large)
    }

    /// The number of its first row.
    pub(crate) fn first(&self) -> u64 {
        self.last.saturating_sub(count(self.count.saturating_sub(1)))
    }

    /// The order of its last row.
    pub(crate) fn last_order(&self) -> u64 {
        self.first_order + count(self.count.saturating_sub(1))
    }

    pub(crate) fn key(&self) -> Key {
        key(self.side, self.class, self.last)
    }

    pub(crate) fn record(&self) -> Value {
        let columns = &self.columns;
        let mut run = vec![
            ("v", Value::from(1u32)),
            ("c", record::value(self.side.number())),
            ("k", Value::from(self.class.number())),
            ("l", record::value(self.last)),
            ("n", record::value(count(self.count))),
            ("q", record::value(self.sequence)),
            ("o", record::value(self.first_order)),
            ("t", columns.types_record()),
            ("e", self.times.record(|time| Value::from(*time))),
            ("i", columns.ids.clone()),
            ("h", columns.headers.clone()),
            ("b", columns.bodies.clone()),
            ("p", columns.packings.clone()),
            ("x", columns.large_record()),
            ("z", Value::from(columns.size)),
        ];
        if self.expires != Column::Same(NEVER) {
            run.push(("y", self.expires.record(|time| Value::from(*time))));
        }
        // Without this field the run is not in the index, and so in no queue.
        if let Some(service) = self.service {
            run.push(("s", Value::from(service)));
        }
        Value::object(run)
    }

    /// The conversation that a record of the store `messages` names, without decoding the rest.
    pub(crate) fn conversation_of(record: &Value) -> Option<u64> {
        record::whole(&record.field("c")).ok().map(|side| EndpointId::from_number(side).conversation)
    }

    /// Reads a record of the store `messages`.
    pub(crate) fn read(record: &Value) -> Read<Self> {
        const NAMES: [&str; 17] = ["v", "c", "k", "s", "l", "n", "q", "o", "e", "y", "t", "i", "h", "b", "p", "x", "z"];
        let mut fields = Fields::of(record.stored_fields(&NAMES)).after_format().map_err(|problem| match problem {
            Unreadable::Field(problem) => Unreadable::shape(record, problem),
            newer => newer,
        })?;
        let side = EndpointId::from_number(fields.number()?);
        let class = fields.small()?;
        let run = Self {
            side,
            class: Class::ALL
                .into_iter()
                .find(|known| known.number() == class)
                .ok_or(Unreadable::Field("an unknown class"))?,
            service: fields.any().number().and_then(|number| number.to_u32()),
            last: fields.number()?,
            count: usize::try_from(fields.number()?).map_err(|_| Unreadable::Field("a count is too large"))?,
            sequence: fields.number()?,
            first_order: fields.number()?,
            times: Column::read(&fields.any(), Value::number, "a time is missing")?,
            expires: match fields.any() {
                absent if absent.is_undefined() => Column::Same(NEVER),
                times => Column::read(&times, Value::number, "an expiry time is missing")?,
            },
            columns: Columns::read(std::array::from_fn(|_| fields.any()))?,
        };
        run.columns.check(run.count)?;
        Ok(run)
    }

    /// The indexes of its rows with the numbers `from..to`, if it has any, and the given status.
    pub(crate) fn between(&self, from: u64, to: u64, status: Status) -> Option<(usize, usize, Status)> {
        let index = |number: u64| number.saturating_sub(self.first()).to_usize().unwrap_or(usize::MAX).min(self.count);
        (index(from) < index(to)).then(|| (index(from), index(to), status))
    }

    /// The indexes in `from..to` of the rows with large bodies.
    pub(crate) fn large_between(&self, from: usize, to: usize) -> impl Iterator<Item = usize> {
        self.columns.large.iter().map(|(index, _)| *index).filter(move |index| (from..to).contains(index))
    }

    pub(crate) fn body_key(&self, index: usize) -> Key {
        key(self.side, self.class, self.first() + count(index))
    }

    /// The id of one of its rows.
    pub(crate) fn id_of(&self, index: usize) -> Rc<str> {
        let id = self.columns.ids.byte_slice(index * 16, index * 16 + 16).bytes();
        crate::base::ids::text(id.and_then(|bytes| uuid::Uuid::from_slice(&bytes).ok()).unwrap_or_default())
    }

    /// The row at `index`, with the given body.
    pub(crate) fn row_with(&self, index: usize, body: Body) -> Row {
        let id = self.columns.ids.byte_slice(index * 16, index * 16 + 16).bytes();
        let headers = self.columns.headers.item(index);
        Row {
            message_type: self.columns.types.get(index).cloned().unwrap_or_else(|| "".into()),
            id: id.and_then(|bytes| uuid::Uuid::from_slice(&bytes).ok()).unwrap_or_default(),
            time: self.times.get(index).copied().unwrap_or_default(),
            expires: self.expires_at(index),
            headers: (!headers.is_nothing()).then(|| Part::from(headers)),
            body,
        }
    }

    pub(crate) fn expires_at(&self, index: usize) -> Instant {
        self.expires.get(index).copied().unwrap_or(NEVER)
    }

    /// The size of one row's body: its own if it is large, else the average.
    pub(crate) fn size_of(&self, index: usize) -> f64 {
        let large: f64 = self.columns.large.iter().map(|(_, size)| size).sum();
        let own = self.columns.large.iter().find(|(other, _)| *other == index).map(|(_, size)| *size);
        own.unwrap_or_else(|| (self.columns.size - large).max(0.0) / self.count.to_f64().unwrap_or(1.0))
    }
}

/// The key of the run, or of the large body, with this last number.
pub(crate) fn key(side: EndpointId, class: Class, last: u64) -> Key {
    Key::list([record::float(side.number()).into(), class.number().into(), record::float(last).into()])
}

/// The endpoint in a run's key.
pub(crate) fn side_of(key: &Key) -> Option<EndpointId> {
    match key {
        Key::List(parts) => match parts.first()? {
            Key::Number(number) => number.to_u64().map(EndpointId::from_number),
            _ => None,
        },
        _ => None,
    }
}

/// Every key of a side.
pub(crate) fn keys_of(side: EndpointId) -> Range {
    Range::prefix(vec![record::float(side.number()).into()])
}

/// The keys of one class of a side from number `from` to `to`, both included.
pub(crate) fn keys_between(side: EndpointId, class: Class, from: u64, to: u64) -> Range {
    Range::between(key(side, class, from), key(side, class, to))
}

/// Converts a length to `u64`.
pub(crate) fn count(length: usize) -> u64 {
    u64::try_from(length).unwrap_or(u64::MAX)
}

/// A message that is to be sent.
#[derive(Clone, Debug)]
pub struct OutgoingMessage {
    /// `MESSAGE TYPE`.
    pub message_type: Rc<str>,
    /// The same at every attempt.
    pub id: Uuid,
    /// A plain object of texts.
    pub headers: Option<Part>,
    /// The body.
    pub body: Body,
}

/// The message types of the broker itself.
pub mod system {
    /// The peer has ended the conversation. No body.
    pub const END_DIALOG: &str = "http://schemas.microsoft.com/SQL/ServiceBroker/EndDialog";
    /// The conversation has failed. Body: `{ code, description }`.
    pub const ERROR: &str = "http://schemas.microsoft.com/SQL/ServiceBroker/Error";
    /// A timer of this side. Body: `{ name, body }`, or none.
    pub const DIALOG_TIMER: &str = "http://schemas.microsoft.com/SQL/ServiceBroker/DialogTimer";

    /// Whether `name` is one of them.
    pub fn is_system(name: &str) -> bool {
        matches!(name, END_DIALOG | ERROR | DIALOG_TIMER)
    }
}

/// The header names, and the prefix, that are reserved for the error queue and for a series.
const RESERVED: [&str; 6] =
    ["FailedQ", "TimeOfFailure", "ProcessingEndpoint", "Retries", "PocketBroker.Series", "PocketBroker.ScheduledFor"];

const RESERVED_PREFIX: &str = "ExceptionInfo.";

pub(crate) fn is_reserved_header(name: &str) -> bool {
    RESERVED.contains(&name) || name.starts_with(RESERVED_PREFIX)
}
