//! Passes the dependents of messages that were replaced while they ran to replacements that are already stored.

use uuid::Uuid;

use super::cycles::Search;
use super::{nodes, release};
use crate::base::CollectVec;
use crate::model::dependency::{Location, MAX_DEPENDENCIES, NODES, Node};
use crate::model::{Finished, OutcomeState};
use crate::work::{VerbResult, Work};

/// Deletes the nodes of the `old` messages, and gives their rank to the `unfinished` replacements. False: there are no
/// such messages, or that would close a cycle. Nothing has changed then.
pub(crate) fn hand_over(work: &mut Work<'_>, old: &[Finished], unfinished: &[Uuid]) -> VerbResult<bool> {
    let Some(key) = old.first().and_then(|first| first.message.dependency()) else { return Ok(false) };
    let all = nodes::in_range(work, key.all(NODES))?;
    let is_old = |node: &&Node| old.iter().any(|one| one.message == node.message);
    let lowest = all.iter().filter(is_old).filter(|node| node.rank.is_some()).min_by_key(|node| node.rank);
    let start = work.changes.savepoint();

    let mut new: Vec<Node> = all.iter().filter(|node| unfinished.contains(&node.message.id)).cloned().collect_vec();
    for node in &mut new {
        let location = node.location;
        nodes::move_to(work, node, Location::Nowhere)?;
        node.rank = node.rank.into_iter().chain(lowest.and_then(|lowest| lowest.rank)).min();
        // Of its own key, it can have waited only for what it replaces.
        if node.unmet().any(|wait| wait.on == key) {
            node.waited_until = Some(work.now);
        }
        node.waits.retain(|wait| wait.on != key);
        // Met waits keep the outcomes that its handler may read.
        for wait in all.iter().filter(is_old).flat_map(|old| &old.waits).filter(|wait| wait.is_met) {
            if node.waits.len() < MAX_DEPENDENCIES && node.waits.iter().all(|known| known.on != wait.on) {
                node.waits.push(wait.clone());
            }
        }
        nodes::move_to(work, node, location)?;
    }

    let is_ahead = |(lane, number)| new.iter().filter_map(Node::row).any(|row| row.0 == lane && row.1 > number);
    let ahead = all.iter().filter(|node| !unfinished.contains(&node.message.id) && node.row().is_some_and(is_ahead));
    let mut search = Search::default();
    for node in new.iter().chain(ahead) {
        if let Some(lowest) = lowest
            && search.reaches(work, node, lowest)?.is_some()
        {
            work.changes.back_to(&start);
            return Ok(false);
        }
    }

    let mut old = old.to_vec();
    // A replacement that is neither done nor pending was cancelled.
    if new.len() < unfinished.len() {
        for one in &mut old {
            one.state = OutcomeState::Cancelled { may_be_applied: true };
        }
    }
    release::update_rows(work, new)?;
    release::dependents_of(work, &old).map(|()| true)
}
