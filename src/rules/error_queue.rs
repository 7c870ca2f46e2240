//! The error queue, which holds messages whose last attempt has failed until they are redriven (D31).
//!
//! Each message gets its own lane and keeps its id, type, headers and body. Where and why it failed is read from the
//! lane, never from headers.
//!
//! The queue is "error" unless the application names another. There may be several, because contexts may name different
//! ones and the name may change. Each queue's counters say how many such lanes it has, so [`queues`] finds them all.

use std::rc::Rc;

use crate::base::{CollectVec, EndpointId, Instant, sort};
use crate::model::dependency::Node;
use crate::model::lane::ROLE;
use crate::model::message::system;
use crate::model::{
    Class, Conversation, Critical, ERROR_QUEUE, FIRST_QUEUE, FailedAt, Failure, Lane, MessageRef, NEVER, OutcomeState,
    Retry, Row, Run, ServiceDefinition, Thrown, was_attempted,
};
use crate::rules::consume::{Consume, ConsumedRun};
use crate::rules::dedupe::holders;
use crate::rules::dependencies::nodes;
use crate::rules::run_reader::read_row;
use crate::rules::{arrival, lane, outcomes, recoverability, retention};
use crate::work::dedupe::Fate;
use crate::work::{Interrupt, VerbResult, Work};

/// An unread row that is to be moved.
#[derive(Debug)]
pub(crate) struct Unread {
    id: EndpointId,
    class: Class,
    number: u64,
    sequence: u64,
    pub(crate) row: Row,
    run: Rc<Run>,
}

impl Unread {
    pub(crate) fn read(work: &mut Work<'_>, id: EndpointId, (class, number): (Class, u64)) -> VerbResult<Self> {
        let (row, sequence, run) = read_row(work, id, class, number)?;
        Ok(Self { id, class, number, sequence, row, run })
    }

    /// False for system messages, which nothing else would handle, and for messages that are already dead-lettered or
    /// fail in the error queue itself.
    pub(crate) fn may_be_moved(&self, work: &mut Work<'_>, queue: &str) -> VerbResult<bool> {
        let conversation = work.conversation(self.id.conversation)?;
        let has_failed = conversation.is_some_and(|conversation| conversation.has_failed());
        Ok(!system::is_system(&self.row.message_type) && !has_failed && queue != &*service(work)?.0.name)
    }

    fn may_be_applied(&self, conversation: &Conversation) -> bool {
        conversation.side(self.id.role).is_some_and(|side| side.may_be_applied((self.class, self.number)))
    }

    /// Removes the row from its endpoint, as RECEIVE does.
    fn consume(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let conversation = work.require_conversation(self.id.conversation)?;
        let side = conversation.require_side(self.id.role)?;
        let run = &self.run;
        let is_system = self.class == Class::System;
        let kind = side.system.iter().find(|row| row.number == self.number).map(|row| row.kind);
        let consume = Consume {
            side: self.id,
            group: conversation.group(self.id.role),
            fence: side.fence,
            from: side.cursor,
            to: side.cursor + u64::from(!is_system),
            system: kind.filter(|_| is_system).map(|kind| (kind, self.number)).into_iter().collect_vec(),
            runs: (!is_system)
                .then(|| ConsumedRun {
                    first: run.first(),
                    last: run.last,
                    first_order: run.first_order,
                    last_order: run.last_order(),
                })
                .into_iter()
                .collect_vec(),
            ids: Vec::new(),
            left: None,
            is_lane: conversation.lane.is_some(),
            may_expire: false,
            is_unordered: false,
            was_cut_off: false,
        };
        consume.run(work)
    }
}

/// Moves a message to the error queue. Its conversation continues with the next one.
pub(crate) fn dead_letter(work: &mut Work<'_>, unread: Unread, retry: &Retry, failure: &Failure) -> VerbResult<()> {
    let conversation = work.require_conversation(unread.id.conversation)?;
    let failed = FailedAt {
        queue: Rc::clone(&failure.queue),
        handle: conversation.handle(unread.id.role),
        lane: Lane::of(&conversation).map(|lane| (lane.key, lane.priority)),
        sequence: unread.sequence,
        attempts: retry.attempts,
        error: failure.error.clone(),
        stack: Rc::clone(&failure.stack),
        endpoint: Rc::clone(&failure.endpoint),
        at: work.now,
        was_delayed: false,
        reason: retry.reason.clone(),
        may_be_applied: unread.may_be_applied(&conversation),
    };
    unread.consume(work)?;
    let node = nodes::of_row(work, &conversation, unread.row.id)?;
    put_with(work, failed, unread.row.with_headers(&retry.headers), node)
}

