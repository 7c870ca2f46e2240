//! The three circuit breakers of delayed delivery. The broker's database has one set, and a custom store has another, so
//! that the success of one does not hide the failures of the other.

use std::rc::Rc;

use crate::base::{CircuitBreaker, Error, Instant};
use crate::runtime::core::Core;

/// What a breaker watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Store,
    Fetch,
    Dispatch,
}

impl Operation {
    pub(crate) const ALL: [Self; 3] = [Self::Store, Self::Fetch, Self::Dispatch];

    /// The `source` of its critical error.
    fn name(self) -> &'static str {
        match self {
            Self::Store => "store",
            Self::Fetch => "fetch",
            Self::Dispatch => "dispatch",
        }
    }

    fn time_to_trigger(self, core: &Core) -> f64 {
        let settings = &core.host.delayed;
        match self {
            Self::Store => settings.store_breaker,
            Self::Fetch => settings.fetch_breaker,
            Self::Dispatch => settings.dispatch_breaker,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Breakers {
    pub(crate) store: CircuitBreaker,
    pub(crate) fetch: CircuitBreaker,
    pub(crate) dispatch: CircuitBreaker,
}

impl Breakers {
    pub(crate) fn of(&self, operation: Operation) -> &CircuitBreaker {
        match operation {
            Operation::Store => &self.store,
            Operation::Fetch => &self.fetch,
            Operation::Dispatch => &self.dispatch,
        }
    }

    /// Records a failure, and reports it if that triggers the breaker. Returns the pause before the next attempt.
    pub(crate) fn failure(&self, core: &Rc<Core>, operation: Operation, error: &Error) -> f64 {
        let breaker = self.of(operation);
        let failing = breaker.failure(core.host.clock.now(), operation.time_to_trigger(core));
        breaker.keep(error.clone());
        if failing.should_report && core.is_open() {
            core.warn(operation.name(), error.into());
        }
        failing.pause
    }

    /// Reports the last failure if the breaker's time is up. Returns when that will be, while the breaker is armed.
    pub(crate) fn trigger_if_due(&self, core: &Rc<Core>, operation: Operation) -> Option<Instant> {
        let breaker = self.of(operation);
        let time = operation.time_to_trigger(core);
        if let Some(error) = breaker.expire(core.host.clock.now(), time) {
            core.warn(operation.name(), (&error).into());
        }
        breaker.triggers_at(time)
    }
}
