//! Where `pending` looks for the messages of each part of its list, so that it reads no unrelated ones.

use std::rc::Rc;

use num_traits::ToPrimitive;
use uuid::Uuid;

use super::Extent;
use super::delayed::runs_for;
use super::failed::heads;
use super::pending::PendingQuery;
use super::streams::position_of;
use crate::base::{CollectVec, Role};
use crate::context::Context;
use crate::model::change_log::Changed;
use crate::model::pending::{DELAYED, FAILED};
use crate::model::{Class, PendingMessage, PendingState};
use crate::rules::delayed::change;
use crate::rules::failures::{self, Kept};
use crate::rules::run_reader::read_id;
use crate::work::{VerbResult, Work, pass_over};

/// What to read of one part.
#[derive(Default)]
pub(super) struct Places {
    /// `None`: the messages of the filter's key, or else all.
    pub(super) only: Option<Vec<Changed>>,
    /// Where to begin among them.
    pub(super) position: Option<Vec<f64>>,
}

pub(super) fn places(work: &mut Work<'_>, query: &PendingQuery, part: u32, extent: Extent) -> VerbResult<Places> {
    let PendingQuery { queue, filter, .. } = query;
    let id = filter.message_id.as_ref();
    let is_of_key = filter.key.is_some() && id.is_none();
    let state = if query.wants_failures { Some(PendingState::Failed) } else { query.state };
    let only = match (part, id) {
        _ if query.only.is_some() || is_of_key => query.only.clone(),
        (FAILED, _) => {
            prefetch(work, query);
            heads(work, (id, Some(queue)), Kept::InErrorQueue, extent)?
        }
        (DELAYED, Some(id)) => Some(delayed(work, id)?.into_iter().collect_vec()),
        (DELAYED, None) => None,
        _ if failures::cover(work, queue, state)? => heads(work, (id, Some(queue)), Kept::InPlace, extent)?,
        (_, Some(id)) => return queued(work, queue, id),
        _ => None,
    };
    Ok(Places { only, position: None })
}

/// Requests the first reads of the later parts, so that all share one phase. Each part meets any error again.
fn prefetch(work: &mut Work<'_>, query: &PendingQuery) {
    if let Some(queue) = work.catalog.queues.get(&query.queue).map(|queue| queue.number) {
        drop(work.need([], [queue]));
    }
    if query.filter.message_id.is_none() && query.state.is_none() {
        drop(runs_for(work, Some(&query.queue)));
    }
}

fn delayed(work: &mut Work<'_>, id: &str) -> VerbResult<Option<Changed>> {
    // An unreadable run goes to the error queue when it is due.
    let found = pass_over(change::find(work, id), &mut None)?.flatten();
    Ok(found.and_then(|found| found.in_run()).map(Changed::Delayed))
}

/// A message in the queue is where this context last saw it, or it has failed before. Otherwise only a scan finds it.
fn queued(work: &mut Work<'_>, queue: &str, id: &Rc<str>) -> VerbResult<Places> {
    if let Some(((side, row), order)) = Uuid::try_parse(id).ok().and_then(|id| work.context.places.get(id))
        && is_in(work, queue, side.conversation, Some((side.role, row)))?
        && read_id(work, side, row)?.eq_ignore_ascii_case(id)
    {
        let only = Some(vec![Changed::conversation(side.conversation)]);
        return Ok(Places { only, position: Some(position_of((side, row), order)) });
    }
    let failed = heads(work, (Some(id), None), Kept::InPlace, Extent::Page)?;
    for changed in failed.iter().flatten() {
        if let Changed::Conversation(number, _) = changed
            && is_in(work, queue, *number, None)?
        {
            return Ok(Places { only: failed, position: None });
        }
    }
    Ok(Places { only: delayed(work, id)?.map(|_| Vec::new()), position: None })
}

/// Whether a conversation has an endpoint on the queue, and this unread row if one is given.
fn is_in(work: &mut Work<'_>, queue: &str, number: u64, row: Option<(Role, (Class, u64))>) -> VerbResult<bool> {
    let Some(conversation) = work.conversation(number)? else { return Ok(false) };
    Ok([Role::Initiator, Role::Target].into_iter().any(|role| {
        conversation.side(role).is_some_and(|side| {
            work.catalog.queue_of(side.service).is_some_and(|own| *own.name == *queue)
                && row.is_none_or(|(own, row)| own == role && side.is_unread(row))
        })
    }))
}

/// Remembers where listed messages are, because a call by id often follows.
pub(super) fn note(context: &Context, messages: &[PendingMessage]) {
    for message in messages {
        if let (Ok(id), Some(address)) = (Uuid::try_parse(&message.message_id), message.address) {
            context.places.put(id, address, message.place.order.to_u64().unwrap_or_default());
        }
    }
}