/// Adds a row to the error queue, in a new lane. It does not expire there, or after a redrive.
pub(crate) fn put(work: &mut Work<'_>, failed: FailedAt, row: Row) -> VerbResult<()> {
    store(work, failed, row, None).map(drop)
}

/// [`put`] for a message that may have a node or a dedupe key.
pub(crate) fn put_with(work: &mut Work<'_>, failed: FailedAt, row: Row, node: Option<Node>) -> VerbResult<()> {
    if let Some(message) = store(work, failed, row, node)? {
        holders::note(work, &message, Fate::Failed)?;
    }
    Ok(())
}

/// Returns the message, if it was enqueued.
fn store(work: &mut Work<'_>, mut failed: FailedAt, row: Row, node: Option<Node>) -> VerbResult<Option<MessageRef>> {
    failed.may_be_applied |= was_attempted(row.headers.as_ref());
    let error = Rc::clone(&failed.error.message);
    let (service, missing) = service(work)?;
    work.changes.notification.critical.extend(missing);
    let mut lane = lane::of_one(work, (service.number, &service.name), 5, Some(failed))?;
    nodes::follow(work, node, &mut lane, (Class::Received, 0))?;
    let message = lane.message(row.id);
    if let Some(message) = &message {
        outcomes::set(work, message, Some(OutcomeState::Failed { error }));
    }
    arrival::arrive(work, &mut lane, ROLE, vec![Row { expires: NEVER, ..row }], false)?;
    work.save(lane);
    Ok(message)
}

/// The own service of the configured error queue. If that queue is not defined, returns the service of "error", which
/// always exists, and a critical error to report.
fn service(work: &mut Work<'_>) -> VerbResult<(ServiceDefinition, Option<Critical>)> {
    let name = Rc::clone(&work.context.host.delayed.error_queue);
    let error = match work.look_up(|catalog| catalog.queue(&name).and_then(|_| catalog.service(&name))) {
        Ok(service) => return Ok((service, None)),
        Err(Interrupt::Failed(error)) => error,
        Err(interrupt) => return Err(interrupt),
    };
    let service = work.look_up(|catalog| catalog.service(ERROR_QUEUE))?;
    let message = format!(
        "There is no queue \"{name}\", which the settings of delayed delivery name as the error queue: what fails goes to the queue \"error\". Define it."
    );
    let error = Thrown { message: message.into(), ..Thrown::from(&error) };
    Ok((service, Some(Critical { source: "recovery".into(), error })))
}

/// The numbers of the queues that may hold failed messages: the configured one, "error", and any that counts some.
pub(crate) fn queues(work: &mut Work<'_>) -> VerbResult<Vec<u32>> {
    let catalog = Rc::clone(&work.catalog);
    work.need([], catalog.queues.values().map(|queue| queue.number))?;
    // Reading the first queue's record detects a stale catalog, which could lack a queue.
    work.queue(FIRST_QUEUE)?;
    let mut found = Vec::new();
    for queue in catalog.queues.values() {
        let is_named = *queue.name == *ERROR_QUEUE || queue.name == work.context.host.delayed.error_queue;
        if is_named || work.queue(queue.number)?.total(|counters| counters.failed) > 0 {
            found.push(queue.number);
        }
    }
    sort::ascending(&mut found);
    Ok(found)
}

/// Moves a message from an unordered lane to a new lane, so that its wait blocks no other. Returns the new handle.
pub(crate) fn step_aside(
    work: &mut Work<'_>,
    unread: Unread,
    retry: Retry,
    retry_at: Option<Instant>,
) -> VerbResult<Rc<str>> {
    let conversation = work.require_conversation(unread.id.conversation)?;
    let side = conversation.require_side(unread.id.role)?;
    unread.consume(work)?;
    // The message stays in its queue, so a retained copy would be a second one.
    retention::forget_message(work, unread.id, unread.row.id, unread.sequence)?;
    let mut lane = lane::of_one(work, (side.service, conversation.service(ROLE)), side.priority, None)?;
    if unread.may_be_applied(&conversation) {
        lane.require_side_mut(ROLE)?.set_may_be_applied((Class::Received, 0));
    }
    arrival::arrive(work, &mut lane, ROLE, vec![unread.row], false)?;
    let (id, handle) = (lane.id_of(ROLE), lane.handle(ROLE));
    work.save(lane);
    recoverability::keep(work, id, Retry { row: (Class::Received, 0), ..retry }, retry_at)?;
    Ok(handle)
}
