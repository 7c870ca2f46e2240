//! The length of `pending`, from counters and lookups. It reads no message.

use crate::model::Conversation;
use crate::model::lane::ROLE;
use crate::model::message::count;
use crate::model::pending::failed_lookups;
use crate::rules::{by_key, error_queue};
use crate::store::StoreName;
use crate::work::{VerbResult, Work};

/// `None`: the number of the queue's delayed messages is unknown.
pub(crate) fn count_pending(work: &mut Work<'_>, name: &str) -> VerbResult<Option<u64>> {
    let numbers = work.numbers();
    let queue = work.look_up(|catalog| catalog.queue(name))?.number;
    let failed = failed(work, name, queue)?;
    let queued = work.queue(queue)?.total(|counters| counters.ready + counters.held);
    Ok(numbers?.delayed_by_queue.map(|delayed| failed + queued + delayed.of(name)))
}

/// The messages that have failed in the queue, and are unread in another one.
fn failed(work: &mut Work<'_>, name: &str, queue: u32) -> VerbResult<u64> {
    let (mut has_any, mut needs_lanes) = (false, false);
    for number in error_queue::queues(work)? {
        let record = work.queue(number)?;
        if record.total(|counters| counters.failed) > 0 {
            has_any = true;
            // A retained lane keeps its lookup, and the queue's own rows are counted already.
            needs_lanes |= number == queue || record.total(|counters| counters.kept) > 0;
        }
    }
    if !has_any {
        return Ok(0);
    }
    let lookups = work.get_keys(StoreName::Members, failed_lookups(None), None)?;
    let own = lookups.iter().filter(|lookup| lookup.item(2).text().is_some_and(|failed_in| failed_in == name));
    let numbers: Vec<u64> = own.filter_map(by_key::failed_lane).collect();
    if !needs_lanes {
        return Ok(count(numbers.len()));
    }
    let lanes = by_key::read_all(work, &numbers)?;
    let is_elsewhere = |service| work.catalog.queue_of(service).is_some_and(|other| other.number != queue);
    let counts =
        |lane: &&Conversation| lane.side(ROLE).is_some_and(|side| side.has_pending() && is_elsewhere(side.service));
    Ok(count(lanes.iter().filter(counts).count()))
}
