//! A queue's change log: where its pending messages have changed lately. A live list reads only those places again.
//!
//! The log is part of the queue's record, which nearly every commit writes anyway. It is stored and not sent with the
//! notifications, because a notification can be lost. A queue gets its log with its first live list, so that other
//! queues pay nothing.

use super::delayed::Place;
use super::record::{self, Fields, Read};
use crate::base::{Instant, Value};

/// How many changes the log keeps.
pub(crate) const LENGTH: usize = 128;

/// Where pending messages may have come, gone or changed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Changed {
    /// The lane or dialog with this number.
    Conversation(u64),
    /// One delayed message.
    Delayed(Place),
    Anywhere,
}

impl Changed {
    fn record(self) -> Value {
        match self {
            Self::Conversation(number) => record::value(number),
            Self::Delayed(Place { at, stamp }) => Value::list(vec![Value::from(at), record::value(stamp)]),
            Self::Anywhere => Value::null(),
        }
    }

    /// `None`: anywhere, or unreadable.
    fn read(value: &Value) -> Option<Self> {
        let delayed = || -> Read<Self> {
            let mut fields = Fields::part(value)?;
            Ok(Self::Delayed(Place { at: fields.float()?, stamp: fields.number()? }))
        };
        record::whole(value).map(Self::Conversation).or_else(|_| delayed()).ok()
    }
}

#[derive(Clone, Debug)]
pub(crate) struct ChangeLog {
    /// It tells a log that was begun again after damage from the one before.
    pub(crate) began: Instant,
    /// How many changes there have been.
    pub(crate) count: u64,
    /// The last of them, as stored. Commits only append, so they need not decode these.
    latest: Value,
}

impl PartialEq for ChangeLog {
    fn eq(&self, other: &Self) -> bool {
        (self.began, self.count) == (other.began, other.count)
    }
}

impl ChangeLog {
    pub(crate) fn new(began: Instant) -> Self {
        Self { began, count: 0, latest: Value::list(Vec::new()) }
    }

    pub(crate) fn add(&mut self, changes: &[Changed]) {
        let changes = if changes.len() > LENGTH { &[Changed::Anywhere] } else { changes };
        let added = Value::list(changes.iter().map(|changed| changed.record()).collect());
        let length = self.latest.len();
        self.latest = self.latest.slice((length + changes.len()).saturating_sub(LENGTH), length).concat(added);
        self.count += super::message::count(changes.len());
    }

    /// The changes after the first `count`. `None` if the log does not know them all.
    pub(crate) fn since(&self, count: u64) -> Option<Vec<Changed>> {
        let (wanted, length) = (usize::try_from(self.count.checked_sub(count)?).ok()?, self.latest.len());
        self.latest.slice(length.checked_sub(wanted)?, length).items().iter().map(Changed::read).collect()
    }

    /// A damaged log is no log: the next live list begins a new one.
    pub(crate) fn read(value: &Value) -> Option<Self> {
        let read = || -> Read<Self> {
            let mut fields = Fields::part(value)?;
            Ok(Self { began: fields.float()?, count: fields.number()?, latest: fields.any() })
        };
        read().ok().filter(|log| log.latest.is_list() && log.began.is_finite())
    }

    pub(crate) fn record(&self) -> Value {
        Value::list(vec![Value::from(self.began), record::value(self.count), self.latest.clone()])
    }
}
