//! Takes unreadable rows out of the middle of a lane, or of a dialog whose messages expire. Both may have gaps, so the
//! rows need not wait for the cursor. Expiry reads ahead of the cursor, and could not get past them.

use super::rows::Rows;
use crate::model::{Class, Conversation};
use crate::rules::removal;
use crate::work::{VerbResult, Work};

/// Removes and reports the rows, and returns their count. `None`, without a change: they are not behind the first row of such
/// an endpoint, or a handler may have them.
pub(super) fn cut_out(work: &mut Work<'_>, lane: &Conversation, rows: &Rows) -> VerbResult<Option<u64>> {
    let Some(side) = lane.side(rows.id.role) else { return Ok(None) };
    let may_have_gaps = rows.class == Class::Received && (lane.lane.is_some() || side.expiry.is_some());
    if !may_have_gaps || rows.from <= side.cursor || rows.from < side.attempt_counts.in_flight.received {
        return Ok(None);
    }
    // An EndDialog keeps its number. It is restored when the cursor finds it missing.
    let to = rows.to.min(side.messages_end());
    let count = removal::remove(work, rows.id, rows.class, rows.from, to)?;
    if count > 0 {
        rows.lost(lane, count).report(work);
    }
    Ok(Some(count))
}
