//! Messages that are replaced while they run.
//!
//! `replace` leaves rows that are in flight, and notes them in their lane. If their attempt commits, they are done.
//! Otherwise they end as replaced: in the commit that ends the attempt or, if its tab has died, before a RECEIVE, an
//! expiry or a redrive touches them. Only then do their dependents pass to the replacement. Until then they stay listed.
//!
//! A failed attempt of such a message fires no `message-failed`, even if the replacement has been cancelled.

use uuid::Uuid;

use crate::base::ids::text;
use crate::base::{EndpointId, Error};
use crate::model::conversation::attempted::Replaced;
use crate::model::lane::ROLE;
use crate::model::{Class, Conversation, Finished, InFlight, MessageRef, OutcomeState};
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

/// [`end`] for those of the endpoints that have no mark left.
pub(crate) fn end_unmarked(work: &mut Work<'_>, sides: &[EndpointId]) -> VerbResult<()> {
    for id in sides {
        let lane = pass_over(work.conversation(id.conversation), &mut None)?.flatten();
        if let Some(lane) =
            lane.filter(|lane| lane.side(ROLE).is_some_and(|side| side.rows_in_flight().next().is_none()))
        {
            end(work, &lane)?;
        }
    }
    Ok(())
}

/// [`end`], unless a handler has the rows.
pub(crate) fn end_abandoned(work: &mut Work<'_>, number: u64) -> VerbResult<()> {
    if let Some(lane) = work.conversation(number)?.filter(|lane| of(lane).is_some())
        && removal::in_flight(&lane, |group| work.is_abandoned(group))? == InFlight::default()
    {
        end(work, &lane)?;
    }
    Ok(())
}

/// Removes the replaced rows of a lane. False: it has none, or they stay because the replacement waits for one of their
/// dependents. In any case the note is gone.
pub(crate) fn end(work: &mut Work<'_>, lane: &Conversation) -> VerbResult<bool> {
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
