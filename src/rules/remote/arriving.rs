//! Puts rows from a remote broker in sequence. A row that arrives early is stored in class *parked* until the gap closes.

use std::rc::Rc;

use crate::base::{EndpointId, Role};
use crate::model::message::{self, ABOVE_ALL_ROWS, count, system};
use crate::model::{Class, Conversation, Row, Run};
use crate::rules::dropped::{FAILED, Tail, why_over};
use crate::rules::run_reader::{copy_row, missing, read_runs};
use crate::rules::{arrival, retention};
use crate::store::{Change, StoreName};
use crate::work::{Interrupt, Pending, VerbResult, Work};

/// The most parked rows and bytes per endpoint.
const MAX_ROWS: u64 = 1_000;
const MAX_BYTES: f64 = 16_777_216.0;

/// The sequence number and body size of a new row.
pub(crate) struct Number {
    pub(crate) number: u64,
    pub(crate) size: f64,
}

pub(crate) enum SequencePosition {
    /// It is next in sequence, and these parked runs follow it.
    Next(Vec<Following>),
    /// Earlier rows are missing, so it is parked.
    Ahead,
}

/// A parked run and its rows.
pub(crate) struct Following {
    run: Rc<Run>,
    rows: Vec<Row>,
}

/// Decides where a row goes, and reads the parked rows that follow it. The inner `Err` says that too much is parked.
pub(crate) fn place(
    work: &mut Work<'_>,
    conversation: &Conversation,
    role: Role,
    Number { number, size }: Number,
) -> VerbResult<Result<SequencePosition, String>> {
    let side = conversation.require_side(role)?;
    let id = conversation.id_of(role);
    if number > side.next_expected {
        let wait = side.ahead.count();
        if wait >= MAX_ROWS || side.ahead.bytes + size > MAX_BYTES {
            return Ok(Err(format!("{wait} messages wait for number {} already", side.next_expected)));
        }
        return Ok(Ok(SequencePosition::Ahead));
    }
    let end = side.ahead.end_of(number + 1);
    if end == number + 1 {
        return Ok(Ok(SequencePosition::Next(Vec::new())));
    }
    // Rows parked by this unit of work must be written before they can be read.
    let is_its = |pending: &Pending| pending.side == id && pending.class == Class::Parked && !pending.rows.is_empty();
    if work.changes.pending.iter().any(is_its) {
        return Err(Interrupt::NeedsFlush);
    }
    let following = read_following(work, id, number + 1, end);
    following
        .map(|following| Ok(SequencePosition::Next(following)))
        .map_err(|interrupt| interrupt.about(&conversation.handle(role)))
}

fn read_following(work: &mut Work<'_>, id: EndpointId, from: u64, to: u64) -> VerbResult<Vec<Following>> {
    let runs = read_runs(work, (id, Class::Parked), from, to - from)?;
    let (mut following, mut next, mut is_missing) = (Vec::new(), from, false);
    for run in runs {
        if next >= to || run.first() != next {
            break;
        }
        let mut rows = Vec::with_capacity(run.count);
        for index in 0..run.count {
            match copy_row(&run, work, index) {
                Ok(row) => rows.push(row),
                Err(Interrupt::NeedsRead) => is_missing = true,
                Err(interrupt) => return Err(interrupt),
            }
        }
        next = run.last + 1;
        following.push(Following { run, rows });
    }
    if is_missing {
        return Err(Interrupt::NeedsRead);
    }
    if next < to {
        return Err(missing((id, Class::Parked), next).into());
    }
    Ok(following)
}

/// Adds the next row in sequence, and the parked rows that follow it.
pub(crate) fn next(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    row: Row,
    following: Vec<Following>,
) -> VerbResult<()> {
    let mut rows = vec![row];
    let mut moved = 0;
    let side = conversation.require_side_mut(role)?;
    let mut bytes = 0.0;
    for Following { run, rows: others } in following {
        moved += count(others.len());
        bytes += run.columns.size;
        side.runs = side.runs.saturating_sub(1);
        retention::delete(work, &run, side);
        rows.extend(others);
    }
    if moved > 0 {
        side.ahead.take(bytes);
        side.parked = side.parked.saturating_sub(moved);
        let service = side.service;
        work.count(service, |counters| counters.parked = counters.parked.saturating_sub(moved))?;
    }
    let ends = rows.last().is_some_and(|row| *row.message_type == *system::END_DIALOG);
    arrival::arrive(work, conversation, role, rows, ends)?;
    if ends {
        let side = conversation.require_side_mut(role)?;
        side.ahead.last = side.next_expected.checked_sub(1);
    }
    Ok(())
}

pub(crate) fn park(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    row: Row,
    number: u64,
) -> VerbResult<()> {
    let id = conversation.id_of(role);
    let side = conversation.require_side_mut(role)?;
    let service = side.service;
    side.parked += 1;
    side.ahead.park(number, row.body.size);
    if *row.message_type == *system::END_DIALOG {
        side.ahead.last = Some(number);
    }
    work.count(service, |counters| counters.parked += 1)?;
    work.append(Pending {
        side: id,
        class: Class::Parked,
        service,
        is_visible: true,
        first: number,
        sequence: number,
        rows: vec![row],
    });
    Ok(())
}

/// Adds the peer's Error at once, whatever its number. Missing earlier rows will never arrive.
pub(crate) fn error(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    row: Row,
    number: u64,
) -> VerbResult<()> {
    arrival::arrive_error(work, conversation, role, row, number)?;
    conversation.require_side_mut(role)?.ahead.last = Some(number);
    Ok(())
}

/// Drops the parked rows of a failed endpoint, because their gap will never close.
pub(crate) fn drop_parked(work: &mut Work<'_>, conversation: &mut Conversation, role: Role) -> VerbResult<()> {
    let id = conversation.id_of(role);
    let side = conversation.require_side(role)?;
    let Some(from) = side.ahead.parked.first().map(|first| first.from) else { return Ok(()) };
    Tail { side: id, class: Class::Parked, from }.drop(work, conversation, role, why_over(side).unwrap_or(FAILED))?;
    let side = conversation.require_side_mut(role)?;
    let (service, parked) = (side.service, std::mem::take(&mut side.parked));
    side.ahead = crate::model::Ahead::default();
    work.changes.drop_rows(&|pending| pending.side == id && pending.class == Class::Parked);
    let range = message::keys_between(id, Class::Parked, 0, ABOVE_ALL_ROWS);
    if side.has_bodies {
        work.write(Change::DeleteRange(StoreName::Bodies, range.clone()));
    }
    work.write(Change::DeleteRange(StoreName::Messages, range));
    work.count(service, |counters| counters.parked = counters.parked.saturating_sub(parked))
}
