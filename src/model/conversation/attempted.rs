//! Which of an endpoint's unread rows *may be applied*: an attempt at them may have taken effect.
//!
//! A row that is marked as in flight may be applied, because its tab can die at any moment. When the mark goes, the row
//! stays so for good, unless the handler has ruled that out for this attempt.

use uuid::Uuid;

use super::System;
use super::endpoint::EndpointRecord;
use crate::base::ids::text;
use crate::base::{CollectVec, Value};
use crate::model::attempts::Retry;
use crate::model::message::Class;
use crate::model::record::{self, Fields, Read};

/// What is left of ended attempts, apart from the [`Retry`] of the first row.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Attempted {
    /// Rows in sequence below this number may be applied.
    received: u64,
    /// So may the system rows with these numbers.
    system: Vec<u64>,
    /// The retry state of a row that a redriven one has overtaken. Its headers hold the row's idempotency key.
    pub(crate) overtaken: Option<Box<Retry>>,
    pub(crate) replaced: Option<Box<Replaced>>,
    /// The rows that `cancel` had to leave, because they were in flight. Sorted.
    pub(crate) cancelled: Vec<(Class, u64)>,
}

/// The rows that `replace` had to leave, because they were in flight.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Replaced {
    /// The number after the last row in sequence.
    pub(crate) received: u64,
    /// The number after the last redriven row.
    pub(crate) returned: u64,
    /// The id for their outcomes.
    pub(crate) by: Uuid,
    /// The replacements that are not done.
    pub(crate) unfinished: Vec<Uuid>,
}

impl Replaced {
    fn record(&self) -> Value {
        let ids = std::iter::once(&self.by).chain(&self.unfinished).map(|id| Value::from(&*text(*id)));
        Value::list([self.received, self.returned].map(record::value).into_iter().chain(ids).collect_vec())
    }

    fn read(value: &Value) -> Read<Option<Self>> {
        if value.is_undefined() {
            return Ok(None);
        }
        let mut fields = Fields::part(value)?;
        Ok(Some(Self {
            received: fields.number()?,
            returned: fields.number()?,
            by: fields.id()?,
            unfinished: (3..value.len()).map(|_| fields.id()).collect::<Read<_>>()?,
        }))
    }
}

impl Attempted {
    pub(super) fn record(&self) -> Value {
        let mut record = vec![
            record::value(self.received),
            Value::list(self.system.iter().copied().map(record::value).collect_vec()),
            self.overtaken.as_ref().map_or_else(Value::null, |retry| retry.record()),
        ];
        if self.replaced.is_some() || !self.cancelled.is_empty() {
            record.push(self.replaced.as_deref().map_or_else(Value::undefined, Replaced::record));
        }
        if !self.cancelled.is_empty() {
            for class in [Class::System, Class::Received] {
                let numbers = self.cancelled.iter().filter(|row| row.0 == class).map(|row| record::value(row.1));
                record.push(Value::list(numbers.collect_vec()));
            }
        }
        Value::list(record)
    }

    pub(super) fn read(value: &Value) -> Read<Self> {
        let mut fields = Fields::part(value)?;
        let mut attempted = Self {
            received: fields.number()?,
            system: fields.list()?.iter().map(record::whole).collect::<Read<_>>()?,
            overtaken: Retry::read(&fields.any())?.map(Box::new),
            replaced: Replaced::read(&fields.any())?.map(Box::new),
            cancelled: Vec::new(),
        };
        for class in [Class::System, Class::Received] {
            for number in fields.list()? {
                attempted.cancelled.push((class, record::whole(&number)?));
            }
        }
        Ok(attempted)
    }
}

impl EndpointRecord {
    pub(crate) fn may_be_applied(&self, row: (Class, u64)) -> bool {
        self.is_in_flight(row)
            || match row {
                (Class::System, number) => self.attempted.system.contains(&number),
                (_, number) => number < self.attempted.received,
            }
    }

