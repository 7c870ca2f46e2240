//! Sequences: the counters from which unique numbers are claimed.

use std::rc::Rc;

use crate::base::{Instant, Result, Value};
use crate::model::record::{self, Fields, Read};
use crate::store::{Key, StoreName};

/// Conversation numbers are claimed in blocks of this size. The unused rest of a block is never reused.
pub(crate) const CONVERSATIONS: u64 = 4_096;

/// The sequences.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Number {
    Conversation,
    Order,
    Queue,
    Service,
    /// Stamps of the definitions, of due and archived rows, and of delayed messages.
    Stamp,
}

/// The next number of each sequence: a record of `meta`. It also counts the delayed messages, because storing one
/// claims a stamp and so writes this record anyway.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Numbers {
    next: [u64; 5],
    /// How many messages are delayed.
    pub(crate) delayed: u64,
    /// When the latest back-off, delay or other relative wait began. See [`crate::rules::clock_skew`].
    pub(crate) waited: Instant,
    /// How many delayed messages have a node. At 0, dispatch looks for none.
    pub(crate) delayed_nodes: u64,
    /// The stamp of the definitions that last changed a `keepOutcomes`, for verbs that read no queue's record.
    pub(crate) outcomes_stamp: u64,
    /// Some queue may have a change log.
    pub(crate) has_logs: bool,
    /// `None`: unknown until no message is delayed, because an older version or a repair has written this record.
    pub(crate) delayed_by_queue: Option<DelayedCounts>,
    /// The UTC offset by which the daily series were planned. `None`: there is none.
    pub(crate) utc_offset: Option<f64>,
}

/// How many enqueued messages the built-in delayed store has for each queue. No count is 0.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct DelayedCounts(Rc<Vec<(Rc<str>, u64)>>);

impl DelayedCounts {
    pub(crate) fn of(&self, queue: &str) -> u64 {
        self.0.iter().find(|(name, _)| **name == *queue).map_or(0, |(_, count)| *count)
    }

    pub(crate) fn change(&mut self, queue: &Rc<str>, by: i64) {
        let count = self.of(queue).saturating_add_signed(by);
        let counts = Rc::make_mut(&mut self.0);
        counts.retain(|(name, _)| name != queue);
        if count > 0 {
            counts.push((Rc::clone(queue), count));
        }
    }

    #[cfg(feature = "engine")]
    pub(crate) fn total(&self) -> u64 {
        self.0.iter().map(|(_, count)| count).sum()
    }

    fn read(list: &Value) -> Read<Self> {
        let mut fields = Fields::part(list)?;
        let mut counts = Vec::new();
        while let Some(queue) = fields.optional_text()? {
            counts.push((queue, fields.number()?));
        }
        Ok(Self(Rc::new(counts)))
    }

    fn record(&self) -> Value {
        let mut list = Vec::new();
        for (queue, count) in self.0.iter() {
            list.extend([Value::from(&**queue), record::value(*count)]);
        }
        Value::list(list)
    }
}

impl Default for Numbers {
    fn default() -> Self {
        Self {
            next: [1; 5],
            delayed: 0,
            waited: f64::MIN,
            delayed_nodes: 0,
            outcomes_stamp: 0,
            has_logs: false,
            delayed_by_queue: None,
            utc_offset: None,
        }
    }
}

impl Numbers {
    pub(crate) fn key() -> Key {
        Key::from("numbers")
    }

    /// A rebuilt record. The start of the latest wait is unknown, so it is set to make the next poll check all waits.
    pub(crate) fn beginning_with(next: [u64; 5], delayed: u64) -> Self {
        Self { next, delayed, waited: f64::MAX, has_logs: true, ..Self::default() }
    }

    pub(crate) fn read(record: Option<&Value>) -> Result<Self> {
        let mut numbers = Self::default();
        let mut read = || {
            // The record is created with the database.
            let record = record.ok_or(record::Unreadable::Field("it is missing"))?;
            let mut fields = Fields::open(record)?;
            for number in &mut numbers.next {
                *number = fields.optional_number()?.unwrap_or(1);
            }
            numbers.delayed = fields.optional_number()?.unwrap_or(0);
            numbers.waited = Some(fields.any()).and_then(|waited| waited.number()).unwrap_or(f64::MIN);
            numbers.delayed_nodes = fields.optional_number()?.unwrap_or(0);
            numbers.outcomes_stamp = fields.optional_number()?.unwrap_or(0);
            numbers.has_logs = fields.flag()?;
            let stored = DelayedCounts::read(&fields.any()).ok();
            numbers.delayed_by_queue = if numbers.delayed == 0 { Some(DelayedCounts::default()) } else { stored };
            numbers.utc_offset = if numbers.delayed == 0 { None } else { fields.any().number() };
            Ok(())
        };
        read().map_err(|problem: record::Unreadable| problem.at(StoreName::Meta, &Self::key()))?;
        Ok(numbers)
    }

    pub(crate) fn record(&self) -> Value {
        let mut record = vec![Value::from(1u32)];
        record.extend(self.next.map(record::value));
        record.push(record::value(self.delayed));
        record.push(Value::from(self.waited));
        record.extend(record::values(&[self.delayed_nodes, self.outcomes_stamp]));
        if self.delayed > 0 {
            let counts = self.delayed_by_queue.as_ref().map_or_else(Value::null, DelayedCounts::record);
            record.extend([Value::from(self.has_logs), counts]);
            record.extend(self.utc_offset.map(Value::from));
        } else if self.has_logs {
            record.push(Value::from(true));
        }
        Value::list(record)
    }

    pub(crate) fn next_stamp(&self) -> u64 {
        let [.., stamp] = self.next;
        stamp
    }

    pub(crate) fn claim(&mut self, number: Number, count: u64) -> u64 {
        let position = match number {
            Number::Conversation => 0,
            Number::Order => 1,
            Number::Queue => 2,
            Number::Service => 3,
            Number::Stamp => 4,
        };
        let place = self.next.get_mut(position);
        place.map_or(1, |place| std::mem::replace(place, *place + count))
    }
}
