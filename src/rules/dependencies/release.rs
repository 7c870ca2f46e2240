//! Releases dependents when their dependencies are done, and puts them on hold when one is cancelled.

use std::ops::Range;
use std::rc::Rc;

use super::nodes;
use crate::base::ids::text;
use crate::base::{CollectVec, sort};
use crate::model::change_log::{Changed, LONGEST};
use crate::model::conversation::links::LinkState;
use crate::model::dependency::{Location, Node, WAITS};
use crate::model::lane::ROLE;
use crate::model::message::count;
use crate::model::{
    Class, Conversation, Dependency, Expiry, Failed, Finished, NEVER, Next, OutcomeState, Recovered, Thrown,
};
use crate::rules::delayed::change::place_of;
use crate::rules::{change_log, lane_rows, outcomes, replaced};
use crate::work::{VerbResult, Work, for_all, pass_over};

const CANCELLED: &str = "DependencyCancelled";
/// The most dependents that are read only to notify their queues. With more, all queues are notified.
const ANNOUNCED: u32 = 256;

/// Deletes the nodes of finished messages, and updates the messages that wait for them.
pub(crate) fn dependents_of(work: &mut Work<'_>, finished: &[Finished]) -> VerbResult<()> {
    let mut ranks = Vec::new();
    for (one, node) in nodes::remove(work, finished)? {
        if node.replaces_running && matches!(one.state, OutcomeState::Done { .. }) {
            replaced::note_done(work, &node.message)?;
        }
        let is_done = !matches!(one.state, OutcomeState::Cancelled { .. });
        ranks.extend(node.message.dependency().zip(node.rank).map(|(key, rank)| (key, is_done, rank)));
    }
    // The dependents of a key's lowest rank include those of its other ranks.
    sort::ascending(&mut ranks);
    ranks.dedup_by(|(key, is_done, _), (first, is_first_done, _)| (key, is_done) == (first, is_first_done));

    let mut changed = Vec::new();
    for_all(ranks.into_iter(), &mut |(key, is_done, rank)| {
        let left = nodes::first_ranked(work, &key)?.map_or(u64::MAX, |first| first.rank);
        let waits = nodes::lookups(work, key.between(WAITS, rank, if is_done { left } else { u64::MAX }), None)?;
        if left < u64::MAX {
            announce_blocker(work, &key, left)?;
        }
        let hold = (!is_done).then(|| hold_reason(&key));
        for_all(waits.iter(), &mut |lookup| {
            // A lookup that damage has left without its node must not fail the commit of the dependency.
            let Some(mut node) = nodes::get(work, &lookup.message)? else { return Ok(()) };
            for wait in node.waits.iter_mut().filter(|wait| wait.on == key) {
                wait.is_met = wait.rank < left;
            }
            node.hold = node.hold.or_else(|| hold.clone());
            node.waited_until = (node.location == Location::Delayed).then_some(work.now);
            nodes::save(work, &node);
            changed.push(node);
            Ok(())
        })
    })?;
    update_rows(work, changed)
}

/// Notifies the queues of the messages that wait for a rank of the key, because their `after` and `blockedBy` may have changed.
pub(super) fn announce_blocker(work: &mut Work<'_>, key: &Dependency, rank: u64) -> VerbResult<()> {
    let range = key.between(WAITS, rank, u64::MAX);
    let mut waits = nodes::lookups(work, range.clone(), Some(ANNOUNCED))?;
    let has_all = count(waits.len()) < u64::from(ANNOUNCED);
    let queues: Vec<Rc<str>> = if has_all {
        waits.iter().map(|wait| Rc::clone(&wait.message.queue)).collect_vec()
    } else {
        work.catalog.queues.keys().cloned().collect_vec()
    };
    for queue in &queues {
        work.changes.notification.touch_all(queue);
    }
    if waits.is_empty() || !work.numbers()?.has_logs {
        return Ok(());
    }
    if !has_all {
        waits = nodes::lookups(work, range, u32::try_from(LONGEST + 1).ok())?;
    }
    if waits.len() > LONGEST {
        for queue in &queues {
            change_log::note(work, queue, Changed::Anywhere);
        }
        return Ok(());
    }
    for_all(waits.iter(), &mut |wait| {
        let Some(node) = pass_over(nodes::get(work, &wait.message), &mut None)?.flatten() else { return Ok(()) };
        announce(work, &node)
    })
}

