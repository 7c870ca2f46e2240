//! For `pending`: whether a message is running, and otherwise what it waits for.

use std::rc::Rc;

use uuid::Uuid;

use crate::base::ids::text;
use crate::base::{CollectVec, EndpointId, Map};
use crate::context::locks::Sharing;
use crate::model::conversation::links::LinkState;
use crate::model::dependency::{Node, RANKS, Wait};
use crate::model::pending::{Lifetime, MAX_AWAITED};
use crate::model::{
    Awaited, Class, Due, EndpointRecord, FailedAt, MessageRef, NEVER, Obstacles, PendingMessage, PendingState, Reason,
    System,
};
use crate::rules::dependencies::nodes;
use crate::rules::run_reader::read_id;
use crate::rules::{holds, pauses};
use crate::runtime::core::Core;
use crate::runtime::driver::Driver;
use crate::store::{Key, Range};
use crate::work::{VerbResult, Work, for_all, pass_over};

/// Completes a page of the queue's own messages. A marked one counts as running until [`confirm_running`].
pub(super) async fn explain(driver: &mut Driver<'_>, queue: &str, messages: &mut [PendingMessage]) -> VerbResult<()> {
    let obstacles = driver.look(|work| obstacles(work, queue)).await?;
    let heads = driver.look(|work| head_ids(work, messages)).await?;
    let dependencies = driver.look(|work| {
        let blocked: Vec<_> = messages.iter().map(|message| blocked(work, message)).collect_vec();
        dependencies(work, &blocked)
    });
    let dependencies = dependencies.await?;
    let mut failures = driver.look(|work| failures_on_hold(work, messages)).await?.into_iter();
    for (message, dependency) in messages.iter_mut().zip(dependencies) {
        if message.state == PendingState::Failed {
            message.failed = failures.next().flatten();
        }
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
        message.is_ordered =
            conversation.lane.as_ref().is_none_or(|lane| lane.failed.is_some() || lane.key.keeps_order());
        message.is_returned =
            side.system.iter().any(|own| own.kind == System::Returned && (Class::System, own.number) == row);
        if let (Class::Received, Some(LinkState::Expires(at))) = (row.0, side.link_state(row.1)) {
            message.lifetime = Lifetime::Until(if side.never_expires(row.1) { NEVER } else { at });
        }
        if let Some((node, after)) = dependency {
            if node.hold.is_some() {
                (message.state, message.last_error) = (PendingState::Failed, node.hold);
                message.reason = Some(Reason::new(if node.invalid.is_some() {
                    Reason::ERROR
                } else {
                    Reason::DEPENDENCY_CANCELLED
                }));
            } else if let Some(first) = after.first().and_then(|awaited| awaited.message_ids.first()) {
                message.blocked_by = Some(Rc::clone(first));
            }
            (message.after, message.lifetime) = (after, Lifetime::NotBegun(node.time_to_live));
        }
        if let Some(skip) = driver.core.skips.holding_up(id, side).filter(|skip| skip.row == row) {
            (message.last_error, message.reason) = (Some(skip.reason), Some(Reason::new(Reason::ERROR)));
        }
        message.is_on_hold = message.state == PendingState::Failed;
        message.obstacles = obstacles.clone().filter(|_| message.state != PendingState::Failed);
        if side.attempt_counts.in_flight.is_waiting && row == head(side) {
            Rc::make_mut(message.obstacles.get_or_insert_default()).awaits_turn = true;
        }
    }
    Ok(())
}

/// For each message that a handler has left on hold: how it has failed.
fn failures_on_hold(work: &mut Work<'_>, messages: &[PendingMessage]) -> VerbResult<Vec<Option<Rc<FailedAt>>>> {
    let mut failures = Vec::new();
    for_all(messages.iter().filter(|message| message.state == PendingState::Failed), &mut |message| {
        let due = message.address.and_then(|(id, row)| {
            let side = work.changes.conversations.get(&id.conversation)?.current.as_ref()?.side(id.role)?;
            Some(Due::retry(id, side.active_retries().find(|retry| retry.row == row)?.until?))
        });
        let hold = due.map(|due| holds::read(work, &due)).transpose()?.flatten();
        failures.push(hold.map(|hold| hold.failed));
        Ok(())
    })?;
    Ok(failures)
}

