//! The length of `pending`, from counters and lookups. It reads no message.

use std::rc::Rc;

use crate::model::failure_lookup;
use crate::model::message::count;
use crate::store::{Key, StoreName};
use crate::work::{VerbResult, Work};

/// `None`: the number of the queue's delayed messages is unknown, or it is an error queue, whose messages may have failed
/// in itself.
pub(crate) fn count_pending(work: &mut Work<'_>, name: &Rc<str>) -> VerbResult<Option<u64>> {
    // All are requested before the first `?`, so that they share one read phase.
    let numbers = work.numbers();
    let lookups = failure_lookup::of_source(Key::Text(Rc::clone(name)));
    let failed = work.get_keys(StoreName::Members, lookups, None).map(|keys| count(keys.len()));
    let queue = work.look_up(|catalog| catalog.queue(name))?.number;
    let record = work.queue(queue)?;
    let failed = failed?;
    if failed > 0 && record.total(|counters| counters.failed) > 0 {
        return Ok(None);
    }
    let queued = record.total(|counters| counters.ready + counters.held);
    Ok(numbers?.delayed_by_queue.map(|delayed| failed + queued + delayed.of(name)))
}
