//! Repairs the record that a `StorageCorrupt` error names, in a commit of its own, so that the call can run again.

use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;

use crate::base::{Error, Result};
use crate::rules::repair::{RecordAddress, RepairOutcome, place_of};
use crate::runtime::core::Core;
use crate::verbs::{Answer, Verb};
use crate::work::{Purpose, VerbResult};

impl Core {
    /// Returns whether the call should run again: not if the record cannot be repaired, or is `last`, the one repaired
    /// before.
    pub(crate) fn repair<'a>(
        self: &'a Rc<Self>,
        error: &Error,
        last: &'a mut Option<RecordAddress>,
    ) -> LocalBoxFuture<'a, Result<bool>> {
        let place = place_of(error).filter(|place| last.as_ref() != Some(place));
        let is_to_repeat = error.is_to_repeat();
        // Boxed, so that the many futures that may await it stay small.
        async move {
            if is_to_repeat {
                if let Some(last) = self.repair_lost() {
                    // What could not be repaired fails the call when it runs again.
                    let _ = last.await;
                }
                self.forget_uncommitted();
                return Ok(true);
            }
            let Some(place) = place else { return Ok(false) };
            *last = Some(place.clone());
            let (mut met, mut next) = (vec![place.clone()], place.clone());
            loop {
                let verb = Rc::new(Verb::Repair(next.clone()));
                let answer = self.commit(verb, Purpose::Commit, 0, None, None).await.map_err(Error::from);
                // Bodies that the failed call handed out must be read again.
                self.forget_uncommitted();
                match answer {
                    Ok(Answer::RepairOutcome(RepairOutcome::Partly)) => {}
                    Ok(Answer::RepairOutcome(RepairOutcome::Yes)) if next != place => next = place.clone(),
                    Ok(answer) => return Ok(matches!(answer, Answer::RepairOutcome(RepairOutcome::Yes))),
                    // The repair met another corrupt record. Repair that first, once.
                    Err(error) => match place_of(&error).filter(|other| !met.contains(other)) {
                        Some(other) => {
                            met.push(other.clone());
                            next = other;
                        }
                        None => return Err(error),
                    },
                }
            }
        }
        .boxed_local()
    }

    /// Queues the repair of the values that the store has found lost, and returns the last of these commits.
    fn repair_lost(self: &Rc<Self>) -> Option<impl Future<Output = VerbResult<Answer>> + use<>> {
        let mut last = None;
        for place in self.host.store.take_lost() {
            last = Some(self.commit(Rc::new(Verb::Repair(place)), Purpose::Commit, 0, None, None));
        }
        last
    }

    /// Repairs in the background a record that a verb skipped, and those that the store has found lost.
    pub(crate) fn repair_skipped(self: &Rc<Self>) {
        drop(self.repair_lost());
        if let Some(place) = self.passed_over.take().as_ref().and_then(place_of) {
            drop(self.commit(Rc::new(Verb::Repair(place)), Purpose::Commit, 0, None, None));
        }
    }
}
