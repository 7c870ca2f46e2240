//! Turns a unit of work's changes into writes: runs, ready-index entries, conversations and queue records.

use std::rc::Rc;

use crate::base::{EndpointId, Map, Role};
use crate::context::cache::IndexChange;
use crate::model::record::{self, float};
use crate::model::{Class, Conversation, Due, EndpointRecord, HeldEntry, Lane, OutgoingEntry, ReadyEntry, message};
use crate::rules::delayed::pending::flush_delayed;
use crate::rules::remote::name::flush_names;
use crate::rules::{change_log, lane, outcomes};
use crate::store::{Change, Key, StoreName};
use crate::work::{Pending, VerbResult, Work};

pub(crate) fn flush(work: &mut Work<'_>) -> VerbResult<()> {
    outcomes::flush(work)?;
    flush_delayed(work)?;
    remove_empty_lanes(work)?;
    change_log::flush(work)?;
    work.claim_orders()?;
    let arrivals = flush_rows(work)?;
    let numbers: Vec<u64> =
        work.changes.conversations.iter().filter(|(_, cached)| cached.dirty).map(|(number, _)| *number).collect();
    for number in numbers {
        for role in [Role::Initiator, Role::Target] {
            let id = EndpointId { conversation: number, role };
            reconcile(work, id, &arrivals);
            remember_queue(work, id);
        }
        flush_names(work, number);
        let Some(cached) = work.changes.conversations.get(&number) else { continue };
        let lane = |conversation: &Option<Rc<Conversation>>| conversation.as_deref().and_then(Lane::of);
        match (lane(&cached.stored), lane(&cached.current)) {
            (_, Some(lane)) => work.context.lanes.put(lane, number),
            (Some(gone), None) => work.context.lanes.forget(&gone),
            (None, None) => {}
        }
        let key = Key::from(float(number));
        let write = match &cached.current {
            Some(conversation) => Some(Change::Put(StoreName::Conversations, key, conversation.record())),
            None => cached.stored.is_some().then_some(Change::Delete(StoreName::Conversations, key)),
        };
        work.changes.writes.extend(write);
    }
    work.changes.writes.extend(work.changes.members.iter().map(|(key, record)| match record {
        Some(record) => Change::Put(StoreName::Members, key.clone(), record.clone()),
        None => Change::Delete(StoreName::Members, key.clone()),
    }));
    let changed = work.changes.queues.iter().filter(|(_, cached)| cached.dirty);
    let writes = changed.map(|(number, cached)| match &cached.current {
        Some(queue) => Change::Put(StoreName::Queues, Key::from(*number), queue.record()),
        None => Change::Delete(StoreName::Queues, Key::from(*number)),
    });
    work.changes.writes.extend(writes);
    Ok(())
}

/// Removes lanes that are now empty. RECEIVE does not, because a timer or message may follow in the same transaction.
fn remove_empty_lanes(work: &mut Work<'_>) -> VerbResult<()> {
    let changed = work.changes.conversations.values().filter(|cached| cached.dirty);
    let lanes = changed.filter_map(|cached| cached.current.as_ref());
    let empty: Vec<_> = lanes.filter(|conversation| conversation.is_empty_lane()).cloned().collect();
    for conversation in empty {
        lane::remove(work, conversation.boxed())?;
    }
    Ok(())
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
    }
    Ok(arrivals)
}

