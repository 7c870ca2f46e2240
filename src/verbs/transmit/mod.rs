//! What is done in the database for transmission, a verb each.

pub(crate) mod backoff;
pub(crate) mod pick;
pub(crate) mod reset_backoff;
pub(crate) mod settle;

use crate::store::Key;
use crate::verbs::transmit::pick::{Pick, Picked};
use crate::verbs::transmit::reset_backoff::ResetBackoff;
use crate::verbs::transmit::settle::Settle;
use crate::work::{Outcome, UnitOfWork};

/// What is done in the database for transmission.
#[derive(Debug)]
pub(crate) enum Step {
    Pick(Pick),
    Settle(Settle),
    ResetBackoff(ResetBackoff),
}

/// What came of it.
#[derive(Clone, Debug)]
pub(crate) enum StepResult {
    Picked(Picked),
    /// So many messages have left, or were accepted.
    Sent(u64),
    /// Where the next page begins.
    BackoffReset(Option<Key>),
}

impl Step {
    /// About how many bytes it stores.
    pub(crate) fn size(&self) -> f64 {
        match self {
            Self::Settle(settle) => settle.size(),
            _ => 0.0,
        }
    }

    pub(crate) fn run(&self, work: &mut UnitOfWork<'_>) -> Outcome<StepResult> {
        match self {
            Self::Pick(pick) => pick.run(work).map(StepResult::Picked),
            Self::Settle(settle) => settle.run(work).map(StepResult::Sent),
            Self::ResetBackoff(reset_backoffs) => reset_backoffs.run(work).map(StepResult::BackoffReset),
        }
    }
}
