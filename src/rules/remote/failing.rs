//! A message that can't be what it should: the conversation has failed, here and there.

use crate::base::Role;
use crate::model::transmission::inbound::{MAX_DESCRIPTION, is_error_code};
use crate::model::{Conversation, Outgoing, State};
use crate::rules::arrival;
use crate::rules::send::append_last_word;
use crate::work::{Outcome, UnitOfWork};

/// Why the messages that still waited are dropped.
const FAILED: &str = "the conversation has failed before it had arrived";
/// The code of the Error for a message that can never arrive.
const LOST: f64 = -9672.0;
/// The sequence number of an Error whose sender no longer knows which numbers it has used.
const BEYOND_ALL: u64 = 1 << 48;
/// The sequence number of an Error that answers a refused message. A refusal stores nothing, so the Error has no number
/// of its own, and the receiver has to send it back to end the conversation on both sides.
pub(crate) const UNNUMBERED: u64 = 1 << 52;

/// An Error for this side, and one for the far side. It goes although this side is in state ER: what this side has sent before and has not arrived
/// never will.
pub(crate) fn fail(
    work: &mut UnitOfWork<'_>,
    conversation: &mut Conversation,
    role: Role,
    fault: &Fault,
) -> Outcome<()> {
    arrival::fail_anew(work, conversation, role, fault.code, &fault.text)?;
    if let Some(side) = conversation.side_mut(role) {
        side.ahead.last = None;
    }
    let row = arrival::error_row(work, f64::from(fault.code), &fault.text);
    append_last_word(work, conversation, role, Some(row), true, FAILED)
}

/// Tells the far broker that an endpoint has failed whose record, and with it its numbers, could not be read.
pub(crate) fn fail_salvaged(
    work: &mut UnitOfWork<'_>,
    conversation: &mut Conversation,
    role: Role,
    code: i32,
    text: &str,
) -> Outcome<()> {
    if let Some(side) = conversation.side_mut(role) {
        side.next_send = BEYOND_ALL;
        side.outgoing = Some(Outgoing { acknowledged: BEYOND_ALL, handed: BEYOND_ALL, ..Outgoing::default() });
    }
    fail(work, conversation, role, &Fault { code, text: text.into() })
}

/// Rows that waited were set aside. A plain server can do without them, but a broker needs every number, and an
/// endpoint that has ended needs a last row to be finished by.
pub(crate) fn after_loss(work: &mut UnitOfWork<'_>, conversation: &mut Conversation, role: Role) -> Outcome<()> {
    let Some(side) = conversation.side(role) else { return Ok(()) };
    let is_empty = side.outgoing.as_ref().is_some_and(|sent| sent.acknowledged >= side.next_send);
    if conversation.is_with_far_broker() || (is_empty && side.state != State::Conversing) {
        fail_at_gap(work, conversation, role)?;
    }
    Ok(())
}

/// A message will never be transmitted, and the far side would wait for it forever.
pub(crate) fn fail_at_gap(work: &mut UnitOfWork<'_>, conversation: &mut Conversation, role: Role) -> Outcome<()> {
    end(work, conversation, role, LOST, "A message could not be transmitted. See the sender's error queue.")
}

/// Whether the first messages were skipped before it was known that the far side is a broker.
pub(crate) fn began_with_gap(conversation: &Conversation, role: Role) -> bool {
    let outgoing = conversation.side(role).and_then(|side| side.outgoing.as_ref());
    conversation.is_with_far_broker()
        && outgoing.is_some_and(|sent| sent.acknowledged > 0 && !sent.is_confirmed && !sent.is_last_word)
}

/// Fails a conversation over a message that cannot arrive: an Error here, and one for the far side in place of
/// everything that still waits.
pub(crate) fn end(
    work: &mut UnitOfWork<'_>,
    conversation: &mut Conversation,
    role: Role,
    code: f64,
    text: &str,
) -> Outcome<()> {
    let Some(side) = conversation.side(role).filter(|side| !side.has_last_word()) else { return Ok(()) };
    // A transport may give any code and text, but a broker refuses an Error outside these bounds.
    let code = if is_error_code(code) { code } else { LOST };
    let row = arrival::error_row(work, code, &text.chars().take(MAX_DESCRIPTION).collect::<String>());
    match side.state {
        // The Error that was to go is itself the message that is lost.
        _ if side.outgoing.as_ref().is_some_and(|outgoing| outgoing.is_last_word) => {}
        State::Conversing => arrival::arrive_error(work, conversation, role, row.clone(), 0)?,
        // Nobody is here any more to be told.
        State::DisconnectedOutbound => {}
        _ => return Ok(()),
    }
    append_last_word(work, conversation, role, Some(row), true, FAILED)
}

/// Why a message can't be taken as one of its conversation: a code for the sender, and a text.
pub(crate) struct Fault {
    pub(crate) code: i32,
    pub(crate) text: String,
}
