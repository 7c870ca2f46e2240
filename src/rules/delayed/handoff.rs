//! The handoff: holds a delayed message from the commit that sends it until the forwarder has put it in the custom
//! store. That store is outside our storage transactions, so every step must tolerate the loss of the next one.
//!
//! | record | object store | key | value |
//! |---|---|---|---|
//! | row | delayed | ["hop", stamp] | time, message, replace flag, retry time, failures, claim expiry |
//! | name | members | ["h", message id] | time, stamp, sending endpoint, whether the custom store has it, dedupe key, queue, key, series |
//! | mark | members | ["o", side, stamp] | message id; only for messages on a conversation |
//!
//! The forwarder's commit deletes the row. The name and mark stay until dispatch, so cancel and END need not ask the
//! custom store. A message on a conversation without a name was already dispatched or cancelled. One for a queue
//! without a name may have been stored by another sender.

use std::rc::Rc;

use uuid::Uuid;

use super::tombstones::{Removal, remember, remember_dropped};
use crate::base::ids::text;
use crate::base::{CollectVec, EndpointId, Value};
use crate::model::archive::{DropCause, Origin};
use crate::model::delayed::Place;
use crate::model::message::count;
use crate::model::record::{self, float};
use crate::model::series::Series;
use crate::model::{Delayed, Fields, Handoff, Read};
use crate::store::{Bound, Change, Key, Range, StoreName};
use crate::work::{VerbResult, Work, for_all};

/// The value of a name record: where a message that entered the handoff is now.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Location {
    pub(crate) place: Place,
    /// The sending endpoint, for a message on a conversation.
    pub(crate) side: Option<EndpointId>,
    pub(crate) is_in_store: bool,
    /// The queue and the dedupe key that `enqueue` was given.
    pub(crate) seen: Option<(Rc<str>, Rc<str>)>,
    /// The queue and the key that `enqueue` was given. Format 1 did not store them.
    pub(crate) lane: Option<(Rc<str>, Option<Rc<str>>)>,
    pub(crate) series: Option<Series>,
}

pub(crate) fn rows() -> Range {
    Range::prefix(vec!["hop".into()])
}

pub(crate) fn key(stamp: u64) -> Key {
    Key::list(["hop".into(), float(stamp).into()])
}

pub(crate) fn name(id: Uuid) -> Key {
    Key::list(["h".into(), Key::Text(text(id))])
}

pub(crate) fn all_names() -> Range {
    Range::prefix(vec!["h".into()])
}

pub(crate) fn mark(side: EndpointId, stamp: u64) -> Key {
    Key::list(["o".into(), float(side.number()).into(), float(stamp).into()])
}

pub(crate) fn marks_of(side: EndpointId) -> Range {
    Range::prefix(vec!["o".into(), float(side.number()).into()])
}

pub(crate) fn read_name(record: &Value) -> Read<Location> {
    let mut fields = Fields::open(record)?;
    let place = Place { at: fields.float()?, stamp: fields.number()? };
    let side = fields.optional_number()?.map(EndpointId::from_number);
    let is_in_store = fields.flag()?;
    let (queue, seen) = (fields.optional_text()?, fields.optional_text()?);
    let (own, key) = (fields.optional_text()?, fields.optional_text()?);
    let series = Series::read(&fields.any());
    Ok(Location { place, side, is_in_store, seen: queue.zip(seen), lane: own.map(|queue| (queue, key)), series })
}

pub(crate) fn name_record(delayed: &Delayed, is_in_store: bool) -> Value {
    Location::of(delayed, is_in_store).record()
}

impl Location {
    pub(crate) fn of(delayed: &Delayed, is_in_store: bool) -> Self {
        let lane = delayed.to.queue_and_key().map(|(queue, key)| (Rc::clone(queue), key.cloned()));
        let seen = lane.as_ref().map(|(queue, _)| Rc::clone(queue)).zip(delayed.seen.clone());
        Self {
            place: delayed.place,
            side: delayed.side(),
            is_in_store,
            seen,
            lane,
            series: Series::of(delayed.headers.as_ref()),
        }
    }

