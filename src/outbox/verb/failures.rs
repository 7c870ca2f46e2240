//! The records that a relay puts into the error queue instead of their own.

use std::rc::Rc;

use super::Stays;
use crate::base::ids::text;
use crate::base::{Error, ErrorCode};
use crate::model::dependency::Node;
use crate::model::{FailedAt, OutgoingMessage, Reason, Thrown};
use crate::rules::dependencies::link;
use crate::rules::error_queue;
use crate::verbs::Enqueue;
use crate::verbs::send::row;
use crate::work::{Interrupt, VerbResult, Work};

/// Why a record fails.
#[derive(Clone, Copy, Debug)]
pub(super) enum Cause<'a> {
    /// It is quarantined, because a redrive would skip its validation.
    Invalid,
    /// `enqueue` has refused it.
    Refused,
    /// Its sender has made the last attempt without the broker. It is stored as if a handler had failed it.
    Attempt(&'a Reason),
}

/// Whether `enqueue` has refused the message itself.
pub(super) fn is_refusal(error: &Error) -> bool {
    matches!(error.code(), ErrorCode::QueueNotFound | ErrorCode::InvalidArgument | ErrorCode::NotSupported)
}

/// Moves the messages to the error queue.
pub(super) fn dead_letter(
    work: &mut Work<'_>,
    enqueue: &Enqueue,
    error: &Thrown,
    cause: Cause<'_>,
) -> VerbResult<Stays> {
    // A reader of the error queue would get no body.
    if enqueue.from_relay.lacks_body {
        return Ok(Some(Error::new(ErrorCode::NotSupported, &*error.message)));
    }
    for message in &enqueue.messages {
        // It keeps its dependencies for a redrive. If it can't, it is quarantined too.
        let after = if enqueue.check_options().is_ok() { enqueue.options.after.as_slice() } else { &[] };
        let (node, cause) = match link::node(work, enqueue.message(message.id), after, &[]) {
            Err(Interrupt::Failed(error)) if is_refusal(&error) => (None, Cause::Invalid),
            node => (enqueue.from_relay.apply(work, node?.0, enqueue.message(message.id))?, cause),
        };
        fail(work, (enqueue, message), node, error, cause)?;
    }
    Ok(None)
}

/// Moves a message that can't be sent to the error queue. `enqueue` has its conversation's handle in place of the queue.
pub(super) fn fail_send(work: &mut Work<'_>, enqueue: &Enqueue, error: &Thrown, cause: Cause<'_>) -> VerbResult<Stays> {
    for message in &enqueue.messages {
        let failed = FailedAt { handle: Rc::clone(&enqueue.queue), ..failure(work, enqueue, error, cause) };
        put(work, failed, message, None)?;
    }
    Ok(None)
}

pub(super) fn fail(
    work: &mut Work<'_>,
    (enqueue, message): (&Enqueue, &OutgoingMessage),
    node: Option<Node>,
    error: &Thrown,
    cause: Cause<'_>,
) -> VerbResult<()> {
    let lane = Some((enqueue.lane_key(message), enqueue.priority()));
    put(work, FailedAt { lane, ..failure(work, enqueue, error, cause) }, message, node)
}

fn failure(work: &Work<'_>, enqueue: &Enqueue, error: &Thrown, cause: Cause<'_>) -> FailedAt {
    let (attempts, reason) = match cause {
        Cause::Invalid => (0, None),
        Cause::Refused => (1, None),
        Cause::Attempt(reason) => (1, Some(reason.clone())),
    };
    FailedAt {
        queue: Rc::clone(&enqueue.queue),
        handle: "".into(),
        lane: None,
        sequence: 0,
        attempts,
        error: error.clone(),
        stack: "".into(),
        endpoint: Rc::clone(&work.context.host.name),
        at: work.now,
        was_delayed: !matches!(cause, Cause::Attempt(_)),
        reason,
        may_be_applied: false,
    }
}

fn put(work: &mut Work<'_>, failed: FailedAt, message: &OutgoingMessage, node: Option<Node>) -> VerbResult<()> {
    work.changes.notification.failed.push(failed.notification(text(message.id)));
    error_queue::put_with(work, failed, row(work.now, Rc::clone(&message.message_type), message), node)
}
