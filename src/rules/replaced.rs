//! Messages that are replaced or cancelled while they run.
//!
//! `replace` leaves rows that are in flight, and notes them in their lane. If their attempt commits, they are done.
//! Otherwise they end as replaced: in the commit that ends the attempt or, if its tab has died, before a RECEIVE, an
//! expiry or a redrive touches them. Only then do their dependents pass to the replacement. Until then they stay listed.
//! `cancel` does the same, and its rows end as cancelled.
//!
//! A failed attempt of such a message fires no `message-failed`, even if the replacement has been cancelled.

use std::ops::Range;

use uuid::Uuid;

use crate::base::ids::text;
use crate::base::{CollectVec, EndpointId, Error, sort};
use crate::model::conversation::attempted::Replaced;
use crate::model::lane::ROLE;
use crate::model::{Class, Conversation, EndpointRecord, Finished, InFlight, MessageRef, OutcomeState};
use crate::rules::dependencies::hand_over::hand_over;
use crate::rules::{by_key, discard, finish, lane_rows, outcomes, removal};
use crate::work::{VerbResult, Work, pass_over};

/// Notes the unread rows of a lane as replaced by these messages. `before` is the lane as it was without them.
pub(crate) fn note(work: &mut Work<'_>, before: &Conversation, ids: &[Uuid]) -> VerbResult<()> {
    let side = before.require_side(ROLE)?;
    let by = *ids.first().ok_or_else(|| Error::internal("a replacement has at least one message"))?;
    let replaced = Replaced { received: side.next_expected, returned: side.next_system, by, unfinished: ids.to_vec() };
    finish::free_dedupe_keys(work, before, Class::System, lane_rows::ALL)?;
    finish::free_dedupe_keys(work, before, Class::Received, lane_rows::ALL)?;
    set(work, before.number, Some(replaced))
}

/// Notes those of these rows as cancelled that are in flight, unless they are replaced already.
pub(crate) fn note_cancelled(work: &mut Work<'_>, number: u64, class: Class, rows: Range<u64>) -> VerbResult<()> {
    let Some(mut lane) = work.conversation(number)? else { return Ok(()) };
    let side = lane.require_side(ROLE)?;
    let is_meant = |row: &(Class, u64)| row.0 == class && rows.contains(&row.1) && !side.is_replaced(*row);
    let running: Vec<_> = side.rows_in_flight().filter(is_meant).collect_vec();
    let Some((first, last)) = running.first().zip(running.last()) else { return Ok(()) };
    finish::free_dedupe_keys(work, &lane, class, first.1..last.1 + 1)?;
    let cancelled = &mut lane.require_side_mut(ROLE)?.attempted.cancelled;
    cancelled.extend(running);
    sort::by(cancelled, |one: &(Class, u64), other| one.cmp(other));
    work.save(lane);
    Ok(())
}

/// Notes that a replacement is done. In a lane of another priority, it can finish first.
pub(crate) fn note_done(work: &mut Work<'_>, message: &MessageRef) -> VerbResult<()> {
    let Some(key) = &message.key else { return Ok(()) };
    let service = work.catalog.services.get(&message.queue).map(|service| service.number);
    for lane in pass_over(by_key::lanes(work, service, key), &mut None)?.unwrap_or_default() {
        if let Some(mut replaced) = of(&lane).cloned() {
            replaced.unfinished.retain(|id| *id != message.id);
            set(work, lane.number, Some(replaced))?;
        }
    }
    Ok(())
}

/// [`end_all`] for those of the endpoints that have no mark left.
pub(crate) fn end_unmarked(work: &mut Work<'_>, sides: &[EndpointId]) -> VerbResult<()> {
    for id in sides {
        let lane = pass_over(work.conversation(id.conversation), &mut None)?.flatten();
        if let Some(lane) =
            lane.filter(|lane| lane.side(ROLE).is_some_and(|side| side.rows_in_flight().next().is_none()))
        {
            end_all(work, &lane)?;
        }
    }
    Ok(())
}

/// [`end_all`], unless a handler has the rows.
pub(crate) fn end_abandoned(work: &mut Work<'_>, number: u64) -> VerbResult<()> {
    if let Some(lane) = work.conversation(number)?.filter(|lane| of(lane).is_some() || !cancelled(lane).is_empty())
        && removal::in_flight(&lane, ROLE, |group| work.is_abandoned(group))? == InFlight::default()
    {
        end_all(work, &lane)?;
    }
    Ok(())
}

/// Removes the cancelled and the replaced rows of a lane. Returns whether replaced ones have gone.
pub(crate) fn end_all(work: &mut Work<'_>, lane: &Conversation) -> VerbResult<bool> {
    let rows = cancelled(lane);
    for together in rows.chunk_by(|one, next| *next == (one.0, one.1 + 1)) {
        if let Some((first, last)) = together.first().zip(together.last()) {
            cancel(work, lane, first.0, first.1..last.1 + 1)?;
        }
    }
    let lane = work.require_conversation(lane.number)?;
    end_replaced(work, &lane)
}

/// Removes a row if it is cancelled, and otherwise the replaced ones. Returns whether it has gone.
/// Other cancelled rows stay, because the attempt at them may have succeeded, unless they go with the replaced ones.
pub(crate) fn end(work: &mut Work<'_>, lane: &Conversation, (class, number): (Class, u64)) -> VerbResult<bool> {
    if cancelled(lane).contains(&(class, number)) {
        return cancel(work, lane, class, number..number + 1).map(|()| true);
    }
    Ok(of(lane).is_some() && end_all(work, lane)?)
}

fn cancelled(lane: &Conversation) -> Vec<(Class, u64)> {
    lane.side(ROLE).into_iter().flat_map(EndpointRecord::cancelled_rows).collect_vec()
}

fn cancel(work: &mut Work<'_>, lane: &Conversation, class: Class, rows: Range<u64>) -> VerbResult<()> {
    finish::cancelled(work, lane, class, rows.clone())?;
    discard::rows(work, lane, class, rows.start, rows.end).map(drop)
}

/// False: the lane has no replaced rows, or they stay because the replacement waits for one of their dependents. In any
/// case the note is gone.
fn end_replaced(work: &mut Work<'_>, lane: &Conversation) -> VerbResult<bool> {
    let Some(replaced) = of(lane) else { return Ok(false) };
    let rows = [(Class::System, replaced.returned), (Class::Received, replaced.received)];
    let state = OutcomeState::Replaced { by: text(replaced.by) };
    let mut old = Vec::new();
    for (class, to) in rows {
        for (_, message) in lane_rows::messages(work, lane, class, 0..to)? {
            old.push(Finished { message, is_linked: lane.is_linked(), state: state.clone() });
        }
    }
    set(work, lane.number, None)?;
    if !hand_over(work, &old, &replaced.unfinished)? {
        return Ok(false);
    }
    for (class, to) in rows {
        discard::rows(work, lane, class, 0, to)?;
    }
    for one in old {
        outcomes::set(work, &one.message, Some(one.state));
    }
    Ok(true)
}

fn of(lane: &Conversation) -> Option<&Replaced> {
    lane.side(ROLE)?.attempted.replaced.as_deref()
}

fn set(work: &mut Work<'_>, number: u64, replaced: Option<Replaced>) -> VerbResult<()> {
    let mut lane = work.require_conversation(number)?;
    lane.require_side_mut(ROLE)?.attempted.replaced = replaced.map(Box::new);
    work.save(lane);
    Ok(())
}
