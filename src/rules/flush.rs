//! Turns a unit of work's changes into writes: runs, ready-index entries, conversations and queue records.

use std::rc::Rc;

use crate::base::{CollectVec, EndpointId, Error, Map, Role};
use crate::model::record::float;
use crate::model::{Class, Lane, message};
use crate::rules::delayed::pending::flush_delayed;
use crate::rules::remote::name::flush_names;
use crate::rules::{change_log, failures, index_entries, lane, outcomes, subjects};
use crate::store::{Change, Key, StoreName};
use crate::work::{Pending, VerbResult, Work, for_all};

pub(crate) fn flush(work: &mut Work<'_>) -> VerbResult<()> {
    outcomes::flush(work)?;
    flush_delayed(work)?;
    remove_empty_lanes(work)?;
    change_log::flush(work)?;
    failures::flush(work)?;
    work.claim_orders()?;
    let arrivals = flush_rows(work)?;
    flush_conversations(work, &arrivals)?;
    subjects::flush(work);
    write_members(work);
    write_queues(work);
    write_dropped_rows(work);
    Ok(())
}

fn write_dropped_rows(work: &mut Work<'_>) {
    if work.changes.defers_dropped_rows {
        return;
    }
    for (key, record) in std::mem::take(&mut work.changes.dropped_rows) {
        work.changes.has_dropped_rows = true;
        work.changes.writes.push(Change::Put(StoreName::Archive, key, record));
    }
}

fn flush_conversations(work: &mut Work<'_>, arrivals: &Map<EndpointId, u64>) -> VerbResult<()> {
    let changed: Vec<u64> = work.changes.changed().map(|(number, _)| *number).collect_vec();
    for number in changed {
        for role in [Role::Initiator, Role::Target] {
            let id = EndpointId { conversation: number, role };
            index_entries::reconcile(work, id, arrivals.get(&id).copied());
            remember_queue(work, id);
        }
        flush_names(work, number);
        remember_lane(work, number);
        write_conversation(work, number)?;
    }
    Ok(())
}

fn write_conversation(work: &mut Work<'_>, number: u64) -> VerbResult<()> {
    let cached = work.changes.conversations.get(&number);
    let cached = cached.ok_or_else(|| Error::internal("a changed conversation stays in its unit of work"))?;
    let key = Key::from(float(number));
    if let Some(conversation) = &cached.current {
        work.changes.writes.push(Change::Put(StoreName::Conversations, key, conversation.record()));
    } else if cached.stored.is_some() {
        work.changes.writes.push(Change::Delete(StoreName::Conversations, key));
    }
    Ok(())
}

fn write_members(work: &mut Work<'_>) {
    for (key, record) in work.changes.members.iter() {
        work.changes.writes.push(match record {
            Some(record) => Change::Put(StoreName::Members, key.clone(), record.clone()),
            None => Change::Delete(StoreName::Members, key.clone()),
        });
    }
}

fn write_queues(work: &mut Work<'_>) {
    for (number, cached) in work.changes.queues.iter().filter(|(_, cached)| cached.dirty) {
        work.changes.writes.push(match &cached.current {
            Some(queue) => Change::Put(StoreName::Queues, Key::from(*number), queue.record()),
            None => Change::Delete(StoreName::Queues, Key::from(*number)),
        });
    }
}

/// Removes lanes that are now empty and have no state. RECEIVE does not, because a timer or message may follow in the same transaction.
fn remove_empty_lanes(work: &mut Work<'_>) -> VerbResult<()> {
    let changed = work.changes.changed().map(|(_, cached)| cached);
    let lanes = changed.filter_map(|cached| cached.current.as_ref());
    let lanes = lanes.filter(|lane| !work.changes.spared_lanes.contains(&lane.number));
    let empty: Vec<_> = lanes.filter(|conversation| conversation.is_empty_lane()).cloned().collect_vec();
    for_all(empty.into_iter(), &mut |conversation| {
        if lane::keeps_state(work, &conversation)? { Ok(()) } else { lane::remove(work, conversation.boxed()) }
    })
}

/// Writes pending rows as runs. Returns the order of each endpoint's first new row to receive, held or not.
fn flush_rows(work: &mut Work<'_>) -> VerbResult<Map<EndpointId, u64>> {
    let mut arrivals = Map::default();
    for pending in std::mem::take(&mut work.changes.pending).into_iter().filter(|pending| !pending.rows.is_empty()) {
        let order = work.orders(pending.service, message::count(pending.rows.len()))?;
        if matches!(pending.class, Class::System | Class::Received) && !arrivals.contains_key(&pending.side) {
            arrivals.insert(pending.side, order);
        }
        put_runs(work, &pending, order);
        if matches!(pending.class, Class::System | Class::Received) {
            for (index, row) in (0..).zip(&pending.rows) {
                work.context.places.put(row.id, (pending.side, (pending.class, pending.first + index)), order + index);
            }
        }
    }
    Ok(arrivals)
}

fn put_runs(work: &mut Work<'_>, pending: &Pending, first_order: u64) {
    let mut runs = 0;
    let mut has_bodies = false;
    for (run, bodies) in pending.runs(first_order) {
        for (number, value) in bodies {
            has_bodies = true;
            work.put_body(message::key(pending.side, pending.class, number), &value);
        }
        work.changes.writes.push(Change::Put(StoreName::Messages, run.key(), run.record()));
        runs += 1;
        if work.catalog.is_saga(pending.service) {
            work.context.runs.extend(run);
        }
    }
    let cached =
        work.changes.conversations.get_mut(&pending.side.conversation).and_then(|cached| cached.current.as_mut());
    if let Some(side) = cached.and_then(|conversation| Rc::make_mut(conversation).side_mut(pending.side.role).as_mut())
    {
        side.runs += runs;
        side.has_bodies |= has_bodies;
        if side.first_order == 0 {
            side.first_order = first_order;
        }
        side.last_order = first_order + message::count(pending.rows.len()).saturating_sub(1);
    }
}

/// Caches an endpoint's queue, so that later verbs on the conversation can prefetch the queue's record.
fn remember_queue(work: &Work<'_>, id: EndpointId) {
    let conversation = work.changes.conversations.get(&id.conversation).and_then(|cached| cached.current.as_ref());
    let side = conversation.and_then(|conversation| conversation.side(id.role));
    if let Some(queue) = side.and_then(|side| work.catalog.queue_of(side.service)) {
        work.context.endpoint_queues.put(id, queue.number);
    }
}

/// Caches which conversation a lane is, or forgets a lane that is gone.
fn remember_lane(work: &Work<'_>, number: u64) {
    let Some(cached) = work.changes.conversations.get(&number).filter(|_| !work.changes.is_preview) else { return };
    if let Some(lane) = cached.current.as_deref().and_then(Lane::of) {
        work.context.lanes.put(&lane, number);
    } else if let Some(gone) = cached.stored.as_deref().and_then(Lane::of) {
        work.context.lanes.forget(&gone);
    }
}
