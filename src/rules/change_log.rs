//! Writes the [change logs](crate::model::change_log) of queues.
//!
//! The flush finds the changed conversations itself. A rule calls [`note`] only if it changes a pending message without
//! changing its endpoint's record.

use std::rc::Rc;

use crate::base::Role;
use crate::model::change_log::Changed;
use crate::model::{Conversation, Delayed, EndpointRecord, FIRST_QUEUE};
use crate::work::{Outcome, UnitOfWork};

pub(crate) fn note(work: &mut UnitOfWork<'_>, queue: &Rc<str>, changed: Changed) {
    if !work.is_dry_run() {
        work.changes.logged.push((Rc::clone(queue), changed));
    }
}

/// For a message that enters or leaves the built-in delayed store.
pub(crate) fn note_delayed(work: &mut UnitOfWork<'_>, delayed: &Delayed) {
    if let Some((queue, _)) = delayed.to.queue_and_key() {
        note(work, queue, Changed::Delayed(delayed.place));
    }
}

pub(crate) fn flush(work: &mut UnitOfWork<'_>) -> Outcome<()> {
    let mut all = work.changes.logged.clone();
    for (number, cached) in work.changes.conversations.iter().filter(|(_, cached)| cached.dirty) {
        for role in [Role::Initiator, Role::Target] {
            let [before, after] =
                [&cached.stored, &cached.current].map(|record| with_messages(record.as_deref(), role));
            if before.map(|(_, side)| side) == after.map(|(_, side)| side) {
                continue;
            }
            for (conversation, side) in before.into_iter().chain(after) {
                // A message in the error queue is also pending in the queue where it failed.
                let own = work.catalog.queue_of(side.service).map(|queue| &queue.name);
                let queues = own.into_iter().chain(conversation.failed().map(|failed| &failed.queue));
                all.extend(queues.map(|queue| (Rc::clone(queue), Changed::Conversation(*number))));
            }
        }
    }
    // A queue that the catalog lacks may be new. Any queue's record shows whether the catalog is current.
    let catalog = Rc::clone(&work.catalog);
    let number_of = |name: &Rc<str>| catalog.queues.get(name).map(|queue| queue.number);
    work.need([], all.iter().map(|(name, _)| number_of(name).unwrap_or(FIRST_QUEUE)))?;
    while let Some((name, _)) = all.first().cloned() {
        let mut changes: Vec<Changed> = all.extract_if(.., |(own, _)| *own == name).map(|(_, one)| one).collect();
        changes.dedup();
        work.queue(number_of(&name).unwrap_or(FIRST_QUEUE))?;
        let now = work.now;
        number_of(&name).into_iter().for_each(|number| work.change_queue(number, |queue| queue.log.add(&changes, now)));
    }
    Ok(())
}

/// The endpoint, if `pending` shows any of its rows.
fn with_messages(conversation: Option<&Conversation>, role: Role) -> Option<(&Conversation, &EndpointRecord)> {
    conversation.zip(conversation?.side(role).filter(|side| side.unread + side.held_count() > 0))
}
