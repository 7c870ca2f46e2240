//! The records of the object store `archive`. The key is [time, stamp, part, row count], and the records of one stamp
//! belong to one endpoint.
//!
//! Two kinds of lookup with an empty value follow the records. [[name], time, stamp] leads from each [`name`] of the
//! endpoint to its records, and ["names", time, stamp, name, …] lists those lookups, so that they are deleted with them.
//! Undelivered rows have one more name, ["undelivered", handle].

use std::rc::Rc;

use serde::{Deserialize, Serialize};

use crate::base::ids::conversation_of;
use crate::base::{CollectVec, Instant, Value};
use crate::model::lane::{LaneKey, LaneRecord};
use crate::model::message::{Run, Status, count};
use crate::model::record::{self, Fields, Read, float};
use crate::model::rows::Owner;
use crate::store::{Bound, Key, Range};

/// The first part of the keys of archived large bodies. Before format 4, they were inside the archive record.
pub(crate) const BODIES: &str = "archive";
const NAMES: &str = "names";
const UNDELIVERED: &str = "undelivered";
/// Above every queuing order that a queue gives out.
const ORDERS_WITHOUT_QUEUE: u64 = 1 << 52;
/// Where a key has the part and the row count.
pub(crate) const PART_IN_KEY: usize = 2;
pub(crate) const ROW_COUNT_IN_KEY: usize = 3;

/// Why the broker has dropped a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DropCause {
    /// The side that had the message ended before the message was handled, due or transmitted.
    Ended,
    /// The side that the message was for had already ended.
    PeerEnded,
    /// The conversation had failed with an Error.
    Failed,
    /// The conversation's lifetime was over.
    Lifetime,
    /// The receiver did not accept the message, as when its service lacks the contract.
    Refused,
    /// The service was dropped.
    ServiceDropped,
    /// No handler took the conversation's Error, so the broker ended the conversation.
    UnhandledError,
    /// The stored message was unreadable. Its record is in the error queue, not in the archive.
    Corrupt,
}

impl DropCause {
    /// A cause is stored as its index here.
    const ALL: [Self; 8] = [
        Self::Ended,
        Self::PeerEnded,
        Self::Failed,
        Self::Lifetime,
        Self::Refused,
        Self::ServiceDropped,
        Self::UnhandledError,
        Self::Corrupt,
    ];

    pub(crate) fn record(self) -> Value {
        record::value(count(Self::ALL.iter().take_while(|cause| **cause != self).count()))
    }

    pub(crate) fn read(value: &Value) -> Option<Self> {
        Self::ALL.get(usize::try_from(record::whole(value).ok()?).ok()?).copied()
    }
}

/// The endpoint that archived rows come from.
#[derive(Clone, Debug)]
pub(crate) struct Origin {
    pub(crate) queue: Rc<str>,
    pub(crate) owner: Owner,
    /// The application has asked for its archive, so its dropped rows stay until they are purged.
    pub(crate) is_kept: bool,
}

impl Origin {
    /// Its fields in a record, without the lane and `is_kept`.
    pub(crate) fn fields(&self) -> Vec<Value> {
        let Owner { priority, group_id, handle, conversation_id, service, far_service, contract, .. } = &self.owner;
        let texts = [&self.queue, group_id, handle, conversation_id, service, far_service, contract];
        let mut fields = vec![Value::from(*priority)];
        fields.extend(texts.map(|text| Value::from(&**text)));
        fields
    }

    pub(crate) fn read(fields: &mut Fields) -> Read<Self> {
        let priority = fields.small()?;
        let queue = fields.text()?;
        let owner = Owner {
            priority,
            group_id: fields.text()?,
            handle: fields.text()?,
            conversation_id: fields.text()?,
            service: fields.text()?,
            far_service: fields.text()?,
            contract: fields.text()?,
            ..Owner::default()
        };
        Ok(Self { queue, owner, is_kept: false })
    }
}

/// An archive record: rows of one run that have the same status and cause.
pub(crate) struct Archived {
    /// Time, stamp, part, row count.
    pub(crate) key: [f64; 4],
    pub(crate) origin: Origin,
    pub(crate) status: Status,
    pub(crate) run: Run,
    /// `None`: the application asked for the copy, and the broker has not dropped these rows.
    pub(crate) cause: Option<DropCause>,
}

impl Archived {
    pub(crate) fn at(&self) -> Instant {
        let [at, ..] = self.key;
        at
    }

    /// The lookups of its stamp.
    pub(crate) fn lookups(&self) -> Vec<Key> {
        let Origin { queue, owner, .. } = &self.origin;
        let key = owner.lane.as_ref().and_then(LaneRecord::enqueue_key);
        let mut names = Vec::new();
        for text in [queue, &owner.handle, &owner.group_id, &owner.conversation_id].into_iter().chain(key) {
            names.extend(Some(name(text)).filter(|name| !names.contains(name)));
        }
        if self.status == Status::Undelivered {
            names.push(Key::list([UNDELIVERED.into(), Key::Text(Rc::clone(&owner.handle))]));
        }
        let [at, stamp, ..] = self.key;
        let list = Key::List([vec![NAMES.into(), at.into(), stamp.into()], names].concat());
        [vec![list.clone()], listed(&list)].concat()
    }

