//! Lists the unread messages of a lane, including those that the same unit of work has added.

use std::ops::Range;

use crate::base::{Body, CollectVec};
use crate::model::lane::ROLE;
use crate::model::message::count;
use crate::model::{Class, Conversation, MessageRef, Row, Run, System};
use crate::rules::run_reader::{copy_row, missing, read_runs};
use crate::work::{VerbResult, Work, for_all};

/// The numbers of all rows.
pub(crate) const ALL: Range<u64> = 0..u64::MAX;

/// The enqueued messages among these rows, with their numbers.
pub(crate) fn messages(
    work: &mut Work<'_>,
    lane: &Conversation,
    class: Class,
    numbers: Range<u64>,
) -> VerbResult<Vec<(u64, MessageRef)>> {
    let rows = without_bodies(work, lane, class, numbers)?;
    Ok(rows.into_iter().filter_map(|(number, row)| Some((number, lane.message(row.id)?))).collect_vec())
}

/// These rows with their numbers. No body is read.
pub(crate) fn without_bodies(
    work: &mut Work<'_>,
    lane: &Conversation,
    class: Class,
    numbers: Range<u64>,
) -> VerbResult<Vec<(u64, Row)>> {
    read(work, lane, class, numbers, &|run, _, index| Ok(run.row_with(index, Body::none())))
}

/// Copies of the rows in sequence from a number on.
pub(crate) fn copies(work: &mut Work<'_>, lane: &Conversation, from: u64) -> VerbResult<Vec<(u64, Row)>> {
    read(work, lane, Class::Received, from..u64::MAX, &copy_row)
}

fn read(
    work: &mut Work<'_>,
    lane: &Conversation,
    class: Class,
    numbers: Range<u64>,
    row: &dyn Fn(&Run, &mut Work<'_>, usize) -> VerbResult<Row>,
) -> VerbResult<Vec<(u64, Row)>> {
    let (id, Some(side)) = (lane.id_of(ROLE), lane.side(ROLE)) else { return Ok(Vec::new()) };
    let mut wanted = Vec::new();
    if class == Class::System {
        let returned = side.system.iter().filter(|row| row.kind == System::Returned && numbers.contains(&row.number));
        wanted.extend(returned.map(|row| row.number));
    } else {
        for stretch in side.stretches(numbers.start.max(side.cursor), numbers.end.min(side.next_expected)) {
            wanted.extend(stretch.from..stretch.to);
        }
    }
    // Rows that are not stored yet have the highest numbers.
    let mut added = Vec::new();
    while let Some((number, row)) = wanted.last().and_then(|last| Some((*last, work.changes.row(id, class, *last)?))) {
        added.push((number, row.clone()));
        wanted.pop();
    }
    let mut found = Vec::new();
    let mut rest = wanted.as_slice();
    while let Some(first) = rest.first() {
        let runs = read_runs(work, (id, class), *first, count(rest.len()))?;
        let last = runs.back().map(|run| run.last).filter(|last| last >= first);
        let last = last.ok_or_else(|| missing((id, class), *first))?;
        let (here, later) = rest.split_at(rest.partition_point(|number| *number <= last));
        for_all(here.iter(), &mut |number| {
            let run = runs.get(runs.partition_point(|run| run.last < *number));
            let index = run.and_then(|run| usize::try_from(number.checked_sub(run.first())?).ok());
            let (run, index) = run.zip(index).ok_or_else(|| missing((id, class), *number))?;
            row(run, work, index).map(|row| found.push((*number, row)))
        })?;
        rest = later;
    }
    found.extend(added.into_iter().rev());
    Ok(found)
}
