//! What RECEIVE and the views do with the context's [skips](crate::context::skips).

use std::rc::Rc;

use crate::base::{EndpointId, ErrorCode, sort};
use crate::model::lane::LaneKey;
use crate::model::{FailedAt, Lane, QueueDefinition, Reason, Retry, Thrown};
use crate::rules::error_queue::{self, Unread};
use crate::rules::holds::Hold;
use crate::work::{VerbResult, Work, pass_over};

/// Skips are listed after the holds, whose stamps stay below this.
const FIRST_STAMP: u64 = 1 << 52;

/// Brings the skips of a queue up to date. False: that is left to the next ordinary RECEIVE, because this one is part of a
/// commit, whose records may be cached or be rolled back.
pub(crate) fn check(work: &mut Work<'_>, queue: &QueueDefinition, skipper: u64) -> VerbResult<bool> {
    let skips = &work.context.skips;
    let unchecked = if skipper == 0 { Vec::new() } else { skips.unchecked(queue.number, work.now) };
    if unchecked.is_empty() || !work.is_dry_run() {
        return Ok(unchecked.is_empty());
    }
    work.need(unchecked.iter().map(|id| id.conversation), [])?;
    for id in unchecked {
        let conversation = pass_over(work.conversation(id.conversation), &mut None)?.flatten();
        skips.check(id, conversation.as_ref().and_then(|found| found.side(id.role)), queue.is_saga, work.now);
    }
    Ok(true)
}

/// Moves a skipped message out of a lane that it shares by chance. From an unordered one it moves at once. From that of the
/// messages without a key it moves when no other release has come for it, so that a dropped variant does not stop a queue.
pub(crate) fn step_aside(work: &mut Work<'_>, id: EndpointId) -> VerbResult<()> {
    let lane = pass_over(work.conversation(id.conversation), &mut None)?.flatten();
    if let Some(Lane { key, .. }) = lane.as_deref().and_then(Lane::of)
        && let Some(side) = lane.as_ref().and_then(|lane| lane.side(id.role))
        && let Some(skip) = work.context.skips.holding_up(id, side)
        && (key.is_unordered() || (key == LaneKey::DEFAULT && work.context.skips.is_unclaimed(&skip, work.now)))
        && side.has_unread(skip.row)
        && !side.is_replaced(skip.row)
    {
        let retry =
            side.retry_of(skip.row).cloned().unwrap_or_else(|| Retry { is_unsent: true, ..Retry::new(skip.row) });
        let unread = Unread::read(work, id, skip.row)?;
        error_queue::step_aside(work, unread, retry, None)?;
    }
    Ok(())
}

/// The skipped messages from the stamp `from` on, as if they were on hold. No release can tell whether another will ever
/// take them, so the application has to see them, and be able to discard them.
pub(crate) fn as_holds(work: &mut Work<'_>, key: Option<&Rc<str>>, from: u64) -> VerbResult<Vec<Hold>> {
    let mut skips = work.context.skips.all();
    skips.retain(|(_, skip)| FIRST_STAMP + skip.number >= from);
    if skips.is_empty() {
        return Ok(Vec::new());
    }
    sort::by_key(&mut skips, |(_, skip)| skip.number);
    work.need(skips.iter().map(|(id, _)| id.conversation), [])?;
    let mut holds = Vec::new();
    for (id, skip) in skips {
        let conversation = pass_over(work.conversation(id.conversation), &mut None)?.flatten();
        // A message of the error queue is listed already.
        let Some(conversation) = conversation.filter(|found| !found.has_failed()) else { continue };
        let Some(side) = conversation.side(id.role).filter(|side| skip.holds_up(side)) else { continue };
        let lane = Lane::of(&conversation).map(|lane| (lane.key, lane.priority));
        let has_key = key.is_none_or(|key| lane.as_ref().is_some_and(|(own, _)| own.text() == Some(key)));
        let queue = work.queue_of(side.service)?;
        if !has_key || queue.is_saga {
            continue;
        }
        let code = Some(ErrorCode::ValidationFailed.name().into());
        let failed = FailedAt {
            queue: queue.name,
            handle: conversation.handle(id.role),
            lane,
            sequence: skip.row.1,
            attempts: side.retry_of(skip.row).map_or(0, |retry| retry.attempts),
            error: Thrown { name: "BrokerError".into(), message: skip.reason, code },
            stack: "".into(),
            endpoint: Rc::clone(&work.context.host.name),
            at: skip.at,
            was_delayed: false,
            may_be_applied: side.may_be_applied(skip.row),
            reason: Some(Reason::new(Reason::ERROR)),
        };
        holds.push(Hold { id, row: skip.row, stamp: FIRST_STAMP + skip.number, failed: Rc::new(failed) });
    }
    Ok(holds)
}
