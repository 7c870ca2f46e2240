//! Repairs unreadable or missing runs, and missing bodies. Unread rows of a dialog are taken out only once the cursor
//! has reached them, unless its messages expire ([`cut_out`]).

use std::rc::Rc;

use super::lanes::cut_out;
use super::{Lost, NO_BODY, lost_in, problem_of, raw_row, read_key};
use crate::base::{Body, CollectVec, EndpointId, Role, Value};
use crate::model::message::{self, ABOVE_ALL_ROWS, count, system};
use crate::model::{Class, Conversation, Dropped, EndpointRecord, RUN_ROWS, Read, Row, Run, State, System, Unreadable};
use crate::rules::remote::failing::after_loss;
use crate::rules::{arrival, error_queue, recoverability, retention};
use crate::store::{Change, Key, Range, StoreName};
use crate::work::{Pending, VerbResult, Work};

/// The code of the Error that replaces an unreadable one.
const REMOVED: i32 = -9672;

/// Rows to remove from an endpoint: numbers `from..to` of one class.
pub(super) struct Rows {
    pub(super) id: EndpointId,
    pub(super) class: Class,
    pub(super) from: u64,
    pub(super) to: u64,
}

/// Repairs a run, given its key or the number of a row that it should hold.
pub(crate) fn repair_run(work: &mut Work<'_>, key: &Key) -> VerbResult<bool> {
    let Some((id, class, number)) = read_key(key) else { return Ok(false) };
    let Some(conversation) = work.conversation(id.conversation)? else { return Ok(false) };
    let Some(side) = conversation.side(id.role) else { return Ok(false) };
    // A run's key has the number of its last row, so search upwards from `number`.
    let last = if class == Class::System { number } else { ABOVE_ALL_ROWS };
    let range = message::keys_between(id, class, number, last);
    let found = work.get_keys(StoreName::Messages, range.clone(), Some(1))?.first().and_then(Key::from_value);
    let record = work.get_range(StoreName::Messages, range, Some(1))?.first().cloned();
    let (Some(found), Some(record)) = (found, record) else {
        let to = match class {
            Class::System if side.system.iter().any(|row| row.number == number) => number + 1,
            // No later run exists: all rows up to the end are missing.
            Class::Received => side.visible_end(),
            Class::Sent => side.next_send,
            Class::Parked => side.ahead.end_of_stretch(number),
            _ => return Ok(true),
        };
        return take_out(work, &Rows { id, class, from: number, to }, None).map(|taken| taken.is_some());
    };
    let problem = match read(&record, &found) {
        Ok(run) if run.first() <= number => return Ok(true),
        Ok(run) => {
            let gap = Rows { id, class, from: number, to: run.first() };
            return take_out(work, &gap, None).map(|taken| taken.is_some());
        }
        Err(problem) => problem_of(problem, (StoreName::Messages, &found))?,
    };
    let Some(rows) = Rows::of(work, &found)? else { return Ok(false) };
    let bodies = rows.bodies(work)?;
    if let Some(count) = cut_out(work, &conversation, &rows)? {
        work.write(Change::Delete(StoreName::Messages, found.clone()));
        let row = raw_row(work, StoreName::Messages, &found, record, bodies);
        return rows.lost(&conversation, count).quarantine(work, row, &problem).map(|()| true);
    }
    take_out(work, &rows, Some((&found, record, &problem))).map(|taken| taken.is_some())
}

/// Reads runs in key order, for a caller that is about to delete them. Unreadable ones are quarantined.
pub(crate) fn read_or_quarantine(
    work: &mut Work<'_>,
    conversation: &Conversation,
    range: Range,
) -> VerbResult<Vec<Rc<Run>>> {
    let mut runs = Vec::new();
    for (index, run) in work.reads.runs(&range)?.into_iter().enumerate() {
        if let Some(run) = run {
            runs.push(run);
            continue;
        }
        let keys = work.get_keys(StoreName::Messages, range.clone(), None)?;
        let Some(key) = keys.get(index).and_then(Key::from_value) else { continue };
        let record = work.get_range(StoreName::Messages, range.clone(), None)?.get(index).cloned().unwrap_or_default();
        let Err(problem) = Run::read(&record) else { continue };
        let problem = problem_of(problem, (StoreName::Messages, &key))?;
        let Some(rows) = Rows::of(work, &key)? else { continue };
        let bodies = rows.bodies(work)?;
        let lost = rows.lost(conversation, rows.to.saturating_sub(rows.from));
        lost.report(work);
        let row = raw_row(work, StoreName::Messages, &key, record, bodies);
        lost.quarantine(work, row, &problem)?;
    }
    Ok(runs)
}

