//! Removes unread rows: a lane's messages for `cancel`, `replace` and expiry, a row that `retryWith` stores anew, and the
//! DialogTimer of a cancelled timer. They are neither retained nor counted as received.
//!
//! Removal never waits for a reader. A transaction marks the rows that it receives as *in flight*, in the storage
//! transaction that reads them, so rows without a mark can go without the group's lock. A mark counts only while
//! another transaction holds the group, because a tab that dies leaves its mark behind. If a reader has lost its lock or
//! could not store the mark, or if `cancel` was told to remove running messages, `rules::consume` refuses its commit.

use std::rc::Rc;

use crate::base::{EndpointId, Map, Role, Value};
use crate::model::lane::ROLE;
use crate::model::message::{self, count};
use crate::model::{AttemptCounts, Class, Conversation, EndpointRecord, InFlight, RUN_ROWS, System, SystemRow};
use crate::rules::consume::Consume;
use crate::rules::{poison, retry_state, skips, sweep};
use crate::store::{Change, StoreName};
use crate::work::change_set::Taken;
use crate::work::{VerbResult, Work, pass_over};

/// The endpoints that a transaction has marked, and the number that identifies it there.
#[derive(Debug, Default)]
pub(crate) struct Marks {
    pub(crate) reader: u64,
    pub(crate) sides: Vec<EndpointId>,
    /// See [`Assessment::applied`](crate::model::Assessment::applied).
    pub(crate) applied: Option<u64>,
    /// The transaction ends because this endpoint has a message for another release.
    pub(crate) skipped: Option<EndpointId>,
}

impl Marks {
    /// Clears them, when the transaction ends without consuming its rows.
    pub(crate) fn clear(&self, work: &mut Work<'_>) -> VerbResult<()> {
        work.need(self.sides.iter().map(|id| id.conversation), [])?;
        for id in &self.sides {
            let Some(mut lane) = pass_over(work.conversation(id.conversation), &mut None)?.flatten() else { continue };
            let Some(side) = lane.side_mut(id.role) else { continue };
            if side.attempt_counts.in_flight.reader == self.reader {
                side.clear_in_flight(self.applied);
                if self.applied == Some(0) {
                    side.attempt_counts.begun = side.attempt_counts.begun.saturating_sub(1);
                }
                side.attempt_counts.was_begun &= self.skipped.is_none() || side.may_be_applied(side.first_message());
                if let Some(expiry) = side.expiry.as_mut().filter(|expiry| expiry.is_deferred) {
                    expiry.at = work.now;
                }
                // Not `save`: nothing visible has changed, so there is no notification.
                work.changes.set_conversation(id.conversation, Some(lane.into()));
            }
        }
        if let Some(id) = self.skipped {
            skips::step_aside(work, id)?;
        }
        Ok(())
    }
}

/// The endpoints that a receive marks: all whose rows can be removed, and the first dialog, whose record it writes anyway.
pub(crate) fn to_mark(consumes: &[Consume]) -> impl Iterator<Item = EndpointId> {
    consumes
        .iter()
        .enumerate()
        .filter(|(index, consume)| *index == 0 || consume.is_lane || consume.may_expire)
        .map(|(_, consume)| consume.side)
}

/// Marks the rows of a receive as in flight, with those that its transaction has received `earlier`.
pub(crate) fn mark_received(
    work: &mut Work<'_>,
    consumes: &[Consume],
    earlier: &Map<EndpointId, Taken>,
    reader: u64,
) -> VerbResult<()> {
    for (index, own) in consumes.chunk_by(|one, next| one.side == next.side).enumerate() {
        let Some(first) = own.first().filter(|first| index == 0 || first.is_lane || first.may_expire) else { continue };
        let mut taken = earlier.get(&first.side).cloned().unwrap_or_default();
        for consume in own {
            consume.add_to(&mut taken);
        }
        mark(work, first.side, &taken, reader)?;
    }
    Ok(())
}

/// Marks what a transaction has received from an endpoint as in flight.
pub(crate) fn mark(work: &mut Work<'_>, id: EndpointId, taken: &Taken, reader: u64) -> VerbResult<()> {
    let mut conversation = work.require_conversation(id.conversation)?;
    let side = conversation.require_side_mut(id.role)?;
    if side.attempt_counts.in_flight.reader != reader {
        side.clear_in_flight(None);
    }
    let returned = taken.system.iter().filter(|(kind, _)| *kind == System::Returned).map(|(_, number)| number + 1);
    side.attempt_counts.in_flight =
        InFlight { received: taken.cursor, returned: returned.max().unwrap_or(0), reader, is_waiting: false };
    work.save(conversation);
    Ok(())
}

