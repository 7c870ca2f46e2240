//! Removes enqueued messages from lanes, the error queue, the built-in delayed store and a custom one.

use std::ops::Range;
use std::rc::Rc;

use uuid::Uuid;

use super::{PAGE, Part, Scope, after_key, event, page};
use crate::base::CollectVec;
use crate::base::ids::text;
use crate::model::delayed::run::Run;
use crate::model::lane::ROLE;
use crate::model::pending::delayed_lookups;
use crate::model::{Class, Conversation, PendingState, ReadyEntry, RowAddress, RunKey, message, ready_index};
use crate::rules::dedupe::holders;
use crate::rules::delayed::change::cancel_handed_off;
use crate::rules::delayed::tombstones::{Removal, recall, remember};
use crate::rules::delayed::{due, handoff, runs};
use crate::rules::{by_key, discard, finish, replaced};
use crate::store::{Key, StoreName};
use crate::verbs::{Cancel, errors};
use crate::work::{Verb, VerbResult, Work, for_all};

/// The delayed runs examined between two flushes.
const RUNS: u32 = 32;

pub(super) const PARTS: [Part; 5] = [all_delayed, all_custom, all_ready, all_lanes, all_failed];

/// Refuses the call if a custom store may hold messages that can't be found.
pub(crate) fn check_store(work: &Work<'_>) -> VerbResult<()> {
    let can_select = work.context.host.delayed_store.as_ref().is_none_or(|store| store.can_select());
    if can_select { Ok(()) } else { work.reject(errors::store_lacks("select")) }
}

/// Removes the messages of a key. In a transaction's commit, that includes those that it has enqueued itself.
pub(crate) fn key(work: &mut Work<'_>, scope: &Scope<'_>, key: &Rc<str>) -> VerbResult<u64> {
    let removed = remove_key(work, scope, key)?;
    for lane in &removed.left {
        end_attempts(work, scope, lane)?;
    }
    Ok(removed.rows + removed.delayed)
}

/// What [`key`] has done.
#[derive(Default)]
pub(crate) struct Removed {
    /// From the queue and the error queue.
    pub(crate) rows: u64,
    pub(crate) delayed: u64,
    /// The lanes that have messages left.
    pub(crate) left: Vec<Conversation>,
}

/// [`key`] for `replace`, which deals with the running messages itself.
pub(crate) fn remove_key(work: &mut Work<'_>, scope: &Scope<'_>, key: &Rc<str>) -> VerbResult<Removed> {
    // All are requested before the first `?`, so that they share their read phases.
    let stored = by_key::delayed(work, scope.queue, key);
    let names = handoff::names(work);
    let found = by_key::lanes(work, Some(scope.service), key);
    let (stored, mut found) = (names.and(stored)?, found?);
    found.retain(|lane| scope.has_failed(lane) || lane.side(ROLE).is_some_and(|side| side.service == scope.service));
    let (rows, mut delayed) = (lanes(work, scope, &found)?, 0);
    let mut left = by_key::read_all(work, &found.iter().map(|lane| lane.number).collect_vec())?;
    left.retain(|lane| lane.enqueued_to() == Some(scope.queue) && lane.side(ROLE).is_some_and(|it| it.has_pending()));
    if !scope.has(PendingState::Delayed) {
        return Ok(Removed { rows, delayed, left });
    }
    let own = work.changes.delayed.values().filter_map(|shift| shift.to.as_ref());
    let own = own.filter(|delayed| delayed.to.queue_and_key() == Some((scope.queue, Some(key))));
    for id in own.map(|delayed| text(delayed.id)).collect_vec() {
        delayed += u64::from(Cancel { id }.run(work)?);
    }
    delayed += delayed_runs(work, &stored)? + custom(work, scope, Some(key))?;
    Ok(Removed { rows, delayed, left })
}

/// Removes failing events, and messages unless they came by a dialog or the scope leaves them in flight.
pub(super) fn rows(work: &mut Work<'_>, scope: &Scope<'_>, addresses: &[RowAddress]) -> VerbResult<u64> {
    // A stretch of a lane costs as many requests as one row.
    let is_next = |(id, (class, number)): &RowAddress, next: &RowAddress| {
        *class == Class::Received && *next == (*id, (*class, number + 1))
    };
    let mut count = 0;
    for_all(addresses.chunk_by(is_next), &mut |stretch| {
        count += consecutive_rows(work, scope, stretch)?;
        Ok(())
    })?;
    Ok(count)
}

