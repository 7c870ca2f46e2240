//! Repairs the records kept for a custom store: handoff rows, names, marks and tombstones.

use uuid::Uuid;

use super::quarantine_record;
use crate::base::{CollectVec, Decoded, EndpointId, Value};
use crate::model::Delayed;
use crate::model::delayed::Place;
use crate::model::delayed::run::read_ids;
use crate::rules::delayed::handoff::{self, Location};
use crate::rules::delayed::tombstones::{self, Removal};
use crate::store::{Change, Key, StoreName};
use crate::work::{VerbResult, Work};

/// Quarantines a handoff row and cancels its message, even if the custom store has it. Rewrites a tombstone as cancelled.
pub(crate) fn repair(work: &mut Work<'_>, key: &Key) -> VerbResult<bool> {
    let value = key.to_value();
    let Some(record) = work.get(StoreName::Delayed, key.clone())? else { return Ok(true) };
    match (value.item(0).text().as_deref(), handoff::stamp_of(&value)) {
        (Some("hop"), Ok(stamp)) => repair_row(work, key, stamp, &record),
        (Some("gone"), _) => {
            if let (Err(_), Some(id)) = (tombstones::read(&record), tombstones::id_of(&value)) {
                let id = Uuid::try_parse(&id).unwrap_or_default();
                tombstones::remember(work, id, Removal::Cancelled, work.now);
            }
            Ok(true)
        }
        _ => Ok(false),
    }
}

fn repair_row(work: &mut Work<'_>, key: &Key, stamp: u64, record: &Value) -> VerbResult<bool> {
    let Err(problem) = handoff::read(stamp, record) else { return Ok(true) };
    // Use the fields that can still be read.
    let message = record.item(2);
    let side = message.item(1).text().and_then(|handle| Decoded::parse(&handle)).map(|decoded| decoded.side);
    let id = read_ids(&message.item(4)).first().copied();
    let body_key = Place { at: 0.0, stamp }.body();
    let bodies = work.get(StoreName::Bodies, body_key.clone())?;
    if let Some(side) = side
        && let Some(mut conversation) = work.conversation(side.conversation)?
    {
        if let Some(side) = conversation.side_mut(side.role) {
            side.delayed = side.delayed.saturating_sub(1);
        }
        work.save(conversation);
    }
    work.uncount_delayed(1)?;
    work.write(Change::Delete(StoreName::Delayed, key.clone()));
    work.write(Change::Delete(StoreName::Bodies, body_key));
    if let Some(id) = id {
        handoff::forget(work, id, side, stamp);
        tombstones::remember(work, id, Removal::Cancelled, work.now);
    }
    quarantine_record(work, (StoreName::Delayed, key), (record.clone(), 1), bodies.into_iter().collect_vec(), problem)?;
    Ok(true)
}

/// Rebuilds a message's name from its handoff row or its mark, by scanning all of them.
pub(crate) fn repair_name(work: &mut Work<'_>, key: &Key, id: &str) -> VerbResult<bool> {
    let id = Uuid::try_parse(id).unwrap_or_default();
    let rows = work.get_keys(StoreName::Delayed, handoff::rows(), None).map(<[Value]>::to_vec);
    let records = work.get_range(StoreName::Delayed, handoff::rows(), None).map(<[Value]>::to_vec);
    let marks = handoff::marks(work);
    let (rows, records, marks) = (rows?, records?, marks?);
    let read =
        |(key, record): (&Value, &Value)| handoff::stamp_of(key).and_then(|stamp| handoff::read(stamp, record)).ok();
    let row: Option<Delayed> = rows.iter().zip(&records).filter_map(read).find(|delayed| delayed.id == id);
    let marked = || marks.into_iter().find(|(_, _, marked)| *marked == Some(id));
    let found = match row {
        Some(delayed) => Some(Location::of(&delayed, false)),
        None => marked().map(|(side, stamp, _)| Location {
            series: None,
            place: Place { at: work.now, stamp },
            side: Some(side),
            is_in_store: true,
            seen: None,
            lane: None,
        }),
    };
    work.write(match found {
        Some(found) => Change::Put(StoreName::Members, key.clone(), found.record()),
        None => Change::Delete(StoreName::Members, key.clone()),
    });
    Ok(true)
}

/// Rebuilds a message's mark from its name, by scanning all names.
pub(crate) fn repair_mark(work: &mut Work<'_>, key: &Key, side: EndpointId, stamp: u64) -> VerbResult<bool> {
    let named =
        handoff::names(work)?.into_iter().find(|(_, found)| found.place.stamp == stamp && found.side == Some(side));
    work.write(match named {
        Some((id, _)) => Change::Put(StoreName::Members, key.clone(), handoff::mark_record(id)),
        None => Change::Delete(StoreName::Members, key.clone()),
    });
    Ok(true)
}