    pub(crate) fn record(&self) -> Value {
        let lane = match &self.origin.owner.lane {
            Some(lane) => lane.enqueue_key().map_or_else(|| lane.key.record(), |key| Value::from(&**key)),
            None => Value::null(),
        };
        let mut record = vec![Value::from(1u32)];
        record.extend(self.key.map(Value::from));
        // The cause tells an undelivered row from a sent one.
        let status = if self.status.is_outgoing() { Status::RetainedSent } else { self.status };
        record.push(Value::from(status.number()));
        record.extend(self.origin.fields());
        record.extend([self.run.record(), lane]);
        record.extend(self.cause.map(DropCause::record));
        Value::list(record)
    }

    pub(crate) fn read(record: &Value) -> Read<Self> {
        let mut fields = Fields::open(record)?;
        let key = [fields.float()?, fields.float()?, fields.float()?, fields.float()?];
        let status = fields.number()?;
        let mut origin = Origin::read(&mut fields)?;
        let mut run = Run::read(&fields.any())?;
        if run.first_order == 0 {
            // A row for a service that is gone has no order, but a list must be able to continue after it.
            let [_, stamp, ..] = key;
            run.first_order = ORDERS_WITHOUT_QUEUE + record::whole(&Value::from(stamp))?;
        }
        let lane = fields.any();
        if !lane.is_null() && !lane.is_undefined() {
            origin.owner.lane = Some(LaneRecord { key: LaneKey::read(&lane)?, base: 0, failed: None });
        }
        let cause = DropCause::read(&fields.any());
        let status = match (status, cause) {
            (0, _) => Status::RetainedReceived,
            (1, _) => Status::Ready,
            (2, _) => Status::NotYetComplete,
            // An unhandled Error gives its cause to the retained copies too.
            (_, None | Some(DropCause::UnhandledError)) => Status::RetainedSent,
            _ => Status::Undelivered,
        };
        Ok(Self { key, origin, status, run, cause })
    }
}

/// The keys of all records, without the lookups.
pub(crate) fn all_records() -> Range {
    Range { upper: Bound::Excluding(Key::list(["".into()])), ..Range::all() }
}

/// What a queue, key, handle, group or conversation id is looked up by. The ids that a conversation's number can be read
/// from share one lookup.
fn name(text: &str) -> Key {
    conversation_of(text).map_or_else(|| text.to_ascii_lowercase().as_str().into(), |number| float(number).into())
}

/// The lookups that lead from a text to its records, and perhaps to others.
pub(crate) fn lookups_of(text: &str) -> Range {
    Range::prefix(vec![Key::list([name(text)])])
}

/// The lookups of the undelivered rows of the endpoint with this handle, or else of all endpoints.
pub(crate) fn lookups_of_undelivered(handle: Option<&str>) -> Range {
    let key = |name: Vec<Key>| Key::list([Key::list([Key::List(name)])]);
    match handle {
        Some(handle) => Range::prefix(vec![Key::list([Key::list([UNDELIVERED.into(), handle.into()])])]),
        // A list sorts after every text.
        None => Range::up_to(key(vec![UNDELIVERED.into()]), key(vec![UNDELIVERED.into(), Key::List(Vec::new())])),
    }
}

/// The time and the stamp of the records that a lookup leads to.
pub(crate) fn target(lookup: &Key) -> Option<(Instant, f64)> {
    let Key::List(parts) = lookup else { return None };
    let [_, Key::Number(at), Key::Number(stamp)] = parts.as_slice() else { return None };
    Some((*at, *stamp))
}

/// The lists of lookups for the records whose keys begin with something from `from` up to `to`.
pub(crate) fn lists(from: &[Key], to: &[Key]) -> Range {
    let key = |parts: &[Key]| Key::List([&[NAMES.into()], parts].concat());
    Range::up_to(key(from), key(to))
}

/// The lookups that the key of a list names.
pub(crate) fn listed(list: &Key) -> Vec<Key> {
    let Key::List(parts) = list else { return Vec::new() };
    let [_, at, stamp, names @ ..] = parts.as_slice() else { return Vec::new() };
    names.iter().map(|name| Key::list([Key::list([name.clone()]), at.clone(), stamp.clone()])).collect_vec()
}

/// The key of a large body in the archive record with this key.
pub(crate) fn body_key(record: &[f64], index: usize) -> Key {
    let numbers = record.iter().copied().chain([float(count(index))]).map(Key::Number);
    Key::List([BODIES.into()].into_iter().chain(numbers).collect_vec())
}

/// The keys of all large bodies in the archive records whose keys begin like this one.
pub(crate) fn body_keys(record: &Key) -> Range {
    let parts = if let Key::List(parts) = record { parts } else { std::slice::from_ref(record) };
    Range::prefix([&[BODIES.into()], parts].concat())
}
