//! A transaction that follows another of the same reader. Its first receive joins the group commit, behind that one's commit.

use std::cell::Cell;
use std::rc::Rc;

use super::Transaction;
use crate::base::{EndpointId, Error, Instant, Result};
use crate::model::Rows;
use crate::rules::poison::Attempt;
use crate::runtime::batch::Cancelled;
use crate::runtime::call::{Execute, calling};
use crate::runtime::skipper::Skipper;
use crate::verbs::ReceiveOptions;
use crate::verbs::receive::{Receive, Received};
use crate::verbs::receive_next::ReceiveNext;
use crate::work::{Interrupt, Purpose, Ran, Verb, VerbResult};

impl Transaction {
    /// The `RECEIVE` of a reader that goes from one transaction to the next, as `activate` does. It shares the storage
    /// transaction of the commit of `previous`, so poll the two together: `join(previous.commit(), next.receive_after(…))`.
    ///
    /// It must be this transaction's first call. It does not wait, and returns nothing unless that commit succeeds. After an
    /// empty result, roll back and use a plain receive, which may still find messages.
    ///
    /// # Errors
    /// As a receive with `activated`.
    pub async fn receive_after(self: &Rc<Self>, previous: &Self, queue: &str, top: Option<f64>) -> Result<Vec<Rows>> {
        let options =
            ReceiveOptions { top, activated: true, skipper: self.attempts.skipper.get(), ..ReceiveOptions::default() };
        options.check()?;
        self.check_same_database(previous, "previous")?;
        if self.is_open() && self.state.borrow().as_ref().is_none_or(|state| !state.done.is_empty()) {
            return Err(Error::invalid_argument("previous", "can be followed only by a transaction's first call"));
        }
        if self.core.is_yielding(queue) {
            return self.check_open().map(|()| Vec::new());
        }
        let (after, reader) = (Cell::new(Some(previous.number)), self.attempts.reader.get());
        let continues_lane = previous.amendments.continues_lane.get();
        let receive = Receive { attach: self.amendments.attach.get(), ..Receive::new(queue, options) };
        let next = ReceiveNext { receive, after, reader, continues_lane };
        let this = Rc::clone(self);
        let began = self.core.host.pulse.clock.now();
        let received = calling::<Received>(self.execute(Rc::new(next), Some(Rc::new(move || !this.is_open())))).await;
        self.begin_handling();
        previous.note_handled(queue, began, received.as_ref().is_ok_and(|received| !received.rows.is_empty()));
        Ok(received?.rows)
    }

    /// Its commit, which `began` then, is over. `has_next`: it has brought the reader more messages.
    pub(super) fn note_handled(&self, queue: &str, began: Instant, has_next: bool) {
        if let Some(since) = self.handling_since.get() {
            self.core.note_handled(queue, began - since, self.core.host.pulse.clock.now() - began, has_next);
        }
    }

    /// Its handler is called now. The time since the receive was the activation's own, so it does not make the handler slow.
    pub(crate) fn begin_handling(&self) {
        self.handling_since.set(Some(self.core.host.pulse.clock.now()));
    }

    pub(super) async fn attempt_next(
        &self,
        verb: &Rc<dyn Verb>,
        next: &ReceiveNext,
        call: u64,
        cancelled: Option<Cancelled>,
    ) -> VerbResult<Ran> {
        let result = self.core.commit(Rc::clone(verb), Purpose::Successor(self.number), call, cancelled, None).await;
        match result.as_ref().map(|ran| ran.output.downcast_ref()) {
            Ok(Some(received)) => {
                self.note_successor(&next.receive.queue, received);
                if !self.is_open() {
                    self.put_back();
                }
            }
            // It gets this far only behind a successful commit, so it may run again by itself.
            Err(Interrupt::NeedsLock(_) | Interrupt::Expired(_)) => next.after.set(None),
            _ => {}
        }
        result
    }

    /// The previous commit has stored the start of its attempt.
    pub(super) fn note_successor(&self, queue: &str, Received { rows, consumes }: &Received) {
        let queue = self.core.catalog().queues.get(queue).map_or(0, |queue| queue.number);
        self.attempts.begun_next(queue, consumes);
        let is_first = |rows: &Rows| rows.history.as_ref().is_none_or(|past| past.sent == 0);
        self.is_first_attempt.set(rows.first().is_some_and(is_first));
    }

    /// Rolls back what [`Self::receive_after`] has received and no handler has seen, so that the next attempt does not
    /// count as a repetition.
    pub fn put_back(&self) {
        let attempt = if self.is_first_attempt.get() { Attempt::Unused } else { Attempt::Withdrawn };
        self.attempts.assessment.borrow_mut().applied = Some(0);
        self.attempts.withdraw(&self.core, attempt);
        self.rollback();
    }

    /// Makes its receives pass over what a reader has skipped.
    pub(crate) fn heed(&self, skipper: &Skipper) {
        self.attempts.skipper.set(skipper.number);
    }

    /// The number by which it marks rows as in flight.
    pub(crate) fn mark(&self) -> u64 {
        self.attempts.reader.get()
    }

    /// Ends an attempt that no handler has seen, because an endpoint has a message for another release. It keeps its
    /// groups until the marks are gone, or the next reader would take them for those of a tab that has crashed.
    pub(crate) async fn give_back(&self, skipped: EndpointId) {
        self.attempts.assessment.borrow_mut().applied = Some(0);
        self.attempts.skipped.set(Some(skipped));
        self.withdraw().await;
    }
}
