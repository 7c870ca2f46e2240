//! A queue's change log: where its pending messages have changed lately, and which of its outcomes were deleted. A live
//! list reads only those places again.
//!
//! The log is part of the queue's record, which nearly every commit writes anyway. It is stored and not sent with the
//! notifications, because a notification can be lost. A queue gets its log with its first live list, so that other
//! queues pay nothing.

use num_traits::ToPrimitive;

use super::conversation::Interval;
use super::delayed::Place;
use super::record::{self, Fields, Read};
use crate::base::{CollectVec, Instant, Value};

/// How many changes the log usually keeps.
const LENGTH: usize = 128;
/// How many it keeps at most. After a commit with more than [`LENGTH`], it grows to this before it is cut again.
pub(crate) const LONGEST: usize = 1_024;

/// Where pending messages may have come, gone or changed, or an outcome has gone.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Changed {
    /// The lane or dialog with this number, except for its rows in sequence that have these numbers. Those are as
    /// before, but if they wait for their lane's first message, that may be another one now.
    Conversation(u64, Interval),
    /// One delayed message.
    Delayed(Place),
    /// The outcome with this stamp. New ones need no entry, because they have the highest stamps.
    Outcome(u64),
    Anywhere,
}

impl Changed {
    /// All messages of a conversation.
    pub(crate) fn conversation(number: u64) -> Self {
        Self::Conversation(number, Interval { from: 0, to: 0 })
    }

    /// One change that covers both, if they are in the same place.
    pub(crate) fn joined(self, other: Self) -> Option<Self> {
        match (self, other) {
            (Self::Conversation(number, one), Self::Conversation(own, two)) if number == own => {
                Some(Self::Conversation(number, Interval { from: one.from.max(two.from), to: one.to.min(two.to) }))
            }
            _ => (self == other).then_some(self),
        }
    }

    fn record(self) -> Value {
        match self {
            Self::Conversation(number, Interval { from, to }) if from >= to => record::value(number),
            Self::Conversation(number, Interval { from, to }) => {
                Value::list(record::values(&[number, from, to]).collect_vec())
            }
            Self::Delayed(Place { at, stamp }) => Value::list(vec![Value::from(at), record::value(stamp)]),
            Self::Outcome(stamp) => Value::list(vec![record::value(stamp)]),
            Self::Anywhere => Value::null(),
        }
    }

    /// The log does not know the place of [`Self::Anywhere`], so that is unreadable too.
    fn read(value: &Value) -> Read<Self> {
        let Ok(mut fields) = Fields::part(value) else { return record::whole(value).map(Self::conversation) };
        Ok(match value.len() {
            1 => Self::Outcome(fields.number()?),
            2 => Self::Delayed(Place { at: fields.float()?, stamp: fields.number()? }),
            _ => Self::Conversation(fields.number()?, Interval { from: fields.number()?, to: fields.number()? }),
        })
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
        let changes = if changes.len() > LONGEST { &[Changed::Anywhere] } else { changes };
        let added = Value::list(changes.iter().map(|changed| changed.record()).collect_vec());
        let length = self.latest.len();
        let grows = length.max(changes.len()) > LENGTH && length + changes.len() <= LONGEST;
        let kept = if grows { length } else { LENGTH.saturating_sub(changes.len()) };
        self.latest = self.latest.slice(length.saturating_sub(kept), length).concat(added);
        self.count += super::message::count(changes.len());
    }

    /// What the version of a live list begins with. `definitions` is their stamp.
    pub(crate) fn version(&self, definitions: u64) -> [f64; 3] {
        [record::float(definitions), self.began, record::float(self.count)]
    }

    /// The changes after a [`version`](Self::version). `None` if the log does not know them all.
    pub(crate) fn since(&self, definitions: u64, version: &[f64]) -> Option<Vec<Changed>> {
        let count = version.strip_prefix(&[record::float(definitions), self.began])?.first()?.to_u64()?;
        let (wanted, length) = (usize::try_from(self.count.checked_sub(count)?).ok()?, self.latest.len());
        self.latest
            .slice(length.checked_sub(wanted)?, length)
            .items()
            .iter()
            .map(|one| Changed::read(one).ok())
            .collect()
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
