//! What happens around a transaction while its attempt runs, and changes the meaning of a failure.

use std::rc::Rc;

use super::Transaction;
use crate::model::RowAddress;
use crate::rules::resume::MissedResume;
use crate::runtime::core::Core;
use crate::verbs::Verb;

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
        self.step.progressed.notify();
    }

    /// `verb` has received messages.
    pub(super) fn begin_attempt(&self, verb: &Verb) {
        let Some(queue) = received_queue(verb).cloned() else { return };
        let past_navigations = self.core.leaving.past_navigations();
        self.circumstances.get_or_init(|| Circumstances { queue, past_navigations, resume: Rc::default() });
    }

    /// Whether `verb` would begin an attempt in a queue that this page leaves alone after an excuse.
    pub(super) fn must_wait(&self, verb: &Verb) -> bool {
        self.circumstances.get().is_none()
            && received_queue(verb).is_some_and(|queue| self.core.leaving.is_paused(queue))
    }

    /// See [`Core::excuse`].
    pub(super) fn excuse(&self, row: RowAddress) -> bool {
        self.circumstances.get().is_some_and(|during| self.core.excuse(&during.queue, row, during.past_navigations))
    }
}

fn received_queue(verb: &Verb) -> Option<&Rc<str>> {
    match verb {
        Verb::Receive(queue, ..) => Some(queue),
        Verb::ReceiveNext(next) => Some(&next.queue),
        _ => None,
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
