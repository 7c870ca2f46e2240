//! Refuses an instant that is given as a duration, and another unit or a duration that are given as an instant.
//! `pkg/src/util/instant.ts` has the same test for the durations that never reach the engine.

use crate::base::{Error, Instant, Result};

/// September 2001. A clock before this is a test's, whose times may be of any size.
const REAL_TIMES: Instant = 1e12;
const YEAR: f64 = 365.0 * 86_400_000.0;

/// Refuses a time from 1970 to early 1973, and one that as microseconds lies within twenty years of now. Smaller
/// numbers, such as 0, are a usual way to say "long ago", and larger ones to say "never".
pub(crate) fn check_instant(argument: &str, at: Option<Instant>, now: Instant) -> Result<()> {
    let Some(at) = at.filter(|_| now >= REAL_TIMES) else { return Ok(()) };
    let mistake = if (1e3..1e11).contains(&at) {
        "long past. Give epoch milliseconds, not seconds or a duration"
    } else if (at / 1e3 - now).abs() < 20.0 * YEAR {
        "thousands of years away. Give epoch milliseconds, not microseconds"
    } else {
        return Ok(());
    };
    let problem = format!("is {at} ms after 1970, which is {mistake}");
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
