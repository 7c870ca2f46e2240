//! The step of the flush that makes an endpoint's ready-index entries and due rows match its record.

use std::rc::Rc;

use crate::base::{CollectVec, EndpointId};
use crate::context::cache::IndexChange;
use crate::model::{Conversation, Due, EndpointRecord, HeldEntry, OutgoingEntry, ReadyEntry, record};
use crate::store::{Change, StoreName};
use crate::work::Work;

/// The entries that an endpoint's record calls for.
#[derive(Default)]
struct Entries {
    /// While it has rows to receive.
    ready: Option<ReadyEntry>,
    /// While rows are held.
    held: Option<HeldEntry>,
    /// While rows await transmission.
    outgoing: Option<OutgoingEntry>,
    transmit_due: Option<Due>,
    expiry_due: Option<Due>,
}

impl Entries {
    fn of(work: &Work<'_>, conversation: Option<&Conversation>, id: EndpointId) -> Self {
        let Some(conversation) = conversation else { return Self::default() };
        let Some(side) = conversation.side(id.role) else { return Self::default() };
        let queue = work.catalog.queue_of(side.service).map_or(0, |queue| queue.number);
        let outgoing = OutgoingEntry::of(conversation, id.role);
        Self {
            ready: ReadyEntry::of(conversation, id, queue),
            held: side.held_entry.map(|order| HeldEntry { queue, order, side: id }),
            transmit_due: outgoing.as_ref().and_then(Due::transmit),
            outgoing,
            expiry_due: Due::expiry(id, side),
        }
    }
}

/// `arrived` is the order of the endpoint's first new row to receive, if this unit of work has added one.
pub(crate) fn reconcile(work: &mut Work<'_>, id: EndpointId, arrived: Option<u64>) {
    forget_passing(work, id);
    update_endpoint(work, id, arrived);
    let Some(cached) = work.changes.conversations.get(&id.conversation) else { return };
    let stored = cached.stored.as_deref();
    let current = cached.current.as_deref();
    let old = Entries::of(work, stored, id);
    let new = Entries::of(work, current, id);
    work.changes.notification.transmission |= has_transmission_changed(stored, current, id);

    replace_ready(work, old.ready, new.ready);
    replace_outgoing(work, old.outgoing.as_ref(), new.outgoing.as_ref());
    replace_held(work, old.held.as_ref(), new.held.as_ref());
    replace_due(work, old.transmit_due.as_ref(), new.transmit_due.as_ref());
    replace_due(work, old.expiry_due.as_ref(), new.expiry_due.as_ref());
}

/// Drops the retry states of passing rows that are gone, as after a lane's END or a repair.
fn forget_passing(work: &mut Work<'_>, id: EndpointId) {
    let cached = work.changes.conversations.get_mut(&id.conversation).and_then(|cached| cached.current.as_mut());
    let Some(side) = cached.and_then(|conversation| Rc::make_mut(conversation).side_mut(id.role).as_mut()) else {
        return;
    };
    let gone = side.passing.extract_if(.., |retry| side.system.iter().all(|row| row.number != retry.row.1));
    for until in gone.filter_map(|retry| retry.until).collect_vec() {
        work.drop_due(&Due::retry(id, until));
    }
}

/// Sets the fields that say where the endpoint's entries are, and wakes readers if it is no longer blocked.
fn update_endpoint(work: &mut Work<'_>, id: EndpointId, arrived: Option<u64>) {
    let Some(cached) = work.changes.conversations.get_mut(&id.conversation) else { return };
    let Some(conversation) = &mut cached.current else { return };
    let Some(side) = Rc::make_mut(conversation).side_mut(id.role).as_mut() else { return };
    let before = cached.stored.as_ref().and_then(|stored| stored.side(id.role));
    let arrived = arrived.unwrap_or(side.first_order);

    side.entry = side.is_ready().then_some(ready_order(before, side, arrived));
    side.held_entry = (side.held_count() > 0).then_some(side.held_entry.unwrap_or(arrived));
    if side.cursor >= side.next_expected {
        side.expiry = None;
    }
    if !side.has_pending() {
        side.links = None;
    }
    if before.is_some_and(EndpointRecord::is_blocked)
        && side.is_ready()
        && let Some(queue) = work.catalog.queue_of(side.service)
    {
        work.changes.notification.enqueue(&queue.name);
    }
}

