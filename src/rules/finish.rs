//! The end of an enqueued message: it gets its outcome, it gives up its dedupe key, and its dependents are released or put on hold.
//!
//! The steps that remove messages only note them. [`settle`] runs at the end of the verb, so a `cancel` never matches
//! the holds that it causes itself.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;

use uuid::Uuid;

use crate::base::{Body, Instant, Part};
use crate::model::lane::ROLE;
use crate::model::{Class, Conversation, Finished, MessageRef, OutcomeState, System, was_attempted};
use crate::rules::consume::Consume;
use crate::rules::dedupe::holders;
use crate::rules::dependencies::{cancellations, release};
use crate::rules::{archive, lane_rows, outcomes};
use crate::work::dedupe::Fate;
use crate::work::{Interrupt, VerbResult, Work};

/// What a transaction has made of its messages, sorted by their ids.
pub(crate) type Results = Rc<RefCell<Vec<(Uuid, Body)>>>;

/// Consumes received rows, which are then done. `results` is sorted by message id.
pub(crate) fn received(work: &mut Work<'_>, consume: &Consume, results: &[(Uuid, Body)]) -> VerbResult<()> {
    archive::received(work, consume)?;
    consume.run(work)?;
    if consume.ids.is_empty() {
        return Ok(());
    }
    let Some(lane) = work.conversation(consume.side.conversation)? else { return Ok(()) };
    if has_dedupe_ids(work, &lane)? {
        let fate = if lane.has_failed() { Fate::Removed } else { Fate::Done };
        work.changes.fates.extend(consume.ids.iter().filter_map(|id| Some((lane.message(*id)?, fate))));
    }
    if !is_tracked(work, &lane) && (!lane.has_failed() || work.is_dry_run()) {
        return Ok(());
    }
    for message in consume.ids.iter().filter_map(|id| lane.message(*id)) {
        let result = results.binary_search_by_key(&message.id, |(id, _)| *id).ok().and_then(|index| results.get(index));
        let result = result.map_or_else(Body::none, |(_, result)| result.clone());
        let state = match lane.failed() {
            // A reader of the error queue has not done the message's work.
            Some(failed) => OutcomeState::Cancelled { may_be_applied: failed.may_be_applied },
            None => OutcomeState::Done { result: result.value.value(), packing: result.packing },
        };
        work.changes.note_finished(Finished { message, is_linked: lane.is_linked(), state });
    }
    Ok(())
}

/// Notes unread rows of a lane as cancelled. The caller removes them afterwards.
pub(crate) fn cancelled(work: &mut Work<'_>, lane: &Conversation, class: Class, rows: Range<u64>) -> VerbResult<()> {
    let Some(side) = lane.side(ROLE).filter(|_| !work.is_dry_run()) else { return Ok(()) };
    free_dedupe_keys(work, lane, class, rows.clone())?;
    if !is_tracked(work, lane) {
        // Only the key matters, to dependents that are still staged. So no row is read.
        let has_any = match class {
            Class::System => side.system.iter().any(|row| row.kind == System::Returned && rows.contains(&row.number)),
            _ => side.count_between(rows.start.max(side.cursor), rows.end.min(side.next_expected)) > 0,
        };
        if let Some(message) = lane.message(Uuid::nil()).filter(|message| has_any && message.key.is_some()) {
            unsent(work, message);
        }
        return Ok(());
    }
    for (number, row) in lane_rows::without_bodies(work, lane, class, rows)? {
        let Some(message) = lane.message(row.id) else { continue };
        let may_be_applied = lane.failed().map_or(side.may_be_applied((class, number)), |failed| failed.may_be_applied);
        let state = OutcomeState::Cancelled { may_be_applied: may_be_applied || was_attempted(row.headers.as_ref()) };
        work.changes.note_finished(Finished { message, is_linked: lane.is_linked(), state });
    }
    Ok(())
}

/// Frees the dedupe keys of unread rows that get no further attempt.
pub(crate) fn free_dedupe_keys(
    work: &mut Work<'_>,
    lane: &Conversation,
    class: Class,
    rows: Range<u64>,
) -> VerbResult<()> {
    if has_dedupe_ids(work, lane)? {
        for (_, message) in lane_rows::messages(work, lane, class, rows)? {
            work.changes.fates.push((message, Fate::Removed));
        }
    }
    Ok(())
}

fn has_dedupe_ids(work: &mut Work<'_>, lane: &Conversation) -> VerbResult<bool> {
    lane.enqueued_to().map_or(Ok(false), |queue| holders::are_in(work, queue))
}

/// Notes a message as cancelled that has no node, and that no handler has had.
pub(crate) fn unsent(work: &mut Work<'_>, message: MessageRef) {
    let state = OutcomeState::Cancelled { may_be_applied: false };
    work.changes.note_finished(Finished { message, is_linked: false, state });
}

/// [`cancelled`] for all rows.
pub(crate) fn discarded(work: &mut Work<'_>, lane: &Conversation) -> VerbResult<()> {
    cancelled(work, lane, Class::System, lane_rows::ALL)?;
    cancelled(work, lane, Class::Received, lane_rows::ALL)
}

/// Notes a delayed message as cancelled, unless it is for a dialog.
pub(crate) fn cancelled_delayed(
    work: &mut Work<'_>,
    message: Option<MessageRef>,
    headers: Option<&Part>,
) -> VerbResult<()> {
    let Some(message) = message.filter(|_| !work.is_dry_run()) else { return Ok(()) };
    let numbers = work.numbers()?;
    if numbers.outcomes_stamp > work.catalog.stamp && !work.is_fresh {
        return Err(Interrupt::StaleCatalog);
    }
    let is_linked = numbers.delayed_nodes > 0;
    if is_linked || message.key.is_some() || outcomes::are_kept(work, &message.queue) {
        work.changes.note_finished(Finished {
            message,
            is_linked,
            state: OutcomeState::Cancelled { may_be_applied: was_attempted(headers) },
        });
    }
    Ok(())
}

/// Whether the end of a lane's messages concerns a node or an outcome.
fn is_tracked(work: &Work<'_>, lane: &Conversation) -> bool {
    !work.is_dry_run() && (lane.is_linked() || lane.enqueued_to().is_some_and(|queue| outcomes::are_kept(work, queue)))
}

pub(crate) fn settle(work: &mut Work<'_>) -> VerbResult<()> {
    settle_as_of(work, None)
}

/// `staged_at`: the time of a staged cancel.
pub(crate) fn settle_as_of(work: &mut Work<'_>, staged_at: Option<Instant>) -> VerbResult<()> {
    if work.changes.finished.is_empty() && work.changes.fates.is_empty() {
        return Ok(());
    }
    // Copies, because the earlier pages of a verb do not run again after an interrupt.
    let (finished, fates) = (work.changes.finished.clone(), work.changes.fates.clone());
    for one in &finished {
        outcomes::set(work, &one.message, Some(one.state.clone()));
    }
    // All run before the `?`, so that they share a read phase.
    let applied = holders::apply(work, &fates);
    if !finished.is_empty() {
        let noted = cancellations::note(work, &finished, staged_at);
        release::dependents_of(work, &finished).and(noted)?;
    }
    applied?;
    work.changes.finished.clear();
    work.changes.fates.clear();
    Ok(())
}
