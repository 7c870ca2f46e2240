//! Takes unreadable rows out of the middle of a lane. Unlike a dialog, a lane may have gaps, so they need not wait for the cursor.

use super::rows::Rows;
use crate::model::{Class, Conversation};
use crate::rules::removal;
use crate::work::{VerbResult, Work};

/// Removes and reports the rows, and returns their count. `None`, without a change: they are not behind the first row of a
/// lane, or a handler may have them.
pub(super) fn cut_out(work: &mut Work<'_>, lane: &Conversation, rows: &Rows) -> VerbResult<Option<u64>> {
    let side = lane.side(rows.id.role).filter(|_| lane.lane.is_some() && rows.class == Class::Received);
    if !side.is_some_and(|side| rows.from > side.cursor && rows.from >= side.attempt_counts.in_flight.received) {
        return Ok(None);
    }
    let count = removal::remove(work, rows.id, rows.class, rows.from, rows.to)?;
    if count > 0 {
        rows.lost(lane, count).report(work);
    }
    Ok(Some(count))
}
