//! For `pending`: whether a message in a queue is running, and otherwise what it waits for.

use std::rc::Rc;

use uuid::Uuid;

use crate::base::ids::text;
use crate::base::{EndpointId, Map};
use crate::context::locks::Sharing;
use crate::model::conversation::links::LinkState;
use crate::model::{Class, EndpointRecord, MessageRef, Obstacles, PendingMessage, PendingState};
use crate::rules::dependencies::nodes;
use crate::rules::pauses;
use crate::rules::run_reader::read_id;
use crate::runtime::core::Core;
use crate::runtime::driver::Driver;
use crate::work::{Outcome, UnitOfWork, for_all, pass_over};

/// Completes a page of the queue's own messages. A marked one counts as running until [`confirm_running`].
pub(super) async fn explain(driver: &mut Driver<'_>, queue: &str, messages: &mut [PendingMessage]) -> Outcome<()> {
    let obstacles = driver.look(|work| obstacles(work, queue)).await?;
    let heads = driver.look(|work| head_ids(work, messages)).await?;
    let dependencies = driver.look(|work| dependencies(work, messages)).await?;
    for (message, dependency) in messages.iter_mut().zip(dependencies) {
        let Some((id, row)) = message.address else { continue };
        let conversation =
            driver.changes.conversations.get(&id.conversation).and_then(|cached| cached.current.as_ref());
        let Some((conversation, side)) = conversation.and_then(|found| Some((found, found.side(id.role)?))) else {
            continue;
        };
        message.may_be_applied = side.may_be_applied(row);
        message.is_running = side.is_in_flight(row);
        message.reader = if message.is_running { side.attempt_counts.in_flight.reader } else { 0 };
        message.blocked_by = heads.get(&id).filter(|_| row != head(side) && !conversation.is_unordered()).cloned();
        match dependency {
            Dependencies::Met => {}
            Dependencies::Pending(id) => message.blocked_by = Some(id),
            Dependencies::Cancelled(error) => (message.state, message.last_error) = (PendingState::Failed, Some(error)),
        }
        message.obstacles = obstacles.clone().filter(|_| message.state != PendingState::Failed);
        if side.attempt_counts.in_flight.is_waiting && row == head(side) {
            Rc::make_mut(message.obstacles.get_or_insert_default()).awaits_turn = true;
        }
    }
    Ok(())
}

/// A tab that dies leaves its marks behind, so a marked message is running only while its group is held.
pub(super) async fn confirm_running(core: &Core, messages: &mut [PendingMessage]) {
    let is_here = |message: &PendingMessage| message.group.as_ref().is_some_and(|group| core.locks.is_held_here(group));
    // A lease outlives its tab, so it can hold up a message that has no mark.
    let has_leases = matches!(core.host.sharing, Sharing::Leases);
    let awaits_turn = |message: &PendingMessage| message.obstacles().is_some_and(|obstacles| obstacles.awaits_turn);
    let is_unknown =
        |message: &PendingMessage| (has_leases || message.is_running || awaits_turn(message)) && !is_here(message);
    let held = if messages.iter().any(is_unknown) { core.locks.held_in_origin().await } else { Vec::new() };
    for message in messages {
        let is_elsewhere = is_unknown(message) && held.iter().any(|name| message.group.as_deref() == Some(name));
        let is_held = is_elsewhere || is_here(message);
        message.is_running &= is_held;
        if message.is_running {
            (message.blocked_by, message.obstacles) = (None, None);
        } else if awaits_turn(message) {
            Rc::make_mut(message.obstacles.get_or_insert_default()).awaits_turn = is_held;
        } else if is_elsewhere && message.state == PendingState::Ready {
            Rc::make_mut(message.obstacles.get_or_insert_default()).is_leased = true;
        }
    }
}

/// What has become of the messages that a message's `after` names.
enum Dependencies {
    Met,
    /// With the id of one of them.
    Pending(Rc<str>),
    /// With the text of the hold.
    Cancelled(Rc<str>),
}

fn dependencies(work: &mut UnitOfWork<'_>, messages: &[PendingMessage]) -> Outcome<Vec<Dependencies>> {
    let mut found = Vec::new();
    for_all(messages.iter(), &mut |message| {
        let node = blocked(work, message).map(|message| nodes::get(work, &message)).transpose()?.flatten();
        found.push(match node.as_ref().map(|node| (&node.hold, node.unmet().next())) {
            Some((Some(error), _)) => Dependencies::Cancelled(Rc::clone(error)),
            Some((_, Some(wait))) => nodes::first_ranked(work, &wait.on)?
                .map_or(Dependencies::Met, |first| Dependencies::Pending(text(first.message.id))),
            _ => Dependencies::Met,
        });
        Ok(())
    })?;
    Ok(found)
}

/// The message, if its lane says that it is not released.
fn blocked(work: &UnitOfWork<'_>, message: &PendingMessage) -> Option<MessageRef> {
    let (id, (Class::Received, number)) = message.address? else { return None };
    let lane = work.changes.conversations.get(&id.conversation)?.current.as_ref()?;
    lane.side(id.role)?.link_state(number).filter(|state| !matches!(state, LinkState::Expires(_)))?;
    lane.message(Uuid::try_parse(&message.message_id).ok()?)
}

pub(super) fn obstacles(work: &mut UnitOfWork<'_>, queue: &str) -> Outcome<Option<Rc<Obstacles>>> {
    let queue = work.look_up(|catalog| catalog.queue(queue))?;
    let obstacles = Obstacles {
        is_off: !queue.receive_enabled,
        is_activation_off: !queue.activation,
        is_leased: false,
        awaits_turn: false,
        pauses: pauses::current(work, queue.number)?,
        outages: work.queue(queue.number)?.outages.clone(),
    };
    Ok((obstacles != Obstacles::default()).then(|| Rc::new(obstacles)))
}

/// The row that an endpoint's other rows wait for.
fn head(side: &EndpointRecord) -> (Class, u64) {
    let waiting = side.retry.as_ref().filter(|_| side.waits()).map(|retry| retry.row);
    let system =
        || side.system.iter().map(|row| (row.kind, row.number)).min().map(|(_, number)| (Class::System, number));
    waiting.or_else(|| side.rows_in_flight().next()).or_else(system).unwrap_or((Class::Received, side.cursor))
}

/// The message id of each endpoint's head. It is read only if the head is on another page.
fn head_ids(work: &mut UnitOfWork<'_>, messages: &[PendingMessage]) -> Outcome<Map<EndpointId, Rc<str>>> {
    work.need(messages.iter().filter_map(|message| Some(message.address?.0.conversation)), [])?;
    let mut heads = Map::default();
    for_all(messages.iter(), &mut |message| {
        let Some((id, row)) = message.address.filter(|(id, _)| !heads.contains_key(id)) else { return Ok(()) };
        let conversation = work.changes.conversations.get(&id.conversation).and_then(|cached| cached.current.as_ref());
        let Some(head) = conversation.and_then(|found| found.side(id.role)).map(head) else { return Ok(()) };
        let found = if head == row {
            Some(Rc::clone(&message.message_id))
        } else {
            pass_over(read_id(work, id, head), &mut None)?
        };
        heads.extend(found.into_iter().map(|found| (id, found)));
        Ok(())
    })?;
    Ok(heads)
}
