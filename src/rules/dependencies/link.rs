//! Finds what a new message waits for: what the keys of its `after` have pending, and what the messages that it replaces
//! waited for.

use super::{nodes, release};
use crate::base::{Error, ErrorCode};
use crate::model::dependency::{Location, MAX_DEPENDENCIES, Node, RANKS, Wait};
use crate::model::lane::ROLE;
use crate::model::message::count;
use crate::model::{Class, Dependency, Finished, MessageRef, Number, record};
use crate::rules::by_key::{self, KeyMessages};
use crate::rules::lane_rows;
use crate::work::{VerbResult, Work, for_all};

/// The node of a message that is about to be stored, if it needs one, and the waits of the message whose rank it takes.
/// Deletes the nodes of the `replaced` messages.
pub(crate) fn node(
    work: &mut Work<'_>,
    message: MessageRef,
    after: &[Dependency],
    replaced: &[Finished],
) -> VerbResult<(Option<Node>, Vec<Wait>)> {
    let (mut node, mut earlier) = (Node::new(message), Vec::new());
    for (_, old) in nodes::remove(work, replaced)? {
        if old.rank.is_some_and(|rank| node.rank.is_none_or(|lowest| rank < lowest)) {
            (node.rank, earlier) = (old.rank, old.waits.clone());
        }
        for wait in old.waits {
            add(&mut node, wait);
        }
    }
    // Met waits only keep outcomes, and must not pile up over many replacements.
    if node.waits.len() > MAX_DEPENDENCIES {
        node.waits.retain(|wait| !wait.is_met);
    }
    for_all(after.iter(), &mut |key| wait_for(work, key).map(|wait| add(&mut node, wait)))?;
    let own = node.message.dependency().filter(|_| node.rank.is_some());
    if let Some((key, rank)) = own.as_ref().zip(node.rank) {
        release::announce_blocker(work, key, rank)?;
    }
    if let Some(wait) = node.waits.iter_mut().find(|wait| Some(&wait.on) == own.as_ref()) {
        // Of its own key, a replacement waits only for the messages that are left.
        let last = nodes::lookups(work, wait.on.between(RANKS, 0, wait.rank + 1), None)?.pop();
        (wait.is_met, wait.rank) = (last.is_none(), last.map_or(0, |last| last.rank));
    }
    Ok(((node.rank.is_some() || !node.waits.is_empty()).then_some(node), earlier))
}

/// A wait for a higher rank includes one for a lower rank.
fn add(node: &mut Node, wait: Wait) {
    match node.waits.iter_mut().find(|known| known.on == wait.on) {
        Some(known) if known.rank < wait.rank => *known = wait,
        Some(_) => {}
        None => node.waits.push(wait),
    }
}

/// Reads what [`node`] needs for all these keys in a few phases, instead of a few for each.
pub(crate) fn read_ahead(work: &mut Work<'_>, keys: &[&Dependency]) -> VerbResult<()> {
    for_all(keys.chunk_by(PartialEq::eq).filter_map(<[_]>::first), &mut |key| {
        let pending = by_key::pending(work, key)?;
        unranked(work, key, &pending).map(drop)
    })
}

/// Ranks the pending messages of a key, and returns the wait for all of them.
fn wait_for(work: &mut Work<'_>, key: &Dependency) -> VerbResult<Wait> {
    let pending = by_key::pending(work, key)?;
    if pending.is_in_custom_store {
        return work.reject(in_custom_store());
    }
    if pending.is_empty() {
        return Ok(Wait { on: key.clone(), rank: 0, is_met: true });
    }
    let unranked = unranked(work, key, &pending)?;
    let first = if unranked.is_empty() { 0 } else { work.claim(Number::Stamp, count(unranked.len()))? };
    for (rank, (mut node, location)) in (first..).zip(unranked) {
        node.rank = Some(rank);
        if let Some(lookup) = node.rank_lookup() {
            work.set_member(lookup, Some(record::empty()));
        }
        nodes::move_to(work, &mut node, location)?;
    }
    for mut lane in pending.lanes {
        let side = lane.require_side_mut(ROLE)?;
        if side.links.as_ref().is_none_or(|links| links.ranked < side.next_expected) {
            side.links.get_or_insert_default().ranked = side.next_expected;
            work.count(side.service, |_| {})?;
            work.save(Box::new(lane));
        }
    }
    Ok(Wait { on: key.clone(), rank: work.numbers()?.next_stamp().saturating_sub(1), is_met: false })
}

/// The stored or new nodes of the messages that have no rank, and where those are.
fn unranked(work: &mut Work<'_>, key: &Dependency, pending: &KeyMessages) -> VerbResult<Vec<(Node, Location)>> {
    let mut messages = Vec::new();
    for_all(pending.lanes.iter(), &mut |lane| {
        let ranked = lane.side(ROLE).and_then(|side| side.links.as_ref()).map_or(0, |links| links.ranked);
        for (class, from) in [(Class::System, 0), (Class::Received, ranked)] {
            for (number, message) in lane_rows::messages(work, lane, class, from..u64::MAX)? {
                messages.push((message, lane.is_linked(), Location::Row((lane.id_of(ROLE), (class, number)))));
            }
        }
        Ok(())
    })?;
    messages.extend(pending.delayed.iter().map(|id| (key.message(*id), true, Location::Delayed)));
    let mut found = Vec::new();
    for_all(messages.into_iter(), &mut |(message, is_linked, location)| {
        let node = if is_linked { nodes::get(work, &message)? } else { None }.unwrap_or_else(|| Node::new(message));
        found.extend(node.rank.is_none().then_some((node, location)));
        Ok(())
    })?;
    Ok(found)
}

/// Another database may take a message from a custom store, and would know nothing of its dependencies.
pub(crate) fn in_custom_store() -> Error {
    Error::new(
        ErrorCode::NotSupported,
        "A message in a custom delayed message store can't wait for another, or be waited for. Nothing was changed. Leave out its delay, or use the built-in store.",
    )
}
