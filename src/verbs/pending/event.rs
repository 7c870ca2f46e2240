//! Cancels a DialogTimer, an EndDialog or an Error whose handler has failed. Only its id selects it.

use crate::model::RowAddress;
use crate::model::message::system;
use crate::rules::error_queue::Unread;
use crate::rules::removal;
use crate::verbs::automatic_end::end_deferred;
use crate::verbs::{End, EndOptions};
use crate::work::{Purpose, Verb, VerbResult, Work};

/// Removes a timer. For the others it ends the endpoint, because nothing else would ask for that again. Returns false if
/// the row is no such event, or a reader has its group.
pub(super) fn cancel(work: &mut Work<'_>, (id, row): RowAddress) -> VerbResult<bool> {
    let Some(conversation) = work.conversation(id.conversation)? else { return Ok(false) };
    let Some(side) = conversation.side(id.role) else { return Ok(false) };
    let has_failed = side.is_unread(row) && side.active_retries().any(|retry| retry.row == row);
    let may_be_event = conversation.lane.is_none() || side.is_timer_or_error(row);
    // A transaction's commit can't ask for the lock.
    if !has_failed || !may_be_event || work.purpose != Purpose::Commit {
        return Ok(false);
    }
    let message_type = Unread::read(work, id, row)?.row.message_type;
    if !system::is_system(&message_type) || !work.try_lock(&conversation.group(id.role))? {
        return Ok(false);
    }
    if &*message_type == system::DIALOG_TIMER {
        removal::remove_timer_or_error(work, id, &|timer| timer.number == row.1)?;
        end_deferred(work, &[id])?;
    } else {
        End { handle: conversation.handle(id.role), options: EndOptions::default() }.run(work)?;
    }
    Ok(true)
}
