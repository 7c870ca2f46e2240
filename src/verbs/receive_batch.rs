//! Chooses and reads a *batch across keys*: ready rows of any number of groups, for one call of a handler.
//!
//! It takes the groups in receive order, each with all its ready rows, until it has `top` rows or [`BYTES`]. Messages
//! that have failed never share a batch with those that have not, so that a bad message spoils only one batch.

use std::rc::Rc;

use crate::base::{EndpointId, Error};
use crate::model::{Conversation, EndpointRecord, Owner, QueueDefinition};
use crate::rules::consume::Consume;
use crate::rules::message_reader::{Allowance, ROWS, read_rows, ready_count};
use crate::rules::reading_order::Reader;
use crate::rules::receive_order::{ReceiveOrder, Sides};
use crate::rules::skips;
use crate::verbs::receive::Received;
use crate::verbs::receive_selection::{first_ready, note_passed_over};
use crate::work::{Interrupt, VerbResult, Work, for_all, pass_over};

/// The most body bytes of a batch, which is also what nginx accepts by default. A larger message goes alone.
const BYTES: f64 = 1_048_576.0;

/// The rows of a failed batch, and the transaction that holds their groups while the batch is split.
#[derive(Debug)]
pub(crate) struct Reservation {
    pub(crate) holder: u64,
    pub(crate) consumes: Vec<Consume>,
}

/// Locks and reads the first ready rows of a queue.
pub(super) fn next(
    work: &mut Work<'_>,
    queue: &QueueDefinition,
    skipper: u64,
    top: Option<u64>,
) -> VerbResult<Received> {
    skips::check(work, queue, skipper)?;
    let reader = Reader { skipper, ..Reader::HANDLER };
    let mut plan = Plan::new(reader, top);
    let mut order = ReceiveOrder::for_reader(queue.number, reader);
    // Twice as many entries as it needs: the others say which locks to request for the next batch.
    order.read_free(work, 2 * plan.room)?;
    let chosen = choose(work, &mut order, &mut plan);
    if matches!(chosen, Err(Interrupt::NeedsRead)) {
        order.prefetch(work, plan.room);
    }
    chosen?;
    let received = plan.read(work, &mut order.problem)?;
    let (mut expected, problem) = order.after_all();
    if received.consumes.is_empty() && problem.is_some() {
        // An ordinary RECEIVE looks behind the unreadable records, or reports them.
        return first_ready(work, queue, reader, Some(1));
    }
    note_passed_over(work, problem);
    expected.entries.retain(|entry| !work.context.skips.stops(entry.side, skipper));
    expected.groups = plan.shares.len();
    work.context.heads.expect(queue.number, expected);
    Ok(received)
}

fn choose(work: &mut Work<'_>, order: &mut ReceiveOrder, plan: &mut Plan) -> VerbResult<()> {
    while plan.room > 0
        && let Some(entry) = order.next(work)?
    {
        if entry.is_shared && plan.shares.iter().any(|share| share.group == entry.group) {
            continue;
        }
        let mut members = Sides::of(work, &entry, plan.reader, Some(plan.room))?;
        while plan.room > 0
            && let Some(id) = members.next(work)?
        {
            let conversation = pass_over(work.stored(id.conversation), &mut order.problem)?.flatten();
            let Some(conversation) = conversation else { continue };
            if let Some(side) = conversation.side(id.role).filter(|_| plan.shares.is_empty()) {
                // A batch that ended with its tab is halved too, until the message that crashes the tab is alone.
                let halved = (plan.room >> side.attempt_counts.unfinished.min(63)).max(1);
                let part = work.context.parts.size((id, side.first_message())).filter(|_| !has_failed(side));
                plan.room = part.map_or(halved, |part| part.min(halved));
            }
            let rows = ready_count(work, &conversation, id).min(work.context.skips.limit(id, plan.reader.skipper));
            plan.add(conversation, id, rows);
        }
        order.problem = order.problem.take().or(members.finish(work));
    }
    Ok(())
}

/// Reads the first rows of a failed batch that are still ready, and borrows their groups from the reservation.
pub(super) fn part(work: &mut Work<'_>, reservation: &Reservation, top: Option<u64>) -> VerbResult<Received> {
    let (mut plan, mut problem) = (Plan::new(Reader::HANDLER, top), None);
    work.need(reservation.consumes.iter().map(|consume| consume.side.conversation), [])?;
    for consumes in reservation.consumes.chunk_by(|one, other| one.side == other.side) {
        let Some(id) = consumes.first().map(|consume| consume.side).filter(|_| plan.room > 0) else { break };
        let Some(conversation) = pass_over(work.stored(id.conversation), &mut problem)?.flatten() else { continue };
        let Some(side) = conversation.side(id.role) else { continue };
        let unread: u64 = consumes.iter().map(|consume| consume.unread(side)).sum();
        let rows = unread.min(ready_count(work, &conversation, id));
        if rows > 0 && work.borrow(&conversation.group(id.role), reservation.holder) {
            plan.add(conversation, id, rows);
        }
    }
    let received = plan.read(work, &mut problem)?;
    note_passed_over(work, problem);
    if let Some(first) = received.consumes.first() {
        work.context.parts.put((first.side, first.first()), received.consumes.iter().map(Consume::count).sum());
    }
    Ok(received)
}

/// The endpoints of a batch, chosen by their records before any row is read.
struct Plan {
    reader: Reader,
    shares: Vec<Share>,
    /// How many more rows it may take.
    room: u64,
    /// Whether its messages have failed before. `None` while it is empty.
    is_retry: Option<bool>,
}

/// One endpoint of a plan, and how many rows the batch takes from it.
struct Share {
    conversation: Box<Conversation>,
    id: EndpointId,
    group: Rc<str>,
    rows: u64,
}

impl Plan {
    fn new(reader: Reader, top: Option<u64>) -> Self {
        Self { reader, shares: Vec::new(), room: top.unwrap_or(ROWS).min(ROWS), is_retry: None }
    }

    fn add(&mut self, conversation: Box<Conversation>, id: EndpointId, ready: u64) {
        let is_retry = conversation.side(id.role).is_some_and(has_failed);
        if *self.is_retry.get_or_insert(is_retry) != is_retry {
            self.room = 0;
        }
        // The rows behind a failed message have not failed.
        let rows = if is_retry { ready.min(1) } else { ready }.min(self.room);
        if rows > 0 {
            self.room -= rows;
            self.shares.push(Share { group: conversation.group(id.role), conversation, id, rows });
        }
    }

    /// The transaction holds the groups of the returned rows from here on.
    fn read(&self, work: &mut Work<'_>, problem: &mut Option<Error>) -> VerbResult<Received> {
        work.request_locks(self.shares.iter().map(|share| &share.group))?;
        let (mut received, mut allowance) = (Received::default(), Allowance::of_bytes(BYTES));
        for_all(self.shares.iter(), &mut |Share { conversation, id, rows, .. }| {
            allowance.rows = *rows;
            if !allowance.is_used_up() {
                let owner = Owner::of(conversation, id.role);
                let consumes =
                    read_rows(work, conversation, (*id, self.reader), &owner, &mut allowance, &mut received.rows);
                received.consumes.extend(pass_over(consumes, problem)?.unwrap_or_default());
            }
            Ok(())
        })?;
        for consume in &received.consumes {
            work.lock(&consume.group)?;
        }
        Ok(received)
    }
}

fn has_failed(side: &EndpointRecord) -> bool {
    side.active_retries().any(|retry| retry.attempts > 0)
}