/// Quarantines up to `max` records from the runs of an endpoint whose conversation is unreadable. False: none was left.
pub(crate) fn quarantine_some(work: &mut Work<'_>, id: EndpointId, max: u32, problem: &str) -> VerbResult<bool> {
    let records = work.get_range(StoreName::Messages, message::keys_of(id), Some(max))?.to_vec();
    let keys = work.get_keys(StoreName::Messages, message::keys_of(id), Some(max))?.to_vec();
    let mut is_moved = false;
    for (key, record) in keys.iter().zip(&records) {
        let Some(key) = Key::from_value(key) else { continue };
        let run = Run::read(record).map_err(|problem| problem_of(problem, (StoreName::Messages, &key)));
        let service = match run {
            Ok(run) => run.service,
            Err(problem) => problem.map(|_| None)?,
        };
        // `None`: its key is not that of a run.
        let rows = Rows::of(work, &key)?;
        let bodies = rows.as_ref().map_or(Ok(Vec::new()), |rows| rows.bodies(work))?;
        let row = raw_row(work, StoreName::Messages, &key, record.clone(), bodies);
        let (from, to) = rows.as_ref().map_or((0, 1), |rows| (rows.from, rows.to));
        let failed = lost_in(work, service, "".into(), from, problem);
        error_queue::put(work, failed, row)?;
        work.write(Change::Delete(StoreName::Messages, key));
        if let Some(rows) = &rows {
            work.write(Change::DeleteRange(StoreName::Bodies, rows.range()));
        }
        work.changes.notification.dropped.push(Dropped::corrupt());
        work.changes.counts.dropped += to.saturating_sub(from);
        is_moved = true;
    }
    Ok(is_moved)
}

/// Reads a run, and checks that it matches its key.
fn read(record: &Value, key: &Key) -> Read<Run> {
    let run = Run::read(record)?;
    if run.key() == *key { Ok(run) } else { Err(Unreadable::Field("its key is another one")) }
}

/// Moves a message whose body is missing to the error queue.
pub(crate) fn repair_body(work: &mut Work<'_>, key: &Key) -> VerbResult<bool> {
    let Some((id, class, number)) = read_key(key) else { return Ok(false) };
    if work.get(StoreName::Bodies, key.clone())?.is_some() {
        return Ok(true);
    }
    let range = message::keys_between(id, class, number, if class == Class::System { number } else { ABOVE_ALL_ROWS });
    let Some(run) = work.read_range(StoreName::Messages, range, Some(1), Run::read)?.pop() else { return Ok(false) };
    let Some(index) = number.checked_sub(run.first()).and_then(|index| usize::try_from(index).ok()) else {
        return Ok(false);
    };
    let Some(conversation) = work.conversation(id.conversation)? else { return Ok(false) };
    let Some(side) = conversation.side(id.role) else { return Ok(false) };
    let (rows, row) = (Rows { id, class, from: number, to: number + 1 }, run.row_with(index, Body::none()));
    match cut_out(work, &conversation, &rows)? {
        Some(0) => return Ok(true),
        Some(_) => return rows.lost(&conversation, 1).quarantine(work, row, NO_BODY).map(|()| true),
        None => {}
    }
    let next = match class {
        Class::Received => side.cursor,
        Class::Sent => side.outgoing.as_ref().map_or(number, |outgoing| outgoing.acknowledged),
        Class::System | Class::Parked => number,
    };
    if next.max(run.first()) < number {
        // Earlier rows of the same run are still to be received or transmitted.
        return Ok(false);
    }
    if class == Class::Parked {
        // Drop the whole run. Parked rows are unacknowledged, so the peer sends them again.
        let taken = take_out(work, &Rows { id, class, from: run.first(), to: run.last + 1 }, None)?;
        let Some(mut conversation) = work.conversation(id.conversation)? else { return Ok(false) };
        if let Some(side) = conversation.side_mut(id.role) {
            side.runs = side.runs.saturating_sub(1);
            retention::delete(work, &run, side);
            work.save(conversation);
        }
        return Ok(taken.is_some());
    }
    let taken = take_out(work, &rows, None)?;
    if taken.is_some_and(|taken| taken > 0) {
        delete_unneeded(work, &run)?;
        rows.lost(&conversation, 1).quarantine(work, row, NO_BODY)?;
    }
    Ok(taken.is_some())
}

