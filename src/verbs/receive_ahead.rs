//! The RECEIVE with which a reader of quick handlers goes on after a commit: the next messages of many lanes, each for
//! a call of its own. Like `receive_next.rs`, it consumes nothing, and stores the start of each attempt.
//!
//! It takes only what the reader would have got next in any case, so it stops before the first lane that a message left
//! behind would precede. It also stops before a lane with a past or with dependents, which an ordinary RECEIVE deals with.

use std::cell::Cell;
use std::cmp::Reverse;

use futures_channel::oneshot;
use num_traits::ToPrimitive;

use crate::base::Map;
use crate::model::message::ABOVE_ALL_ROWS;
use crate::model::{AttemptCounts, Conversation, EndpointRecord, Owner, QueueDefinition, ReadyEntry};
use crate::rules::consume::Consume;
use crate::rules::message_reader::{Allowance, first_order, read_rows};
use crate::rules::poison::{self, Attempt};
use crate::rules::reading_order::Reader;
use crate::rules::receive_order::ReceiveOrder;
use crate::rules::run_reader::cache_runs;
use crate::rules::{removal, skips};
use crate::verbs::receive::{Receive, Received, find_queue};
use crate::work::{Interrupt, Needs, ReserveShare, Stores, Verb, VerbResult, Work};

pub(crate) struct ReceiveAhead {
    pub(crate) receive: Receive,
    /// The transaction whose commit must succeed first.
    pub(crate) after: u64,
    /// The most lanes.
    pub(crate) most: usize,
    /// The number under which the lanes' groups are locked in this context.
    pub(crate) holder: u64,
    /// The reader's number, which is stored with each message in flight.
    pub(crate) reader: u64,
    /// The next storage transaction waits for this, so that the commits of all these messages share it.
    pub(crate) handled: Cell<Option<oneshot::Receiver<()>>>,
}

/// Sorts in receive order.
type Rank = (Reverse<u32>, u64);

impl Verb for ReceiveAhead {
    type Output = Vec<Received>;

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<Vec<Received>> {
        let options = &self.receive.options;
        let queue = find_queue(work, &self.receive.queue, options)?;
        let mut taken = Vec::new();
        if !work.context.locks.is_committing(self.after) || !skips::check(work, &queue, options.skipper)? {
            return Ok(taken);
        }
        // The ordinary RECEIVE meets any other interrupt again.
        if let Err(Interrupt::NeedsRead) = self.read(work, &queue, &mut taken) {
            return Err(Interrupt::NeedsRead);
        }
        let mut claimed = 0;
        for consumes in taken.iter().map(|received| &received.consumes) {
            let claims = |first: &&Consume| work.context.locks.claim_covered(&first.group, self.holder, work.now);
            let Some(first) = consumes.first().filter(claims) else { break };
            poison::count(work, first.side, Attempt::Begun)?;
            removal::mark_received(work, consumes, &Map::default(), self.reader)?;
            claimed += 1;
        }
        taken.truncate(claimed);
        Ok(taken)
    }
}

impl ReceiveAhead {
    fn read(&self, work: &mut Work<'_>, queue: &QueueDefinition, taken: &mut Vec<Received>) -> VerbResult<()> {
        let options = &self.receive.options;
        let reader = Reader { skipper: options.skipper, ..Reader::HANDLER };
        let mut order = ReceiveOrder::for_reader(queue.number, reader).read_lanes(work, self.most)?;
        let mut left_behind: Rank = (Reverse(0), ABOVE_ALL_ROWS);
        let mut is_missing = false;
        while taken.len() < self.most
            && let Some(ReadyEntry { side: id, priority, .. }) = order.next(work)?
        {
            let lane = work.require_conversation(id.conversation)?;
            let rank = (Reverse(priority), first_order(work, &lane, id)?);
            if order.problem.is_some() || rank > left_behind || !is_plain(&lane, lane.require_side(id.role)?) {
                break;
            }
            let mut received = Received::default();
            let mut allowance = Allowance::new(options.top.and_then(|top| top.to_u64()));
            let owner = Owner::of(&lane, id.role);
            received.consumes = read_rows(work, &lane, (id, reader), &owner, &mut allowance, &mut received.rows)?;
            let Some(last) = received.consumes.last() else { break };
            match next_order(work, last) {
                Err(Interrupt::NeedsRead) => is_missing = true,
                next => left_behind = next?.map_or(left_behind, |next| left_behind.min((rank.0, next))),
            }
            self.receive.complete(work, queue, &mut received)?;
            taken.push(received);
        }
        if is_missing { Err(Interrupt::NeedsRead) } else { Ok(()) }
    }
}

/// Whether no attempt at a lane has failed or is under way, and no other message waits for it. So a crash counts at most
/// once against a message that was only taken ahead. Large bodies would fill the memory.
fn is_plain(conversation: &Conversation, side: &EndpointRecord) -> bool {
    conversation.lane.is_some()
        && side.attempt_counts == AttemptCounts { epoch: side.attempt_counts.epoch, ..AttemptCounts::default() }
        && side.group.is_none()
        && side.retry.is_none()
        && side.links.is_none()
        && side.system.is_empty()
        && !side.has_bodies
}

/// The order of the message that a lane has after these rows, if any. That of an unordered one does not matter.
fn next_order(work: &mut Work<'_>, consume: &Consume) -> VerbResult<Option<u64>> {
    if consume.left.is_none() || consume.is_unordered {
        return Ok(consume.left.map(|_| ABOVE_ALL_ROWS));
    }
    let run = match work.context.runs.get(consume.side, consume.to) {
        None => cache_runs(work, consume.side, consume.to, 1)?.pop_front(),
        cached => cached,
    };
    Ok(Some(run.map_or(0, |run| run.first_order + consume.to.saturating_sub(run.first()))))
}
