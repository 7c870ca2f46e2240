//! Records that can't be read are set aside, and what they belong to goes on (D37).
//!
//! A call that meets one stops with `StorageCorrupt`, which says where the record is. It is mended in a storage transaction of its own, by
//! whoever comes first, and the call runs again. Nothing is deleted that somebody could repair by hand: messages move to the error queue as
//! they are. What a newer build has written is not touched: that is `VersionTooNew`.

pub(crate) mod conversations;
pub(crate) mod delayed;
pub(crate) mod others;
pub(crate) mod rows;
pub(crate) mod sequences;

use std::rc::Rc;

use num_traits::ToPrimitive;

use crate::base::{Body, EndpointId, Error, ErrorCode, LARGE_BODY, Result, Role, Value};
use crate::model::{
    Class, Conversation, DEFAULT, Dropped, ERROR_QUEUE, FailedAt, HeldEntry, Lane, OutgoingEntry, ReadyEntry, Row,
    Thrown, Unreadable, ready_index,
};
use crate::rules::archive::Archived;
use crate::rules::dropped::shared_columns;
use crate::rules::{arrival, error_queue};
use crate::store::{Change, Key, StoreName};
use crate::work::{Outcome, UnitOfWork};

/// Where a record is.
pub(crate) type Place = (StoreName, Key);

/// Where the record is that can't be read.
pub(crate) fn place_of(error: &Error) -> Option<Place> {
    let detail = |wanted: &str| error.details().iter().find(|(name, _)| *name == wanted).map(|(_, value)| value);
    let store = detail("store")?.text().filter(|_| error.is_corrupt())?;
    let store = StoreName::ALL.into_iter().find(|known| known.name() == store)?;
    Some((store, Key::from_value(detail("key")?)?))
}

/// What came of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RepairOutcome {
    /// Whoever met it may go on.
    Yes,
    /// There is more to do, in another storage transaction.
    Partly,
    No,
}

impl From<bool> for RepairOutcome {
    fn from(is_repaired: bool) -> Self {
        if is_repaired { Self::Yes } else { Self::No }
    }
}

/// Sets a record aside, or makes it anew: a verb of its own.
pub(crate) fn repair(work: &mut UnitOfWork<'_>, place: &Place) -> Outcome<RepairOutcome> {
    // What the verbs before this one did is to be seen.
    work.after_others()?;
    match place {
        (StoreName::Conversations, key) => conversations::repair(work, key),
        place => quarantine_at(work, place).map(RepairOutcome::from),
    }
}

/// What a verb has met, within that verb.
pub(crate) fn quarantine(work: &mut UnitOfWork<'_>, error: &Error) -> Outcome<bool> {
    place_of(error).map_or(Ok(false), |place| quarantine_at(work, &place))
}

/// Gives whether whoever met it may go on.
fn quarantine_at(work: &mut UnitOfWork<'_>, (store, key): &Place) -> Outcome<bool> {
    match store {
        StoreName::Messages => rows::repair_run(work, key),
        StoreName::Bodies => rows::repair_body(work, key),
        StoreName::Turns => repair_entry(work, key),
        StoreName::Due => others::repair_timer(work, key),
        StoreName::Members => others::repair_member(work, key),
        StoreName::Queues => others::repair_queue(work, key),
        StoreName::Seen => others::repair_dedupe_key(work, key),
        StoreName::Delayed => crate::rules::repair::delayed::repair(work, key),
        StoreName::Meta => sequences::repair(work, key),
        StoreName::Archive => repair_archived(work, key),
        _ => Ok(false),
    }
}

/// Moves an unreadable record of the archive to the error queue, so that the rest can be listed.
fn repair_archived(work: &mut UnitOfWork<'_>, key: &Key) -> Outcome<bool> {
    let Some(record) = work.get(StoreName::Archive, key.clone())? else { return Ok(true) };
    if let Err(problem) = Archived::read(&record) {
        quarantine_record(work, (StoreName::Archive, key), (record, 0), Vec::new(), problem)?;
        work.write(Change::Delete(StoreName::Archive, key.clone()));
        work.changes.notification.archive = true;
    }
    Ok(true)
}

/// A turn is said by its conversation: the record is made anew, or goes.
fn repair_entry(work: &mut UnitOfWork<'_>, key: &Key) -> Outcome<bool> {
    let Some(id) = ready_index::side_of(key) else { return Ok(false) };
    let conversation = work.conversation(id.conversation)?;
    let mut record = None;
    if let Some((conversation, side)) = conversation.as_deref().and_then(|found| Some((found, found.side(id.role)?))) {
        let queue = work.queue_of(side.service)?.number;
        let entry = ReadyEntry::of(conversation, id, queue);
        let to_receive = entry.filter(|entry| entry.key() == *key || entry.twin_key().as_ref() == Some(key));
        let held =
            side.held_entry.map(|order| HeldEntry { queue, order, side: id }).filter(|entry| entry.key() == *key);
        let outgoing = OutgoingEntry::of(conversation, id.role);
        let outgoing = outgoing.filter(|entry| entry.keys().any(|own| own == *key)).map(|entry| entry.record());
        record = to_receive.map(|entry| entry.record()).or(held.map(|entry| entry.record())).or(outgoing);
    }
    work.write(match record {
        Some(record) => Change::Put(StoreName::Turns, key.clone(), record),
        None => Change::Delete(StoreName::Turns, key.clone()),
    });
    Ok(true)
}