/// Deletes a run if none of its rows is needed any more.
fn delete_unneeded(work: &mut Work<'_>, run: &Run) -> VerbResult<()> {
    let Some(mut conversation) = work.conversation(run.side.conversation)? else { return Ok(()) };
    let Some(side) = conversation.side_mut(run.side.role).as_mut() else { return Ok(()) };
    if !side.needs(run) {
        side.runs = side.runs.saturating_sub(1);
        retention::delete(work, run, side);
        work.save(conversation);
    }
    Ok(())
}

/// Removes rows from an endpoint, and quarantines their run if `raw` gives it. Returns their count, or `None` without a
/// change if they are held or readable rows precede them.
fn take_out(work: &mut Work<'_>, rows: &Rows, raw: Option<(&Key, Value, &str)>) -> VerbResult<Option<u64>> {
    let id = rows.id;
    let Some(mut conversation) = work.conversation(id.conversation)? else { return Ok(None) };
    let before = conversation.clone();
    let Some(side) = conversation.side_mut(id.role).as_mut() else { return Ok(None) };
    let service = side.service;
    // Detects a stale catalog.
    work.queue_of(service)?;
    let Some(taken) = rows.take(work, side)? else { return Ok(None) };
    let retry = side.retry.as_ref().map(|retry| retry.row);
    if retry.is_some_and(|(class, number)| class == rows.class && (rows.from..rows.to).contains(&number)) {
        recoverability::forget(work, id, side);
    }
    let gone = taken.unread + taken.kept + taken.parked + taken.copies.max(taken.outgoing);
    if gone == 0 && raw.is_none() {
        // Already repaired.
        return Ok(Some(0));
    }
    let bodies = match &raw {
        Some(_) if side.has_bodies => rows.bodies(work)?,
        _ => Vec::new(),
    };
    work.count(service, |counters| {
        counters.ready = counters.ready.saturating_sub(taken.unread);
        counters.kept = counters.kept.saturating_sub(taken.kept);
        counters.copies = counters.copies.saturating_sub(taken.copies);
        counters.parked = counters.parked.saturating_sub(taken.parked);
        counters.outgoing = counters.outgoing.saturating_sub(taken.outgoing);
    })?;
    if let Some((key, ..)) = &raw {
        side.runs = side.runs.saturating_sub(1);
        work.write(Change::Delete(StoreName::Messages, (*key).clone()));
        if side.has_bodies {
            work.write(Change::DeleteRange(StoreName::Bodies, rows.range()));
        }
    }
    rows.restore_end(work, &mut conversation, &taken)?;
    work.save(conversation);
    let lost = rows.lost(&before, gone);
    lost.report(work);
    if let Some((key, record, problem)) = raw {
        let row = raw_row(work, StoreName::Messages, key, record, bodies);
        lost.quarantine(work, row, problem)?;
    }
    Ok(Some(gone))
}

/// The removed rows, counted by status.
#[derive(Default)]
struct Taken {
    unread: u64,
    kept: u64,
    copies: u64,
    outgoing: u64,
    parked: u64,
    /// Set for a system row.
    kind: Option<System>,
}

impl Rows {
    /// The rows of an unreadable run, from its key: they start after the previous run, and number at most `RUN_ROWS`.
    fn of(work: &mut Work<'_>, key: &Key) -> VerbResult<Option<Self>> {
        let Some((id, class, last)) = read_key(key) else { return Ok(None) };
        let lowest = if class == Class::System { last } else { last.saturating_sub(count(RUN_ROWS - 1)) };
        let before = match last.checked_sub(1).filter(|before| *before >= lowest) {
            Some(before) => work
                .get_keys(StoreName::Messages, message::keys_between(id, class, lowest, before), None)?
                .last()
                .and_then(Key::from_value),
            None => None,
        };
        let from = before.as_ref().and_then(read_key).map_or(lowest, |(.., before)| before + 1);
        Ok(Some(Self { id, class, from, to: last + 1 }))
    }

