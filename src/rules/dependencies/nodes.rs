//! Reads and writes nodes and their lookups.

use uuid::Uuid;

use crate::base::{CollectVec, Value};
use crate::model::dependency::{Location, Lookup, Node, RANKS, WAITS};
use crate::model::lane::ROLE;
use crate::model::{Class, Conversation, Dependency, Finished, MessageRef, NEVER, record};
use crate::rules::outcomes;
use crate::store::{Key, Range, StoreName};
use crate::work::{VerbResult, Work, for_all};

pub(crate) fn get(work: &mut Work<'_>, message: &MessageRef) -> VerbResult<Option<Node>> {
    let key = message.node_key();
    work.member(key.clone())?.map(|record| read(&key, &record)).transpose()
}

/// Reads the nodes of these messages in one phase.
pub(crate) fn read_ahead(work: &mut Work<'_>, messages: &mut dyn Iterator<Item = MessageRef>) -> VerbResult<()> {
    for_all(messages, &mut |message| work.member(message.node_key()).map(drop))
}

pub(crate) fn in_range(work: &mut Work<'_>, range: Range) -> VerbResult<Vec<Node>> {
    work.members(range)?.iter().map(|(key, record)| read(key, record)).collect()
}

fn read(key: &Key, record: &Value) -> VerbResult<Node> {
    Ok(Node::read(record).map_err(|problem| problem.at(StoreName::Members, key))?)
}

pub(crate) fn lookups(work: &mut Work<'_>, range: Range, limit: Option<u32>) -> VerbResult<Vec<Lookup>> {
    Ok(work.member_keys(range, limit)?.iter().filter_map(|key| Lookup::read(key).ok()).collect_vec())
}

/// The message of a key that has the lowest rank.
pub(crate) fn first_ranked(work: &mut Work<'_>, key: &Dependency) -> VerbResult<Option<Lookup>> {
    Ok(lookups(work, key.all(RANKS), Some(1))?.pop())
}

/// Whether a message waits for one of this key.
pub(crate) fn is_awaited(work: &mut Work<'_>, key: &Dependency) -> VerbResult<bool> {
    let Some(first) = first_ranked(work, key)? else { return Ok(false) };
    Ok(!lookups(work, key.between(WAITS, first.rank, u64::MAX), Some(1))?.is_empty())
}

pub(crate) fn save(work: &mut Work<'_>, node: &Node) {
    work.set_member(node.message.node_key(), (node.location != Location::Nowhere).then(|| node.record()));
}

/// Stores a node with a new location. [`Location::Nowhere`] deletes it.
pub(crate) fn move_to(work: &mut Work<'_>, node: &mut Node, to: Location) -> VerbResult<()> {
    let from = std::mem::replace(&mut node.location, to);
    let [was, is] = [from, to].map(|location| u64::from(location == Location::Delayed));
    if was != is {
        work.change_numbers(|numbers| numbers.delayed_nodes = (numbers.delayed_nodes + is).saturating_sub(was))?;
    }
    if from == Location::Nowhere || to == Location::Nowhere {
        for key in node.lookups() {
            work.set_member(key, (to != Location::Nowhere).then(record::empty));
        }
    }
    save(work, node);
    Ok(())
}

/// The node of a message in a lane. It costs no read if the lane is not linked.
pub(crate) fn of_row(work: &mut Work<'_>, lane: &Conversation, id: Uuid) -> VerbResult<Option<Node>> {
    lane.message(id).filter(|_| lane.is_linked()).map_or(Ok(None), |message| get(work, &message))
}

/// Follows a message to the error queue, or back to the head of a lane. It expires in neither place.
pub(crate) fn follow(
    work: &mut Work<'_>,
    node: Option<Node>,
    lane: &mut Conversation,
    row: (Class, u64),
) -> VerbResult<()> {
    let Some(node) = node else { return Ok(()) };
    lane.require_side_mut(ROLE)?.links.get_or_insert_default();
    move_to(work, &mut Node { time_to_live: NEVER, ..node }, Location::Row((lane.id_of(ROLE), row)))
}

/// Deletes the nodes of finished messages, and returns them.
pub(super) fn remove<'a>(work: &mut Work<'_>, finished: &'a [Finished]) -> VerbResult<Vec<(&'a Finished, Node)>> {
    let mut removed = Vec::new();
    for_all(finished.iter().filter(|one| one.is_linked), &mut |one| {
        let Some(mut node) = get(work, &one.message)? else { return Ok(()) };
        move_to(work, &mut node, Location::Nowhere)?;
        for wait in &node.waits {
            outcomes::unused(work, &wait.on);
        }
        removed.push((one, node));
        Ok(())
    })?;
    Ok(removed)
}
