//! `dropService` and `dropQueue`.

use std::rc::Rc;

use crate::base::{CollectVec, EndpointId, Error, Result};
use crate::model::{Conversation, ERROR_QUEUE, FIRST_QUEUE, Queue, QueueDefinition, ServiceDefinition, State};
use crate::rules::dedupe::holders;
use crate::rules::definitions::define::Defining;
use crate::rules::dependencies::{cancel_calls, cancellations};
use crate::rules::leftovers::{Leftovers, Unread};
use crate::rules::remote::closed;
use crate::rules::{dropped, membership};
use crate::verbs::{End, EndError, EndOptions, errors};
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work};

/// The code of the Error that the peers get.
const SERVICE_DROPPED: f64 = -8_470.0;

/// `DROP SERVICE`: ENDs the service's endpoints with an error, and removes it.
pub(crate) struct DropService(pub(crate) Rc<str>);

impl Verb for DropService {
    type Output = ();

    fn needs(&self) -> Needs {
        Needs { stores: Stores::All, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let name = &*self.0;
        work.after_others()?;
        work.queue(FIRST_QUEUE)?;
        let service = work.look_up(|catalog| catalog.service(name))?;
        if work.catalog.is_own(&service) {
            return Err(errors::own_service(&service.name, "dropped").into());
        }
        check_no_priority(work, name)?;
        let queue = work.queue_of(service.number)?;
        let sides = sides_to_end(work, &service)?;

        for side in &sides {
            end(work, *side, name)?;
        }
        remove_closed(work, &sides)?;
        leave_to_queue(work, &service, &queue, &sides)?;
        let mut defining = Defining::from(&work.catalog);
        defining.drop_service(name);
        defining.finish(work)
    }
}

/// `DROP QUEUE`, and its own service with it.
pub(crate) struct DropQueue(pub(crate) Rc<str>);

impl Verb for DropQueue {
    type Output = ();

