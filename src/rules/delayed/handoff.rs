//! The hop: where a delayed message lies between the commit that sends it and the store of the application's own.
//!
//! | object store | key | value |
//! |---|---|---|
//! | delayed | ["hop", stamp] | time, message, whether it takes the place of one in the store, not before, failures, until when somebody is at it |
//! | members | ["h", message id] | time, stamp, endpoint if it has one, whether it is in the store by now, the id of `enqueue` |
//! | members | ["o", side, stamp] | message id: the endpoint has it under way |
//!
//! With the pump's commit the row goes. The two others stay until it is dispatched: cancelling asks nobody else, and END finds by them what is to go
//! with it. Of a conversation what they do not name was dispatched already, or is not to be; what has no name and is for a queue may come from
//! somewhere else.

use std::rc::Rc;

use uuid::Uuid;

use super::tombstones::{Removal, remember};
use crate::base::ids::text;
use crate::base::{EndpointId, Value};
use crate::model::delayed::Place;
use crate::model::message::count;
use crate::model::record::{self, float};
use crate::model::{Delayed, Fields, Handoff, Read, To, Unreadable};
use crate::store::{Bound, Change, Key, Range, StoreName};
use crate::work::{Outcome, UnitOfWork};

/// Where a message is that came through the hop.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Location {
    pub(crate) place: Place,
    /// The endpoint that it is sent by, if it is sent on a conversation.
    pub(crate) side: Option<EndpointId>,
    pub(crate) is_in_store: bool,
    /// The queue, and the id that `enqueue` was given with it, not to be taken twice.
    pub(crate) seen: Option<(Rc<str>, Rc<str>)>,
}

/// The rows of the hop.
pub(crate) fn rows() -> Range {
    Range::prefix(vec!["hop".into()])
}

pub(crate) fn key(stamp: u64) -> Key {
    Key::list(["hop".into(), float(stamp).into()])
}

pub(crate) fn name(id: Uuid) -> Key {
    Key::list(["h".into(), Key::Text(text(id))])
}

pub(crate) fn mark(side: EndpointId, stamp: u64) -> Key {
    Key::list(["o".into(), float(side.number()).into(), float(stamp).into()])
}

pub(crate) fn marks_of(side: EndpointId) -> Range {
    Range::prefix(vec!["o".into(), float(side.number()).into()])
}

/// What a name says of its message.
pub(crate) fn read_name(record: &Value) -> Read<Location> {
    let mut fields = Fields::open(record)?;
    let place = Place { at: fields.float()?, stamp: fields.number()? };
    let side = fields.optional_number()?.map(EndpointId::from_number);
    let is_in_store = fields.flag()?;
    let (queue, seen) = (fields.optional_text()?, fields.optional_text()?);
    Ok(Location { place, side, is_in_store, seen: queue.zip(seen) })
}

pub(crate) fn name_record(delayed: &Delayed, is_in_store: bool) -> Value {
    Location::of(delayed, is_in_store).record()
}

impl Location {
    /// Of a message.
    pub(crate) fn of(delayed: &Delayed, is_in_store: bool) -> Self {
        let queue = match &delayed.to {
            To::Lane { queue, .. } => Some(Rc::clone(queue)),
            To::Conversation(_) => None,
        };
        let seen = queue.zip(delayed.seen.clone());
        Self { place: delayed.place, side: delayed.side(), is_in_store, seen }
    }

    pub(crate) fn record(&self) -> Value {
        Value::list(vec![
            Value::from(1u32),
            Value::from(self.place.at),
            record::value(self.place.stamp),
            self.side.map_or_else(Value::null, |side| record::value(side.number())),
            Value::from(self.is_in_store),
            record::optional(self.seen.as_ref().map(|(queue, _)| &**queue)),
            record::optional(self.seen.as_ref().map(|(_, id)| &**id)),
        ])
    }
}

