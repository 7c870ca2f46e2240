//! Delivers due messages to their conversation or lane, as if they were sent at that moment.

use std::rc::Rc;

use super::series;
use crate::base::ids::text;
use crate::base::{Body, CollectVec, EndpointId, Error, ErrorCode, Instant, doubled};
use crate::model::countdown::Countdown;
use crate::model::delayed::Place;
use crate::model::dependency::Node;
use crate::model::message::count;
use crate::model::{Delayed, EndpointRecord, FailedAt, Lane, NEVER, State, Thrown, To, due};
use crate::rules::dependencies::{arrival, nodes};
use crate::rules::repair::NO_BODY;
use crate::rules::send::{has_local_peer, send};
use crate::rules::{clock_skew, error_queue};
use crate::work::{Interrupt, VerbResult, Work, for_all};

/// The first and the longest back-off, in milliseconds, of a message whose queue is missing, or whose sender's is off.
const WAIT: f64 = 1_000.0;
pub(crate) const LONGEST_WAIT: f64 = 60_000.0;

/// Delivers messages that share a destination. Returns how many were delivered.
pub(crate) fn dispatch(work: &mut Work<'_>, run: &[Delayed]) -> VerbResult<u64> {
    let Some(to) = run.first().map(|delayed| &delayed.to) else { return Ok(0) };
    match to {
        To::Conversation(handle) => {
            leave(work, to.side(), count(run.len())).map_err(|interrupt| interrupt.about(handle))?;
            on_conversation(work, handle, run)
        }
        To::Lane { queue, .. } => match missing_queue(work, queue)? {
            None => into_lane(work, to, run),
            Some(error) => retry_or_fail(work, run, &error).map(|()| 0),
        },
    }
}

/// The error for a destination queue that is not there, or has lost the definition of its own service.
fn missing_queue(work: &mut Work<'_>, queue: &str) -> VerbResult<Option<Error>> {
    match work.look_up(|catalog| catalog.queue(queue).and_then(|_| catalog.service(queue))) {
        Ok(_) => Ok(None),
        Err(Interrupt::Failed(error)) => Ok(Some(no_queue(error.code(), queue))),
        Err(interrupt) => Err(interrupt),
    }
}

fn retry_or_fail(work: &mut Work<'_>, run: &[Delayed], error: &Error) -> VerbResult<()> {
    for delayed in run {
        if has_retries_left(work, delayed) {
            postpone(work, delayed)?;
        } else {
            fail_one(work, delayed, error, delayed.waits + 1)?;
        }
    }
    Ok(())
}

/// Only a missing queue postpones an enqueued message, so its waits are its failures.
fn has_retries_left(work: &Work<'_>, delayed: &Delayed) -> bool {
    delayed.waits < work.context.host.delayed.number_of_retries
}

/// Whether [`dispatch`] would retry the message because its queue is missing.
pub(crate) fn needs_retry(work: &mut Work<'_>, delayed: &Delayed) -> VerbResult<bool> {
    let Some((queue, _)) = delayed.to.queue_and_key() else { return Ok(false) };
    Ok(has_retries_left(work, delayed) && missing_queue(work, queue)?.is_some())
}

/// Lowers an endpoint's count of pending delayed messages.
pub(crate) fn leave(work: &mut Work<'_>, side: Option<EndpointId>, count: u64) -> VerbResult<()> {
    let Some(id) = side else { return Ok(()) };
    // Repair keeps the delayed messages of a conversation that it removes.
    let Some(mut conversation) = work.conversation(id.conversation)? else { return Ok(()) };
    if let Some(side) = conversation.side_mut(id.role) {
        side.delayed = side.delayed.saturating_sub(count);
        work.save(conversation);
    }
    Ok(())
}

fn on_conversation(work: &mut Work<'_>, handle: &Rc<str>, run: &[Delayed]) -> VerbResult<u64> {
    let Some((conversation, role)) = work.find(handle)? else {
        let text = format!("The conversation {handle} is gone, so the delayed message could not be sent on it.");
        return fail(work, run, &Error::new(ErrorCode::ConversationNotFound, text));
    };
    let side = conversation.require_side(role)?.clone();
    let own = work.queue_of(side.service)?;
    if !side.state.may_send() {
        return fail(work, run, &ended_too_soon(handle, &side));
    }
    if own.retention && !own.enqueue_enabled {
        // SEND would be refused, because the queue cannot store the copy. Retry until the queue is on again.
        for delayed in run {
            postpone(work, delayed)?;
        }
        return Ok(0);
    }
    let is_local = has_local_peer(work, &conversation)?;
    let mut rows = Vec::with_capacity(run.len());
    for delayed in run {
        if delayed.expires < NEVER && !is_local {
            // An envelope has no expiry time, so a route would transmit it however late.
            fail_one(work, delayed, &service_dropped(&conversation.target_service), 1)?;
        } else {
            rows.push(delayed.row(work.now));
        }
    }
    let sent = count(rows.len());
    if sent > 0 {
        send(work, conversation, role, rows)?;
    }
    work.changes.counts.delayed_dispatched += sent;
    Ok(sent)
}