/// A tab that dies leaves its marks behind, so a marked message is running only while its group is held.
/// A cover does not count, because the message may only be taken ahead.
pub(super) async fn confirm_running(core: &Core, messages: &mut [PendingMessage]) {
    let is_own = |group: &Rc<str>| core.locks.is_held_here(group) && !core.locks.is_covered(group);
    let is_here = |message: &PendingMessage| message.group.as_ref().is_some_and(is_own);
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

/// Completes a page of the error queue. Only a message that failed before it reached its queue can have dependencies left.
pub(super) async fn explain_failed(driver: &mut Driver<'_>, messages: &mut [PendingMessage]) -> VerbResult<()> {
    let found = driver.look(|work| {
        let never_arrived = |message: &PendingMessage| {
            let lane = work.changes.conversations.get(&message.address?.0.conversation)?.current.as_ref()?;
            lane.failed().filter(|failed| failed.was_delayed && lane.is_linked())?;
            lane.message(Uuid::try_parse(&message.message_id).ok()?)
        };
        let refs: Vec<_> = messages.iter().map(never_arrived).collect_vec();
        dependencies(work, &refs)
    });
    let found = found.await?;
    for (message, found) in messages.iter_mut().zip(found) {
        message.after = found.map(|(_, after)| after).unwrap_or_default();
    }
    Ok(())
}

/// Completes a page of the built-in delayed store. `refs` identifies its messages.
pub(super) async fn explain_delayed(
    driver: &mut Driver<'_>,
    refs: &[Option<MessageRef>],
    messages: &mut [PendingMessage],
) -> VerbResult<()> {
    let found = driver.look(|work| delayed_dependencies(work, refs)).await?;
    for (message, found) in messages.iter_mut().zip(found) {
        let Some((node, after)) = found else { continue };
        (message.after, message.is_on_hold) = (after, node.hold.is_some());
        if !node.is_released() {
            message.lifetime = Lifetime::NotBegun(node.time_to_live);
        } else if let (Some(released), Lifetime::Until(at)) = (node.waited_until, message.lifetime) {
            message.lifetime = Lifetime::Until(at.max(released + node.time_to_live));
        }
    }
    Ok(())
}

/// The node of a message, and what it still waits for.
type Dependencies = Option<(Node, Vec<Awaited>)>;

fn delayed_dependencies(work: &mut Work<'_>, refs: &[Option<MessageRef>]) -> VerbResult<Vec<Dependencies>> {
    if refs.is_empty() || work.numbers()?.delayed_nodes == 0 {
        return Ok(Vec::new());
    }
    // A delayed message does not say whether it has a node. This spares those without one a request each.
    let keys = || refs.iter().flatten().map(MessageRef::node_key);
    if let Some((first, last)) = keys().min().zip(keys().max()).filter(|(first, last)| first != last) {
        work.reads.read_keys(Range::between(first, last))?;
    }
    dependencies(work, refs)
}

fn dependencies(work: &mut Work<'_>, refs: &[Option<MessageRef>]) -> VerbResult<Vec<Dependencies>> {
    let (mut found, mut ranked) = (Vec::new(), Map::default());
    for_all(refs.iter(), &mut |message| {
        let node = message.as_ref().map(|message| nodes::get(work, message)).transpose()?.flatten();
        let mut after = Vec::new();
        for_all(node.iter().flat_map(Node::unmet), &mut |wait| {
            awaited(work, wait, &mut ranked).map(|awaited| after.extend(awaited))
        })?;
        found.push(node.map(|node| (node, after)));
        Ok(())
    })?;
    Ok(found)
}

/// The first ranks of keys, each with its message's id. Many dependents share a key, which is parsed only once.
type Ranked = Map<Key, Vec<(u64, Rc<str>)>>;

fn awaited(work: &mut Work<'_>, Wait { on, rank, .. }: &Wait, ranked: &mut Ranked) -> VerbResult<Option<Awaited>> {
    let name = Key::list([&on.queue, &on.key].map(|part| Key::Text(Rc::clone(part))));
    if !ranked.contains_key(&name) {
        let lookups = nodes::lookups(work, on.all(RANKS), Some(MAX_AWAITED))?;
        ranked.insert(name.clone(), lookups.iter().map(|lookup| (lookup.rank, text(lookup.message.id))).collect_vec());
    }
    let own = ranked.get(&name).into_iter().flatten().take_while(|(other, _)| other <= rank);
    let message_ids: Vec<_> = own.map(|(_, id)| Rc::clone(id)).collect_vec();
    Ok((!message_ids.is_empty()).then(|| Awaited { dependency: on.clone(), message_ids }))
}

/// The message, if its lane says that it is not released.
fn blocked(work: &Work<'_>, message: &PendingMessage) -> Option<MessageRef> {
    let (id, (Class::Received, number)) = message.address? else { return None };
    let lane = work.changes.conversations.get(&id.conversation)?.current.as_ref()?;
    lane.side(id.role)?.link_state(number).filter(|state| !matches!(state, LinkState::Expires(_)))?;
    lane.message(Uuid::try_parse(&message.message_id).ok()?)
}

pub(super) fn obstacles(work: &mut Work<'_>, queue: &str) -> VerbResult<Option<Rc<Obstacles>>> {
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
    let waiting = side.active_retries().find(|retry| retry.until.is_some()).map(|retry| retry.row);
    let system =
        || side.system.iter().map(|row| (row.kind, row.number)).min().map(|(_, number)| (Class::System, number));
    waiting.or_else(|| side.rows_in_flight().next()).or_else(system).unwrap_or((Class::Received, side.cursor))
}

/// The message id of each endpoint's head. It is read only if the head is on another page.
fn head_ids(work: &mut Work<'_>, messages: &[PendingMessage]) -> VerbResult<Map<EndpointId, Rc<str>>> {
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
