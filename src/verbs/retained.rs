//! `tx.retained`: the retained rows of a conversation or group, as a transaction would leave them.
//!
//! It runs the transaction's verbs as their commit would, in a unit of work that is never flushed. So it repeats no rule
//! about what a verb retains.
//!
//! A message that has moved to the error queue counts as received. If a dialog's message is retried from there, its row
//! leaves the list until it is received again. If a lane's message is retried, its row stays, and it gets another one.

use std::rc::Rc;

use crate::base::ids::is_id;
use crate::base::{Body, Decoded, EndpointId, Error, Part, Result, Role, sort};
use crate::model::message::{self, count};
use crate::model::visibility::segments;
use crate::model::{Conversation, Owner, Row, RowFilter, Rows, Run, Status};
use crate::rules::membership;
use crate::rules::message_reader::put_large_bodies;
use crate::store::{Change, Key, StoreName};
use crate::verbs::{Verb, errors};
use crate::work::{Pending, VerbResult, Work, for_all};

#[derive(Debug)]
pub(crate) struct Retained {
    /// It has a conversation or a group. A group may be given by the handle of an endpoint in it.
    filter: RowFilter,
    /// The verbs that the transaction would commit. It sets them when it is this call's turn.
    pub(crate) earlier: Vec<Rc<Verb>>,
}

/// A run, and the large bodies that are not stored yet.
type Found = (Run, Vec<message::LargeBody>);

impl Retained {
    pub(crate) fn of(filter: RowFilter) -> Self {
        Self { filter, earlier: Vec::new() }
    }

    pub(crate) fn check(&self) -> Result<()> {
        let (argument, problem) = match (&self.filter.conversation, &self.filter.group) {
            (Some(handle), None) if Decoded::parse(handle).is_some_and(|decoded| !decoded.is_group) => return Ok(()),
            (None, Some(group)) if is_id(group) => return Ok(()),
            (Some(_), None) => ("conversation", "is not the handle of a conversation"),
            (None, Some(_)) => ("group", "is neither a group id nor a handle: both are UUIDs"),
            _ => ("filter", "must have either `conversation` or `group`"),
        };
        Err(Error::invalid_argument(argument, problem))
    }

    /// `work` must be one that nothing flushes.
    pub(crate) fn run(&self, work: &mut Work<'_>) -> VerbResult<Vec<Rows>> {
        let before = self.member(work)?;
        Verb::All(self.earlier.clone(), work.context.gate.closings()).run(work)?;
        let after = self.member(work)?;
        let endpoint = after.as_ref().map(|(conversation, role)| conversation.id_of(*role));
        // If the transaction ends the endpoint, its queue and group are those that it had before.
        let Some((conversation, role)) = after.or(before) else { return self.of_nothing() };
        let Some(side) = conversation.side(role) else { return Ok(Vec::new()) };
        let queue = work.queue_of(side.service)?;
        if !queue.retention {
            return Err(errors::no_retention(&queue.name).into());
        }
        let sides = match self.filter.group {
            Some(_) => endpoints_of(work, &conversation.group(role))?,
            None => Vec::from_iter(endpoint),
        };
        let mut runs = stored_runs(work, &sides)?;
        runs.append(&mut unflushed_runs(work, &sides)?);
        sort::by_key(&mut runs, |(run, _)| run.first_order);

        let mut rows = Vec::new();
        for_all(runs.iter(), &mut |found| self.add_rows(work, found, &mut rows))?;
        if self.filter.reverse {
            rows.reverse();
        }
        Ok(rows)
    }

    /// An ended endpoint has no rows. But its handle no longer names its group, which may have some.
    fn of_nothing(&self) -> VerbResult<Vec<Rows>> {
        let is_handle = |name: &&str| Decoded::parse(name).is_some_and(|decoded| !decoded.is_group);
        match self.filter.group.as_deref().filter(is_handle) {
            Some(handle) => Err(errors::group_of_ended(handle).into()),
            None => Ok(Vec::new()),
        }
    }

