//! Time, injected: the rules never read a clock or start a timer by themselves.

use std::fmt;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;

/// Milliseconds since 1970, UTC.
pub type Instant = f64;

/// Where the time comes from.
pub trait Clock {
    /// The present, in milliseconds since 1970.
    fn now(&self) -> Instant;

    /// Milliseconds on a clock that can't be set, if there is one. Without it, a delay starts over when this clock is
    /// set back to before its start.
    fn monotonic(&self) -> Option<f64> {
        None
    }

    /// By how many milliseconds the local time is ahead of UTC at an instant.
    fn utc_offset(&self, _at: Instant) -> f64 {
        0.0
    }
}

/// A source of timeouts.
pub trait Timer {
    /// Resolves after `ms` milliseconds, which may be any length. Dropping the future cancels the timer.
    fn sleep(&self, ms: f64) -> LocalBoxFuture<'static, ()>;

    /// [`sleep`](Self::sleep) for the time limit of a handler. A test clock goes on to it, although the handler has not ended.
    fn limit(&self, ms: f64) -> LocalBoxFuture<'static, ()> {
        self.sleep(ms)
    }
}

/// Real time, independent of the clock that the application supplies. Used for heartbeats, leases and time limits.
#[derive(Clone)]
pub struct RealTime {
    /// The time of the machine.
    pub clock: Rc<dyn Clock>,
    /// A timer that runs in real time.
    pub timer: Rc<dyn Timer>,
}

impl fmt::Debug for RealTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RealTime")
    }
}

/// How many milliseconds the clocks of two contexts on one machine may differ, because browsers blur them.
pub(crate) const BLUR: f64 = 1_000.0;
