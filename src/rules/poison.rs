//! Poison messages: attempts of transactions are counted, and the queue of a conversation that fails again and again is switched off.
//!
//! An attempt begins when a transaction receives its first rows: the mark of it is stored with that call, so that a tab that dies over a
//! message leaves a trace. It ends with the transaction. What is counted belongs to the conversation of the first row; a commit that received
//! from a conversation sets its counts to 0, and so does switching the queue on.

use std::rc::Rc;

use crate::base::EndpointId;
use crate::model::{EndpointRecord, QueueDefinition};
use crate::rules::definitions::define::Defining;
use crate::work::{Outcome, UnitOfWork};

/// So many rollbacks in a row are poison.
pub(crate) const ROLLBACKS: u64 = 5;
/// So many attempts in a row that never ended are poison, too: a tab dies for other reasons than its messages.
pub(crate) const UNFINISHED: u64 = 20;

/// What becomes of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Attempt {
    Begun,
    /// The application gave up on the messages.
    Failed,
    /// The same, and its mark is off: the commit had failed before.
    Refused,
    /// Something else was in the way: the storage, a lock, the caller's abort.
    Withdrawn,
}

/// Counts an attempt. Gives whether the messages are poison: then the queue is off from now on.
pub(crate) fn count(work: &mut UnitOfWork<'_>, id: EndpointId, attempt: Attempt) -> Outcome<bool> {
    let Some(mut conversation) = work.conversation(id.conversation)? else { return Ok(false) };
    let side = conversation.side_mut(id.role).as_mut();
    // One that has ended has nothing left to try, and nobody would take off what is counted.
    let Some(side) = side.filter(|side| !side.state.is_over()) else { return Ok(false) };
    let service = side.service;
    let queue = work.queue_of(service)?;
    let epoch = work.queue(queue.number)?.services.get(&service).map_or(0, |counters| counters.epoch);
    let before = side.attempt_counts.of(epoch);
    let mut attempt_counts = before;
    match attempt {
        Attempt::Begun => (attempt_counts.unfinished, attempt_counts.was_begun) = (attempt_counts.unfinished + 1, true),
        Attempt::Failed | Attempt::Withdrawn => attempt_counts.unfinished = attempt_counts.unfinished.saturating_sub(1),
        Attempt::Refused => {}
    }
    if matches!(attempt, Attempt::Failed | Attempt::Refused) {
        attempt_counts.rollbacks += 1;
        work.count(service, |counters| counters.tried(before.rollbacks, attempt_counts.rollbacks))?;
    }
    let is_poison = attempt != Attempt::Withdrawn
        && (attempt_counts.rollbacks >= ROLLBACKS || attempt_counts.unfinished > UNFINISHED);
    if is_poison && queue.poison_message_handling && queue.receive_enabled {
        if attempt == Attempt::Begun {
            // It does not begin.
            attempt_counts = before;
        }
        switch_off(work, &queue, "poison")?;
    }
    side.attempt_counts = attempt_counts;
    let checkpoint = work.changes.notification.checkpoint();
    work.save(conversation);
    if attempt == Attempt::Withdrawn {
        // Nothing that anybody can see has changed.
        work.changes.notification.back_to(checkpoint);
    }
    Ok(is_poison && queue.poison_message_handling)
}

/// A commit has received from the side, or ENDs it: its counts are 0.
pub(crate) fn settle(work: &mut UnitOfWork<'_>, side: &mut EndpointRecord) -> Outcome<()> {
    let counted = std::mem::take(&mut side.attempt_counts);
    if counted.rollbacks > 0 {
        let queue = work.queue_of(side.service)?.number;
        let epoch = work.queue(queue)?.services.get(&side.service).map_or(0, |counters| counters.epoch);
        let rollbacks = counted.of(epoch).rollbacks;
        work.count(side.service, |counters| counters.tried(rollbacks, 0))?;
    }
    Ok(())
}

/// A queue is switched off by the broker itself.
pub(crate) fn switch_off(work: &mut UnitOfWork<'_>, queue: &QueueDefinition, reason: &'static str) -> Outcome<()> {
    let off = QueueDefinition { receive_enabled: false, enqueue_enabled: false, ..queue.clone() };
    let mut defining = Defining::from(&work.catalog);
    defining.put_queue(&off, true);
    defining.finish(work)?;
    work.changes.notification.disabled.push((Rc::clone(&queue.name), reason));
    Ok(())
}