fn consecutive_rows(work: &mut Work<'_>, scope: &Scope<'_>, stretch: &[RowAddress]) -> VerbResult<u64> {
    let Some(&(id, (class, first))) = stretch.first() else { return Ok(0) };
    let end = first + message::count(stretch.len());
    // No message follows an EndDialog, so an event is alone in its stretch.
    if event::cancel(work, (id, (class, first)))? {
        return Ok(1);
    }
    let lane = work.conversation(id.conversation)?.filter(|conversation| is_enqueued(conversation));
    let Some(lane) = lane else { return Ok(0) };
    note_running(work, scope, &lane, class, first..end)?;
    let from = first.max(scope.first_removable(work, &lane, class)?);
    remove_in_state(work, scope, &lane, class, from..end)
}

/// Cancels messages in a custom store that this database can't find by key: another one stored them, or format 1 did.
pub(super) fn listed(work: &mut Work<'_>, ids: &[Uuid]) -> VerbResult<u64> {
    let mut count = 0;
    for_all(ids.iter(), &mut |id| {
        let (tombstone, name) = (recall(work, *id), handoff::find_name(work, *id));
        match (tombstone?, name?) {
            (None, None) => {
                remember(work, *id, Removal::Cancelled, work.now);
                work.shift(*id, None, None);
                count += 1;
            }
            (None, Some(name)) if name.lane.is_none() => count += u64::from(cancel_handed_off(work, *id)?),
            // It is gone, or was enqueued after the call began.
            _ => {}
        }
        Ok(())
    })?;
    Ok(count)
}

/// Whether its messages came by `enqueue`, and not by a dialog.
fn is_enqueued(conversation: &Conversation) -> bool {
    conversation.enqueued_to().is_some()
}

/// Removes all messages of these lanes that the scope does not leave in flight.
fn lanes(work: &mut Work<'_>, scope: &Scope<'_>, lanes: &[Conversation]) -> VerbResult<u64> {
    let mut count = 0;
    for_all(lanes.iter().filter(|lane| is_enqueued(lane)), &mut |lane| {
        for class in [Class::Received, Class::System] {
            let from = scope.first_removable(work, lane, class)?;
            count += remove_in_state(work, scope, lane, class, from..u64::MAX)?;
        }
        Ok(())
    })?;
    Ok(count)
}

/// [`lanes`], and no further attempt for the messages that it leaves in flight.
fn cancel_lanes(work: &mut Work<'_>, scope: &Scope<'_>, found: &[Conversation]) -> VerbResult<u64> {
    let count = lanes(work, scope, found)?;
    for_all(found.iter().filter(|lane| is_enqueued(lane)), &mut |lane| end_attempts(work, scope, lane))?;
    Ok(count)
}

fn end_attempts(work: &mut Work<'_>, scope: &Scope<'_>, lane: &Conversation) -> VerbResult<()> {
    note_running(work, scope, lane, Class::System, 0..u64::MAX)?;
    note_running(work, scope, lane, Class::Received, 0..u64::MAX)
}

/// Makes the present attempt the last one for those of the rows that the scope leaves in flight.
fn note_running(
    work: &mut Work<'_>,
    scope: &Scope<'_>,
    lane: &Conversation,
    class: Class,
    rows: Range<u64>,
) -> VerbResult<()> {
    let running = rows.start..rows.end.min(scope.first_removable(work, lane, class)?);
    let state = if scope.has_failed(lane) { PendingState::Failed } else { PendingState::Ready };
    if running.is_empty() || !scope.has(state) {
        return Ok(());
    }
    replaced::note_cancelled(work, lane.number, class, running)
}

/// Removes those of the rows that are in the scope's state.
fn remove_in_state(
    work: &mut Work<'_>,
    scope: &Scope<'_>,
    lane: &Conversation,
    class: Class,
    rows: Range<u64>,
) -> VerbResult<u64> {
    let mut waiting = Vec::new();
    if let Some(side) = lane.side(ROLE).filter(|_| scope.state.is_some() && !scope.has_failed(lane)) {
        let retry = side.retry.as_deref().filter(|retry| retry.until.is_some() && retry.row.0 == class);
        waiting.extend(retry.map(|retry| (PendingState::of_waiting(retry), retry.row.1..retry.row.1 + 1)));
        let on_hold = side.spans_on_hold().filter(|_| class == Class::Received);
        waiting.extend(on_hold.map(|span| (PendingState::Failed, span.from..span.to)));
    }
    let (mut parts, mut next) = (Vec::new(), rows.start);
    for (state, part) in waiting {
        let part = part.start.max(next)..part.end.min(rows.end);
        if !part.is_empty() {
            parts.push((PendingState::Ready, next..part.start));
            next = part.end;
            parts.push((state, part));
        }
    }
    parts.push((if scope.has_failed(lane) { PendingState::Failed } else { PendingState::Ready }, next..rows.end));
    let meant = parts.into_iter().filter(|(state, _)| scope.has(*state));
    meant.map(|(_, rows)| remove(work, lane, class, rows.start, rows.end)).sum()
}

