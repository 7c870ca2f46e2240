//! What a round of a job has done, when the job runs again, and how long it waits after a failure.

use std::rc::Rc;

use super::state::store_poller;
use crate::base::{Error, Instant, doubled};
use crate::runtime::breakers::Operation;
use crate::runtime::core::Core;

/// The first back-off and the longest, in milliseconds.
const FIRST_BACK_OFF: f64 = 1_000.0;
pub(crate) const LONGEST_BACK_OFF: f64 = 60_000.0;

/// Sets `again` to the earlier of itself and `at`.
pub(crate) fn again_at(again: &mut Option<Instant>, at: Instant) {
    *again = Some(again.map_or(at, |again| again.min(at)));
}

/// The back-off after `failures` failures: 1 s, doubling up to 60 s, less up to a quarter of jitter.
pub(crate) fn back_off(core: &Core, failures: u64) -> f64 {
    let jitter = core.host.ids.uuid().as_bytes().last().copied().map_or(0.0, f64::from) / 256.0;
    doubled(FIRST_BACK_OFF, failures, LONGEST_BACK_OFF) * (1.0 - jitter / 4.0)
}

/// Records a failure, and reports it when the breaker says so. Returns the pause before the next attempt.
pub(crate) fn pause(core: &Rc<Core>, operation: Operation, error: &Error) -> f64 {
    let pause = store_poller(core).breakers.failure(core, operation, error);
    // `watch_breakers` has a new deadline.
    store_poller(core).wake.notify();
    pause
}

/// What a round has done.
#[derive(Debug, Default)]
pub(crate) struct Round {
    pub(crate) moved: u64,
    /// When the job should run again.
    pub(crate) again: Option<Instant>,
    pub(crate) problem: Option<Error>,
}