/// All names that can be read.
pub(crate) fn names(work: &mut UnitOfWork<'_>) -> Outcome<Vec<(Uuid, Location)>> {
    let range = Range::prefix(vec!["h".into()]);
    let keys = work.get_keys(StoreName::Members, range.clone(), None).map(<[Value]>::to_vec);
    let records = work.get_range(StoreName::Members, range, None).map(<[Value]>::to_vec);
    let (keys, records) = (keys?, records?);
    let id = |key: &Value| key.item(1).text().and_then(|id| Uuid::try_parse(&id).ok());
    Ok(keys.iter().zip(&records).filter_map(|(key, record)| Some((id(key)?, read_name(record).ok()?))).collect())
}

/// All marks: of which endpoint, under which stamp, and the message if that can be read.
pub(crate) fn marks(work: &mut UnitOfWork<'_>) -> Outcome<Vec<(EndpointId, u64, Option<Uuid>)>> {
    let range = Range::prefix(vec!["o".into()]);
    let keys = work.get_keys(StoreName::Members, range.clone(), None).map(<[Value]>::to_vec);
    let records = work.get_range(StoreName::Members, range, None).map(<[Value]>::to_vec);
    let (keys, records) = (keys?, records?);
    let of = |key: &Value| {
        let mut parts = Fields::part(key).ok()?;
        parts.any();
        Some((EndpointId::from_number(parts.number().ok()?), parts.number().ok()?))
    };
    let marked = keys.iter().zip(&records).filter_map(|(key, record)| of(key).map(|of| (of, read_mark(record).ok())));
    Ok(marked.map(|((side, stamp), id)| (side, stamp, id)).collect())
}

/// Where a message is that came through the hop. `None`: it is not under way any more, or came from elsewhere.
pub(crate) fn find_name(work: &mut UnitOfWork<'_>, id: Uuid) -> Outcome<Option<Location>> {
    let record = work.get(StoreName::Members, name(id))?;
    let location = record.map(|record| read_name(&record)).transpose();
    Ok(location.map_err(|problem| problem.at(StoreName::Members, &name(id)))?)
}

/// The message with an id, if it lies in the hop, without a large body.
pub(crate) fn find_by_id(work: &mut UnitOfWork<'_>, id: Uuid) -> Outcome<Option<Delayed>> {
    match find_name(work, id)? {
        Some(found) if !found.is_in_store => find(work, found.place.stamp),
        _ => Ok(None),
    }
}

/// Whether a message is in the store by now.
pub(crate) fn is_in_store(work: &mut UnitOfWork<'_>, id: &str) -> Outcome<bool> {
    let Ok(id) = Uuid::try_parse(id) else { return Ok(false) };
    Ok(find_name(work, id)?.is_some_and(|name| name.is_in_store))
}

/// The message of a stamp, without a large body.
pub(crate) fn find(work: &mut UnitOfWork<'_>, stamp: u64) -> Outcome<Option<Delayed>> {
    let record = work.get(StoreName::Delayed, key(stamp))?;
    let delayed = record.map(|record| read(stamp, &record)).transpose();
    Ok(delayed.map_err(|problem| problem.at(StoreName::Delayed, &key(stamp)))?)
}

/// Reads a row of the hop.
pub(crate) fn read(stamp: u64, row: &Value) -> Read<Delayed> {
    let mut fields = Fields::open(row)?;
    let (at, message) = (fields.float()?, fields.any());
    let (replaces, not_before, failures) = (fields.flag()?, fields.float()?, fields.number()?);
    let handoff = Handoff { replaces, not_before, failures, claimed: fields.any().number().unwrap_or_default() };
    let delayed = Delayed::read(Place { at, stamp }, &message)?;
    Ok(Delayed { handoff: Some(handoff), ..delayed })
}

/// The stamp in a key of a row.
pub(crate) fn stamp_of(key: &Value) -> Read<u64> {
    let mut parts = Fields::part(key)?;
    parts.any();
    parts.number()
}

pub(crate) fn row(delayed: &Delayed, handoff: Handoff) -> Value {
    Value::list(vec![
        Value::from(1u32),
        Value::from(delayed.place.at),
        delayed.record(),
        Value::from(handoff.replaces),
        Value::from(handoff.not_before),
        record::value(handoff.failures),
        Value::from(handoff.claimed),
    ])
}

