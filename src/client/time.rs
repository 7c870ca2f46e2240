//! Converts between `std::time` and the engine's milliseconds.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use num_traits::ToPrimitive;

use crate::base::Instant;

/// Rounds up, so that nothing is due early. What a JavaScript number can't hold, such as `Duration::MAX`, is infinite.
pub(super) fn millis(duration: Duration) -> f64 {
    let millis = duration.as_nanos().div_ceil(1_000_000);
    millis.to_f64().filter(|_| millis < 1 << 53).unwrap_or(f64::INFINITY)
}

pub(super) fn instant(time: SystemTime) -> Instant {
    time.duration_since(UNIX_EPOCH).map_or(0.0, millis)
}

pub(super) fn system_time(instant: Instant) -> SystemTime {
    // The end of the year 9999, which every platform can represent.
    const LATEST: Instant = 253_402_300_799_999.0;
    UNIX_EPOCH + Duration::from_millis(instant.min(LATEST).to_u64().unwrap_or(0))
}