    fn needs(&self) -> Needs {
        Needs { stores: Stores::All, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let name = &*self.0;
        work.after_others()?;
        work.queue(FIRST_QUEUE)?;
        let queue = work.look_up(|catalog| catalog.queue(name))?;
        if name == ERROR_QUEUE {
            return Err(Error::invalid_argument("name", "is the queue \"error\", which is always there").into());
        }
        if *name == *work.context.host.delayed.error_queue {
            let problem = "is the queue that the settings of delayed delivery name as the error queue";
            return Err(Error::invalid_argument("name", problem).into());
        }
        if let Some(service) = work.catalog.services_on(queue.number).find(|service| *service.name != *name) {
            return Err(errors::queue_has_service(name, &service.name).into());
        }
        check_no_priority(work, name)?;
        let closed = |states: &[u64]| states.get(State::Closed.index()).copied().unwrap_or(0);
        let count = |states: &[u64]| states.iter().sum::<u64>();
        let finished = work.queue(queue.number)?.total(|counters| closed(&counters.states));
        let endpoints = work.queue(queue.number)?.total(|counters| count(&counters.states)).saturating_sub(finished);
        if endpoints > 0 {
            return Err(errors::queue_has_endpoints(name, endpoints).into());
        }

        if finished > 0 {
            let own = work.look_up(|catalog| catalog.service(name))?.number;
            let sides = work.sides_of(own)?;
            work.need(sides.iter().map(|side| side.conversation), [])?;
            remove_closed(work, &sides)?;
        }
        if let Some(at) = work.queue(queue.number)?.oldest_due {
            work.drop_due(&Queue::due(queue.number, at));
        }
        cancellations::forget(work, name);
        cancel_calls::forget(work, name);
        holders::release(work, Some(name))?;
        let mut defining = Defining::from(&work.catalog);
        defining.drop_service(name);
        defining.drop_queue(queue);
        defining.finish(work)
    }
}

/// Removes endpoints in state CD now. Their conversation ids are remembered separately.
fn remove_closed(work: &mut Work<'_>, sides: &[EndpointId]) -> VerbResult<()> {
    for id in sides {
        let conversation = work.conversation(id.conversation)?;
        let is_closed = |found: &Conversation| found.side(id.role).is_some_and(|side| side.state == State::Closed);
        if let Some(mut conversation) = conversation.filter(|conversation| is_closed(conversation)) {
            closed::remove(work, &mut conversation, id.role)?;
            work.save(conversation);
        }
    }
    Ok(())
}

/// A service that a priority rule names can't be dropped.
fn check_no_priority(work: &Work<'_>, name: &str) -> Result<()> {
    let names = |service: &Option<Rc<str>>| service.as_deref() == Some(name);
    let rule =
        work.catalog.priorities.iter().find(|(_, rule)| names(&rule.local_service) || names(&rule.remote_service));
    rule.map_or(Ok(()), |(priority, _)| Err(errors::service_has_priority(name, priority)))
}

/// Returns the service's endpoints once all their groups are locked and all that END needs is read: the drop is all or nothing.
fn sides_to_end(work: &mut Work<'_>, service: &ServiceDefinition) -> VerbResult<Vec<EndpointId>> {
    let sides = work.sides_of(service.number)?;
    let queues: Vec<u32> = work.catalog.queues.values().map(|queue| queue.number).collect_vec();
    work.need(sides.iter().map(|side| side.conversation), queues)?;
    let is_asked = work.queue_of(service.number)?.archive;
    let leftovers = Leftovers { is_asked, is_unhandled: false, unread: Unread::Dropped(dropped::SERVICE_DROPPED) };
    let mut groups = Vec::new();
    let mut ending = Vec::new();
    for side in &sides {
        let Some(conversation) = work.conversation(side.conversation)? else { continue };
        work.lock(&conversation.group(side.role))?;
        let explicit = conversation.side(side.role).and_then(|side| side.group.clone());
        groups.extend(explicit);
        ending.push((*side, conversation));
    }
    for (id, conversation) in &ending {
        leftovers.want(work, *id, conversation.require_side(id.role)?);
        dropped::want_unsent(work, conversation);
    }
    for group in &groups {
        membership::want(work.reads, group);
    }
    work.need([], []).map(|()| sides)
}

/// END WITH ERROR. An endpoint that has already ended is left to finish notifying its peer.
fn end(work: &mut Work<'_>, side: EndpointId, service: &str) -> VerbResult<()> {
    let conversation = work.conversation(side.conversation)?;
    let Some(conversation) =
        conversation.filter(|conversation| conversation.side(side.role).is_some_and(|side| side.state.may_end()))
    else {
        return Ok(());
    };
    let handle = conversation.handle(side.role);
    let description = format!("The service \"{service}\" was dropped.");
    let error = Some(EndError { code: SERVICE_DROPPED, description });
    let options = EndOptions { error, ..EndOptions::default() };
    End { handle, options }.run_because(work, Some(dropped::SERVICE_DROPPED)).map(drop)
}

/// An endpoint whose last messages are undelivered outlives its service in state DO. The queue's own service takes it over.
fn leave_to_queue(
    work: &mut Work<'_>,
    service: &ServiceDefinition,
    queue: &QueueDefinition,
    sides: &[EndpointId],
) -> VerbResult<()> {
    let own = work.look_up(|catalog| catalog.service(&queue.name))?.number;
    for id in sides {
        // END has removed the endpoints that had nothing left to deliver.
        let Some(mut conversation) = work.conversation(id.conversation)? else { continue };
        let Some(side) = conversation.side_mut(id.role) else { continue };
        side.service = own;
        work.save(conversation);
    }
    work.change_queue(queue.number, |queue| {
        if let Some(left) = queue.services.remove(&service.number) {
            queue.count(own, |counters| counters.add(&left));
        }
    });
    Ok(())
}