    /// Whether a row has the mark. A tab that dies leaves it behind.
    pub(crate) fn is_in_flight(&self, (class, number): (Class, u64)) -> bool {
        let mark = self.attempt_counts.in_flight;
        number < if class == Class::System { mark.returned } else { mark.received }
    }

    /// The unread messages that were cancelled while they were in flight.
    pub(crate) fn cancelled_rows(&self) -> impl Iterator<Item = (Class, u64)> {
        self.attempted.cancelled.iter().copied().filter(|row| self.is_unread(*row))
    }

    /// Whether an unread message was replaced or cancelled while it was in flight, and so gets no further attempt.
    pub(crate) fn is_replaced(&self, (class, number): (Class, u64)) -> bool {
        if self.attempted.cancelled.binary_search(&(class, number)).is_ok() {
            return true;
        }
        self.attempted.replaced.as_ref().is_some_and(|replaced| match class {
            Class::System => {
                number < replaced.returned
                    && self.system.iter().any(|row| (row.kind, row.number) == (System::Returned, number))
            }
            _ => number < replaced.received,
        })
    }

    /// Rows in sequence are attempted in order, so this includes those before it.
    pub(crate) fn set_may_be_applied(&mut self, (class, number): (Class, u64)) {
        if class == Class::System {
            let is_unread = |other: u64| self.system.iter().any(|row| row.number == other);
            self.attempted.system.retain(|other| *other != number && is_unread(*other));
            self.attempted.system.push(number);
        } else {
            self.attempted.received = self.attempted.received.max(number + 1);
        }
    }

    /// Removes the mark. The first `applied` of its rows may be applied; `None`: all of them.
    pub(crate) fn clear_in_flight(&mut self, applied: Option<u64>) {
        let applied = applied.and_then(|count| usize::try_from(count).ok()).unwrap_or(usize::MAX);
        let rows: Vec<_> = self.rows_in_flight().take(applied).collect_vec();
        for row in rows {
            self.set_may_be_applied(row);
        }
        self.attempt_counts.in_flight = Default::default();
        self.attempted.cancelled = self.cancelled_rows().collect_vec();
    }

    /// The first row after those that show anything of an attempt or a dependency. `None` unless the rows from there on
    /// are all alike: in sequence, and waiting for the row at the cursor.
    pub(crate) fn first_untouched(&self) -> Option<u64> {
        let is_plain = self.system.is_empty() && self.held.is_none();
        let is_plain = is_plain && self.retries().all(|retry| retry.row == (Class::Received, self.cursor));
        let attempted = self.attempt_counts.in_flight.received.max(self.attempted.received);
        is_plain.then(|| (self.cursor + 1).max(attempted).max(self.end_of_blocked()))
    }

    /// The marked rows that are still unread, in the order in which the handler got them.
    pub(crate) fn rows_in_flight(&self) -> impl Iterator<Item = (Class, u64)> {
        let returned = self.system.iter().filter(|row| row.kind == System::Returned);
        let returned = returned.map(|row| (Class::System, row.number)).filter(|row| self.is_in_flight(*row));
        let end = self.attempt_counts.in_flight.received.min(self.next_expected);
        let received = std::iter::successors(Some(self.cursor), |number| Some(self.skip_gap(number + 1)));
        returned.chain(received.take_while(move |number| *number < end).map(|number| (Class::Received, number)))
    }

    /// The row that a reader would get first, leaving DialogTimers aside.
    pub(crate) fn first_message(&self) -> (Class, u64) {
        let returned = self.system.iter().find(|row| row.kind == System::Returned);
        returned.map_or((Class::Received, self.cursor), |row| (Class::System, row.number))
    }

    /// The retry states of its rows. The first one for a row is the valid one.
    pub(crate) fn retries(&self) -> impl Iterator<Item = &Retry> {
        self.retry.iter().chain(&self.attempted.overtaken).map(Box::as_ref)
    }

    pub(crate) fn retry_of(&self, row: (Class, u64)) -> Option<&Retry> {
        self.retries().find(|retry| retry.row == row)
    }
}
