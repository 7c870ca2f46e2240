//! Repairs a conversation whose record is unreadable. Its runs are quarantined in batches. The last storage transaction
//! deletes all that refers to it, recounts the queues and quarantines the record. An endpoint whose handle can be
//! recovered stays, in state ER. A lane is recreated by its next message.

use std::rc::Rc;

use super::{RepairOutcome, lost_in, raw_row, rows};
use crate::base::{CollectVec, Decoded, EndpointId, Role, Value};
use crate::model::delayed::marks_of;
use crate::model::delayed::run::count_marked;
use crate::model::message::count;
use crate::model::{Conversation, Due, DueKind, State, failure_lookup, ready_index};
use crate::rules::delayed::handoff;
use crate::rules::membership::{all_members, read_member};
use crate::rules::remote::failing::fail_salvaged;
use crate::rules::remote::name::read_side;
use crate::rules::reuse::named;
use crate::rules::{arrival, by_key, error_queue};
use crate::store::{Change, Key, Range, StoreName};
use crate::work::{VerbResult, Work};

/// The code of the Error that the endpoints get.
const REMOVED: i32 = -9686;
/// Runs quarantined per storage transaction.
const RUNS: u32 = 32;

pub(crate) fn repair(work: &mut Work<'_>, key: &Key) -> VerbResult<RepairOutcome> {
    let Some(number) = crate::rules::repair::number(key) else { return Ok(RepairOutcome::No) };
    let Some(record) = work.get(StoreName::Conversations, key.clone())? else { return Ok(RepairOutcome::Yes) };
    let problem = match Conversation::from_record(number, &record) {
        Ok(_) => return Ok(RepairOutcome::Yes),
        Err(error) => crate::rules::repair::text_of(error, StoreName::Conversations)?,
    };
    let sides = [Role::Initiator, Role::Target].map(|role| EndpointId { conversation: number, role });
    for side in sides {
        if rows::quarantine_some(work, side, RUNS, &problem)? {
            return Ok(RepairOutcome::Partly);
        }
    }
    let others = expunge(work, number)?;
    // Its share of the counters is unknown, so recount without it.
    let mut counted = work.recount()?;
    for queue in Rc::clone(&work.catalog).queues.values() {
        work.queue(queue.number)?;
        let services: Vec<u32> = work.catalog.services_on(queue.number).map(|service| service.number).collect_vec();
        work.change_queue(queue.number, |record| {
            record.index_version += 1;
            for service in services {
                let mut counters = counted.remove(&service).unwrap_or_default();
                record.count(service, |known| {
                    counters.epoch = counters.epoch.max(known.epoch + 1);
                    *known = counters;
                });
            }
        });
    }
    let left = Conversation::salvage(number, &record);
    let handle = left.as_ref().map_or_else(|| "".into(), |left| left.handle(Role::Initiator));
    let row = raw_row(work, StoreName::Conversations, key, record, others);
    let failed = lost_in(work, None, handle, 0, &problem);
    error_queue::put(work, failed, row)?;
    work.write(Change::Delete(StoreName::Conversations, key.clone()));
    if let Some(left) = left {
        store_salvaged(work, left)?;
    }
    work.changes.notification.conversations = true;
    Ok(RepairOutcome::Yes)
}

/// Stores the salvaged endpoints in state ER, each with an Error to receive.
fn store_salvaged(work: &mut Work<'_>, mut conversation: Box<Conversation>) -> VerbResult<()> {
    let mut delayed = Vec::new();
    for role in [Role::Initiator, Role::Target] {
        let id = conversation.id_of(role);
        let built_in = count_marked(work.get_keys(StoreName::Members, marks_of(id), None)?);
        let custom = work.get_keys(StoreName::Members, handoff::marks_of(id), None)?.len();
        delayed.push(built_in + count(custom));
    }
    for role in [Role::Initiator, Role::Target] {
        let name = Rc::clone(conversation.service(role));
        let service = work.catalog.service(&name).ok().map(|service| service.number);
        match (conversation.side_mut(role), service) {
            (Some(side), Some(service)) => {
                side.service = service;
                // Its delayed messages are still known from their marks.
                side.delayed = delayed.get(usize::from(role == Role::Target)).copied().unwrap_or(0);
            }
            (side, _) => {
                *side = None;
                continue;
            }
        }
        let service = service.unwrap_or_default();
        work.move_state(&conversation, role, service, None, Some(State::Error))?;
        let is_from_outside = conversation.is_from_outside(role);
        work.count(service, |counters| counters.from_outside += u64::from(is_from_outside))?;
        let text = "The record of the conversation could not be read. It lies in the error queue, with what was left of its messages.";
        let fail = if conversation.is_with_far_broker() { fail_salvaged } else { arrival::fail_anew };
        fail(work, &mut conversation, role, REMOVED, text)?;
    }
    work.save(conversation);
    Ok(())
}

