//! A *placeholder* is a relayed message whose body is still in the staging store, because the broker could not store it.
//!
//! Its node keeps it blocked. Otherwise it is an ordinary message: it is listed, cancelled, replaced and waited for,
//! and it keeps its place among the messages of its key.

use crate::base::Body;
use crate::base::ids::text;
use crate::model::dependency::{Location, Node};
use crate::model::{Delayed, MessageRef};
use crate::rules::delayed::change::find;
use crate::rules::dependencies::{arrival, nodes};
use crate::work::{VerbResult, Work};

/// The node of a placeholder, unless that was cancelled or replaced.
pub(crate) fn node(work: &mut Work<'_>, message: &MessageRef) -> VerbResult<Option<Node>> {
    Ok(nodes::get(work, message)?.filter(|node| node.lacks_body))
}

/// Gives a placeholder its body. `lived`: how long it would have been ready by now. False: it is in the error queue.
pub(crate) fn fill(work: &mut Work<'_>, mut node: Node, body: &Body, lived: f64) -> VerbResult<bool> {
    node.lacks_body = false;
    if node.location == Location::Delayed {
        let Some(found) = find(work, &text(node.message.id))? else { return Ok(false) };
        let filled = Delayed { body: body.clone(), ..Delayed::clone(&found.delayed) };
        work.shift(filled.id, found.in_run(), Some(filled));
        nodes::save(work, &node);
        return Ok(true);
    }
    // The time to live of a message that had to wait for another starts at its release.
    if node.hold.is_none() && node.waits.iter().all(|wait| wait.is_met && wait.rank == 0) {
        node.time_to_live = (node.time_to_live - lived).ceil();
    }
    let Some(place) = node.row() else { return Ok(false) };
    arrival::rewrite(work, place, &|row, stored| {
        row.body = body.clone();
        *stored = Some(node.clone());
    })
}
