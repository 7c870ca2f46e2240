//! Keeps damage from blocking dependents and dedupe keys for good.

use crate::base::Value;
use crate::model::conversation::links::LinkState;
use crate::model::dependency::{Location, NODES, Node, RANKS, WAITS, Wait};
use crate::model::lane::{ROLE, named, names_of};
use crate::model::pending::failed_lookups;
use crate::model::relay::SourceRecord;
use crate::model::{Class, Fields, Finished, MessageRef, OutcomeState};
use crate::rules::dedupe::holders;
use crate::rules::dependencies::{nodes, release};
use crate::rules::{by_key, lane_rows};
use crate::store::{Key, Range, StoreName};
use crate::work::{VerbResult, Work, for_all, pass_over};

fn all(tag: &str) -> Range {
    Range::prefix(vec![tag.into()])
}

/// After a quarantine: puts the dependents of messages that are gone on hold. `delayed` says which nodes to check, those
/// of delayed messages or those of rows.
pub(crate) fn hold_dependents_of_lost(work: &mut Work<'_>, delayed: bool) -> VerbResult<()> {
    let mut lost = Vec::new();
    for_all(work.members(all(NODES))?.iter().filter_map(|(_, record)| Node::read(record).ok()), &mut |node| {
        let is_there = match (node.location, node.message.dependency()) {
            (Location::Row((id, row)), _) if !delayed => {
                let lane = pass_over(work.conversation(id.conversation), &mut None)?.flatten();
                lane.is_some_and(|lane| lane.side(ROLE).is_some_and(|side| side.is_unread(row)))
            }
            (Location::Delayed, Some(key)) if delayed => {
                by_key::pending(work, &key)?.delayed.contains(&node.message.id)
            }
            _ => true,
        };
        let state = OutcomeState::Cancelled { may_be_applied: true };
        lost.extend((!is_there).then_some(Finished { message: node.message, is_linked: true, state }));
        Ok(())
    })?;
    // Nothing says which of their messages are lost.
    pass_over(holders::release(work, None), &mut None)?;
    release::dependents_of(work, &lost)
}

/// Rebuilds a node from its lookups and its lane. Its time to live is lost.
pub(super) fn repair_node(work: &mut Work<'_>, key: &Key, record: &Value) -> VerbResult<bool> {
    let Err(problem) = Node::read(record) else { return Ok(true) };
    super::problem_of(problem, (StoreName::Members, key))?;
    let message = Fields::part(&key.to_value().slice(1, 4)).and_then(|mut parts| MessageRef::read(&mut parts));
    let Ok(message) = message else { return Ok(false) };
    let mut node = Node { location: Location::Delayed, ..Node::new(message.clone()) };
    let checkpoints = work.get_range(StoreName::Meta, all("relay"), None)?;
    let mut sources = checkpoints.iter().filter_map(|record| SourceRecord::read(record).ok());
    node.lacks_body = sources.any(|source| source.placeholders.contains(&message));
    let ranks = nodes::lookups(work, all(RANKS), None)?;
    node.rank = ranks.iter().find(|lookup| lookup.message == message).map(|lookup| lookup.rank);
    for wait in nodes::lookups(work, all(WAITS), None)?.into_iter().filter(|lookup| lookup.message == message) {
        let is_met = !ranks.iter().any(|other| other.dependency == wait.dependency && other.rank <= wait.rank);
        node.waits.push(Wait { on: wait.dependency, rank: wait.rank, is_met });
    }

    let service = work.catalog.services.get(&message.queue).map_or(0, |service| service.number);
    let mut numbers = work.read_range(StoreName::Members, names_of(service), None, named)?;
    numbers.extend(work.member_keys(failed_lookups(None), None)?.iter().filter_map(by_key::failed_lane));
    let mut lanes = by_key::read_all(work, &numbers)?;
    lanes.retain(|lane| lane.message(message.id).as_ref() == Some(&message));
    for_all(lanes.iter(), &mut |lane| {
        for class in [Class::System, Class::Received] {
            let rows = lane_rows::messages(work, lane, class, lane_rows::ALL)?;
            let Some((number, _)) = rows.into_iter().find(|(_, other)| *other == message) else { continue };
            node.location = Location::Row((lane.id_of(ROLE), (class, number)));
            if node.row().and(lane.side(ROLE)).is_some_and(|side| side.link_state(number) == Some(LinkState::OnHold)) {
                node.hold = node.waits.first().map(|wait| release::hold_reason(&wait.on));
            }
        }
        Ok(())
    })?;
    nodes::save(work, &node);
    Ok(true)
}
