//! Repairs the record that a `StorageCorrupt` error names, in a commit of its own, so that the call can run again.

use std::any::Any;
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;

use crate::base::{Error, Result};
use crate::rules::repair::{RecordAddress, Repair, RepairOutcome, place_of};
use crate::runtime::call::Calling;
use crate::runtime::core::Core;
use crate::work::Verb;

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
                let outcome = self.commit_own(Repair(next.clone())).await;
                // Bodies that the failed call handed out must be read again.
                self.forget_uncommitted();
                match outcome {
                    Ok(RepairOutcome::Partly) => {}
                    Ok(RepairOutcome::Yes) if next != place => next = place.clone(),
                    Ok(outcome) => return Ok(matches!(outcome, RepairOutcome::Yes)),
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

    /// Commits a verb of the context's own. If it meets a corrupt record, repairs that and tries again.
    pub(crate) fn commit_repaired(
        self: &Rc<Self>,
        verb: Rc<dyn Verb>,
    ) -> LocalBoxFuture<'static, Result<Box<dyn Any>>> {
        let core = Rc::clone(self);
        // Issued now: verbs that are issued together share a storage transaction.
        let mut attempt = core.commit_erased(Rc::clone(&verb));
        Box::pin(async move {
            let mut repaired = None;
            loop {
                match attempt.await {
                    Err(error) if core.repair(&error, &mut repaired).await? => {}
                    result => return result,
                }
                attempt = core.commit_erased(Rc::clone(&verb));
            }
        })
    }

    /// Queues the repair of the values that the store has found lost, and returns the last of these commits.
    fn repair_lost(self: &Rc<Self>) -> Option<Calling<'static, RepairOutcome>> {
        let mut last = None;
        for place in self.host.store.take_lost() {
            last = Some(self.commit_own(Repair(place)));
        }
        last
    }

    /// Repairs in the background a record that a verb skipped, and those that the store has found lost.
    pub(crate) fn repair_skipped(self: &Rc<Self>) {
        drop(self.repair_lost());
        if let Some(place) = self.passed_over.take().as_ref().and_then(place_of) {
            drop(self.commit_own(Repair(place)));
        }
    }
}
