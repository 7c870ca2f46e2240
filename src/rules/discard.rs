//! Deletes cancelled and replaced messages, so that no copy of them is left.

use std::rc::Rc;

use crate::base::CollectVec;
use crate::model::lane::ROLE;
use crate::model::{Class, Conversation, System};
use crate::rules::removal::remove;
use crate::rules::retention;
use crate::rules::run_reader::read_row;
use crate::work::{VerbResult, Work, pass_over};

/// Removes rows of a lane and, for messages that have failed before, the copies that their queue retains.
pub(crate) fn rows(work: &mut Work<'_>, lane: &Conversation, class: Class, from: u64, to: u64) -> VerbResult<u64> {
    let id = lane.id_of(ROLE);
    let Some(side) = lane.side(ROLE) else { return Ok(0) };
    let (source, numbers): (_, Vec<u64>) = match (lane.failed(), class) {
        (Some(failed), Class::Received) => (Rc::clone(&failed.handle), (side.cursor..side.next_expected).collect_vec()),
        (_, Class::System) => {
            let returned = side.system.iter().filter(|row| row.kind == System::Returned);
            (lane.handle(ROLE), returned.map(|row| row.number).collect_vec())
        }
        _ => return remove(work, id, class, from, to),
    };
    for number in numbers.into_iter().filter(|number| (from..to).contains(number)) {
        let found = pass_over(work.find(&source), &mut None)?.flatten();
        let Some((source, role)) = found.filter(|(found, role)| found.side(*role).is_some_and(|side| side.kept > 0))
        else {
            break;
        };
        // A verdict of the same commit may have moved it to the error queue, where it is not stored yet.
        let (message, sequence) = match work.changes.row(id, class, number).filter(|_| lane.has_failed()) {
            Some(row) => (row.id, 0),
            None => read_row(work, id, class, number).map(|(row, sequence, _)| (row.id, sequence))?,
        };
        let sequence = lane.failed().map_or(sequence, |failed| failed.sequence);
        retention::forget_message(work, source.id_of(role), message, sequence)?;
    }
    remove(work, id, class, from, to)
}
