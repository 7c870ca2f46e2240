//! The back-off of a saga, whose destinations are its functions and the origins of their requests.
//!
//! Nothing is held back in its queue, so each call gets its first attempt at once. A run that fails while its destination
//! is down is *parked* instead: it gets a long stored wait, which a cancel or its deadline ends like any other. A probe ends
//! the wait of one parked run. If that succeeds, in whichever context, all of their waits end.

use std::rc::Rc;

use super::{Backoff, Backoffs, EARLY_PROBES, GOLDEN_RATIO, LONGEST_WAIT};
use crate::model::message::count;
use crate::model::record::float;
use crate::rules::resume::Resume;
use crate::runtime::call::Execute;

/// A parked run waits for at most so many of the longest waits: an hour.
const MOST_WAITS: f64 = 60.0;

impl Backoff {
    fn wake_at(&self) -> f64 {
        if self.parked.is_empty() { f64::INFINITY } else { self.health.next_probe.max(self.health.next_wake) }
    }
}

impl Backoffs {
    /// Returns for how many of the longest waits the run is parked. The waits of n runs are spread over n of those, so that
    /// the runs still probe in turn if this context closes.
    pub(crate) fn park(&self, destination: &str, handle: &Rc<str>, is_first_failure: bool, attempt: u64) -> f64 {
        let mut runs = 0.0;
        self.change(destination, &mut |Backoff { parked, .. }| {
            // The others may fail for reasons of their own.
            if is_first_failure {
                parked.push_front(Rc::clone(handle));
            } else {
                parked.push_back(Rc::clone(handle));
            }
            runs = float(count(parked.len()));
        });
        let share = if is_first_failure { 1.0 } else { (float(attempt) * GOLDEN_RATIO).fract() };
        (runs * share).ceil().clamp(1.0, MOST_WAITS)
    }

    /// A parked run has had an attempt.
    pub(crate) fn unpark(&self, handle: &Rc<str>) {
        for Backoff { parked, .. } in self.all.borrow_mut().iter_mut() {
            if let Some(index) = parked.iter().position(|other| other == handle) {
                parked.remove(index);
            }
        }
    }

    /// A function has answered a run. Unless that was parked, this says little about those that are, and only brings their
    /// next probe forward.
    pub(crate) fn answered(&self, destination: &str, was_parked: bool) {
        let now = self.now();
        let mut has_recovered = false;
        self.change(destination, &mut |backoff| {
            has_recovered = was_parked && backoff.next_recovery <= now;
            if has_recovered {
                backoff.next_recovery = now + LONGEST_WAIT;
                backoff.parked.clear();
            }
            if backoff.parked.is_empty() {
                backoff.reset();
            } else if backoff.next_early_probe <= now {
                backoff.next_early_probe = now + EARLY_PROBES;
                (backoff.health.next_probe, backoff.health.next_wake) = (0.0, 0.0);
            }
        });
        if has_recovered && let Some(queue) = self.queue.clone() {
            let broker = Rc::clone(&self.broker);
            // If this fails, they are retried at their own times.
            (self.broker.core.host.spawn)(Box::pin(async move { drop(broker.call(Resume::Parked(queue)).await) }));
        }
    }

    /// In how many milliseconds [`wake_probes`](Self::wake_probes) has work.
    pub(crate) fn wake_in(&self) -> f64 {
        let at = self.all.borrow().iter().map(Backoff::wake_at).fold(f64::INFINITY, f64::min);
        (at - self.now()).ceil().max(0.0)
    }

    /// Ends the wait of one parked run for each destination whose probe is due.
    pub(crate) async fn wake_probes(&self) {
        while let Some((destination, handle)) = self.next_to_wake() {
            // It may have been abandoned, or have gone on in another context. After an error, the next probe tries again.
            if !matches!(self.broker.call(Resume::Conversations(vec![handle])).await, Ok(false)) {
                let later = self.now() + LONGEST_WAIT;
                self.change(&destination, &mut |backoff| backoff.health.next_wake = later);
            }
        }
    }

    fn next_to_wake(&self) -> Option<(Rc<str>, Rc<str>)> {
        let mut all = self.all.borrow_mut();
        let due = all.iter_mut().find(|backoff| !backoff.parked.is_empty() && backoff.wake_at() <= self.now())?;
        Some((Rc::clone(&due.destination), due.parked.remove(0)?))
    }
}
