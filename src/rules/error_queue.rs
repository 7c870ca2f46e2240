//! The error queue: where messages go whose handlers have failed to the last attempt, and whence they come back (D31).
//!
//! A message in it is a lane of its own, which keeps its id, type, headers and body and says where it failed, and with what. That is read from the
//! lane, never from headers.
//!
//! It is the queue "error", or the one that the application has named. Contexts may name different ones, and the same application another one later:
//! the counters of each queue say whether it holds such lanes, and whoever looks for failed messages looks into all that do.

use std::rc::Rc;

use crate::base::{EndpointId, Instant, sort_by_key};
use crate::model::lane::ROLE;
use crate::model::message::system;
use crate::model::{
    Class, Critical, ERROR_QUEUE, FIRST_QUEUE, FailedAt, Failure, Lane, Retry, Row, Run, ServiceDefinition, Thrown,
};
use crate::rules::consume::{Consume, ConsumedRun};
use crate::rules::message_reader::read_row;
use crate::rules::{arrival, lane, recoverability};
use crate::work::{Interrupt, Outcome, UnitOfWork};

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
    pub(crate) fn read(work: &mut UnitOfWork<'_>, id: EndpointId, (class, number): (Class, u64)) -> Outcome<Self> {
        let (row, sequence, run) = read_row(work, id, class, number)?;
        Ok(Self { id, class, number, sequence, row, run })
    }

    /// System messages stay: nobody else would ever handle them. So does what fails in the error queue itself, and what has failed before.
    pub(crate) fn may_be_moved(&self, work: &mut UnitOfWork<'_>, queue: &str) -> Outcome<bool> {
        let conversation = work.conversation(self.id.conversation)?;
        let has_failed = conversation.is_some_and(|conversation| conversation.has_failed());
        Ok(!system::is_system(&self.row.message_type) && !has_failed && queue != &*service(work)?.0.name)
    }

    /// Takes it out of its side, as RECEIVE does.
    fn take(&self, work: &mut UnitOfWork<'_>) -> Outcome<()> {
        let Some(conversation) = work.conversation(self.id.conversation)? else { return Ok(()) };
        let Some(side) = conversation.side(self.id.role) else { return Ok(()) };
        let run = &self.run;
        let is_system = self.class == Class::System;
        let kind = side.system.iter().find(|row| row.number == self.number).map(|row| row.kind);
        let take = Consume {
            side: self.id,
            group: conversation.group(self.id.role),
            fence: side.fence,
            from: side.cursor,
            to: side.cursor + u64::from(!is_system),
            system: kind.filter(|_| is_system).map(|kind| (kind, self.number)).into_iter().collect(),
            runs: (!is_system)
                .then(|| ConsumedRun {
                    first: run.first(),
                    last: run.last,
                    first_order: run.first_order,
                    last_order: run.last_order(),
                })
                .into_iter()
                .collect(),
            left: None,
        };
        take.run(work)
    }
}

/// Moves a message to the error queue; its conversation goes on.
pub(crate) fn dead_letter(
    work: &mut UnitOfWork<'_>,
    unread: Unread,
    attempts: u64,
    failure: &Failure,
    headers: &[(&'static str, Rc<str>)],
) -> Outcome<()> {
    let Some(conversation) = work.conversation(unread.id.conversation)? else { return Ok(()) };
    let failed = FailedAt {
        queue: Rc::clone(&failure.queue),
        handle: conversation.handle(unread.id.role),
        lane: Lane::of(&conversation).map(|lane| (lane.key, lane.priority)),
        sequence: unread.sequence,
        attempts,
        error: failure.error.clone(),
        stack: Rc::clone(&failure.stack),
        endpoint: Rc::clone(&failure.endpoint),
        at: work.now,
        was_delayed: false,
    };
    unread.take(work)?;
    put(work, failed, unread.row.with_headers(headers))
}

/// Puts a message into the error queue.
pub(crate) fn put(work: &mut UnitOfWork<'_>, failed: FailedAt, row: Row) -> Outcome<()> {
    let (service, missing) = service(work)?;
    work.changes.notification.critical.extend(missing);
    let mut lane = lane::of_one(work, (service.number, &service.name), 5, Some(failed))?;
    arrival::arrive(work, &mut lane, ROLE, vec![row], false)?;
    work.save(lane);
    Ok(())
}

/// Where failed messages go: the own service of the queue that the application has named. Where that queue is missing nothing is lost, and it is told:
/// "error" is always there.
fn service(work: &mut UnitOfWork<'_>) -> Outcome<(ServiceDefinition, Option<Critical>)> {
    let name = Rc::clone(&work.context.host.delayed.error_queue);
    let error = match work.look_up(|catalog| catalog.queue(&name).and_then(|_| catalog.service(&name))) {
        Ok(service) => return Ok((service, None)),
        Err(Interrupt::Failed(error)) => error,
        Err(interrupt) => return Err(interrupt),
    };
    let service = work.look_up(|catalog| catalog.service(ERROR_QUEUE))?;
    let message = format!(
        "There is no queue \"{name}\", which `delayedDelivery.errorQueue` names: what fails goes to the queue \"error\". Define it."
    );
    let error = Thrown { message: message.into(), ..Thrown::from(&error) };
    Ok((service, Some(Critical { source: "recovery".into(), error })))
}

/// The queues that failed messages may be in, by number: the one where they go, "error", and all that hold some.
pub(crate) fn queues(work: &mut UnitOfWork<'_>) -> Outcome<Vec<u32>> {
    let catalog = Rc::clone(&work.catalog);
    work.need([], catalog.queues.values().map(|queue| queue.number))?;
    // The first queue's stamp says whether a queue is missing here.
    work.queue(FIRST_QUEUE)?;
    let mut found = Vec::new();
    for queue in catalog.queues.values() {
        let is_named = *queue.name == *ERROR_QUEUE || queue.name == work.context.host.delayed.error_queue;
        if is_named || work.queue(queue.number)?.total(|counters| counters.failed) > 0 {
            found.push(queue.number);
        }
    }
    sort_by_key(&mut found, Clone::clone);
    Ok(found)
}

/// Puts a message whose order does not matter into a lane of its own, where it waits and holds up nobody. Gives the lane's handle.
pub(crate) fn step_aside(
    work: &mut UnitOfWork<'_>,
    unread: Unread,
    retry: Retry,
    retry_at: Option<Instant>,
) -> Outcome<Rc<str>> {
    let conversation = work.conversation(unread.id.conversation)?;
    let lane = conversation.as_ref().and_then(|conversation| Some((conversation, conversation.side(ROLE)?)));
    let Some((conversation, side)) = lane else { return Ok("".into()) };
    let (service, priority) = (side.service, side.priority);
    unread.take(work)?;
    let mut lane = lane::of_one(work, (service, conversation.service(ROLE)), priority, None)?;
    arrival::arrive(work, &mut lane, ROLE, vec![unread.row], false)?;
    let (id, handle) = (lane.id_of(ROLE), lane.handle(ROLE));
    work.save(lane);
    recoverability::keep(work, id, Retry { row: (Class::Received, 0), ..retry }, retry_at)?;
    Ok(handle)
}