fn into_lane(work: &mut Work<'_>, to: &To, run: &[Delayed]) -> VerbResult<u64> {
    let (lane, service) = lane_of(work, to).ok_or_else(|| Error::internal("a queue is looked up before its lane"))?;
    let run = &*series::when_due(work, &lane, run)?;
    if run.is_empty() {
        return Ok(0);
    }
    let rows = run.iter().map(|delayed| delayed.row(work.now)).collect_vec();
    let nodes = nodes_of(work, run)?;
    arrival::arrive(work, (&lane, &service), rows, nodes)?;
    work.changes.counts.delayed_dispatched += count(run.len());
    Ok(count(run.len()))
}

/// The nodes of those messages that have one.
pub(super) fn nodes_of(work: &mut Work<'_>, messages: &[Delayed]) -> VerbResult<Vec<Node>> {
    let mut found = Vec::new();
    // The built-in store's dispatch has read the numbers. A custom store's messages have no nodes.
    if work.changes.numbers.as_ref().is_some_and(|numbers| numbers.delayed_nodes > 0) {
        for_all(messages.iter().filter_map(Delayed::message), &mut |message| {
            nodes::get(work, &message).map(|node| found.extend(node))
        })?;
    }
    Ok(found)
}

/// The destination lane and the name of its service.
pub(crate) fn lane_of(work: &Work<'_>, to: &To) -> Option<(Lane, Rc<str>)> {
    let To::Lane { queue, key, priority } = to else { return None };
    let service = work.catalog.service(queue).ok()?;
    Some((Lane { service: service.number, priority: *priority, key: key.clone() }, Rc::clone(&service.name)))
}

/// Schedules a message again with exponential back-off, after the messages already due at the new time.
fn postpone(work: &mut Work<'_>, delayed: &Delayed) -> VerbResult<()> {
    if let Some(handle) = delayed.handle()
        && let Some((mut conversation, role)) = work.find(handle)?
    {
        if let Some(side) = conversation.side_mut(role) {
            side.delayed += 1;
        }
        work.save(conversation);
    }
    let at = (work.now + doubled(WAIT, delayed.waits, LONGEST_WAIT)).ceil();
    let countdown = delayed.countdown.map(|_| Countdown::new(0.0));
    let stamp = put_back(work, Delayed { countdown, waits: delayed.waits + 1, ..delayed.clone() }, at)?;
    let row = due::Due { at, stamp, kind: due::DueKind::PutBack, number: 0 };
    work.put_due(&row, due::put_back_record(work.now));
    Ok(())
}

/// Stores a message again that was removed for dispatch. Returns its new stamp.
pub(super) fn put_back(work: &mut Work<'_>, delayed: Delayed, at: Instant) -> VerbResult<u64> {
    let stamp = clock_skew::begin(work)?;
    work.change_numbers(|numbers| numbers.delayed += 1)?;
    work.shift(delayed.id, None, Some(Delayed { place: Place { at, stamp }, is_named: true, ..delayed }));
    Ok(stamp)
}

/// Dead-letters undeliverable messages without a retry. Returns 0, the number delivered.
pub(crate) fn fail(work: &mut Work<'_>, run: &[Delayed], error: &Error) -> VerbResult<u64> {
    for delayed in run {
        fail_one(work, delayed, error, 1)?;
    }
    Ok(0)
}

pub(crate) fn no_queue(code: ErrorCode, queue: &str) -> Error {
    let text = format!(
        "There is no queue \"{queue}\" for the delayed message: it was dropped, or never was. Define it, and then retry the message."
    );
    Error::new(code, text)
}

fn service_dropped(service: &str) -> Error {
    let text = format!(
        "The service \"{service}\" was dropped before the delayed message was due, and a time to live works only within one broker. Define it, and then retry the message."
    );
    Error::new(ErrorCode::ServiceNotFound, text)
}

fn ended_too_soon(handle: &str, side: &EndpointRecord) -> Error {
    let ended = if side.state == State::Error { "has failed" } else { "was ended" };
    let cause = side.error.as_ref().map(|error| format!(" It got {error}")).unwrap_or_default();
    let text = format!(
        "The conversation {handle} {ended} before the delayed message was due, so it could not be sent on it.{cause} Send what it says on another one."
    );
    Error::new(ErrorCode::InvalidState, text).numbered(8429)
}

/// The error for a message whose large body is missing.
pub(crate) fn body_lost() -> Error {
    Error::new(ErrorCode::StorageCorrupt, NO_BODY)
}

pub(crate) fn fail_one(work: &mut Work<'_>, delayed: &Delayed, error: &Error, attempts: u64) -> VerbResult<()> {
    let (mut row, mut attempts) = (delayed.row(work.now), attempts);
    if delayed.lacks_body() {
        // With 0 attempts, it can be discarded but not redriven.
        (row.body, attempts) = (Body::none(), 0);
    }
    let (queue, handle, lane) = match &delayed.to {
        To::Lane { queue, key, priority } => (Rc::clone(queue), "".into(), Some((key.clone(), *priority))),
        To::Conversation(handle) => (Rc::clone(handle), Rc::clone(handle), None),
    };
    let failed = FailedAt {
        queue,
        handle,
        lane,
        sequence: 0,
        attempts,
        error: Thrown::from(error),
        stack: "".into(),
        endpoint: Rc::clone(&work.context.host.name),
        at: work.now,
        was_delayed: true,
        reason: None,
        may_be_applied: false,
    };
    work.changes.notification.failed.push(failed.notification(text(row.id)));
    let node = nodes_of(work, std::slice::from_ref(delayed))?.pop();
    error_queue::put_with(work, failed, row, node)
}