/// The rows of an endpoint that a running handler has. `is_free` says whether no transaction holds its group.
pub(crate) fn in_flight(
    lane: &Conversation,
    role: Role,
    is_free: impl FnOnce(&Rc<str>) -> VerbResult<bool>,
) -> VerbResult<InFlight> {
    let marked = lane.side(role).map(|side| side.attempt_counts.in_flight).unwrap_or_default();
    Ok(if marked == InFlight::default() || is_free(&lane.group(role))? { InFlight::default() } else { marked })
}

/// The first row number of a class that is not in flight.
pub(crate) fn first_free(work: &Work<'_>, lane: &Conversation, class: Class) -> VerbResult<u64> {
    let in_flight = in_flight(lane, ROLE, |group| work.is_abandoned(group))?;
    Ok(if class == Class::System { in_flight.returned } else { in_flight.received })
}

/// Removes the unread messages of a class with the numbers `from..to`, and returns how many. DialogTimers stay.
pub(crate) fn remove(work: &mut Work<'_>, id: EndpointId, class: Class, from: u64, to: u64) -> VerbResult<u64> {
    // The address may come from a node whose lane was lost to damage.
    let Some(mut conversation) = work.conversation(id.conversation)? else { return Ok(0) };
    let Some(side) = conversation.side_mut(id.role).as_mut() else { return Ok(0) };
    let (unread, held, first) = (side.unread, side.held_count(), side.first_message());
    let (from, to) = match class {
        Class::System => (from, to.min(side.next_system)),
        _ => (from.max(side.cursor), to.min(side.next_expected)),
    };
    match class {
        Class::System => {
            remove_system(work, id, side, &|row| row.kind == System::Returned && (from..to).contains(&row.number))
        }
        _ => remove_received(work, id, side, from, to)?,
    }
    let (unread, held) = (unread.saturating_sub(side.unread), held.saturating_sub(side.held_count()));
    if unread + held == 0 {
        return Ok(0);
    }
    let is_removed = |(other, number): (Class, u64)| other == class && (from..to).contains(&number);
    let is_timer = |number: u64| class == Class::System && side.system.iter().any(|row| row.number == number);
    if let Some(row) = side.retry.as_ref().map(|retry| retry.row).filter(|row| is_removed(*row) && !is_timer(row.1)) {
        end_retry(work, id, side, row)?;
    }
    if is_removed(first) {
        let (counts, is_marked) = (side.attempt_counts, side.rows_in_flight().next().is_some());
        // The attempts were at this message, and must not count against the next.
        poison::settle(work, side)?;
        if is_marked {
            // A handler has got other rows too, and may still be running.
            side.attempt_counts = AttemptCounts { rollbacks: 0, unfinished: 0, ..counts };
        }
    }
    let left = side.unread + side.held_count() + side.kept + side.parked + side.next_send;
    // Each remaining run has at least one of the remaining rows.
    side.runs = side.runs.min(left);
    if left == 0 {
        // A replacement starts afresh, so that no later sweep walks the orders in between.
        (side.first_order, side.entry, side.held_entry) = (0, None, None);
    }
    count_removed(work, side.service, unread, held)?;
    work.save(conversation);
    Ok(unread + held)
}

/// Removes the unread DialogTimer of the timer with this name. The caller holds the group, so no other reader has it.
pub(crate) fn remove_fired_timer(work: &mut Work<'_>, id: EndpointId, name: &Rc<str>) -> VerbResult<()> {
    if work.is_dry_run() {
        // By name, because the timer may yet fire before the commit.
        work.changes.taken.change(id, |taken| taken.cancelled_timers.push(Rc::clone(name)));
        return Ok(());
    }
    remove_timer_or_error(work, id, &|row| row.timer.as_ref() == Some(name)).map(drop)
}

/// Removes the first unread system row that is meant. Returns how many it has removed.
pub(crate) fn remove_timer_or_error(
    work: &mut Work<'_>,
    id: EndpointId,
    is_meant: &dyn Fn(&SystemRow) -> bool,
) -> VerbResult<u64> {
    let mut conversation = work.require_conversation(id.conversation)?;
    let side = conversation.require_side_mut(id.role)?;
    let Some(fired) = side.system.iter().find(|row| is_meant(row)).cloned() else { return Ok(0) };
    remove_system(work, id, side, &|row| row.number == fired.number);
    // A poll in this storage transaction may have fired it.
    work.changes.drop_rows(&|new| new.side == id && new.class == Class::System && new.first == fired.number);
    side.runs = side.runs.saturating_sub(1);
    end_retry(work, id, side, (Class::System, fired.number))?;
    // Attempts at the timer must not count against the next message.
    poison::settle(work, side)?;
    count_removed(work, side.service, u64::from(!fired.held), u64::from(fired.held))?;
    work.save(conversation);
    Ok(1)
}

