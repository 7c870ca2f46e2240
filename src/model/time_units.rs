//! Refuses times that can only be mistakes: an instant in the wrong unit, or an instant and a duration mixed up.
//! `pkg/src/shared/instant.ts` has the same test for the durations that never reach the engine.

use std::ops::Range;

use crate::base::{Error, Instant, Means, Result};

/// September 2001. A clock before this is a test's, whose times may be of any size.
const REAL_TIMES: Instant = 1e12;
const YEAR: f64 = 365.0 * 86_400_000.0;
/// 1970 to early 1973, where epoch seconds and durations land. A smaller number, such as 0, means "long ago".
const SECONDS_OR_DURATION: Range<Instant> = 1e3..1e11;
const MICROSECONDS_PER_MS: f64 = 1e3;

/// Refuses epoch seconds, a duration, and epoch microseconds within twenty years of now. A later time means "never".
pub(crate) fn check_instant(argument: &str, at: Option<Instant>, now: Instant) -> Result<()> {
    let Some(at) = at else { return Ok(()) };
    if now < REAL_TIMES {
        return Ok(());
    }
    let mistake = if SECONDS_OR_DURATION.contains(&at) {
        "long past. It may be in seconds, or a duration"
    } else if (at / MICROSECONDS_PER_MS - now).abs() < 20.0 * YEAR {
        "thousands of years away. It may be in microseconds"
    } else {
        return Ok(());
    };
    let problem = format!("is {at} ms after 1970, which is {mistake}");
    Err(Error::invalid_argument(argument, &problem).by(Means::Instant))
}

/// Refuses a duration that, as an instant, would lie between a year ago and five years from now.
pub(crate) fn check_duration(argument: &str, ms: Option<f64>, now: Instant) -> Result<()> {
    let Some(ms) = ms.filter(|ms| now >= REAL_TIMES && (-YEAR..5.0 * YEAR).contains(&(ms - now))) else {
        return Ok(());
    };
    let problem = format!("is {ms} ms, which is decades. It may be an instant. Give a duration");
    Err(Error::invalid_argument(argument, &problem).by(Means::Duration))
}