/// Tells live lists that a message's dependencies have changed.
fn announce(work: &mut Work<'_>, node: &Node) -> VerbResult<()> {
    work.changes.notification.touch_all(&node.message.queue);
    if let Some((id, _)) = node.row() {
        change_log::note(work, &node.message.queue, Changed::conversation(id.conversation));
    } else if node.location == Location::Delayed && work.numbers()?.has_logs {
        let place = pass_over(place_of(work, node.message.id), &mut None)?.flatten();
        change_log::note(work, &node.message.queue, place.map_or(Changed::Anywhere, Changed::Delayed));
    }
    Ok(())
}

pub(crate) fn hold_reason(Dependency { queue, key }: &Dependency) -> Rc<str> {
    format!("{CANCELLED}: This message waited for one with the key \"{key}\" in the queue \"{queue}\", which was cancelled or discarded. Retry it to run it anyway, or cancel it.").into()
}

/// Ends the holds of these rows of the lanes, for `retryNow`. Returns how many, and whether an invalid one stays.
pub(crate) fn end_holds(work: &mut Work<'_>, lanes: &[Conversation], rows: &Range<u64>) -> VerbResult<(u64, bool)> {
    let (mut changed, mut has_invalid) = (Vec::new(), false);
    for_all(lanes.iter(), &mut |lane| {
        let spans = || lane.side(ROLE).into_iter().flat_map(|side| side.spans_on_hold());
        let Some((first, last)) = spans().next().zip(spans().last()) else { return Ok(()) };
        let numbers = first.from.max(rows.start)..last.to.min(rows.end);
        for_all(lane_rows::messages(work, lane, Class::Received, numbers)?.iter(), &mut |(_, message)| {
            let node = nodes::get(work, message)?.filter(|node| node.hold.is_some());
            has_invalid |= node.as_ref().is_some_and(|node| !node.may_retry());
            changed.extend(node.filter(Node::may_retry).map(|node| Node { hold: None, invalid: None, ..node }));
            Ok(())
        })
    })?;
    for node in &changed {
        nodes::save(work, node);
    }
    let ended = count(changed.len());
    update_rows(work, changed).map(|()| (ended, has_invalid))
}

pub(super) fn update_rows(work: &mut Work<'_>, mut changed: Vec<Node>) -> VerbResult<()> {
    let lane_of = |node: &Node| node.row().map(|(id, _)| id.conversation);
    for_all(changed.iter(), &mut |node| announce(work, node))?;
    // Stable, so that the last change of a node is applied last.
    sort::by_key(&mut changed, |node| node.location);
    work.need(changed.iter().filter_map(lane_of), [])?;
    for nodes in changed.chunk_by(|one, other| lane_of(one) == lane_of(other)) {
        let lane = nodes.first().and_then(lane_of).map(|number| work.conversation(number)).transpose()?;
        // A row of the error queue is updated when it returns.
        let Some(mut lane) = lane.flatten().filter(|lane| !lane.has_failed()) else { continue };
        for node in nodes {
            update_row(work, &mut lane, node)?;
        }
        work.save(lane);
    }
    Ok(())
}

/// Gives a row the state that its node implies.
pub(super) fn update_row(work: &mut Work<'_>, lane: &mut Conversation, node: &Node) -> VerbResult<()> {
    let (Some((_, number)), Some(side)) = (node.row(), lane.side_mut(ROLE)) else { return Ok(()) };
    let queue = work.queue_of(side.service)?.number;
    work.change_queue(queue, |queue| queue.has_dependents_on_hold |= node.hold.is_some());
    let before = side.link_state(number);
    let state = match before {
        _ if node.hold.is_some() => Some(LinkState::OnHold),
        _ if !node.is_released() => Some(LinkState::Blocked),
        None | Some(LinkState::Expires(_)) => return Ok(()),
        Some(_) => {
            let at = work.now + node.time_to_live;
            Expiry::insert(&mut side.expiry, number, at);
            (at < NEVER).then_some(LinkState::Expires(at))
        }
    };
    side.links.get_or_insert_default().set(number, number + 1, state);
    match (&node.hold, before == Some(LinkState::OnHold)) {
        (None, true) => outcomes::set(work, &node.message, None),
        (Some(error), false) => {
            outcomes::set(work, &node.message, Some(OutcomeState::Failed { error: Rc::clone(error) }));
            let name = if node.invalid.is_some() { "BrokerError" } else { CANCELLED }.into();
            work.changes.notification.failed.push(Failed {
                message_id: text(node.message.id),
                queue: Rc::clone(&node.message.queue),
                handle: lane.handle(ROLE),
                error: Thrown { name, message: Rc::clone(error), code: node.invalid.clone() },
                recovered: Recovered { attempts: 0, next: Next::Delayed, retry_at: None, handle: lane.handle(ROLE) },
                call: None,
            });
        }
        _ => {}
    }
    Ok(())
}
