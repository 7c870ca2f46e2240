//! Finds out whether a message depends on another, through dependencies and the order of lanes.
//!
//! Nothing waits for a new message, so only three steps could close a cycle: a replacement takes over a rank, it gets
//! the dependents of a running message, or a message with a rank enters its lane late. Each asks here.

use super::nodes;
use crate::base::{CollectVec, Map};
use crate::model::Dependency;
use crate::model::dependency::{NODES, Node, RANKS, Wait};
use crate::store::{Key, Range};
use crate::work::{VerbResult, Work, for_all};

/// After so many keys all nodes are read at once, because each read runs the verb again.
const KEYS: usize = 16;

/// Whether a replacement would wait for itself. `earlier` are the waits of the message whose rank it takes. They closed
/// no cycle, so only a wait for further messages is searched.
pub(crate) fn waits_for_itself(work: &mut Work<'_>, mut node: Node, earlier: &[Wait]) -> VerbResult<bool> {
    for_all(node.waits.iter_mut().filter(|wait| !wait.is_met), &mut |wait| {
        let Some(old) = earlier.iter().find(|old| old.on == wait.on) else { return Ok(()) };
        let further = wait.on.between(RANKS, old.rank + 1, wait.rank + 1);
        // The search passes over met waits.
        wait.is_met = wait.rank <= old.rank || work.member_keys(further, Some(1))?.is_empty();
        Ok(())
    })?;
    Ok(Search::default().reaches(work, &node, &node)?.is_some())
}

/// The messages that the search has reached so far.
#[derive(Default)]
pub(crate) struct Search {
    keys: Map<Key, Visit>,
    has_all: bool,
}

#[derive(Default)]
struct Visit {
    /// The highest rank that a reached message waits for.
    rank: Option<u64>,
    unreached: Vec<Node>,
}

impl Visit {
    /// Reaches the messages up to `rank`, and those ahead of them in their lanes. Adds what they wait for to `waits`.
    fn reach(&mut self, rank: u64, waits: &mut Vec<Wait>) {
        if self.rank >= Some(rank) {
            return;
        }
        self.rank = Some(rank);
        let is_awaited = |node: &Node| node.rank.is_some_and(|own| own <= rank);
        let rows: Vec<_> = self.unreached.iter().filter(|node| is_awaited(node)).filter_map(Node::row).collect_vec();
        let is_ahead = |(lane, number)| rows.iter().any(|row| row.0 == lane && row.1 > number);
        for node in self.unreached.extract_if(.., |node| is_awaited(node) || node.row().is_some_and(is_ahead)) {
            waits.extend(node.unmet().cloned());
        }
    }
}

impl Search {
    /// If `from` depends on `target`: a rank of the target's key up to which it waits. Messages that earlier calls have
    /// reached in vain are not searched again.
    pub(crate) fn reaches(&mut self, work: &mut Work<'_>, from: &Node, target: &Node) -> VerbResult<Option<u64>> {
        let Some((key, rank)) = target.message.dependency().zip(target.rank) else { return Ok(None) };
        let mut waits: Vec<Wait> = from.unmet().cloned().collect_vec();
        while let Some(wait) = waits.pop() {
            if wait.on == key && wait.rank >= rank {
                return Ok(Some(wait.rank));
            }
            self.read(work, &wait.on)?;
            self.keys.change(wait.on.as_key(), |visit| visit.reach(wait.rank, &mut waits));
        }
        Ok(None)
    }

    fn read(&mut self, work: &mut Work<'_>, key: &Dependency) -> VerbResult<()> {
        if self.has_all || self.keys.contains_key(&key.as_key()) {
            return Ok(());
        }
        self.has_all = self.keys.len() >= KEYS;
        let range = if self.has_all { Range::prefix(vec![NODES.into()]) } else { key.all(NODES) };
        for node in nodes::in_range(work, range)? {
            let Some(key) = node.message.dependency() else { continue };
            self.keys.change(key.as_key(), |visit| {
                if visit.rank.is_none() {
                    visit.unreached.push(node);
                }
            });
        }
        Ok(())
    }
}
