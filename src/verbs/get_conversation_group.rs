//! GET CONVERSATION GROUP.

use std::rc::Rc;

use crate::rules::receive_order::ReceiveOrder;
use crate::verbs::receive::receivable;
use crate::work::{VerbResult, Work};

/// Finds the next group that has ready rows and is not held, not even by this transaction. The transaction holds it
/// from here on. No message is read, and nothing is written.
pub(crate) fn get_conversation_group(work: &mut Work<'_>, name: &str) -> VerbResult<Option<Rc<str>>> {
    let queue = work.look_up(|catalog| catalog.queue(name))?;
    receivable(work, &queue)?;
    let mut order = ReceiveOrder::of(queue.number).of_others().resume(work)?;
    while let Some(entry) = order.next(work)? {
        if work.try_lock(&entry.group)? {
            order.keep(work);
            return Ok(Some(entry.group));
        }
    }
    Ok(None)
}
