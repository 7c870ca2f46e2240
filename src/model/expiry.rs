//! When the messages of a lane or a dialog expire.
//!
//! Each row has its own expiry time, in its run. The receiving endpoint keeps only this summary, and has one due row for
//! it. Receiving or cancelling a message leaves the summary as it is, so the due row may fire early.

use crate::base::{Error, Instant, Result, Value};
use crate::model::record::{self, Fields, Read};

/// The expiry time, or the time to live, of a message that does not expire.
pub(crate) const NEVER: f64 = f64::INFINITY;

/// Where and when to look for expired rows.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Expiry {
    /// The time of the due row.
    pub(crate) at: Instant,
    /// No row below this number expires.
    pub(crate) from: u64,
    /// The expiry time of the last row that has one. [`NEVER`] if some row expires before an earlier one.
    pub(crate) latest: Instant,
    /// An expired row was in flight. The due row moves to the end of that attempt.
    pub(crate) is_deferred: bool,
}

impl Expiry {
    /// Adds a row, after those that were added before.
    pub(crate) fn add(expiry: &mut Option<Self>, number: u64, at: Instant) {
        if at < NEVER {
            let known = expiry.get_or_insert(Self { at, from: number, latest: at, is_deferred: false });
            known.at = known.at.min(at);
            known.latest = if at >= known.latest { at } else { NEVER };
        }
    }

    /// Adds a row that may be ahead of those that were added before.
    pub(crate) fn insert(expiry: &mut Option<Self>, number: u64, at: Instant) {
        if let Some(known) = expiry.as_mut().filter(|_| at < NEVER) {
            (known.from, known.latest) = (known.from.min(number), NEVER);
        }
        Self::add(expiry, number, at);
    }

    /// Whether rows expire in their order, so that a scan can stop at the first one that has not.
    pub(crate) fn is_sorted(&self) -> bool {
        self.latest < NEVER
    }

    pub(crate) fn record(self) -> Value {
        Value::list(vec![
            Value::from(self.at),
            record::value(self.from),
            Value::from(self.latest),
            Value::from(self.is_deferred),
        ])
    }

    pub(crate) fn read(value: &Value) -> Read<Option<Self>> {
        if !value.is_list() {
            return Ok(None);
        }
        let mut fields = Fields::part(value)?;
        Ok(Some(Self {
            at: fields.float()?,
            from: fields.number()?,
            latest: fields.float()?,
            is_deferred: fields.flag()?,
        }))
    }
}

/// Validates a `timeToLive` option.
pub(crate) fn check_time_to_live(time_to_live: Option<f64>) -> Result<()> {
    match time_to_live {
        Some(ms) if ms.is_nan() || ms < 0.0 => Err(Error::invalid_duration("timeToLive", ms)),
        _ => Ok(()),
    }
}
