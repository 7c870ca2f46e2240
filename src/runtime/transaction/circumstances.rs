//! What happens around a transaction while its attempt runs, and changes the meaning of a failure.

use std::rc::Rc;

use super::Transaction;
use crate::model::RowAddress;
use crate::rules::resume::MissedResume;
use crate::runtime::core::Core;

/// It exists from a transaction's first receive on.
pub(super) struct Circumstances {
    queue: Rc<str>,
    past_navigations: u64,
    pub(super) resume: Rc<MissedResume>,
}

impl Transaction {
    /// Reports how far the work on its messages has come, in any unit. If that is further than any earlier attempt came,
    /// the attempts that never ended no longer count toward the limit for poison messages.
    pub fn progress(&self, amount: f64) {
        self.attempts.progress(&self.core, amount);
        self.amendments.progressed.notify();
    }

    /// It has received messages from `queue`.
    pub(super) fn begin_attempt(&self, queue: &Rc<str>) {
        let queue = Rc::clone(queue);
        let past_navigations = self.core.leaving.past_navigations();
        self.circumstances.get_or_init(|| Circumstances { queue, past_navigations, resume: Rc::default() });
    }

    /// Whether a receive would begin an attempt in a queue that this page leaves alone after an excuse.
    pub(super) fn must_wait(&self, queue: &Rc<str>) -> bool {
        self.circumstances.get().is_none() && self.core.leaving.is_paused(queue)
    }

    /// See [`Core::excuse`].
    pub(super) fn excuse(&self, row: RowAddress) -> bool {
        self.circumstances.get().is_some_and(|during| self.core.excuse(&during.queue, row, during.past_navigations))
    }
}

impl Core {
    /// Some context has resumed. The attempts that are running here have no wait yet, so they skip their next one.
    pub(crate) fn resume_running(&self, failed_in: &[Rc<str>]) {
        for transaction in self.transactions() {
            if let Some(circumstances) = transaction.circumstances.get() {
                circumstances.resume.note(failed_in);
            }
        }
    }
}
