//! Quarantines or rebuilds unreadable records, so that they block nothing for long (D37).
//!
//! A call that meets one fails with `StorageCorrupt`, which names the store and key. The runtime then runs [`repair`]
//! in its own storage transaction and retries the call. Several tabs may try; the later ones find the record repaired.
//!
//! Repair must not delete what could be recovered by hand: such records are quarantined, that is, moved to the error queue as
//! they are. Derived records (ready-index entries, names, counters) are rebuilt. Repair must not touch a record of a newer
//! build, which fails with `VersionTooNew`. A record that cannot be repaired stays, and fails the calls that need it.
//! For a definition or the instance id, that call is `openBroker`.

pub(crate) mod conversations;
pub(crate) mod delayed;
pub(crate) mod dependencies;
mod lanes;
pub(crate) mod others;
pub(crate) mod rows;
pub(crate) mod sequences;

use std::rc::Rc;

use num_traits::ToPrimitive;

use crate::base::{Body, CollectVec, EndpointId, Error, ErrorCode, LARGE_BODY, Result, Role, Value};
use crate::model::archive::{Archived, body_keys};
use crate::model::{
    Class, Conversation, DEFAULT, Dropped, ERROR_QUEUE, FailedAt, HeldEntry, Lane, OutgoingEntry, ReadyEntry, Row,
    Thrown, Unreadable, ready_index,
};
use crate::rules::dropped::shared_columns;
use crate::rules::{arrival, error_queue};
use crate::store::{Change, Key, StoreName};
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work};

/// Why a message without its large body is in the error queue.
pub(crate) const NO_BODY: &str =
    "The body of the message is missing: the browser has lost it. Send the message again, and discard this one.";

pub(crate) type RecordAddress = (StoreName, Key);