fn put_runs(work: &mut Work<'_>, pending: &Pending, first_order: u64) {
    let (mut runs, mut has_bodies) = (0, false);
    for (run, bodies) in pending.runs(first_order) {
        for (number, value) in bodies {
            has_bodies = true;
            work.put_body(message::key(pending.side, pending.class, number), &value);
        }
        work.changes.writes.push(Change::Put(StoreName::Messages, run.key(), run.record()));
        runs += 1;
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

/// Makes an endpoint's ready-index entries match its record: a ready entry while it has rows to receive,
/// a held entry while rows are held, and an outgoing entry while rows await transmission. Likewise its due rows.
fn reconcile(work: &mut Work<'_>, id: EndpointId, arrivals: &Map<EndpointId, u64>) {
    let Some(cached) = work.changes.conversations.get_mut(&id.conversation) else { return };
    let before = cached.stored.as_ref().and_then(|stored| stored.side(id.role));
    let was_blocked = before.is_some_and(EndpointRecord::is_blocked);
    // After a wait, the oldest unread row may be older than the rows that just arrived.
    let has_waited = was_blocked || before.is_some_and(EndpointRecord::waits);
    // An entry that went last is later than its rows. It stays so only while the failing row is first.
    let may_be_late = has_waited || before.is_some_and(EndpointRecord::goes_last);
    if let Some(side) =
        cached.current.as_mut().and_then(|conversation| Rc::make_mut(conversation).side_mut(id.role).as_mut())
    {
        let arrived = arrivals.get(&id).copied().unwrap_or(side.first_order);
        let kept = side.entry.filter(|_| !may_be_late || side.goes_last());
        let entry = kept.unwrap_or(if may_be_late { side.first_order } else { arrived });
        side.entry = side.is_ready().then_some(entry);
        side.held_entry = (side.held_count() > 0).then(|| side.held_entry.unwrap_or(arrived));
        side.expiry = side.expiry.filter(|_| side.cursor < side.next_expected);
        if !side.has_pending() {
            side.links = None;
        }
        if was_blocked
            && side.is_ready()
            && let Some(queue) = work.catalog.queue_of(side.service)
        {
            work.changes.notification.enqueue(&queue.name);
        }
    }
    let queue = |side: &EndpointRecord| work.catalog.queue_of(side.service).map_or(0, |queue| queue.number);
    let entry = |conversation: &Option<Rc<Conversation>>| {
        let conversation = conversation.as_ref()?;
        ReadyEntry::of(conversation, id, queue(conversation.side(id.role)?))
    };
    let entries = (entry(&cached.stored), entry(&cached.current));
    let (before, after) = (
        cached.stored.as_ref().and_then(|stored| stored.side(id.role)),
        cached.current.as_ref().and_then(|current| current.side(id.role)),
    );
    // Notify if the transmission queue's columns changed: attempts, next attempt or status.
    let [was, is] = [before, after].map(|side| side?.outgoing.as_ref().filter(|outgoing| outgoing.entry.is_some()));
    work.changes.notification.transmission |= was != is;
    let held = |side: &EndpointRecord| side.held_entry.map(|order| HeldEntry { queue: queue(side), order, side: id });
    let outgoing = |conversation: &Option<Rc<Conversation>>| OutgoingEntry::of(conversation.as_ref()?, id.role);
    let outgoing = (outgoing(&cached.stored), outgoing(&cached.current));

    let mut writes = Vec::new();
    if entries.0 != entries.1 {
        let old = entries.0.iter().flat_map(|entry| [Some(entry.key()), entry.twin_key()]).flatten();
        writes.extend(old.map(|key| Change::Delete(StoreName::Turns, key)));
        let new = entries
            .1
            .iter()
            .flat_map(|entry| [Some((entry.key(), entry.record())), entry.twin_key().map(|key| (key, entry.record()))])
            .flatten();
        writes.extend(new.map(|(key, record)| Change::Put(StoreName::Turns, key, record)));
    }
    let may_go = |entry: &OutgoingEntry| outgoing.0.as_ref().is_none_or(|before| entry.at < before.at);
    work.changes.notification.outgoing |= outgoing.1.as_ref().is_some_and(may_go);
    if outgoing.0 != outgoing.1 {
        writes.extend(outgoing.0.iter().flat_map(OutgoingEntry::keys).map(|key| Change::Delete(StoreName::Turns, key)));
        let puts = |entry: &OutgoingEntry| {
            let record = entry.record();
            entry.keys().map(move |key| Change::Put(StoreName::Turns, key, record.clone()))
        };
        writes.extend(outgoing.1.iter().flat_map(puts));
    }
    let (old, new) = (before.and_then(held), after.and_then(held));
    if old != new {
        writes.extend(old.map(|entry| Change::Delete(StoreName::Turns, entry.key())));
        writes.extend(new.map(|entry| Change::Put(StoreName::Turns, entry.key(), entry.record())));
    }
    let expiry = [before, after].map(|side| Due::expiry(id, side?));
    work.changes.writes.extend(writes);
    let transmit = [&outgoing.0, &outgoing.1].map(|entry| entry.as_ref().and_then(Due::transmit));
    for [old, new] in [transmit, expiry].into_iter().filter(|[old, new]| old != new) {
        if let Some(due) = &old {
            work.drop_due(due);
        }
        if let Some(due) = &new {
            work.put_due(due, record::empty());
        }
    }
    if entries.0 != entries.1 {
        for (entry, is_added) in [(entries.0, false), (entries.1, true)] {
            let Some(entry) = entry else { continue };
            let mut version = None;
            work.change_queue(entry.queue, |queue| {
                version = Some(queue.index_version);
                queue.index_version += 1;
            });
            work.changes.index_changes.extend(version.map(|version| IndexChange { version, entry, is_added }));
        }
    }
}
