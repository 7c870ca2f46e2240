//! The database steps for a custom delayed message store. That store takes no part in the broker's storage transactions, so
//! each step is one commit before or after a call to it, and either may be lost. This folder must not await or call the store.

pub(crate) mod change;
pub(crate) mod claim;
pub(crate) mod dispatch;
pub(crate) mod stored;

use crate::rules::delayed::tombstones::Removed;
use crate::verbs::custom_store::change::{Recall, Settle, Withdraw, Withdrawn};
use crate::verbs::custom_store::claim::{Claim, Claimed};
use crate::verbs::custom_store::dispatch::{Arrive, Arrived, Incoming};
use crate::verbs::custom_store::stored::{NotStored, Stored};
use crate::work::{VerbResult, Work};

/// One database step for a custom store.
#[derive(Debug)]
pub(crate) enum Step {
    Claim(Claim),
    Stored(Stored),
    NotStored(NotStored),
    Removed(Removed),
    Arrive(Arrive),
    Withdraw(Withdraw),
    Settle(Settle),
    Recall(Recall),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum StepResult {
    Nothing,
    Claimed(Option<Claimed>),
    Arrived(Arrived),
    Withdrawn(Withdrawn),
    Was(bool),
}

impl Step {
    /// Roughly how many bytes it stores.
    pub(crate) fn size(&self) -> f64 {
        match self {
            Self::Arrive(Arrive { incoming: Incoming::Message(delayed), .. }) => delayed.body.size,
            Self::Arrive(Arrive { incoming: Incoming::Unreadable { raw, .. }, .. }) => raw.size,
            Self::Recall(recall) => recall.message.body.size,
            _ => 0.0,
        }
    }

    pub(crate) fn run(&self, work: &mut Work<'_>) -> VerbResult<StepResult> {
        match self {
            Self::Claim(claim) => claim.run(work).map(StepResult::Claimed),
            Self::Stored(stored) => stored.run(work).map(|()| StepResult::Nothing),
            Self::NotStored(failed) => failed.run(work).map(|()| StepResult::Nothing),
            Self::Removed(removed) => removed.run(work).map(|()| StepResult::Nothing),
            Self::Arrive(arrive) => arrive.run(work).map(StepResult::Arrived),
            Self::Withdraw(withdraw) => withdraw.run(work).map(StepResult::Withdrawn),
            Self::Settle(settle) => settle.run(work).map(StepResult::Was),
            Self::Recall(recall) => recall.run(work).map(StepResult::Was),
        }
    }
}