/// Deletes the other records that refer to the conversation. Returns them, except ready-index entries, which are derived.
fn expunge(work: &mut Work<'_>, number: u64) -> VerbResult<Vec<Value>> {
    let is_of = |side: EndpointId| side.conversation == number;
    let members = work.get_keys(StoreName::Members, all_members(), None)?;
    let members: Vec<_> = members.iter().filter_map(Key::from_value).filter_map(|key| read_member(&key)).collect_vec();
    let (own, others): (Vec<_>, Vec<_>) = members.into_iter().partition(|(_, side)| is_of(*side));
    let is_in = |members: &[(Rc<str>, EndpointId)], group: &Rc<str>| members.iter().any(|(other, _)| other == group);
    // A group's state is deleted with its last member.
    let was_last = |group: &Rc<str>| {
        let is_own = || Decoded::parse(group).is_some_and(|own| own.is_group && is_of(own.side));
        (is_in(&own, group) || is_own()) && !is_in(&others, group)
    };
    let mut gone = Vec::new();
    // Records of delayed messages stay: those messages are sent or dead-lettered when they are due.
    let names = ["g", "l", "r", "s", "c", "f", "e", "m", "p"]
        .map(|kind| (StoreName::Members, Range::prefix(vec![kind.into()])));
    let others = [StoreName::Turns, StoreName::Due].map(|store| (store, Range::all()));
    for (store, range) in names.into_iter().chain(others) {
        let records = work.get_range(store, range.clone(), None)?.to_vec();
        let keys = work.get_keys(store, range, None)?.to_vec();
        for (key, record) in keys.iter().zip(records) {
            let Some(key) = Key::from_value(key) else { continue };
            let is_its = match store {
                StoreName::Turns => ready_index::side_of(&key).is_some_and(is_of),
                StoreName::Due => Due::read(&key.to_value()).and_then(|due| due.conversation()) == Some(number),
                _ => is_member(&key, &record, number, &was_last),
            };
            if is_its {
                work.write(Change::Delete(store, key.clone()));
                let due =
                    Due::read(&key.to_value()).filter(|due| store == StoreName::Due && due.kind == DueKind::Timer);
                if let Some(row) = due.map(|due| due.body_key()) {
                    gone.extend(
                        work.get(StoreName::Bodies, row.clone())?.map(|body| Value::list(vec![row.to_value(), body])),
                    );
                    work.write(Change::Delete(StoreName::Bodies, row));
                }
                if store != StoreName::Turns {
                    gone.push(Value::list(vec![key.to_value(), record]));
                }
            }
        }
    }
    Ok(gone)
}

/// Whether a record in `members` belongs to the conversation: a membership, a name, or the state of a group it leaves empty.
fn is_member(key: &Key, record: &Value, number: u64, was_last: &dyn Fn(&Rc<str>) -> bool) -> bool {
    let Key::List(parts) = key else { return false };
    match parts.as_slice() {
        [Key::Text(kind), ..] if &**kind == "g" => {
            read_member(key).is_some_and(|(_, side)| side.conversation == number)
        }
        [Key::Text(kind), Key::Text(group)] if &**kind == "s" => was_last(group),
        [Key::Text(kind), ..] if &**kind == "c" => read_side(record).is_ok_and(|side| side.conversation == number),
        [Key::Text(kind), ..] if &**kind == "f" => by_key::failed_lane(&key.to_value()) == Some(number),
        [Key::Text(kind), ..] if matches!(&**kind, "e" | "m") => {
            failure_lookup::conversation(&key.to_value()) == Some(number)
        }
        _ => named(record).is_ok_and(|named| named == number),
    }
}
