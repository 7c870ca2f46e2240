//! Targets whose far sides are elsewhere, when they are finished: shown as CD for a while, and remembered for long, so that nothing that is
//! delivered again begins a conversation anew.

use std::rc::Rc;

use uuid::Uuid;

use crate::base::Role;
use crate::model::{Conversation, Due, EndpointRecord, Number, State, due};
use crate::rules::dedupe::DedupeKey;
use crate::rules::membership;
use crate::work::{Outcome, UnitOfWork};

/// So long it is shown, and so long its id is remembered, in milliseconds.
const SHOWN: f64 = 1_800_000.0;
const REMEMBERED: f64 = 2_592_000_000.0;

/// No queue has this number, and no message this id.
fn seen(id: &str) -> DedupeKey {
    DedupeKey { queue: 0, id: format!("c:{id}").into() }
}

/// Whether a conversation was a target's here that is finished.
pub(crate) fn is_remembered(work: &mut UnitOfWork<'_>, id: &str) -> Outcome<bool> {
    Ok(seen(id).find(work)?.is_some())
}

/// The key of what remembers it, to be read ahead.
pub(crate) fn key(id: &str) -> crate::store::Key {
    seen(id).key()
}

/// From now on it is remembered.
pub(crate) fn remember(work: &mut UnitOfWork<'_>, id: &Rc<str>) -> Outcome<()> {
    if work.is_dry_run() {
        // The commit does it: nobody asks before.
        return Ok(());
    }
    seen(id).take(work, Uuid::try_parse(id).unwrap_or_default(), REMEMBERED).map(drop)
}

/// An endpoint without rows is finished: nobody is to be told anything any more. A target of a far broker's is shown for a while.
pub(crate) fn finish(work: &mut UnitOfWork<'_>, conversation: &mut Conversation, role: Role) -> Outcome<()> {
    if conversation.is_from_outside(role) { close(work, conversation) } else { remove(work, conversation, role) }
}

/// An endpoint without rows goes at once.
pub(crate) fn remove(work: &mut UnitOfWork<'_>, conversation: &mut Conversation, role: Role) -> Outcome<()> {
    let Some((service, state)) = conversation.side(role).map(|side| (side.service, side.state)) else { return Ok(()) };
    if conversation.is_from_outside(role) {
        remember(work, &conversation.id)?;
        work.count(service, |counters| counters.from_outside = counters.from_outside.saturating_sub(1))?;
    }
    membership::leave(work, conversation, role)?;
    if state == State::Closed {
        // Everybody knows.
        work.count(service, |counters| counters.moved(Some(state), None))?;
    } else {
        work.move_state(conversation, role, service, Some(state), None)?;
    }
    *conversation.side_mut(role) = None;
    if conversation.is_gone() {
        let closes = conversation.closes.take();
        let due = closes.map(|closes| Due::closes(conversation.number, closes));
        due.or_else(|| Due::lifetime(conversation)).into_iter().for_each(|due| work.drop_due(&due));
    }
    Ok(())
}

fn close(work: &mut UnitOfWork<'_>, conversation: &mut Conversation) -> Outcome<()> {
    let role = Role::Target;
    let Some(side) = conversation.side(role).cloned() else { return Ok(()) };
    let closes = (work.now + SHOWN, work.claim(Number::Stamp, 1)?);
    remember(work, &conversation.id)?;
    membership::leave(work, conversation, role)?;
    work.count(side.service, |counters| counters.from_outside = counters.from_outside.saturating_sub(1))?;
    work.move_state(conversation, role, side.service, Some(side.state), Some(State::Closed))?;
    Due::lifetime(conversation).into_iter().for_each(|due| work.drop_due(&due));
    conversation.lifetime = conversation.lifetime.map(|(at, _)| (at, None));
    let mut closed = EndpointRecord::new(side.service, State::Closed, side.priority, None);
    (closed.next_send, closed.next_expected, closed.cursor) = (side.next_send, side.next_expected, side.next_expected);
    conversation.target = Some(closed);
    conversation.closes = Some(closes);
    work.put_due(&Due::closes(conversation.number, closes), due::lifetime_record(conversation.number));
    Ok(())
}

/// A due row: it has been shown for long enough.
pub(crate) fn expire(work: &mut UnitOfWork<'_>, due: &Due) -> Outcome<()> {
    let Some(mut conversation) = work.conversation(due.number)? else { return Ok(()) };
    if conversation.closes == Some((due.at, due.stamp)) {
        remove(work, &mut conversation, Role::Target)?;
        work.save(conversation);
    }
    Ok(())
}
