//! A circuit breaker: decides how long to pause after a failure, and when failures have lasted long enough to report.
//!
//! ```text
//!            a failure                the time is over, still failing
//! disarmed ─────────────▶ armed ─────────────────────────────────────▶ triggered
//!     ▲                     │                                             │
//!     └─────────────────────┴─────────────── a success ───────────────────┘
//! ```

use std::cell::{Cell, RefCell};

use crate::base::clock::Instant;
use crate::base::error::Error;

/// The pause after a failure in each state, in milliseconds.
const ARMED: f64 = 1_000.0;
const TRIGGERED: f64 = 10_000.0;

/// The state of a circuit breaker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum BreakerState {
    /// There has been no failure since the last success.
    #[default]
    Disarmed,
    /// Failures have begun, but have not lasted long enough to report.
    Armed,
    /// Failures have lasted long enough, and were reported.
    Triggered,
}

impl BreakerState {
    /// The name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Disarmed => "disarmed",
            Self::Armed => "armed",
            Self::Triggered => "triggered",
        }
    }
}

/// What to do after a failure.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Failing {
    /// Milliseconds to wait.
    pub(crate) pause: f64,
    /// True once for each series of failures.
    pub(crate) should_report: bool,
}

/// Measures how long an operation has been failing.
#[derive(Debug, Default)]
pub(crate) struct CircuitBreaker {
    armed_at: Cell<Option<Instant>>,
    state: Cell<BreakerState>,
    /// The last failure.
    error: RefCell<Option<Error>>,
}

impl CircuitBreaker {
    pub(crate) fn state(&self) -> BreakerState {
        self.state.get()
    }

    pub(crate) fn success(&self) {
        self.armed_at.take();
        self.state.take();
        self.error.take();
    }

    /// Records a failure. `length` is how many milliseconds failures may last before the breaker triggers.
    pub(crate) fn failure(&self, now: Instant, length: f64) -> Failing {
        // If the clock was set back, the measurement restarts.
        let armed_at = self.armed_at.get().filter(|at| *at <= now).unwrap_or(now);
        self.armed_at.set(Some(armed_at));
        let is_over = now - armed_at >= length;
        let should_report = is_over && self.state.get() != BreakerState::Triggered;
        if is_over {
            self.state.set(BreakerState::Triggered);
        } else if self.state.get() == BreakerState::Disarmed {
            self.state.set(BreakerState::Armed);
        }
        let pause = if self.state.get() == BreakerState::Triggered { TRIGGERED } else { ARMED };
        Failing { pause, should_report }
    }

    /// Keeps the error for [`Self::expire`].
    pub(crate) fn keep(&self, error: Error) {
        self.error.replace(Some(error));
    }

    /// When it triggers, if nothing is tried until then.
    pub(crate) fn triggers_at(&self, length: f64) -> Option<Instant> {
        self.armed_at.get().filter(|_| self.state.get() == BreakerState::Armed).map(|at| at + length)
    }

    /// Triggers the breaker if its time is up, and then returns the error to report.
    pub(crate) fn expire(&self, now: Instant, length: f64) -> Option<Error> {
        self.triggers_at(length).filter(|at| *at <= now)?;
        self.state.set(BreakerState::Triggered);
        self.error.borrow().clone()
    }
}

/// The length of a window, in milliseconds.
const WINDOW: f64 = 30_000.0;

/// Counts failures in consecutive windows of 30 s, to report an excess once per window.
#[derive(Debug, Default)]
pub(crate) struct FailureRate {
    /// When the window began, and how many failures it has had.
    window: Cell<(Instant, f64)>,
}