/// The location of the unreadable record that an error names.
pub(crate) fn place_of(error: &Error) -> Option<RecordAddress> {
    let detail = |wanted: &str| error.details().iter().find(|(name, _)| *name == wanted).map(|(_, value)| value);
    let store = detail("store")?.text().filter(|_| error.is_corrupt())?;
    let store = StoreName::ALL.into_iter().find(|known| known.name() == store)?;
    Some((store, Key::from_value(detail("key")?)?))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RepairOutcome {
    /// Repaired: the failed call can be retried.
    Yes,
    /// More work remains, for another storage transaction.
    Partly,
    No,
}

impl From<bool> for RepairOutcome {
    fn from(is_repaired: bool) -> Self {
        if is_repaired { Self::Yes } else { Self::No }
    }
}

/// Quarantines or rebuilds a record.
pub(crate) struct Repair(pub(crate) RecordAddress);

impl Verb for Repair {
    type Output = RepairOutcome;

    fn needs(&self) -> Needs {
        // Records of `members` may point to a delayed message, which the repair then looks up.
        let is_plain = !matches!(self.0, (StoreName::Delayed | StoreName::Members | StoreName::Archive, _));
        Needs { stores: Stores::plain_if(is_plain), bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<RepairOutcome> {
        let Self(place) = self;
        // Earlier verbs of this storage transaction may have changed the record.
        work.after_others()?;
        let outcome = match place {
            (StoreName::Conversations, key) => conversations::repair(work, key),
            place => quarantine_at(work, place).map(RepairOutcome::from),
        }?;
        let (store, _) = place;
        let has_messages =
            matches!(store, StoreName::Conversations | StoreName::Messages | StoreName::Bodies | StoreName::Delayed);
        if has_messages && outcome == RepairOutcome::Yes {
            dependencies::hold_dependents_of_lost(work, *store == StoreName::Delayed)?;
        }
        Ok(outcome)
    }
}

/// Repairs the record that `error` names, within the current verb. Returns false if it cannot, as for a conversation.
pub(crate) fn quarantine(work: &mut Work<'_>, error: &Error) -> VerbResult<bool> {
    let Some(place) = place_of(error) else { return Ok(false) };
    quarantine_at(work, &place)
}

fn quarantine_at(work: &mut Work<'_>, (store, key): &RecordAddress) -> VerbResult<bool> {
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
fn repair_archived(work: &mut Work<'_>, key: &Key) -> VerbResult<bool> {
    let Some(record) = work.get(StoreName::Archive, key.clone())? else { return Ok(true) };
    if let Err(problem) = Archived::read(&record) {
        let bodies = work.bodies(body_keys(key))?.map(|(_, body)| body).collect_vec();
        quarantine_record(work, (StoreName::Archive, key), (record, 0), bodies, problem)?;
        work.write(Change::DeleteRange(StoreName::Bodies, body_keys(key)));
        work.write(Change::Delete(StoreName::Archive, key.clone()));
        work.changes.notification.archive = true;
    }
    Ok(true)
}

/// Rebuilds a ready-index entry from its conversation, or deletes it.
fn repair_entry(work: &mut Work<'_>, key: &Key) -> VerbResult<bool> {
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

/// A range of an endpoint's messages that are unreadable.
struct Lost<'a> {
    conversation: &'a Conversation,
    role: Role,
    sender: Role,
    first: u64,
    count: u64,
}

impl<'a> Lost<'a> {
    /// An empty range, for a record that holds no messages.
    fn nothing(conversation: &'a Conversation, role: Role) -> Self {
        Self { conversation, role, sender: role, first: 0, count: 0 }
    }

    /// Reports the messages as dropped, in one report.
    fn report(&self, work: &mut Work<'_>) {
        let mut message = shared_columns(self.conversation, self.sender);
        message.push(("messageSequenceNumber", crate::model::record::value(self.shown())));
        work.changes.notification.dropped.push(Dropped { message, ..Dropped::corrupt() });
        work.changes.counts.dropped += self.count;
    }

    /// The first sequence number as the application sees it.
    fn shown(&self) -> u64 {
        let base = self.conversation.lane.as_ref().map_or(0, |lane| lane.base);
        self.first.saturating_sub(base)
    }

    /// Puts their remains in the error queue. With 0 attempts, they can be discarded but not redriven.
    fn quarantine(&self, work: &mut Work<'_>, row: Row, problem: &str) -> VerbResult<()> {
        let service = self.conversation.side(self.role).map(|side| side.service);
        let lane = Lane::of(self.conversation).map(|lane| (lane.key, lane.priority));
        let failed = lost_in(work, service, self.conversation.handle(self.role), self.shown(), problem);
        error_queue::put(work, FailedAt { lane, ..failed }, row)
    }
}

/// The failure details of a quarantined record, as far as they are known.
fn lost_in(work: &Work<'_>, service: Option<u32>, handle: Rc<str>, sequence: u64, problem: &str) -> FailedAt {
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
        reason: None,
        may_be_applied: false,
    }
}

/// Puts a raw record that no endpoint holds into the error queue. The caller deletes the original.
pub(crate) fn quarantine_record(
    work: &mut Work<'_>,
    (store, key): (StoreName, &Key),
    (record, count): (Value, u64),
    bodies: Vec<Value>,
    problem: Unreadable,
) -> VerbResult<()> {
    let problem = problem_of(problem, (store, key))?;
    let failed = lost_in(work, None, "".into(), 0, &problem);
    let row = raw_row(work, store, key, record, bodies);
    work.changes.notification.dropped.push(Dropped::corrupt());
    work.changes.counts.dropped += count;
    error_queue::put(work, failed, row)
}

/// Puts a value from a custom store that is not a valid message into the error queue, unchanged.
pub(crate) fn quarantine_foreign(work: &mut Work<'_>, raw: &Body, problem: &str) -> VerbResult<()> {
    let problem =
        format!("The delayed message store has given something that is no message: {}.", problem.trim_end_matches('.'));
    let failed = lost_in(work, None, "".into(), 0, &problem);
    let row = arrival::system_row(work, DEFAULT, raw.clone());
    work.changes.notification.dropped.push(Dropped::corrupt());
    work.changes.counts.dropped += 1;
    error_queue::put(work, failed, row)
}

/// An error-queue row whose body holds a raw record, its key and its large bodies.
fn raw_row(work: &Work<'_>, store: StoreName, key: &Key, record: Value, bodies: Vec<Value>) -> Row {
    let value = Value::object(vec![
        ("store", Value::from(store.name())),
        ("key", key.to_value()),
        ("record", record),
        ("bodies", Value::list(bodies)),
    ]);
    // The size is unknown, so store it as a large body.
    let body = Body { value: value.into(), packing: 0, size: LARGE_BODY };
    arrival::system_row(work, DEFAULT, body)
}

/// A readable description of the problem. Fails if the record is not corrupt but from a newer build.
fn problem_of(problem: Unreadable, (store, key): (StoreName, &Key)) -> Result<String> {
    text_of(problem.at(store, key), store)
}

fn text_of(error: Error, store: StoreName) -> Result<String> {
    let problem = error.details().iter().find(|(name, _)| *name == "problem").and_then(|(_, problem)| problem.text());
    let Some(problem) = problem.filter(|_| error.is_corrupt()) else { return Err(error) };
    Ok(format!("A record of the object store \"{}\" could not be read: {problem}.", store.name()))
}

fn number(part: &Key) -> Option<u64> {
    match part {
        Key::Number(number) => number.to_u64(),
        _ => None,
    }
}

/// Parses the key of a run or body into endpoint, class and number.
fn read_key(key: &Key) -> Option<(EndpointId, Class, u64)> {
    let Key::List(parts) = key else { return None };
    let [side, class, last] = parts.as_slice() else { return None };
    let class = number(class)?;
    let class = Class::ALL.into_iter().find(|known| u64::from(known.number()) == class)?;
    Some((EndpointId::from_number(number(side)?), class, number(last)?))
}
