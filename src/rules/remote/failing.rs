//! Fails a remote conversation at both endpoints, when a message is invalid or a sequence number can never arrive.

use crate::base::Role;
use crate::model::{Conversation, Outgoing, State};
use crate::rules::arrival;
use crate::rules::dropped::{FAILED, Why};
use crate::rules::send::{Unsent, append_last_word};
use crate::work::{VerbResult, Work};

/// The code of the Error for a message that can never arrive.
const LOST: f64 = -9672.0;
/// The sequence number of an Error whose sender no longer knows which numbers it has used.
const BEYOND_ALL: u64 = 1 << 48;
/// The sequence number of an Error that answers a refused message. A refusal stores nothing, so the Error has no number
/// of its own, and the receiver has to send it back to end the conversation on both sides.
pub(crate) const UNNUMBERED: u64 = 1 << 52;

/// Why a message is invalid for its conversation: the code and text of the resulting Error.
pub(crate) struct Fault {
    pub(crate) code: i32,
    pub(crate) text: String,
}

/// Gives an Error to this endpoint and its peer. The peer's is transmitted despite state ER, and replaces all
/// unacknowledged rows.
pub(crate) fn fail(work: &mut Work<'_>, conversation: &mut Conversation, role: Role, fault: &Fault) -> VerbResult<()> {
    arrival::fail_anew(work, conversation, role, fault.code, &fault.text)?;
    if let Some(side) = conversation.side_mut(role) {
        side.ahead.last = None;
    }
    let row = arrival::error_row(work, f64::from(fault.code), &fault.text);
    append_last_word(work, conversation, role, Some(row), Unsent::Dropped(FAILED))
}

/// Fails an endpoint rebuilt from an unreadable record, whose sequence numbers are lost, and informs the remote broker.
pub(crate) fn fail_salvaged(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    code: i32,
    text: &str,
) -> VerbResult<()> {
    if let Some(side) = conversation.side_mut(role) {
        side.next_send = BEYOND_ALL;
        side.outgoing = Some(Outgoing { acknowledged: BEYOND_ALL, handed: BEYOND_ALL, ..Outgoing::default() });
    }
    fail(work, conversation, role, &Fault { code, text: text.into() })
}

/// Handles the quarantine of rows that awaited transmission. A plain server can do without them. But a broker needs
/// every number, and an ended endpoint needs a final row to finish, so those conversations fail.
pub(crate) fn after_loss(work: &mut Work<'_>, conversation: &mut Conversation, role: Role) -> VerbResult<()> {
    let side = conversation.require_side(role)?;
    let is_empty = side.outgoing.as_ref().is_some_and(|sent| sent.acknowledged >= side.next_send);
    if conversation.is_with_far_broker() || (is_empty && side.state != State::Conversing) {
        fail_at_gap(work, conversation, role)?;
    }
    Ok(())
}

/// Fails the conversation because a message will never be transmitted, and the peer would wait for it forever.
pub(crate) fn fail_at_gap(work: &mut Work<'_>, conversation: &mut Conversation, role: Role) -> VerbResult<()> {
    end(work, conversation, role, (LOST, "A message could not be transmitted. See the sender's error queue."), FAILED)
}

/// Whether the first messages were skipped before the peer was known to be a broker.
pub(crate) fn began_with_gap(conversation: &Conversation, role: Role) -> bool {
    let outgoing = conversation.side(role).and_then(|side| side.outgoing.as_ref());
    conversation.is_with_far_broker()
        && outgoing.is_some_and(|sent| sent.acknowledged > 0 && !sent.is_confirmed && !sent.is_last_word)
}

/// Fails a conversation over a message that cannot arrive. This endpoint gets an Error, and one for the peer replaces
/// all unacknowledged rows.
pub(crate) fn end(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    (code, text): (f64, &str),
    why: Why<'_>,
) -> VerbResult<()> {
    // An endpoint that had ENDed is gone once its last row is released.
    let Some(side) = conversation.side(role).filter(|side| !side.has_last_word()) else { return Ok(()) };
    // A transport may give any code and text, but a broker refuses an Error outside these bounds.
    let code = if is_error_code(code) { code } else { LOST };
    let row = arrival::error_row(work, code, &text.chars().take(MAX_DESCRIPTION).collect::<String>());
    match side.state {
        // The lost message is itself the final Error.
        _ if side.outgoing.as_ref().is_some_and(|outgoing| outgoing.is_last_word) => {}
        State::Conversing => arrival::arrive_error(work, conversation, role, row.clone(), 0)?,
        // This endpoint has ENDed, so it has no reader for an Error.
        State::DisconnectedOutbound => {}
        _ => return Ok(()),
    }
    append_last_word(work, conversation, role, Some(row), Unsent::Dropped(why))
}

/// The longest description of an Error, in code points.
pub(crate) const MAX_DESCRIPTION: usize = 3_000;

pub(crate) fn is_error_code(code: f64) -> bool {
    code.fract() == 0.0 && code.abs() >= 1.0 && code.abs() <= f64::from(i32::MAX)
}