/// Stores a message in the hop, but for a large body.
pub(crate) fn put(work: &mut UnitOfWork<'_>, delayed: &Delayed, handoff: Handoff) {
    let Place { stamp, .. } = delayed.place;
    if let Some(side) = delayed.side() {
        work.write(Change::Put(StoreName::Members, mark(side, stamp), mark_record(delayed.id)));
    }
    work.write(Change::Put(StoreName::Members, name(delayed.id), name_record(delayed, false)));
    work.write(Change::Put(StoreName::Delayed, key(stamp), row(delayed, handoff)));
    work.changes.notification.delayed = true;
    work.changes.notification.hop = true;
}

/// Takes a message out of the hop. `all`: it is not to be delivered, even if the store has it by now.
pub(crate) fn withdraw(work: &mut UnitOfWork<'_>, delayed: &Delayed, all: bool) {
    let Place { stamp, .. } = delayed.place;
    work.write(Change::Delete(StoreName::Delayed, key(stamp)));
    if let Some(side) = delayed.side() {
        work.write(Change::Delete(StoreName::Members, mark(side, stamp)));
    }
    if all {
        work.write(Change::Delete(StoreName::Members, name(delayed.id)));
        if delayed.is_large() {
            work.write(Change::Delete(StoreName::Bodies, delayed.body_key()));
        }
        remember(work, delayed.id, Removal::Cancelled, delayed.place.at);
    }
}

/// Forgets what leads to a message that was dispatched, or is not to be.
pub(crate) fn forget(work: &mut UnitOfWork<'_>, id: Uuid, side: Option<EndpointId>, stamp: u64) {
    work.write(Change::Delete(StoreName::Members, name(id)));
    side.into_iter().for_each(|side| work.write(Change::Delete(StoreName::Members, mark(side, stamp))));
}

/// What a side has under way by a store of the application's own goes with it: the store may have it until it is asked to remove it. Gives how many
/// these are, and how many of them were still in the hop.
pub(crate) fn forget_all(work: &mut UnitOfWork<'_>, id: EndpointId) -> Outcome<(u64, u64)> {
    if work.is_dry_run() {
        return Ok((0, 0));
    }
    let mut ids = work.read_range(StoreName::Members, marks_of(id), None, read_mark)?;
    // Those that this unit of work has withdrawn, or moved, are not where the store has them.
    ids.retain(|id| !work.changes.delayed.contains_key(id));
    if ids.is_empty() {
        return Ok((0, 0));
    }
    for id in &ids {
        work.reads.want(StoreName::Members, name(*id));
    }
    let mut in_handoff = 0;
    for message in &ids {
        let Some(found) = find_name(work, *message)? else { continue };
        if !found.is_in_store {
            in_handoff += 1;
            work.write(Change::Delete(StoreName::Delayed, key(found.place.stamp)));
            work.write(Change::Delete(StoreName::Bodies, found.place.body()));
        }
        work.write(Change::Delete(StoreName::Members, name(*message)));
        remember(work, *message, Removal::Cancelled, found.place.at);
    }
    work.write(Change::DeleteRange(StoreName::Members, marks_of(id)));
    work.changes.notification.delayed = true;
    Ok((count(ids.len()), in_handoff))
}

pub(crate) fn mark_record(id: Uuid) -> Value {
    Value::list(vec![Value::from(1u32), Value::from(&*text(id))])
}

fn read_mark(record: &Value) -> Read<Uuid> {
    let mut fields = Fields::open(record)?;
    Uuid::try_parse(&fields.text()?).map_err(|_| Unreadable::Field("the id of a message is missing"))
}

/// The rows behind a stamp.
pub(crate) fn behind(stamp: u64) -> Range {
    Range { lower: Bound::Excluding(key(stamp)), ..rows() }
}

/// A message of the hop whose large body was read.
pub(crate) fn whole(delayed: Delayed, body: Option<Value>) -> Delayed {
    let mut delayed = delayed;
    body.into_iter().for_each(|body| delayed.body.value = body.into());
    delayed
}

/// The message as it is for the store.
pub(crate) fn shown(delayed: &Rc<Delayed>) -> crate::model::DelayedMessage {
    Delayed::clone(delayed).into()
}