/// Messages of a side that can't be read: where, the first number, and how many.
struct Lost<'a> {
    conversation: &'a Conversation,
    role: Role,
    /// Who sent them.
    sender: Role,
    first: u64,
    count: u64,
}

impl<'a> Lost<'a> {
    /// What is no message.
    fn nothing(conversation: &'a Conversation, role: Role) -> Self {
        Self { conversation, role, sender: role, first: 0, count: 0 }
    }

    /// Every broker hears of them, all together.
    fn report(&self, work: &mut UnitOfWork<'_>) {
        let mut message = shared_columns(self.conversation, self.sender);
        message.push(("messageSequenceNumber", crate::model::record::value(self.shown())));
        work.changes.notification.dropped.push(Dropped { reason: "corrupt".into(), message, envelope: None });
        work.changes.counts.dropped += self.count;
    }

    /// The number as it is shown.
    fn shown(&self) -> u64 {
        let base = self.conversation.lane.as_ref().map_or(0, |lane| lane.base);
        self.first.saturating_sub(base)
    }

    /// What is left of them goes to the error queue. It can't go back from there by itself: it was never tried.
    fn quarantine(&self, work: &mut UnitOfWork<'_>, row: Row, problem: &str) -> Outcome<()> {
        let service = self.conversation.side(self.role).map(|side| side.service);
        let lane = Lane::of(self.conversation).map(|lane| (lane.key, lane.priority));
        let failed = lost_in(work, service, self.conversation.handle(self.role), self.shown(), problem);
        error_queue::put(work, FailedAt { lane, ..failed }, row)
    }
}

/// Where something was lost, as far as it is known.
fn lost_in(work: &UnitOfWork<'_>, service: Option<u32>, handle: Rc<str>, sequence: u64, problem: &str) -> FailedAt {
    let queue = service.and_then(|service| work.catalog.queue_of(service)).map(|queue| Rc::clone(&queue.name));
    FailedAt {
        queue: queue.unwrap_or_else(|| ERROR_QUEUE.into()),
        handle,
        lane: None,
        sequence,
        attempts: 0,
        error: Thrown {
            name: "BrokerError".into(),
            message: problem.into(),
            code: Some(ErrorCode::StorageCorrupt.name().into()),
        },
        stack: "".into(),
        endpoint: Rc::clone(&work.context.host.name),
        at: work.now,
        was_delayed: false,
    }
}

/// Puts a record of messages that nobody has got yet into the error queue, as it is. Their own records stay the caller's to delete.
pub(crate) fn quarantine_record(
    work: &mut UnitOfWork<'_>,
    (store, key): (StoreName, &Key),
    (record, count): (Value, u64),
    bodies: Vec<Value>,
    problem: Unreadable,
) -> Outcome<()> {
    let problem = problem_of(problem, (store, key))?;
    let failed = lost_in(work, None, "".into(), 0, &problem);
    let row = raw_row(work, store, key, record, bodies);
    work.changes.notification.dropped.push(Dropped { reason: "corrupt".into(), message: Vec::new(), envelope: None });
    work.changes.counts.dropped += count;
    error_queue::put(work, failed, row)
}

/// Puts what a store of the application's own has given in place of a message into the error queue, as it is.
pub(crate) fn quarantine_foreign(work: &mut UnitOfWork<'_>, raw: &Body, problem: &str) -> Outcome<()> {
    let problem =
        format!("The delayed message store has given something that is no message: {}.", problem.trim_end_matches('.'));
    let failed = lost_in(work, None, "".into(), 0, &problem);
    let row = arrival::system_row(work, DEFAULT, raw.clone());
    work.changes.notification.dropped.push(Dropped { reason: "corrupt".into(), message: Vec::new(), envelope: None });
    work.changes.counts.dropped += 1;
    error_queue::put(work, failed, row)
}

/// The row of a record as it is, with the key that it had and the large bodies that belonged to it.
fn raw_row(work: &UnitOfWork<'_>, store: StoreName, key: &Key, record: Value, bodies: Vec<Value>) -> Row {
    let value = Value::object(vec![
        ("store", Value::from(store.name())),
        ("key", key.to_value()),
        ("record", record),
        ("bodies", Value::list(bodies)),
    ]);
    // Nobody has measured it: it gets a record of its own.
    let body = Body { value: value.into(), packing: 0, size: LARGE_BODY };
    arrival::system_row(work, DEFAULT, body)
}

/// What is wrong with a record, for people.
fn problem_of(problem: Unreadable, (store, key): (StoreName, &Key)) -> Result<String> {
    text_of(problem.at(store, key), store)
}

fn text_of(error: Error, store: StoreName) -> Result<String> {
    let problem = error.details().iter().find(|(name, _)| *name == "problem").and_then(|(_, problem)| problem.text());
    let Some(problem) = problem.filter(|_| error.is_corrupt()) else { return Err(error) };
    Ok(format!("A record of the object store \"{}\" could not be read: {problem}.", store.name()))
}

/// A number in a key.
fn number(part: &Key) -> Option<u64> {
    match part {
        Key::Number(number) => number.to_u64(),
        _ => None,
    }
}

/// The side, the class and the number in a key of a run or a body.
fn read_key(key: &Key) -> Option<(EndpointId, Class, u64)> {
    let Key::List(parts) = key else { return None };
    let [side, class, last] = parts.as_slice() else { return None };
    let class = number(class)?;
    let class = Class::ALL.into_iter().find(|known| u64::from(known.number()) == class)?;
    Some((EndpointId::from_number(number(side)?), class, number(last)?))
}
