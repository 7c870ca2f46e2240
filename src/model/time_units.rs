//! Refuses an instant that is given as a duration, and seconds or a duration that are given as an instant.
//! `pkg/src/util/instant.ts` has the same test for the durations that never reach the engine.

use crate::base::{Error, Instant, Result};

/// September 2001. A clock before this is a test's, whose times may be of any size.
const REAL_TIMES: Instant = 1e12;
const YEAR: f64 = 365.0 * 86_400_000.0;

/// Refuses a time from 1970 to early 1973. Smaller numbers, such as 0, are a usual way to say "long ago".
pub(crate) fn check_instant(argument: &str, at: Option<Instant>, now: Instant) -> Result<()> {
    let Some(at) = at.filter(|at| now >= REAL_TIMES && (1e3..1e11).contains(at)) else { return Ok(()) };
    let problem =
        format!("is {at} ms after 1970, which is long past. Give epoch milliseconds, not seconds or a duration");
    Err(Error::invalid_argument(argument, &problem))
}

/// Refuses a duration that, as an instant, would lie between a year ago and five years from now.
pub(crate) fn check_duration(argument: &str, ms: Option<f64>, now: Instant) -> Result<()> {
    let Some(ms) = ms.filter(|ms| now >= REAL_TIMES && (-YEAR..5.0 * YEAR).contains(&(ms - now))) else {
        return Ok(());
    };
    let problem = format!("is {ms} ms, which is decades. Give a duration in milliseconds, not an instant");
    Err(Error::invalid_argument(argument, &problem))
}
