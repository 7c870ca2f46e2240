//! Finishes endpoints. A target with a remote initiator is shown in state CD for 30 minutes, and its conversation id is
//! remembered for 30 days, so that a redelivered envelope does not start it again. Other endpoints are removed at once.

use std::rc::Rc;

use uuid::Uuid;

use crate::base::Role;
use crate::model::{Conversation, Due, EndpointRecord, Number, State, due};
use crate::rules::dedupe::DedupeKey;
use crate::rules::membership;
use crate::work::{VerbResult, Work};

/// How long a target stays in state CD, and how long its conversation id is remembered, in milliseconds.
const SHOWN: f64 = 1_800_000.0;
const REMEMBERED: f64 = 2_592_000_000.0;

/// No queue has number 0, and the prefix keeps the key apart from tombstones.
fn dedupe_key(id: &str) -> DedupeKey {
    DedupeKey { queue: 0, id: format!("c:{id}").into() }
}

/// Whether the conversation had a target here that is finished.
pub(crate) fn is_remembered(work: &mut Work<'_>, id: &str) -> VerbResult<bool> {
    Ok(dedupe_key(id).find(work)?.is_some())
}

/// The key that [`is_remembered`] reads, for prefetching.
pub(crate) fn key(id: &str) -> crate::store::Key {
    dedupe_key(id).key()
}

pub(crate) fn remember(work: &mut Work<'_>, id: &Rc<str>) -> VerbResult<()> {
    if work.is_dry_run() {
        // Leave it to the commit: nothing in the transaction reads it.
        return Ok(());
    }
    dedupe_key(id).take(work, Uuid::try_parse(id).unwrap_or_default(), REMEMBERED).map(drop)
}

/// Finishes an endpoint that has no rows and nothing left to send.
pub(crate) fn finish(work: &mut Work<'_>, conversation: &mut Conversation, role: Role) -> VerbResult<()> {
    if conversation.is_from_outside(role) { close(work, conversation) } else { remove(work, conversation, role) }
}

/// Removes an endpoint without rows, skipping state CD.
pub(crate) fn remove(work: &mut Work<'_>, conversation: &mut Conversation, role: Role) -> VerbResult<()> {
    // A damaged record may have a due row for a target that it lacks. That must not fail the poll.
    let Some((service, state)) = conversation.side(role).map(|side| (side.service, side.state)) else { return Ok(()) };
    if conversation.is_from_outside(role) {
        remember(work, &conversation.id)?;
        work.count(service, |counters| counters.from_outside = counters.from_outside.saturating_sub(1))?;
    }
    membership::leave(work, conversation, role)?;
    if state == State::Closed {
        // The change to CD was already published.
        work.count(service, |counters| counters.moved(Some(state), None))?;
    } else {
        work.move_state(conversation, role, service, Some(state), None)?;
    }
    *conversation.side_mut(role) = None;
    if conversation.is_gone() {
        let closes = conversation.closes.take();
        let due = closes.map(|closes| Due::closes(conversation.number, closes));
        if let Some(due) = due.or_else(|| Due::lifetime(conversation)) {
            work.drop_due(&due);
        }
    }
    Ok(())
}

fn close(work: &mut Work<'_>, conversation: &mut Conversation) -> VerbResult<()> {
    let role = Role::Target;
    let side = conversation.require_side(role)?.clone();
    let closes = (work.now + SHOWN, work.claim(Number::Stamp, 1)?);
    remember(work, &conversation.id)?;
    membership::leave(work, conversation, role)?;
    work.count(side.service, |counters| counters.from_outside = counters.from_outside.saturating_sub(1))?;
    work.move_state(conversation, role, side.service, Some(side.state), Some(State::Closed))?;
    if let Some(due) = Due::lifetime(conversation) {
        work.drop_due(&due);
    }
    conversation.lifetime = conversation.lifetime.map(|(at, _)| (at, None));
    let mut closed = EndpointRecord::new(side.service, State::Closed, side.priority, None);
    (closed.next_send, closed.next_expected, closed.cursor) = (side.next_send, side.next_expected, side.next_expected);
    conversation.target = Some(closed);
    conversation.closes = Some(closes);
    work.put_due(&Due::closes(conversation.number, closes), due::lifetime_record(conversation.number));
    Ok(())
}

/// Removes a target in state CD.
pub(crate) fn expire(work: &mut Work<'_>, mut conversation: Box<Conversation>) -> VerbResult<()> {
    remove(work, &mut conversation, Role::Target)?;
    work.save(conversation);
    Ok(())
}
