//! The automatic end: END of a conversation whose EndDialog or Error no handler has a function for.
//!
//! If the peer has sent nothing since the endpoint's timer began, the application is waiting for that timer to act on the
//! missing reply. The end is then deferred to the commit that receives or cancels the endpoint's last timer.

use std::rc::Rc;

use crate::base::{EndpointId, Role};
use crate::model::{Conversation, EndpointRecord, State, System};
use crate::rules::mistakes;
use crate::verbs::end_conversation::{End, EndOptions};
use crate::work::{VerbResult, Work};

/// Ends the endpoint with this handle, now or after its timers. The handler may have ended it already.
pub(crate) fn end(work: &mut Work<'_>, handle: &Rc<str>) -> VerbResult<()> {
    let Some((mut conversation, role)) = work.find(handle)? else { return Ok(()) };
    work.lock(&conversation.group(role))?;
    let side = conversation.require_side(role)?;
    if !side.state.may_end() {
        return Ok(());
    }
    if let Some(error) = side.error.as_ref().filter(|_| !work.is_dry_run()) {
        mistakes::unhandled_error(work, conversation.service(role), error);
    }
    // The EndDialog has a number too.
    let replies_end = side.next_expected.saturating_sub(u64::from(side.state == State::DisconnectedInbound));
    if conversation.lane.is_some() || !has_timer(side) || side.timer_wait.since < replies_end {
        return end_now(work, &conversation, role);
    }
    conversation.require_side_mut(role)?.timer_wait.defers_end = true;
    work.save(conversation);
    Ok(())
}

/// Makes the deferred ends of those endpoints that have no timer left. Runs after a transaction's last verb, because
/// the timer's handler may still use the conversation.
pub(crate) fn end_deferred(work: &mut Work<'_>, sides: &[EndpointId]) -> VerbResult<()> {
    let is_due = |side: &EndpointRecord| side.timer_wait.defers_end && !has_timer(side);
    for id in sides {
        if let Some(conversation) = work.conversation(id.conversation)?
            && conversation.side(id.role).is_some_and(is_due)
        {
            end_now(work, &conversation, id.role)?;
        }
    }
    Ok(())
}

fn has_timer(side: &EndpointRecord) -> bool {
    !side.timers.is_empty() || side.system.iter().any(|row| row.kind == System::DialogTimer)
}

fn end_now(work: &mut Work<'_>, conversation: &Conversation, role: Role) -> VerbResult<()> {
    let end = End { handle: conversation.handle(role), options: EndOptions { automatic: true, ..Default::default() } };
    end.run_because(work, None).map(drop)
}