fn remove(work: &mut Work<'_>, lane: &Conversation, class: Class, from: u64, to: u64) -> VerbResult<u64> {
    finish::cancelled(work, lane, class, from..to)?;
    discard::rows(work, lane, class, from, to)
}

/// Deletes whole runs. A message that this unit of work has changed is no longer where its run says.
fn delayed_runs(work: &mut Work<'_>, stored: &[Run]) -> VerbResult<u64> {
    let mut count = 0;
    for run in stored {
        // Otherwise it is deleted already, or the flush deletes it, and it must be counted off only once.
        if !run.messages.iter().any(|delayed| work.changes.delayed.contains_key(&delayed.id)) {
            runs::delete(work, run)?;
        }
    }
    for_all(stored.iter().flat_map(|run| &run.messages), &mut |delayed| {
        if work.changes.delayed.contains_key(&delayed.id) {
            return Ok(());
        }
        due::forget(work, delayed);
        finish::cancelled_delayed(work, delayed.message(), delayed.headers.as_ref())?;
        count += 1;
        holders::free_delayed(work, delayed.message(), delayed.seen.as_ref())
    })?;
    if count > 0 {
        work.uncount_delayed(count)?;
        work.changes.notification.delayed = true;
    }
    Ok(count)
}

/// Cancels the messages that went to a custom store through the handoff. The store is asked to remove them later.
fn custom(work: &mut Work<'_>, scope: &Scope<'_>, key: Option<&Rc<str>>) -> VerbResult<u64> {
    let mut names = handoff::names(work)?;
    let is_meant =
        |(queue, own): &(Rc<str>, Option<Rc<str>>)| queue == scope.queue && (key.is_none() || key == own.as_ref());
    names.retain(|(_, name)| name.lane.as_ref().is_some_and(is_meant));
    let mut count = 0;
    for_all(names.iter(), &mut |(id, _)| cancel_handed_off(work, *id).map(|was| count += u64::from(was)))?;
    Ok(count)
}

fn all_delayed(work: &mut Work<'_>, scope: &Scope<'_>, after: Option<&Key>) -> VerbResult<(u64, Option<Key>)> {
    if !scope.has(PendingState::Delayed) {
        return Ok((0, None));
    }
    let (lookups, last) = page(work, StoreName::Members, &after_key(delayed_lookups(&[scope.queue]), after), RUNS)?;
    let found = by_key::runs(work, &mut lookups.iter().filter_map(RunKey::of_lookup))?;
    Ok((delayed_runs(work, &found)?, last))
}

fn all_custom(work: &mut Work<'_>, scope: &Scope<'_>, _: Option<&Key>) -> VerbResult<(u64, Option<Key>)> {
    Ok((if scope.has(PendingState::Delayed) { custom(work, scope, None)? } else { 0 }, None))
}

/// [`all_lanes`] would find these too, but in the order of their keys. Here they come in the order in which they were
/// stored, so that their records are read and deleted by ranges.
fn all_ready(work: &mut Work<'_>, scope: &Scope<'_>, after: Option<&Key>) -> VerbResult<(u64, Option<Key>)> {
    if !scope.has(PendingState::Ready) {
        return Ok((0, None));
    }
    let queue = work.look_up(|catalog| catalog.queue(scope.queue))?.number;
    let (keys, last) = page(work, StoreName::Turns, &after_key(ReadyEntry::of_queue(queue), after), PAGE)?;
    let sides = keys.iter().filter_map(|key| ready_index::side_of(&Key::from_value(key)?));
    let mut found = by_key::read_all(work, &sides.map(|side| side.conversation).collect_vec())?;
    found.retain(|lane| lane.side(ROLE).is_some_and(|side| side.service == scope.service));
    Ok((cancel_lanes(work, scope, &found)?, last))
}

fn all_lanes(work: &mut Work<'_>, scope: &Scope<'_>, after: Option<&Key>) -> VerbResult<(u64, Option<Key>)> {
    let (found, last) = match scope.waiting(work, after)? {
        _ if scope.state == Some(PendingState::Delayed) => return Ok((0, None)),
        Some(numbers) => (by_key::read_all(work, &numbers)?, None),
        None => scope.lanes(work, after)?,
    };
    let found: Vec<_> = found
        .into_iter()
        .filter(|lane| lane.side(ROLE).is_some_and(|side| side.service == scope.service))
        .collect_vec();
    Ok((cancel_lanes(work, scope, &found)?, last))
}

fn all_failed(work: &mut Work<'_>, scope: &Scope<'_>, after: Option<&Key>) -> VerbResult<(u64, Option<Key>)> {
    let (found, last) = scope.failed(work, after)?;
    Ok((cancel_lanes(work, scope, &found)?, last))
}