    /// Whether the message was enqueued for this queue, or for one that the record does not name.
    pub(crate) fn may_be_for(&self, queue: &str) -> bool {
        self.side.is_none() && self.lane.as_ref().is_none_or(|(own, _)| **own == *queue)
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
            record::optional(self.lane.as_ref().map(|(queue, _)| &**queue)),
            record::optional(self.lane.as_ref().and_then(|(_, key)| key.as_deref())),
            record::optional(self.series.map(Series::text).as_deref()),
        ])
    }
}

/// All names that can be read.
pub(crate) fn names(work: &mut Work<'_>) -> VerbResult<Vec<(Uuid, Location)>> {
    let range = all_names();
    let keys = work.get_keys(StoreName::Members, range.clone(), None).map(<[Value]>::to_vec);
    let records = work.get_range(StoreName::Members, range, None).map(<[Value]>::to_vec);
    let (keys, records) = (keys?, records?);
    let id = |key: &Value| key.item(1).text().and_then(|id| Uuid::try_parse(&id).ok());
    Ok(keys.iter().zip(&records).filter_map(|(key, record)| Some((id(key)?, read_name(record).ok()?))).collect_vec())
}

/// All marks: endpoint, stamp, and the message id if it is readable.
pub(crate) fn marks(work: &mut Work<'_>) -> VerbResult<Vec<(EndpointId, u64, Option<Uuid>)>> {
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
    Ok(marked.map(|((side, stamp), id)| (side, stamp, id)).collect_vec())
}

/// Reads a message's name. `None`: it is no longer pending, or another sender stored it.
pub(crate) fn find_name(work: &mut Work<'_>, id: Uuid) -> VerbResult<Option<Location>> {
    let record = work.get(StoreName::Members, name(id))?;
    let location = record.map(|record| read_name(&record)).transpose();
    Ok(location.map_err(|problem| problem.at(StoreName::Members, &name(id)))?)
}

/// The message with this id, without its large body, if it is still in the handoff.
pub(crate) fn find_by_id(work: &mut Work<'_>, id: Uuid) -> VerbResult<Option<Delayed>> {
    match find_name(work, id)? {
        Some(found) if !found.is_in_store => find(work, found.place.stamp),
        _ => Ok(None),
    }
}

/// Whether the custom store is known to have the message.
pub(crate) fn is_in_store(work: &mut Work<'_>, id: &str) -> VerbResult<bool> {
    let Ok(id) = Uuid::try_parse(id) else { return Ok(false) };
    Ok(find_name(work, id)?.is_some_and(|name| name.is_in_store))
}

/// The message in the row with this stamp, without its large body.
pub(crate) fn find(work: &mut Work<'_>, stamp: u64) -> VerbResult<Option<Delayed>> {
    let record = work.get(StoreName::Delayed, key(stamp))?;
    let delayed = record.map(|record| read(stamp, &record)).transpose();
    Ok(delayed.map_err(|problem| problem.at(StoreName::Delayed, &key(stamp)))?)
}

pub(crate) fn read(stamp: u64, row: &Value) -> Read<Delayed> {
    let mut fields = Fields::open(row)?;
    let (at, message) = (fields.float()?, fields.any());
    let (replaces, not_before, failures) = (fields.flag()?, fields.float()?, fields.number()?);
    let handoff = Handoff { replaces, not_before, failures, claimed: fields.any().number().unwrap_or_default() };
    let delayed = Delayed::read(Place { at, stamp }, &message)?;
    Ok(Delayed { handoff: Some(handoff), ..delayed })
}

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

/// Writes a message's row, name and mark. The caller writes a large body.
pub(crate) fn put(work: &mut Work<'_>, delayed: &Delayed, handoff: Handoff) {
    let Place { stamp, .. } = delayed.place;
    if let Some(side) = delayed.side() {
        work.write(Change::Put(StoreName::Members, mark(side, stamp), mark_record(delayed.id)));
    }
    work.write(Change::Put(StoreName::Members, name(delayed.id), name_record(delayed, false)));
    work.write(Change::Put(StoreName::Delayed, key(stamp), row(delayed, handoff)));
    work.changes.notification.delayed = true;
    work.changes.notification.hop = true;
}

