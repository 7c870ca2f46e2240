//! Removes rows from the transmission queue when they are acknowledged or given up.

use super::failing;
use crate::base::{Error, Role};
use crate::model::Conversation;
use crate::rules::run_reader::read_sent;
use crate::rules::{arrival, retention};
use crate::work::{VerbResult, Work};

/// Acknowledges all rows sent below `end` and deletes them, unless retention keeps them as copies. An ENDed endpoint is
/// finished with its last row. Returns the row count. The caller saves the conversation.
pub(crate) fn acknowledge(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    end: u64,
) -> VerbResult<u64> {
    if failing::began_with_gap(conversation, role) {
        failing::fail_at_gap(work, conversation, role)?;
    }
    remove_sent(work, conversation, role, end, true)
}

/// Like [`acknowledge`], for rows that will never arrive because they were dropped or dead-lettered.
pub(crate) fn release(work: &mut Work<'_>, conversation: &mut Conversation, role: Role, end: u64) -> VerbResult<u64> {
    remove_sent(work, conversation, role, end, false)
}

fn remove_sent(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    end: u64,
    has_arrived: bool,
) -> VerbResult<u64> {
    let (id, handle) = (conversation.id_of(role), conversation.handle(role));
    let side = conversation.require_side_mut(role)?;
    let outgoing =
        side.outgoing.as_mut().ok_or_else(|| Error::internal("only a transmitting endpoint is acknowledged"))?;
    let (first, end) = (outgoing.acknowledged, end.min(side.next_send));
    let Some(arrived) = end.checked_sub(first).filter(|arrived| *arrived > 0) else { return Ok(0) };
    // Read one more row: its time becomes the entry's waiting-since time.
    let runs = read_sent(work, id, first, arrived + 1).map_err(|interrupt| interrupt.about(&handle))?;
    let queue = work.queue_of(side.service)?;

    let service = side.service;
    let was_waiting = outgoing.entry.is_some();
    outgoing.acknowledged = end;
    outgoing.handed = outgoing.handed.max(end);
    outgoing.is_confirmed |= has_arrived;
    (outgoing.refused_since, outgoing.code) = (None, None);
    (outgoing.attempts, outgoing.retry_at, outgoing.reason) = (0, None, "".into());
    outgoing.offer_again_at = outgoing.offer_again_at.filter(|_| outgoing.accepted > end);
    let next = runs.iter().find(|run| run.last >= end);
    let next = next.and_then(|run| run.times.get(usize::try_from(end.saturating_sub(run.first())).ok()?)).copied();
    outgoing.entry = outgoing.entry.filter(|_| end < side.next_send).map(|time| next.unwrap_or(time));
    for run in runs.iter().filter(|run| run.first() < end) {
        let numbers = if has_arrived { run.first().max(first)..end.min(run.last + 1) } else { 0..0 };
        for number in numbers {
            let index = usize::try_from(number - run.first()).unwrap_or(usize::MAX);
            work.changes.notification.transmitted.push((run.id_of(index), handle.clone()));
        }
        if !side.needs(run) {
            side.runs = side.runs.saturating_sub(1);
            retention::delete(work, run, side);
        }
    }
    work.changes.counts.transmitted += if has_arrived { arrived } else { 0 };
    work.changes.notification.transmission = true;
    work.changes.notification.touch(&queue.name);
    work.count(service, |counters| {
        counters.outgoing = counters.outgoing.saturating_sub(if was_waiting { arrived } else { 0 });
    })?;
    if conversation
        .side(role)
        .is_some_and(|side| side.outgoing.as_ref().is_none_or(|sent| sent.acknowledged >= side.next_send))
    {
        arrival::finish_outbound(work, conversation, role)?;
    }
    Ok(arrived)
}
