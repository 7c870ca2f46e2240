//! The database steps of transmission: `pick` chooses the messages for a transport, `settle` stores its results, and
//! `reset_backoff` ends the waits that `backoff` computes. This folder must not await or call a transport.
//!
//! Like `rules::resume` for handlers, `reset_backoff` also applies to attempts that are running.

pub(crate) mod backoff;
pub(crate) mod pick;
pub(crate) mod reset_backoff;
pub(crate) mod settle;

use crate::store::Key;
use crate::verbs::transmit::pick::{Pick, Picked};
use crate::verbs::transmit::reset_backoff::ResetBackoff;
use crate::verbs::transmit::settle::Settle;
use crate::work::{VerbResult, Work};

/// One database step of transmission.
#[derive(Debug)]
pub(crate) enum Step {
    Pick(Pick),
    Settle(Settle),
    ResetBackoff(ResetBackoff),
}

#[derive(Clone, Debug)]
pub(crate) enum StepResult {
    Picked(Picked),
    /// How many messages were acknowledged or accepted.
    Sent(u64),
    /// Where the next page begins.
    BackoffReset(Option<Key>),
}

impl Step {
    /// Roughly how many bytes it stores.
    pub(crate) fn size(&self) -> f64 {
        match self {
            Self::Settle(settle) => settle.size(),
            _ => 0.0,
        }
    }

    pub(crate) fn run(&self, work: &mut Work<'_>) -> VerbResult<StepResult> {
        match self {
            Self::Pick(pick) => pick.run(work).map(StepResult::Picked),
            Self::Settle(settle) => settle.run(work).map(StepResult::Sent),
            Self::ResetBackoff(reset_backoffs) => reset_backoffs.run(work).map(StepResult::BackoffReset),
        }
    }
}