/// Deletes a message's row and mark. With `all`, also cancels it, even if the custom store already has it.
pub(crate) fn withdraw(work: &mut Work<'_>, delayed: &Delayed, all: bool) {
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

/// Deletes the name and mark of a dispatched or cancelled message.
pub(crate) fn forget(work: &mut Work<'_>, id: Uuid, side: Option<EndpointId>, stamp: u64) {
    work.write(Change::Delete(StoreName::Members, name(id)));
    if let Some(side) = side {
        work.write(Change::Delete(StoreName::Members, mark(side, stamp)));
    }
}

/// What [`forget_all`] has removed.
#[derive(Default)]
pub(crate) struct Forgotten {
    pub(crate) all: u64,
    pub(crate) in_handoff: u64,
    /// The messages that were in the handoff, if they are dropped. Their large bodies are not read.
    pub(crate) dropped: Vec<Delayed>,
}

/// Removes an ending endpoint's messages from the handoff and the custom store. With a `fate`, they are dropped: only the
/// store has the content of those that it has taken, so they are archived when it gives them back as due.
pub(crate) fn forget_all(
    work: &mut Work<'_>,
    id: EndpointId,
    fate: Option<(&Origin, DropCause)>,
) -> VerbResult<Forgotten> {
    let mut forgotten = Forgotten::default();
    if work.is_dry_run() {
        return Ok(forgotten);
    }
    let mut ids = work.read_range(StoreName::Members, marks_of(id), None, read_mark)?;
    // The stored marks are outdated for messages that this unit of work has withdrawn or moved.
    ids.retain(|id| !work.changes.delayed.contains_key(id));
    if ids.is_empty() {
        return Ok(forgotten);
    }
    for_all(ids.iter(), &mut |message| {
        // Damage may have left a mark without its name. The mark is deleted below.
        let Some(found) = find_name(work, *message)? else { return Ok(()) };
        if !found.is_in_store {
            if fate.is_some() {
                forgotten.dropped.extend(find(work, found.place.stamp)?);
            }
            forgotten.in_handoff += 1;
            work.write(Change::Delete(StoreName::Delayed, key(found.place.stamp)));
            work.write(Change::Delete(StoreName::Bodies, found.place.body()));
        }
        work.write(Change::Delete(StoreName::Members, name(*message)));
        match fate.filter(|_| found.is_in_store) {
            Some(fate) => remember_dropped(work, *message, found.place.at, fate),
            None => remember(work, *message, Removal::Cancelled, found.place.at),
        }
        Ok(())
    })?;
    work.write(Change::DeleteRange(StoreName::Members, marks_of(id)));
    work.changes.notification.delayed = true;
    Ok(Forgotten { all: count(ids.len()), ..forgotten })
}

pub(crate) fn mark_record(id: Uuid) -> Value {
    Value::list(vec![Value::from(1u32), Value::from(&*text(id))])
}

fn read_mark(record: &Value) -> Read<Uuid> {
    Fields::open(record)?.id()
}

/// The range of rows after a stamp.
pub(crate) fn behind(stamp: u64) -> Range {
    Range { lower: Bound::Excluding(key(stamp)), ..rows() }
}

/// Attaches a large body that was read separately. A missing one is undefined, with nothing to decode.
pub(crate) fn whole(delayed: Delayed, body: Option<Value>) -> Delayed {
    let mut delayed = delayed;
    match body {
        Some(body) => delayed.body.value = body.into(),
        None if delayed.is_large() => delayed.body.packing = 0,
        None => {}
    }
    delayed
}

/// The message in the form that the custom store gets.
pub(crate) fn shown(delayed: &Rc<Delayed>) -> crate::model::DelayedMessage {
    Delayed::clone(delayed).into()
}