impl FailureRate {
    /// Records a failure. True for the first one that takes the window's average above `max` per second.
    pub(crate) fn failure(&self, now: Instant, max: f64) -> bool {
        let (began, failures) = self.window.get();
        // Windows are consecutive, but restart if the clock was set back.
        let passed = ((now - began) / WINDOW).floor();
        let (began, failures) = match passed {
            _ if failures <= 0.0 || passed < 0.0 => (now, 0.0),
            passed if passed > 0.0 => (began + passed * WINDOW, 0.0),
            _ => (began, failures),
        };
        self.window.set((began, failures + 1.0));
        let bound = max * WINDOW / 1_000.0;
        failures <= bound && failures + 1.0 > bound
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fails(breaker: &CircuitBreaker, now: Instant) -> (f64, bool, &'static str) {
        let Failing { pause, should_report } = breaker.failure(now, 30_000.0);
        (pause, should_report, breaker.state().name())
    }

    #[test]
    fn lasting_failures_trigger_the_breaker_once_and_a_success_disarms_it() {
        let breaker = CircuitBreaker::default();
        assert_eq!(breaker.state().name(), "disarmed");
        assert_eq!(fails(&breaker, 0.0), (1_000.0, false, "armed"));
        assert_eq!(fails(&breaker, 29_999.0), (1_000.0, false, "armed"));
        assert_eq!(fails(&breaker, 30_000.0), (10_000.0, true, "triggered"));
        assert_eq!(fails(&breaker, 90_000.0), (10_000.0, false, "triggered"));
        breaker.success();
        assert_eq!(breaker.state().name(), "disarmed");
        assert_eq!(fails(&breaker, 100_000.0), (1_000.0, false, "armed"));
        breaker.success();
        assert_eq!(fails(&breaker, 200_000.0), (1_000.0, false, "armed"), "the time begins with the first of a series");
        assert_eq!(fails(&breaker, 230_000.0), (10_000.0, true, "triggered"), "another series is told, too");
    }

    #[test]
    fn a_clock_set_back_restarts_the_time_until_the_breaker_triggers() {
        let breaker = CircuitBreaker::default();
        assert_eq!(fails(&breaker, 100_000.0), (1_000.0, false, "armed"));
        assert_eq!(fails(&breaker, 50_000.0), (1_000.0, false, "armed"));
        assert_eq!(fails(&breaker, 79_999.0), (1_000.0, false, "armed"));
        assert_eq!(fails(&breaker, 80_000.0), (10_000.0, true, "triggered"));
        assert_eq!(fails(&breaker, 10_000.0), (10_000.0, false, "triggered"));
    }

    #[test]
    fn an_armed_breaker_triggers_on_time_without_another_failure() {
        let breaker = CircuitBreaker::default();
        assert_eq!(breaker.triggers_at(30_000.0), None);
        breaker.failure(5.0, 30_000.0);
        breaker.keep(Error::closed());
        assert_eq!(breaker.triggers_at(30_000.0), Some(30_005.0));
        assert!(breaker.expire(30_004.0, 30_000.0).is_none());
        assert!(breaker.expire(30_005.0, 30_000.0).is_some());
        assert_eq!(breaker.state().name(), "triggered");
        assert!(breaker.expire(90_000.0, 30_000.0).is_none(), "once");
        breaker.success();
        assert_eq!(breaker.triggers_at(30_000.0), None);
    }

    fn reported(rate: &FailureRate, times: impl IntoIterator<Item = Instant>) -> usize {
        times.into_iter().filter(|now| rate.failure(*now, 1.0)).count()
    }

    #[test]
    fn only_the_31st_failure_in_a_window_is_reported() {
        let rate = FailureRate::default();
        assert_eq!(reported(&rate, (0..30).map(|n| 1_000.0 + f64::from(n))), 0);
        assert_eq!(reported(&rate, [2_000.0]), 1);
        assert_eq!(reported(&rate, (0..100).map(|n| 3_000.0 + f64::from(n))), 0, "once in a window");
        assert_eq!(reported(&rate, (0..31).map(|n| 40_000.0 + f64::from(n))), 1, "another window");
    }

    #[test]
    fn p60_failures_spread_over_two_windows_are_not_reported() {
        let rate = FailureRate::default();
        assert_eq!(reported(&rate, (0..16).map(|n| 29_000.0 + f64::from(n))), 0);
        assert_eq!(reported(&rate, (0..15).map(|n| 60_000.0 + f64::from(n))), 0);
    }

    #[test]
    fn a_clock_set_back_starts_a_new_failure_window() {
        let rate = FailureRate::default();
        assert_eq!(reported(&rate, (0..30).map(|n| 100_000.0 + f64::from(n))), 0);
        assert_eq!(reported(&rate, (0..30).map(f64::from)), 0);
        assert_eq!(reported(&rate, [40.0]), 1);
    }

    #[test]
    fn a_zero_wait_triggers_the_breaker_at_the_first_failure() {
        let breaker = CircuitBreaker::default();
        assert_eq!(breaker.failure(5.0, 0.0), Failing { pause: 10_000.0, should_report: true });
    }
}
