//! GET CONVERSATION GROUP.

use std::rc::Rc;

use crate::rules::receive_order::ReceiveOrder;
use crate::verbs::receive::receivable;
use crate::work::{Outcome, UnitOfWork};

/// The next group of a queue that has something to receive and that nobody holds, this transaction included. The transaction holds it from
/// here on. Nothing is read, and nothing changes.
pub(crate) fn get_conversation_group(work: &mut UnitOfWork<'_>, name: &str) -> Outcome<Option<Rc<str>>> {
    let queue = work.look_up(|catalog| catalog.queue(name))?;
    receivable(work, &queue)?;
    let mut line = ReceiveOrder::of(queue.number).of_others();
    while let Some(entry) = line.next(work)? {
        if work.try_lock(&entry.group)? {
            return Ok(Some(entry.group));
        }
    }
    Ok(None)
}
