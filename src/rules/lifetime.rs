//! Ends a conversation's lifetime: its endpoints get an Error, can't send any more, and still have to END.

use crate::base::{Instant, Role};
use crate::model::{Conversation, State};
use crate::rules::dropped::{LIFETIME, LIFETIME_ENDED};
use crate::rules::send::{change_state, drop_unsent};
use crate::rules::{arrival, local_delivery};
use crate::work::{VerbResult, Work};

/// Ends the lifetime that lasted until `at`. Returns how many Errors it has added. The caller saves the conversation.
pub(crate) fn end(work: &mut Work<'_>, conversation: &mut Conversation, at: Instant) -> VerbResult<u64> {
    conversation.lifetime = Some((at, None));
    // The target of a remote initiator knows only how much of the lifetime was left.
    let description = if conversation.is_from_outside(Role::Target) {
        "The conversation's lifetime has ended.".into()
    } else {
        format!("The conversation's lifetime of {} ms has ended.", (at - conversation.created_at).round())
    };
    let mut added = 0;
    for role in [Role::Initiator, Role::Target] {
        let state = conversation.side(role).map(|side| side.state);
        if state == Some(State::DisconnectedOutbound) && conversation.local == Some(false) {
            // The remote broker no longer accepts these messages.
            local_delivery::drop_outgoing(work, conversation, role, LIFETIME)?;
            arrival::finish_outbound(work, conversation, role)?;
            continue;
        }
        // An endpoint that has already ended or failed gets no Error.
        if state.is_none_or(|state| matches!(state, State::DisconnectedOutbound | State::Error | State::Closed)) {
            continue;
        }
        arrival::fail_anew(work, conversation, role, LIFETIME_ENDED, &description)?;
        // ER at once, even if the Error is held because the queue is off: nothing may be sent after the lifetime.
        change_state(work, conversation, role, State::Error)?;
        drop_unsent(work, conversation, role, LIFETIME)?;
        added += 1;
    }
    Ok(added)
}
