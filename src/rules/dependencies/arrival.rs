//! Puts enqueued messages into their lane, blocked if their nodes say so.

use std::rc::Rc;

use super::cycles::Search;
use super::{nodes, release};
use crate::base::EndpointId;
use crate::model::conversation::links::LinkState;
use crate::model::dependency::{Location, Node};
use crate::model::lane::ROLE;
use crate::model::{Class, Conversation, Lane, NEVER, Row};
use crate::rules::{arrival, lane, lane_rows, removal};
use crate::work::{VerbResult, Work, for_all};

/// A row on its way into a lane.
struct Arriving {
    row: Row,
    node: Option<Node>,
    /// Its state, if it was in this lane before.
    state: Option<LinkState>,
    may_be_applied: bool,
}

impl Arriving {
    fn rank(&self) -> Option<u64> {
        self.node.as_ref()?.rank
    }
}

/// Appends rows to a lane of the queue. `nodes` has those that exist, in the order of the rows.
pub(crate) fn arrive(
    work: &mut Work<'_>,
    (to, queue): (&Lane, &Rc<str>),
    rows: Vec<Row>,
    nodes: Vec<Node>,
) -> VerbResult<()> {
    if nodes.is_empty() {
        let mut lane = lane::open(to, work, queue)?;
        arrival::arrive(work, &mut lane, ROLE, rows, false)?;
        work.save(lane);
        return Ok(());
    }
    let mut nodes = nodes.into_iter().peekable();
    let mut rows = rows
        .into_iter()
        .map(|row| Arriving {
            node: nodes.next_if(|node| node.message.id == row.id),
            row,
            state: None,
            may_be_applied: false,
        })
        .peekable();
    while let Some(first) = rows.next() {
        let mut lane = match first.node {
            // It must not hold up the other unordered messages.
            Some(_) if to.key.is_unordered() => lane::of_one(work, (to.service, queue), to.priority, None)?,
            _ => lane::open(to, work, queue)?,
        };
        let dependent = first.node.as_ref().map(|node| first_dependent(work, &lane, node)).transpose()?.flatten();
        let overtaken = if let Some((from, _)) = dependent { take_rows(work, &mut lane, from)? } else { Vec::new() };
        // The next rows that it waits for go along, so that the overtaken ones move only once.
        let ranks = first.rank().zip(dependent).map_or(0..0, |(lowest, (_, highest))| lowest..highest + 1);
        append(work, &mut lane, first)?;
        while let Some(next) = rows.next_if(|next| next.rank().is_some_and(|rank| ranks.contains(&rank))) {
            append(work, &mut lane, next)?;
        }
        append_again(work, &mut lane, overtaken)?;
        work.save(lane);
    }
    Ok(())
}

/// Changes a row that no handler has now, and its node. Runs never change, so it is appended again, with the rows behind
/// it. False: it is not in its lane.
pub(crate) fn rewrite(
    work: &mut Work<'_>,
    (id, number): (EndpointId, u64),
    change: &dyn Fn(&mut Row, &mut Option<Node>),
) -> VerbResult<bool> {
    let Some(mut lane) = work.conversation(id.conversation)?.filter(|lane| !lane.has_failed()) else {
        return Ok(false);
    };
    let mut rows = take_rows(work, &mut lane, number)?;
    if let Some(first) = rows.first_mut() {
        change(&mut first.row, &mut first.node);
    }
    append_again(work, &mut lane, rows)?;
    work.save(lane);
    Ok(true)
}

fn append_again(work: &mut Work<'_>, lane: &mut Conversation, rows: Vec<Arriving>) -> VerbResult<()> {
    // They were counted when they first arrived.
    let counts = work.changes.counts;
    for arriving in rows {
        append(work, lane, arriving)?;
    }
    work.changes.counts = counts;
    Ok(())
}

fn append(work: &mut Work<'_>, lane: &mut Conversation, arriving: Arriving) -> VerbResult<()> {
    let Arriving { mut row, node, state, may_be_applied } = arriving;
    if let Some(side) = lane.side_mut(ROLE).as_mut().filter(|_| may_be_applied) {
        side.set_may_be_applied((Class::Received, side.next_expected));
    }
    if let (id, Some(mut node), Some(side)) = (lane.id_of(ROLE), node, lane.side_mut(ROLE)) {
        let (number, links) = (side.next_expected, side.links.get_or_insert_default());
        match state {
            Some(LinkState::Expires(at)) => row.expires = at,
            state => links.set(number, number + 1, state),
        }
        if !node.is_released() {
            row.expires = NEVER;
        } else if let Some(at) = node.waited_until {
            row.expires = row.expires.max(at + node.time_to_live);
        }
        nodes::move_to(work, &mut node, Location::Row((id, (Class::Received, number))))?;
        release::update_row(work, lane, &node)?;
    }
    arrival::arrive(work, lane, ROLE, vec![row], false)
}

/// The first row that depends on a message that enters the lane late, and a rank that it waits for. Behind that row,
/// the message would never run.
fn first_dependent(work: &mut Work<'_>, lane: &Conversation, late: &Node) -> VerbResult<Option<(u64, u64)>> {
    let is_awaited = late.rank.is_some() && late.location != Location::Nowhere;
    let Some(from) = lane.side(ROLE).and_then(|side| side.first_blocked()).filter(|_| is_awaited) else {
        return Ok(None);
    };
    let messages = lane_rows::messages(work, lane, Class::Received, from..u64::MAX)?;
    nodes::read_ahead(work, &mut messages.iter().map(|(_, message)| message.clone()))?;
    let mut search = Search::default();
    for (number, message) in messages {
        if let Some(node) = nodes::get(work, &message)?
            && let Some(rank) = search.reaches(work, &node, late)?
        {
            return Ok(Some((number, rank)));
        }
    }
    Ok(None)
}

/// Removes the rows from a blocked or held one on, to append them again. The retry state of the first is dropped.
fn take_rows(work: &mut Work<'_>, lane: &mut Box<Conversation>, from: u64) -> VerbResult<Vec<Arriving>> {
    let mut taken = Vec::new();
    for_all(lane_rows::copies(work, lane, from)?.into_iter(), &mut |(number, mut row)| {
        let mut state = lane.side(ROLE).and_then(|side| side.link_state(number));
        if lane.side(ROLE).is_some_and(|side| side.never_expires(number)) {
            row.expires = NEVER;
            state = None;
        }
        let may_be_applied = lane.side(ROLE).is_some_and(|side| side.may_be_applied((Class::Received, number)));
        nodes::of_row(work, lane, row.id).map(|node| taken.push(Arriving { row, node, state, may_be_applied }))
    })?;
    work.changes.drop_rows_from(lane.id_of(ROLE), from);
    removal::remove(work, lane.id_of(ROLE), Class::Received, from, u64::MAX)?;
    if let Some(changed) = work.conversation(lane.number)? {
        *lane = changed;
    }
    Ok(taken)
}
