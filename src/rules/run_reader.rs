//! Reads stored runs, and single rows of them, without changing anything.

use std::collections::VecDeque;
use std::rc::Rc;

use num_traits::ToPrimitive;

use crate::base::ids::text;
use crate::base::{Body, EndpointId, Error};
use crate::model::message::{self, ABOVE_ALL_ROWS, count};
use crate::model::{Class, Row, Run};
use crate::store::{Key, Range, StoreName};
use crate::work::{ReadSet, VerbResult, Work};

pub(super) fn no_body(key: &Key) -> Error {
    Error::corrupt(StoreName::Bodies.name(), key, "the body of a message is missing")
}

/// Copies one row of a run, with its body, to be stored elsewhere.
pub(crate) fn copy_row(run: &Run, work: &mut Work<'_>, index: usize) -> VerbResult<Row> {
    let value = match run.large_between(index, index + 1).next() {
        Some(_) => {
            let key = run.body_key(index);
            work.body(key.clone())?.ok_or_else(|| no_body(&key))?
        }
        None => run.columns.bodies.item(index).into(),
    };
    let packing = run.columns.packings.item(index).number().and_then(|packing| packing.to_u32()).unwrap_or(0);
    Ok(run.row_with(index, Body { value, packing, size: run.size_of(index) }))
}

/// Copies one unread row to be stored elsewhere. Also returns its sequence number and its run.
pub(crate) fn read_row(
    work: &mut Work<'_>,
    id: EndpointId,
    class: Class,
    number: u64,
) -> VerbResult<(Row, u64, Rc<Run>)> {
    let (run, index) = find_row(work, id, class, number)?;
    let row = copy_row(&run, work, index)?;
    let sequence = run.sequence + if class == Class::System { 0 } else { count(index) };
    Ok((row, sequence, run))
}

/// The message id of an unread row. Does not read a large body.
pub(crate) fn read_id(work: &mut Work<'_>, id: EndpointId, (class, number): (Class, u64)) -> VerbResult<Rc<str>> {
    let (run, index) = find_row(work, id, class, number)?;
    Ok(text(run.row_with(index, Body::none()).id))
}

/// The run of an unread or unacknowledged row, and its index there.
pub(crate) fn find_row(work: &mut Work<'_>, id: EndpointId, class: Class, number: u64) -> VerbResult<(Rc<Run>, usize)> {
    let stored = (id, if class == Class::Sent { class } else { Class::Received });
    let run = match class {
        Class::System => Rc::new(read_system(work, id, number)?),
        _ => read_runs(work, stored, number, 1)?.pop_front().ok_or_else(|| missing(stored, number))?,
    };
    let index = number.checked_sub(run.first()).and_then(|index| index.to_usize()).filter(|index| *index < run.count);
    Ok((run, index.ok_or_else(|| missing(stored, number))?))
}

/// Reads runs to receive as [`read_runs`] does, and caches them.
pub(crate) fn cache_runs(work: &mut Work<'_>, id: EndpointId, from: u64, limit: u64) -> VerbResult<VecDeque<Rc<Run>>> {
    let mut runs = read_runs(work, (id, Class::Received), from, limit)?;
    work.context.runs.put(runs.make_contiguous());
    Ok(runs)
}

/// Requests what [`cache_runs`] reads.
pub(crate) fn want_runs(reads: &mut ReadSet, id: EndpointId, from: u64, limit: u64) {
    reads.want_range(
        StoreName::Messages,
        message::keys_between(id, Class::Received, from, ABOVE_ALL_ROWS),
        limit.to_u32(),
    );
}

/// Reads runs of a class, starting with the one that holds `from` and stopping before an unreadable one.
pub(crate) fn read_runs(
    work: &mut Work<'_>,
    (id, class): (EndpointId, Class),
    from: u64,
    limit: u64,
) -> VerbResult<VecDeque<Rc<Run>>> {
    read_runs_in(work, message::keys_between(id, class, from, ABOVE_ALL_ROWS), limit)
}

/// Reads the runs that hold `rows` sent rows from number `from`, and at most one run's worth of rows more.
pub(crate) fn read_sent(work: &mut Work<'_>, id: EndpointId, from: u64, rows: u64) -> VerbResult<VecDeque<Rc<Run>>> {
    let last = from + rows + message::count(message::RUN_ROWS);
    read_runs_in(work, message::keys_between(id, Class::Sent, from, last), rows)
}

fn read_runs_in(work: &mut Work<'_>, range: Range, limit: u64) -> VerbResult<VecDeque<Rc<Run>>> {
    let records = work.get_range(StoreName::Messages, range.clone(), limit.to_u32())?;
    let runs: VecDeque<_> = records.iter().map_while(|record| Run::read(record).ok()).map(Rc::new).collect();
    if runs.is_empty() {
        // If the first run is unreadable, fail with its key.
        work.read_range(StoreName::Messages, range, limit.to_u32(), Run::read)?;
    }
    Ok(runs)
}

pub(super) fn read_system(work: &mut Work<'_>, id: EndpointId, number: u64) -> VerbResult<Run> {
    let key = message::key(id, Class::System, number);
    let record = work
        .get(StoreName::Messages, key.clone())?
        .ok_or_else(|| Error::corrupt(StoreName::Messages.name(), &key, "a message is missing"))?;
    Ok(Run::read(&record).map_err(|problem| problem.at(StoreName::Messages, &key))?)
}

pub(crate) fn missing((id, class): (EndpointId, Class), number: u64) -> Error {
    Error::corrupt(StoreName::Messages.name(), &message::key(id, class, number), "a message is missing")
}