    /// The named endpoint, or any member of the named group.
    fn member(&self, work: &mut Work<'_>) -> VerbResult<Option<(Box<Conversation>, Role)>> {
        match (&self.filter.conversation, &self.filter.group) {
            (Some(handle), _) => work.find(handle),
            (None, Some(group)) => membership::named_member(work, group),
            (None, None) => Ok(None),
        }
    }

    /// Adds the wanted rows of a run.
    fn add_rows(&self, work: &mut Work<'_>, (run, large): &Found, rows: &mut Vec<Rows>) -> VerbResult<()> {
        let Some(conversation) = work.conversation(run.side.conversation)? else { return Ok(()) };
        let Some(side) = conversation.side(run.side.role) else { return Ok(()) };
        let owner = Owner::of(&conversation, run.side.role);
        let retained = segments(side, run)
            .into_iter()
            .filter(|(.., status)| matches!(status, Status::RetainedReceived | Status::RetainedSent));
        for (from, to, status) in retained.flat_map(|(from, to, status)| self.filter.cut(run, from, to, status, None)) {
            let mut part = Rows::of(&work.catalog, &owner, run, from, to, status);
            part.is_reversed = self.filter.reverse;
            if large.is_empty() {
                part = put_large_bodies(work, run, from, to, part)?;
            }
            for (index, (_, body)) in run.large_between(0, run.count).zip(large) {
                if (from..to).contains(&index) {
                    part = part.with_body(index - from, body.value());
                }
            }
            rows.push(part);
        }
        Ok(())
    }
}

fn endpoints_of(work: &mut Work<'_>, group: &str) -> VerbResult<Vec<EndpointId>> {
    let members = membership::members(work, group)?;
    if !members.is_empty() {
        return Ok(members);
    }
    // An endpoint that is alone in its own group has no member record.
    Ok(Vec::from_iter(membership::any_member(work, group)?.map(|(conversation, role)| conversation.id_of(role))))
}

/// The endpoints' stored runs, except those that the unit of work deletes.
fn stored_runs(work: &mut Work<'_>, sides: &[EndpointId]) -> VerbResult<Vec<Found>> {
    for side in sides {
        work.reads.want_range(StoreName::Messages, message::keys_of(*side), None);
    }
    work.need(sides.iter().map(|side| side.conversation), [])?;
    let mut found = Vec::new();
    for side in sides {
        for run in work.read_range(StoreName::Messages, message::keys_of(*side), None, Run::read)? {
            if !is_deleted(work, &run.key()) {
                found.push((run, Vec::new()));
            }
        }
    }
    Ok(found)
}

fn is_deleted(work: &Work<'_>, run: &Key) -> bool {
    work.changes.writes.iter().any(|write| match write {
        Change::Delete(StoreName::Messages, key) => key == run,
        Change::DeleteRange(StoreName::Messages, range) => range.contains(run),
        _ => false,
    })
}

/// The runs that the flush would write for the endpoints, with the orders that it would give them.
fn unflushed_runs(work: &mut Work<'_>, sides: &[EndpointId]) -> VerbResult<Vec<Found>> {
    work.claim_orders()?;
    let mut found = Vec::new();
    // By index, because `orders` borrows all of `work`.
    for index in 0..work.changes.pending.len() {
        let Some(&Pending { service, ref rows, .. }) = work.changes.pending.get(index) else { continue };
        let first_order = work.orders(service, count(rows.len()))?;
        let Some(pending) = work.changes.pending.get(index).filter(|pending| sides.contains(&pending.side)) else {
            continue;
        };
        let rows = pending.rows.iter().map(with_copied_body).collect::<Result<_>>()?;
        found.append(&mut Pending { rows, ..*pending }.runs(first_order));
    }
    Ok(found)
}

/// The caller may change a body, and must not change what the commit stores.
fn with_copied_body(row: &Row) -> Result<Row> {
    let value = Part::from(row.body.value.value().copy()?);
    Ok(Row { body: Body { value, ..row.body.clone() }, ..row.clone() })
}
