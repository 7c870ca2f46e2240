//! What happens around a transaction while its attempt runs, and changes the meaning of a failure.

use std::rc::Rc;

use super::Transaction;
use crate::rules::resume::MissedResume;
use crate::runtime::core::Core;

/// It exists from a transaction's first receive on.
pub(super) struct Circumstances {
    pub(super) resume: Rc<MissedResume>,
}

impl Transaction {
    pub(super) fn begin_attempt(&self) {
        self.circumstances.get_or_init(|| Circumstances { resume: Rc::default() });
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