/// The endpoint's place in the receive order.
fn ready_order(before: Option<&EndpointRecord>, side: &EndpointRecord, arrived: u64) -> u64 {
    // After a wait, the oldest unread row may be older than the rows that just arrived.
    let may_have_older_rows = before.is_some_and(|before| before.is_blocked() || before.waits() || before.goes_last());
    if !may_have_older_rows {
        return side.entry.unwrap_or(arrived);
    }
    match side.entry {
        // An entry that went last is later than its rows. It stays so only while the failing row is first.
        Some(entry) if side.goes_last() => entry,
        _ => side.first_order,
    }
}

/// Whether the transmission queue's columns have changed: attempts, next attempt or status.
fn has_transmission_changed(stored: Option<&Conversation>, current: Option<&Conversation>, id: EndpointId) -> bool {
    let [old, new] = [stored, current].map(|conversation| {
        let side = conversation?.side(id.role)?;
        side.outgoing.as_ref().filter(|outgoing| outgoing.entry.is_some())
    });
    old != new
}

fn replace_ready(work: &mut Work<'_>, old: Option<ReadyEntry>, new: Option<ReadyEntry>) {
    if old == new {
        return;
    }
    if let Some(entry) = old {
        work.changes.writes.push(Change::Delete(StoreName::Turns, entry.key()));
        if let Some(twin) = entry.twin_key() {
            work.changes.writes.push(Change::Delete(StoreName::Turns, twin));
        }
        if let Some(version) = advance_index_version(work, entry.queue) {
            work.changes.index_changes.push(IndexChange { version, entry, is_added: false });
        }
    }
    if let Some(entry) = new {
        work.changes.writes.push(Change::Put(StoreName::Turns, entry.key(), entry.record()));
        if let Some(twin) = entry.twin_key() {
            work.changes.writes.push(Change::Put(StoreName::Turns, twin, entry.record()));
        }
        if let Some(version) = advance_index_version(work, entry.queue) {
            work.changes.index_changes.push(IndexChange { version, entry, is_added: true });
        }
    }
}

/// Outdates the queue's cached receive orders. Returns the version before, if the queue's record is loaded.
fn advance_index_version(work: &mut Work<'_>, queue: u32) -> Option<u64> {
    let mut before = None;
    work.change_queue(queue, |queue| {
        before = Some(queue.index_version);
        queue.index_version += 1;
    });
    before
}

fn replace_outgoing(work: &mut Work<'_>, old: Option<&OutgoingEntry>, new: Option<&OutgoingEntry>) {
    if old == new {
        return;
    }
    if let Some(entry) = old {
        for key in entry.keys() {
            work.changes.writes.push(Change::Delete(StoreName::Turns, key));
        }
    }
    if let Some(entry) = new {
        let is_due_sooner = old.is_none_or(|old| entry.at < old.at);
        work.changes.notification.outgoing |= is_due_sooner;
        let record = entry.record();
        for key in entry.keys() {
            work.changes.writes.push(Change::Put(StoreName::Turns, key, record.clone()));
        }
    }
}

fn replace_held(work: &mut Work<'_>, old: Option<&HeldEntry>, new: Option<&HeldEntry>) {
    if old == new {
        return;
    }
    if let Some(entry) = old {
        work.changes.writes.push(Change::Delete(StoreName::Turns, entry.key()));
    }
    if let Some(entry) = new {
        work.changes.writes.push(Change::Put(StoreName::Turns, entry.key(), entry.record()));
    }
}

fn replace_due(work: &mut Work<'_>, old: Option<&Due>, new: Option<&Due>) {
    if old == new {
        return;
    }
    if let Some(due) = old {
        work.drop_due(due);
    }
    if let Some(due) = new {
        work.put_due(due, record::empty());
    }
}