    /// Removes the rows from the endpoint's record. `None`: they are held, or readable rows precede them.
    fn take(&self, work: &mut Work<'_>, side: &mut EndpointRecord) -> VerbResult<Option<Taken>> {
        let mut taken = Taken::default();
        match self.class {
            Class::System => {
                let row = side.system.iter().find(|row| row.number == self.from).cloned();
                match row {
                    Some(row) if row.held => return Ok(None),
                    Some(row) => {
                        (taken.unread, taken.kind) = (1, Some(row.kind));
                        side.system.retain(|other| other.number != row.number);
                    }
                    // Not listed as unread: it is retained.
                    None => taken.kept = side.kept.min(1),
                }
            }
            Class::Received => {
                if self.to > side.cursor {
                    if self.to > side.visible_end() || !self.is_first(work, side.cursor)? {
                        return Ok(None);
                    }
                    taken.unread = side.count_between(side.cursor, self.to);
                    side.advance(self.to);
                }
                taken.kept = EndpointRecord::cut_interval(&mut side.kept_intervals, self.from, self.to);
            }
            Class::Sent => {
                if let Some(outgoing) = side.outgoing.as_ref().filter(|outgoing| outgoing.acknowledged < self.to) {
                    let (first, waits) = (outgoing.acknowledged, outgoing.entry.is_some());
                    if !self.is_first(work, first)? {
                        return Ok(None);
                    }
                    taken.outgoing = if waits { self.to - first } else { 0 };
                    if let Some(outgoing) = &mut side.outgoing {
                        outgoing.acknowledged = self.to;
                        outgoing.end_hold();
                        outgoing.entry = outgoing.entry.filter(|_| self.to < side.next_send);
                    }
                }
                taken.copies = EndpointRecord::cut_interval(&mut side.copied_intervals, self.from, self.to);
            }
            // Parked rows are unacknowledged, so the peer sends them again.
            Class::Parked => {
                let others = message::keys_between(self.id, Class::Parked, 0, ABOVE_ALL_ROWS);
                let others = work.get_range(StoreName::Messages, others, None)?.iter();
                let others = others.filter_map(|record| Run::read(record).ok());
                let left = others.filter(|run| run.last < self.from || run.first() >= self.to);
                taken.parked = side.ahead.forget(self.from, self.to, left.map(|run| run.columns.size).sum());
                side.parked = side.parked.saturating_sub(taken.parked);
                if side.has_bodies {
                    work.write(Change::DeleteRange(StoreName::Bodies, self.range()));
                }
            }
        }
        side.unread = side.unread.saturating_sub(taken.unread);
        side.kept = side.kept.saturating_sub(taken.kept);
        side.copies = side.copies.saturating_sub(taken.copies);
        Ok(Some(taken))
    }

    /// Whether no stored run lies between `number` and these rows.
    fn is_first(&self, work: &mut Work<'_>, number: u64) -> VerbResult<bool> {
        if self.from <= number {
            return Ok(true);
        }
        let range = message::keys_between(self.id, self.class, number, self.from - 1);
        Ok(work.get_keys(StoreName::Messages, range, Some(1))?.is_empty())
    }

    fn range(&self) -> Range {
        message::keys_between(self.id, self.class, self.from, self.to.saturating_sub(1))
    }

    /// Their large bodies, each with its number.
    fn bodies(&self, work: &mut Work<'_>) -> VerbResult<Vec<Value>> {
        Ok(work.bodies(self.range())?.map(|(key, body)| Value::list(vec![key.item(2), body])).collect_vec())
    }

    pub(super) fn lost<'a>(&self, conversation: &'a Conversation, rows: u64) -> Lost<'a> {
        let role = self.id.role;
        let is_own = self.class == Class::Sent || conversation.lane.is_some();
        Lost {
            conversation,
            role,
            sender: if is_own { role } else { role.other() },
            first: conversation.side(role).filter(|_| self.class == Class::Received).map_or(self.from, |side| {
                // Rows that were already received are not lost.
                if side.cursor < self.to { self.from.max(side.cursor) } else { self.from }
            }),
            count: rows,
        }
    }

    /// Replaces a lost Error or EndDialog that the endpoint's state implies. Lost outgoing rows go to [`after_loss`].
    fn restore_end(&self, work: &mut Work<'_>, conversation: &mut Conversation, taken: &Taken) -> VerbResult<()> {
        let role: Role = self.id.role;
        if taken.outgoing > 0 {
            return after_loss(work, conversation, role);
        }
        if taken.kind == Some(System::Error) {
            let text = "The Error that had arrived could not be read: it lies in the error queue.";
            return arrival::fail_anew(work, conversation, role, REMOVED, text);
        }
        let Some(side) = conversation.side_mut(role).as_mut() else { return Ok(()) };
        let had_end = side.state == State::DisconnectedInbound && side.held.is_none() && self.to == side.next_expected;
        if self.class != Class::Received || taken.unread == 0 || !had_end {
            return Ok(());
        }
        let (service, number) = (side.service, self.to - 1);
        side.cursor = number;
        side.unread += 1;
        work.count(service, |counters| counters.ready += 1)?;
        let row: Row = arrival::system_row(work, system::END_DIALOG, Body::none());
        work.append(Pending {
            side: self.id,
            class: Class::Received,
            service,
            is_visible: true,
            first: number,
            sequence: number,
            rows: vec![row],
        });
        Ok(())
    }
}
