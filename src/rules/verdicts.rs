//! A verdict for each message of a batch: one commit finishes some of them, and counts the failures of others.
//!
//! Rows leave an endpoint in order, so no row behind a failed one is done. That also holds if the failed row moves to the
//! error queue: the handler can't know that, and has skipped them. An unordered row holds up no other.

use std::cell::RefCell;
use std::rc::Rc;

use uuid::Uuid;

use crate::base::{Body, CollectVec, Decoded, EndpointId};
use crate::context::Context;
use crate::model::{FailureKind, Finally, Next, Recovered};
use crate::rules::consume::Consume;
use crate::rules::finish::Results;
use crate::rules::poison::{self, Attempt};
use crate::rules::recoverability::Recover;
use crate::rules::removal::Marks;
use crate::rules::run_reader::read_id;
use crate::rules::{finish, replaced};
use crate::work::{Needs, ReadSet, ReserveShare, Stores, Verb, VerbResult, Work, for_all, pass_over};

/// One message of a batch.
#[derive(Clone, Debug)]
pub(crate) struct Item {
    pub(crate) id: Uuid,
    pub(crate) row: Consume,
    pub(crate) failure: Option<Rc<Recover>>,
    /// If so, the commit assumes that none of its verbs is for this message.
    pub(crate) is_failed_or_skipped: bool,
}

impl Item {
    /// Whether a later row has to wait if this one fails.
    pub(crate) fn holds_up(&self, later: &Consume) -> bool {
        self.is_ordered() && self.row.side == later.side
    }

    /// A DialogTimer, which has no entry in `ids`, can't leave its lane.
    fn is_ordered(&self) -> bool {
        !self.row.is_unordered || self.row.ids.is_empty()
    }
}

/// Ends a batch of which some messages have failed.
pub(crate) struct Verdicts {
    pub(crate) results: Results,
    pub(crate) items: Vec<Item>,
    /// The endpoints on which the transaction began attempts.
    pub(crate) attempts: Vec<EndpointId>,
    pub(crate) marks: Marks,
    /// The output of `run`: the next step for each failure that it has counted.
    pub(crate) counted: Rc<RefCell<Vec<Recovered>>>,
}

impl Verb for Verdicts {
    type Output = ();

    fn needs(&self) -> Needs {
        let may_switch_off = self.failures().any(|one| one.policy.finally == Finally::Rollback);
        Needs {
            stores: Stores::plain_if(!may_switch_off && self.timer_sides().is_empty()),
            bytes: 0.0,
            reserve: ReserveShare::Whole,
        }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let results = &*self.results.borrow();
        self.counted.take();
        // One read phase for all failed rows, instead of one for each.
        for_all(self.failures(), &mut |failed| pass_over(read_id(work, failed.id, failed.row), &mut None).map(drop))?;
        for side in &self.attempts {
            poison::count(work, *side, Attempt::Withdrawn)?;
        }
        self.marks.clear(work)?;
        for items in self.items.chunk_by(|one, other| one.row.side == other.row.side) {
            self.end_in_order(work, items, results)?;
        }
        Ok(())
    }

    fn prefetch(&self, context: &Context, reads: &mut ReadSet) {
        for item in &self.items {
            reads.want_endpoint(context, item.row.side);
        }
    }

    fn timer_sides(&self) -> Vec<EndpointId> {
        self.items.iter().filter_map(|item| item.row.timer_side()).collect_vec()
    }
}

impl Verdicts {
    pub(crate) fn failures(&self) -> impl Iterator<Item = &Recover> {
        self.items.iter().filter_map(|item| item.failure.as_deref())
    }

    /// Whether a row stays that the handler may have handled. `further`: what the transaction received after the batch.
    pub(crate) fn may_repeat_handled_row(&self, further: &[&Consume]) -> bool {
        self.items.iter().enumerate().filter(|(_, item)| item.is_failed_or_skipped).any(|(index, item)| {
            self.items.get(index + 1).is_some_and(|next| !next.is_failed_or_skipped && item.holds_up(&next.row))
                || further.iter().any(|rows| item.holds_up(rows))
        })
    }

    /// Whether the handler wants a message of this conversation retried.
    pub(crate) fn has_retry_in(&self, handle: &str) -> bool {
        let side = Decoded::parse(handle).map(|decoded| decoded.side);
        self.failures().any(|failed| Some(failed.id) == side && failed.failure.kind != FailureKind::Unrecoverable)
    }

    /// `items` are those of one endpoint.
    fn end_in_order(&self, work: &mut Work<'_>, items: &[Item], results: &[(Uuid, Body)]) -> VerbResult<()> {
        let mut held_up = None;
        for item in items {
            match &item.failure {
                None if held_up.is_some() => break,
                None => finish::received(work, &item.row, results)?,
                Some(failure) => {
                    item.row.unchanged(work)?;
                    let recovered = failure.count_in_commit(work, !item.is_ordered())?;
                    let has_left = recovered.next == Next::ErrorQueue;
                    self.counted.borrow_mut().push(recovered);
                    held_up = held_up.or(item.is_ordered().then_some(item.row.side));
                    // Only an endpoint's first row can have a failure counted.
                    if held_up.is_some() && !has_left {
                        break;
                    }
                }
            }
        }
        replaced::end_unmarked(work, held_up.as_slice())
    }
}
