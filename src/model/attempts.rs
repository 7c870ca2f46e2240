//! What an endpoint stores about the attempts to handle its rows: those under way, and those that have failed.

use std::rc::Rc;

use crate::base::{Instant, Value};
use crate::model::expiry::NEVER;
use crate::model::message::Class;
use crate::model::reason::Reason;
use crate::model::record::{self, Fields, Read};

/// The rows that a transaction has received and not committed. They can't be cancelled while it holds the group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct InFlight {
    /// The number after its last row in sequence.
    pub(crate) received: u64,
    /// The number after its last redriven row.
    pub(crate) returned: u64,
    /// Identifies the transaction. It may end after another has taken the lane, and must not clear that one's mark.
    pub(crate) reader: u64,
    /// The transaction waits for its turn to send, and marks no row meanwhile: see `rules::turn`.
    pub(crate) is_waiting: bool,
}

/// The transactions that received an endpoint's rows without committing, for poison detection.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct AttemptCounts {
    /// The epoch of the service's counters that these counts belong to. In any other epoch they read as 0.
    pub(crate) epoch: u64,
    /// Rollbacks in a row.
    pub(crate) rollbacks: u64,
    /// Attempts that began and whose end was never recorded, for example because the tab died.
    pub(crate) unfinished: u64,
    /// An attempt began and made no report, so it may have sent the rows to a server.
    pub(crate) was_begun: bool,
    pub(crate) in_flight: InFlight,
    pub(crate) best: Option<Progress>,
    /// Only in a saga: the attempts that have begun, however they have ended, except those that have called nothing.
    pub(crate) begun: u64,
}

/// How far an attempt has come, in the handler's own unit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Progress {
    /// The attempt's first message. The amount says nothing about any other.
    pub(crate) row: (Class, u64),
    pub(crate) amount: f64,
}

impl AttemptCounts {
    /// The counts that are valid in `epoch`.
    pub(crate) fn of(self, epoch: u64) -> Self {
        if self.epoch == epoch { self } else { Self { epoch, rollbacks: 0, unfinished: 0, ..self } }
    }

    pub(crate) fn record(self) -> Value {
        if self == Self::default() {
            return Value::null();
        }
        let mut attempt_counts = [self.epoch, self.rollbacks, self.unfinished].map(record::value).to_vec();
        attempt_counts.push(Value::from(self.was_begun));
        let InFlight { received, returned, reader, is_waiting } = self.in_flight;
        attempt_counts.extend(record::values(&[received, returned, reader]));
        if is_waiting || self.best.is_some() || self.begun > 0 {
            attempt_counts.push(Value::from(is_waiting));
        }
        if let Some(Progress { row: (class, number), amount }) = self.best {
            attempt_counts.extend([Value::from(amount), Value::from(class == Class::System), record::value(number)]);
        } else if self.begun > 0 {
            attempt_counts.push(Value::null());
        }
        if self.begun > 0 {
            attempt_counts.push(record::value(self.begun));
        }
        Value::list(attempt_counts)
    }

    pub(crate) fn read(value: &Value) -> Read<Self> {
        if !value.is_list() {
            return Ok(Self::default());
        }
        let mut fields = Fields::part(value)?;
        let (epoch, rollbacks, unfinished) = (fields.number()?, fields.number()?, fields.number()?);
        // Older records end here.
        let was_begun = fields.any().boolean().unwrap_or(unfinished > 0);
        let mut next = || fields.optional_number().map(Option::unwrap_or_default);
        let (received, returned, reader) = (next()?, next()?, next()?);
        let in_flight = InFlight { received, returned, reader, is_waiting: fields.any().boolean().unwrap_or(false) };
        let best = match fields.any().number() {
            Some(amount) => {
                let class = if fields.flag()? { Class::System } else { Class::Received };
                Some(Progress { row: (class, fields.number()?), amount })
            }
            None => None,
        };
        let begun = fields.optional_number()?.unwrap_or(0);
        Ok(Self { epoch, rollbacks, unfinished, was_begun, in_flight, best, begun })
    }
}