/// Drops the retry state of a removed row, and wakes the readers for the rows that waited behind it.
fn end_retry(work: &mut Work<'_>, id: EndpointId, side: &mut EndpointRecord, row: (Class, u64)) -> VerbResult<()> {
    let removed = retry_state::remove(work, id, side, &|other| other == row);
    if removed.is_some_and(|retry| retry.until.is_some()) && side.unread > 0 {
        let queue = work.queue_of(side.service)?;
        work.changes.notification.enqueue(&queue.name);
    }
    Ok(())
}

fn count_removed(work: &mut Work<'_>, service: u32, unread: u64, held: u64) -> VerbResult<()> {
    work.changes.notification.transmission |= held > 0;
    work.count(service, |counters| {
        counters.ready = counters.ready.saturating_sub(unread);
        counters.held = counters.held.saturating_sub(held);
    })
}

fn remove_system(
    work: &mut Work<'_>,
    id: EndpointId,
    side: &mut EndpointRecord,
    is_meant: &dyn Fn(&SystemRow) -> bool,
) {
    for row in side.system.extract_if(.., |row| is_meant(row)) {
        side.unread = side.unread.saturating_sub(u64::from(!row.held));
        let key = message::key(id, Class::System, row.number);
        if side.has_bodies {
            work.write(Change::Delete(StoreName::Bodies, key.clone()));
        }
        work.write(Change::Delete(StoreName::Messages, key));
    }
}

fn remove_received(
    work: &mut Work<'_>,
    id: EndpointId,
    side: &mut EndpointRecord,
    from: u64,
    to: u64,
) -> VerbResult<()> {
    let removed = side.count_between(from, to);
    if removed == 0 {
        return Ok(());
    }
    side.add_gap(from, to);
    // Rows that the same transaction has enqueued are not stored yet. They have the highest numbers.
    if work.changes.row(id, Class::Received, from).is_none() {
        delete_unneeded_runs(work, id, side, from, to)?;
        delete(work, StoreName::Bodies, (id, side), from, to - 1);
        sweep::note(work, side.service, side.first_order, side.last_order, side.runs.min(removed));
    }
    work.changes.drop_rows(&|new| new.side == id && new.class == Class::Received && (from..to).contains(&new.first));
    Ok(())
}

/// Deletes the runs that overlap `from..to` and have no row left.
fn delete_unneeded_runs(
    work: &mut Work<'_>,
    id: EndpointId,
    side: &EndpointRecord,
    from: u64,
    to: u64,
) -> VerbResult<()> {
    // A run that reaches beyond the nearest needed rows is needed itself.
    let (lowest, highest) = (from.saturating_sub(count(RUN_ROWS)), to + count(RUN_ROWS));
    let is_needed = |number: &u64| side.needs_received(*number, number + 1);
    let mut start = (lowest..from).rfind(is_needed).unwrap_or(lowest);
    let end = (to..highest).find(is_needed).unwrap_or(highest);
    if !side.needs_received(start, end + 1) {
        delete(work, StoreName::Messages, (id, side), from, end);
        delete(work, StoreName::Bodies, (id, side), start, end);
        return Ok(());
    }
    // Every needed row is stored, so a run is needed if a number after the previous run's key is. No body is read.
    let keys =
        work.get_keys(StoreName::Messages, message::keys_between(id, Class::Received, start, end), None)?.to_vec();
    for last in keys.iter().filter_map(last_number) {
        if last >= from && !side.needs_received(start, last + 1) {
            work.write(Change::Delete(StoreName::Messages, message::key(id, Class::Received, last)));
            delete(work, StoreName::Bodies, (id, side), start, last);
        }
        start = last + 1;
    }
    Ok(())
}

/// Deletes the runs or large bodies with the numbers `first` to `last`, both included.
fn delete(work: &mut Work<'_>, store: StoreName, (id, side): (EndpointId, &EndpointRecord), first: u64, last: u64) {
    if store == StoreName::Messages || side.has_bodies {
        work.write(Change::DeleteRange(store, message::keys_between(id, Class::Received, first, last)));
    }
}

fn last_number(key: &Value) -> Option<u64> {
    num_traits::ToPrimitive::to_u64(&key.item(2).number()?)
}
