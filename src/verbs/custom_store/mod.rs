//! What is done in the broker's database for a store of the application's own: a verb each.

pub(crate) mod change;
pub(crate) mod claim;
pub(crate) mod dispatch;
pub(crate) mod stored;

use crate::rules::delayed::tombstones::Removed;
use crate::verbs::custom_store::change::{Recall, Settle, Withdraw, Withdrawn};
use crate::verbs::custom_store::claim::{Claim, Claimed};
use crate::verbs::custom_store::dispatch::{Arrive, Arrived, Incoming};
use crate::verbs::custom_store::stored::{NotStored, Stored};
use crate::work::Work;
use crate::work::interrupt::Outcome;

/// What is done in the broker's database for a store of the application's own.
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

/// What came of it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Came {
    Nothing,
    Claimed(Option<Claimed>),
    Arrived(Arrived),
    Withdrawn(Withdrawn),
    Was(bool),
}

impl Step {
    /// About how many bytes it stores.
    pub(crate) fn size(&self) -> f64 {
        match self {
            Self::Arrive(Arrive { incoming: Incoming::Message(delayed), .. }) => delayed.body.size,
            Self::Arrive(Arrive { incoming: Incoming::Unreadable { raw, .. }, .. }) => raw.size,
            Self::Recall(recall) => recall.message.body.size,
            _ => 0.0,
        }
    }

    pub(crate) fn run(&self, work: &mut Work<'_>) -> Outcome<Came> {
        match self {
            Self::Claim(claim) => claim.run(work).map(Came::Claimed),
            Self::Stored(stored) => stored.run(work).map(|()| Came::Nothing),
            Self::NotStored(failed) => failed.run(work).map(|()| Came::Nothing),
            Self::Removed(removed) => removed.run(work).map(|()| Came::Nothing),
            Self::Arrive(arrive) => arrive.run(work).map(Came::Arrived),
            Self::Withdraw(withdraw) => withdraw.run(work).map(Came::Withdrawn),
            Self::Settle(settle) => settle.run(work).map(Came::Was),
            Self::Recall(recall) => recall.run(work).map(Came::Was),
        }
    }
}