/// The retry state of an endpoint's first unread row.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Retry {
    /// The row that this state belongs to. It does not apply to any other row.
    pub(crate) row: (Class, u64),
    /// Attempts that have failed.
    pub(crate) attempts: u64,
    /// How often in a row the handler asked for a later retry.
    pub(crate) postponed: u64,
    /// The end of the endpoint's back-off, and the stamp of its due row. A hold ends at [`NEVER`].
    pub(crate) until: Option<(Instant, u64)>,
    /// The error of the last attempt.
    pub(crate) error: Option<Rc<str>>,
    /// None of the attempts can have reached a server.
    pub(crate) is_unsent: bool,
    /// See [`History::refused_since`](crate::model::history::History::refused_since).
    pub(crate) refused_since: Option<Instant>,
    /// A server asked for the wait, so it does not end early.
    pub(crate) is_firm: bool,
    /// Headers that the row got when it was put on hold: a plain object, or undefined. Readers see them on the row.
    pub(crate) headers: Value,
    /// How often the default wait has doubled.
    pub(crate) backoffs: u64,
    /// The same for deferrals, which are counted apart so that they do not lengthen the wait after a failure.
    pub(crate) deferrals: u64,
    /// Attempts that ended in a server failure.
    pub(crate) server_failures: u64,
    /// The last request that was sent ran out of time.
    pub(crate) has_timed_out: bool,
    /// The kind of `error`.
    pub(crate) reason: Option<Reason>,
    /// The application has retried the row after a hold.
    pub(crate) was_on_hold: bool,
}

impl Retry {
    /// Before the first attempt.
    pub(crate) fn new(row: (Class, u64)) -> Self {
        Self {
            row,
            attempts: 0,
            postponed: 0,
            until: None,
            error: None,
            is_unsent: true,
            refused_since: None,
            is_firm: false,
            headers: Value::undefined(),
            backoffs: 0,
            deferrals: 0,
            server_failures: 0,
            has_timed_out: false,
            reason: None,
            was_on_hold: false,
        }
    }

    /// Whether the row goes behind the queue's ready messages when its wait is over. Otherwise a few messages whose
    /// attempts keep timing out would occupy the readers for ever.
    pub(crate) fn goes_last(&self) -> bool {
        self.attempts.max(self.postponed) >= 3
    }

    /// When its back-off ends. A hold has no such time.
    pub(crate) fn retry_at(&self) -> Option<Instant> {
        if self.is_on_hold() { None } else { self.until.map(|(at, _)| at) }
    }

    /// Whether it waits for the application instead of a time.
    pub(crate) fn is_on_hold(&self) -> bool {
        self.until.is_some_and(|(at, _)| at == NEVER)
    }

    /// Of a saga's run. The wait of a stuck one is a hold, unless its deadline ends it. Then it is the only firm wait that is
    /// no postponement.
    pub(crate) fn is_stuck(&self) -> bool {
        self.is_on_hold() || (self.until.is_some() && self.is_firm && self.postponed == 0)
    }

    /// Whether the row's time to live no longer applies. Its expiry would let later rows overtake it, or undo its retry.
    pub(crate) fn stops_expiry(&self) -> bool {
        self.is_on_hold() || self.was_on_hold
    }

    pub(crate) fn record(&self) -> Value {
        let (class, number) = self.row;
        Value::list(vec![
            Value::from(class == Class::System),
            record::value(number),
            record::value(self.attempts),
            record::value(self.postponed),
            self.until.map_or_else(Value::null, |(at, _)| Value::from(at)),
            self.until.map_or_else(Value::null, |(_, stamp)| record::value(stamp)),
            record::optional(self.error.as_deref()),
            Value::from(self.is_unsent),
            self.refused_since.map_or_else(Value::null, Value::from),
            Value::from(self.is_firm),
            self.headers.clone(),
            record::value(self.backoffs),
            record::value(self.deferrals),
            record::value(self.server_failures),
            Value::from(self.has_timed_out),
            self.reason.as_ref().map_or_else(Value::null, Reason::record),
            Value::from(self.was_on_hold),
        ])
    }

    pub(crate) fn read(value: &Value) -> Read<Option<Self>> {
        if !value.is_list() {
            return Ok(None);
        }
        let mut fields = Fields::part(value)?;
        let class = if fields.flag()? { Class::System } else { Class::Received };
        Ok(Some(Self {
            row: (class, fields.number()?),
            attempts: fields.number()?,
            postponed: fields.number()?,
            until: fields.any().number().zip(fields.optional_number()?),
            error: fields.optional_text()?,
            is_unsent: fields.flag()?,
            refused_since: fields.any().number(),
            is_firm: fields.flag()?,
            headers: fields.any(),
            backoffs: fields.optional_number()?.unwrap_or(0),
            deferrals: fields.optional_number()?.unwrap_or(0),
            server_failures: fields.optional_number()?.unwrap_or(0),
            has_timed_out: fields.any().boolean().unwrap_or(false),
            reason: Reason::read(&fields.any())?,
            was_on_hold: fields.any().boolean().unwrap_or(false),
        }))
    }
}
