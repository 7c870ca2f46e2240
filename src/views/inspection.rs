//! What the inspector needs to say why a conversation waits, and which of its messages are no longer stored.

use std::rc::Rc;

use num_traits::ToPrimitive;
use serde::Serialize;

use super::endpoints::Endpoint;
use super::groups::holder;
use super::{View, Viewpoint};
use crate::base::{Body, CollectVec, Decoded, EndpointId, Instant, Result, Role};
use crate::model::message::count;
use crate::model::{Conversation, Retry, System};
use crate::rules::membership;
use crate::verbs::unrouted;
use crate::work::{VerbResult, Work, for_all, pass_over};

/// A conversation or a lane.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct InspectedConversation {
    /// The initiator's and the target's, also of a side that is not here.
    handles: [Rc<str>; 2],
    /// The endpoints that are here, the initiator first.
    sides: Vec<InspectedSide>,
    is_lane: bool,
    /// Both sides are in this broker, or were before they ended.
    is_local: bool,
    /// It is the lane of a message in the error queue.
    is_failure: bool,
    /// If that message belongs to a dialog: the handle of the endpoint where it failed.
    failed_at: Option<Rc<str>>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct InspectedSide {
    endpoint: Endpoint,
    /// `None` if its service was dropped.
    queue: Option<Rc<str>>,
    /// Messages for it that wait for a reader, for its queue to be switched on, and for an earlier message.
    ready: u64,
    held: u64,
    early: u64,
    /// Messages from it that wait for their transmission, and for their time.
    unsent: u64,
    delayed: u64,
    /// It has received and sent at least so many messages that it does not retain.
    received_and_gone: u64,
    sent_and_gone: u64,
    /// A transaction holds its group.
    is_group_locked: bool,
    is_blocked: bool,
    is_on_hold: bool,
    /// Why its next message was not handled, and why its next one was not transmitted.
    handling: Option<LastFailure>,
    transmission: Option<LastFailure>,
    /// If none of its messages has ever been handed to a route: a name that the far service's may be a misspelling of.
    similar_service: Option<Rc<str>>,
    /// The code and the description of its last Error.
    error: Option<(f64, String)>,
    timers: Vec<(Rc<str>, Instant)>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct LastFailure {
    error: Rc<str>,
    retry_at: Option<Instant>,
}

/// The conversation of each handle. One that is gone or unreadable has no sides. `None`: the text is no handle.
pub(crate) struct Inspect(pub(crate) Vec<Rc<str>>);

impl View for Inspect {
    type Output = Vec<Option<InspectedConversation>>;

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        let mut found = from.look(|work| inspect(work, &self.0)).await?;
        let held = from.core.locks.held_in_origin().await;
        for side in found.iter_mut().flatten().flat_map(|conversation| &mut conversation.sides) {
            side.is_group_locked = holder(from.core, &held, &side.endpoint.conversation_group_id).is_some();
        }

        Ok(found)
    }
}

fn inspect(work: &mut Work<'_>, handles: &[Rc<str>]) -> VerbResult<Vec<Option<InspectedConversation>>> {
    let mut all = Vec::new();
    for_all(handles.iter(), &mut |handle| {
        match Decoded::parse(handle) {
            Some(handle) => all.push(Some(conversation(work, handle)?)),
            None => all.push(None),
        }
        Ok(())
    })?;
    // Reading the first queue's record detects a stale catalog.
    work.queue(crate::model::FIRST_QUEUE)?;
    Ok(all)
}

/// The committed state of each group.
pub(crate) struct GroupStates(pub(crate) Vec<Rc<str>>);

impl View for GroupStates {
    type Output = Vec<Option<Body>>;

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        from.look(|work| {
            let mut states = Vec::new();
            for_all(self.0.iter(), &mut |group| {
                states.push(membership::state(work, group)?);
                Ok(())
            })?;
            Ok(states)
        })
        .await
    }
}

fn conversation(work: &mut Work<'_>, handle: Decoded) -> VerbResult<InspectedConversation> {
    let found = pass_over(work.conversation(handle.side.conversation), &mut None)?.flatten();
    let found = found.as_deref().filter(|found| found.bits == handle.bits);
    let roles = [Role::Initiator, Role::Target];
    let failed = found.and_then(Conversation::failed);
    let of_dialog = failed.filter(|failed| failed.lane.is_none() && !failed.handle.is_empty());
    Ok(InspectedConversation {
        handles: roles
            .map(|role| Decoded { side: EndpointId { role, ..handle.side }, is_group: false, ..handle }.text()),
        sides: roles.into_iter().filter_map(|role| side(work, found?, role)).collect_vec(),
        is_lane: found.is_some_and(|found| found.lane.is_some()),
        is_local: found.is_some_and(|found| found.local == Some(true)),
        is_failure: failed.is_some(),
        failed_at: of_dialog.map(|failed| Rc::clone(&failed.handle)),
    })
}

fn side(work: &Work<'_>, conversation: &Conversation, role: Role) -> Option<InspectedSide> {
    let side = conversation.side(role)?;
    let endpoint = Endpoint::of(work.context, conversation, role)?;
    let returned = count(side.system.iter().filter(|row| row.kind == System::Returned).count());
    let outgoing = side.outgoing.as_ref().filter(|outgoing| outgoing.entry.is_some());
    let sent = outgoing.map_or(side.next_send, |outgoing| outgoing.acknowledged);
    let base = conversation.lane.as_ref().map_or(0, |lane| lane.base);
    let retry = side.active_retries().next();
    Some(InspectedSide {
        queue: work.catalog.queue_of(side.service).map(|queue| Rc::clone(&queue.name)),
        ready: side.unread,
        held: side.held_count(),
        early: side.parked,
        unsent: side.next_send.saturating_sub(sent),
        delayed: side.delayed,
        received_and_gone: side.cursor.saturating_sub(base + side.kept + returned),
        sent_and_gone: sent.saturating_sub(side.copies),
        is_group_locked: false,
        is_blocked: side.is_blocked(),
        is_on_hold: retry.is_some_and(Retry::is_on_hold) || side.spans_on_hold().next().is_some(),
        handling: retry.and_then(|retry| Some(LastFailure { error: retry.error.clone()?, retry_at: retry.retry_at() })),
        transmission: outgoing
            .filter(|outgoing| !outgoing.reason.is_empty())
            .map(|outgoing| LastFailure { error: Rc::clone(&outgoing.reason), retry_at: outgoing.next_attempt() }),
        similar_service: outgoing
            .filter(|outgoing| outgoing.handed == 0)
            .and_then(|_| unrouted::similar(work, &endpoint.far_service)),
        error: side.error.as_ref().map(|error| (error.code.to_f64().unwrap_or_default(), error.description.clone())),
        timers: side.timers.iter().map(|timer| (Rc::clone(&timer.name), timer.at)).collect_vec(),
        endpoint,
    })
}
