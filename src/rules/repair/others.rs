//! Repairs timers, names, group state, dedupe keys and queue records, mostly by rebuilding them from other records.

use super::{Lost, delayed, lost_in, problem_of, raw_row};
use crate::base::{Body, CollectVec, EndpointId, Value};
use crate::model::dependency::NODES;
use crate::model::due::timer_record;
use crate::model::outcome::OUTCOMES;
use crate::model::{Conversation, Due, DueKind, FailedAt, Lane, MessageOutcome, Queue, record};
use crate::rules::dedupe::{self, DedupeKey};
use crate::rules::remote::name::{name_of, read_side};
use crate::rules::repair::dependencies::repair_node;
use crate::rules::repair::quarantine_record;
use crate::rules::reuse::{Reuse, named};
use crate::rules::{error_queue, membership};
use crate::store::{Change, Key, Range, StoreName};
use crate::work::{Interrupt, VerbResult, Work, pass_over};

/// Quarantines a timer's due row, and rebuilds it so that the timer still fires, without its body.
pub(crate) fn repair_timer(work: &mut Work<'_>, key: &Key) -> VerbResult<bool> {
    let due = Due::read(&key.to_value()).filter(|due| due.kind == DueKind::Timer);
    let (Some(due), Some(record)) = (due, work.get(StoreName::Due, key.clone())?) else { return Ok(false) };
    let problem = match work.timer_body(&due)? {
        Ok(_) => return Ok(true),
        Err(problem) => problem_of(problem, (StoreName::Due, key))?,
    };
    let id = EndpointId::from_number(due.number);
    let conversation = work.conversation(id.conversation)?;
    let side = conversation.as_ref().and_then(|conversation| conversation.side(id.role));
    let timer = side.and_then(|side| side.timers.iter().find(|timer| Due::timer(id, timer) == due));
    let bodies = work.get(StoreName::Bodies, due.body_key())?.into_iter().collect_vec();
    work.drop_timer(&due, true);
    let (Some(conversation), Some(timer)) = (&conversation, timer) else {
        // No endpoint has this timer, so the row would do nothing.
        return Ok(true);
    };
    let body = match &*timer.name {
        "" => Body::none(),
        name => Body::small(Value::object(vec![("name", Value::from(name))])),
    };
    work.write(Change::Put(StoreName::Due, key.clone(), timer_record(id, &timer.name, &body, None)));
    let row = raw_row(work, StoreName::Due, key, record, bodies);
    Lost::nothing(conversation, id.role).quarantine(work, row, &problem)?;
    Ok(true)
}

/// Repairs a record of the store `members`, by its kind.
pub(crate) fn repair_member(work: &mut Work<'_>, key: &Key) -> VerbResult<bool> {
    let Key::List(parts) = key else { return Ok(false) };
    let Some(record) = work.get(StoreName::Members, key.clone())? else { return Ok(true) };
    match parts.as_slice() {
        [Key::Text(kind), Key::Text(group)] if &**kind == "s" => repair_state(work, key, record, group),
        [Key::Text(kind), Key::Text(id)] if &**kind == "h" => delayed::repair_name(work, key, id),
        [Key::Text(kind), side, stamp] if &**kind == "o" => {
            match (crate::rules::repair::number(side), crate::rules::repair::number(stamp)) {
                (Some(side), Some(stamp)) => delayed::repair_mark(work, key, EndpointId::from_number(side), stamp),
                _ => Ok(false),
            }
        }
        [Key::Text(kind), ..] if &**kind == NODES => repair_node(work, key, &record),
        [Key::Text(kind), ..] if &**kind == OUTCOMES => repair_outcome(work, key, record),
        [Key::Text(kind), ..] if &**kind == "c" => repair_remote_name(work, key, &record),
        [Key::Text(kind), service, ..] if matches!(&**kind, "l" | "r") => {
            let service = match service {
                Key::Text(name) => work.catalog.service(name).ok().map(|service| service.number),
                number => crate::rules::repair::number(number).and_then(|number| u32::try_from(number).ok()),
            };
            let Some(service) = service else { return Ok(false) };
            repair_name(work, key, &record, service)
        }
        _ => Ok(false),
    }
}

/// Quarantines an outcome, so that the others can be listed. Its entries expire as usual.
fn repair_outcome(work: &mut Work<'_>, key: &Key, record: Value) -> VerbResult<bool> {
    if let Err(problem) = MessageOutcome::read(&record) {
        quarantine_record(work, (StoreName::Members, key), (record, 0), Vec::new(), problem)?;
        work.set_member(key.clone(), None);
    }
    Ok(true)
}

/// Rebuilds the name of a lane or reusable dialog, by scanning the service's conversations.
fn repair_name(work: &mut Work<'_>, key: &Key, record: &Value, service: u32) -> VerbResult<bool> {
    if let Err(problem) = named(record) {
        problem_of(problem, (StoreName::Members, key))?;
        let sides = work.sides_of(service)?;
        work.need(sides.iter().map(|side| side.conversation), [])?;
        let is_named = |conversation: &Conversation| {
            Lane::of(conversation).is_some_and(|lane| lane.name() == *key)
                || Reuse::of(conversation).is_some_and(|reuse| reuse.key() == *key)
        };
        let mut owner = None;
        for side in sides {
            let conversation = work.conversation(side.conversation)?;
            owner = owner.or(conversation.filter(|conversation| is_named(conversation)).map(|_| side.conversation));
        }
        work.write(match owner {
            Some(number) => {
                let record = Value::list(vec![Value::from(1u32), record::value(number)]);
                Change::Put(StoreName::Members, key.clone(), record)
            }
            None => Change::Delete(StoreName::Members, key.clone()),
        });
    }
    Ok(true)
}

/// Rebuilds the name that remote brokers use for an endpoint, by scanning all conversations.
fn repair_remote_name(work: &mut Work<'_>, key: &Key, record: &Value) -> VerbResult<bool> {
    let Err(problem) = read_side(record) else { return Ok(true) };
    problem_of(problem, (StoreName::Members, key))?;
    let catalog = std::rc::Rc::clone(&work.catalog);
    let mut owner = None;
    for service in catalog.services.values() {
        let sides = work.sides_of(service.number)?;
        work.need(sides.iter().map(|side| side.conversation), [])?;
        for side in sides {
            let conversation = pass_over(work.conversation(side.conversation), &mut None)?.flatten();
            let name = conversation.and_then(|conversation| name_of(&conversation, side.role));
            owner = owner.or((name.as_ref() == Some(key)).then_some(side));
        }
    }
    work.write(match owner {
        Some(side) => Change::Put(
            StoreName::Members,
            key.clone(),
            Value::list(vec![Value::from(1u32), record::value(side.number())]),
        ),
        None => Change::Delete(StoreName::Members, key.clone()),
    });
    Ok(true)
}

/// Quarantines a group's state and leaves the state empty.
fn repair_state(work: &mut Work<'_>, key: &Key, record: Value, group: &std::rc::Rc<str>) -> VerbResult<bool> {
    let problem = match membership::read_state(&record) {
        Ok(_) => return Ok(true),
        Err(problem) => problem_of(problem, (StoreName::Members, key))?,
    };
    let Some((conversation, role)) = membership::any_member(work, group)? else { return Ok(false) };
    membership::set_state(work, group, &Body::none(), 0);
    let row = raw_row(work, StoreName::Members, key, record, Vec::new());
    Lost::nothing(&conversation, role).quarantine(work, row, &problem)?;
    Ok(true)
}

/// Quarantines a dedupe record. The key becomes free, because no other record holds its message or expiry time.
pub(crate) fn repair_dedupe_key(work: &mut Work<'_>, key: &Key) -> VerbResult<bool> {
    let Some(dedupe_key) = DedupeKey::of(key) else { return Ok(false) };
    let Some(record) = work.get(StoreName::Seen, key.clone())? else { return Ok(true) };
    let problem = match dedupe::read(&record) {
        Ok(_) => return Ok(true),
        Err(problem) => problem_of(problem, (StoreName::Seen, key))?,
    };
    // A leftover due row would delete the next record with this key.
    let kind = DueKind::Dedupe(std::rc::Rc::clone(&dedupe_key.id));
    let due: Vec<Due> = work
        .get_keys(StoreName::Due, Range::all(), None)?
        .iter()
        .filter_map(Due::read)
        .filter(|due| due.kind == kind && due.number == u64::from(dedupe_key.queue))
        .collect_vec();
    for due in &due {
        work.drop_due(due);
    }
    work.write(Change::Delete(StoreName::Seen, key.clone()));
    let row = raw_row(work, StoreName::Seen, key, record, Vec::new());
    let queue = work.catalog.queue_by_number(dedupe_key.queue).map(|queue| std::rc::Rc::clone(&queue.name));
    let failed = lost_in(work, None, "".into(), 0, &problem);
    let queue = queue.unwrap_or_else(|| std::rc::Rc::clone(&failed.queue));
    error_queue::put(work, FailedAt { queue, ..failed }, row)?;
    Ok(true)
}

/// Recounts a missing or unreadable queue record from its services' conversations. A readable one with the wrong stamp
/// only gets the current stamp.
pub(crate) fn repair_queue(work: &mut Work<'_>, key: &Key) -> VerbResult<bool> {
    let Some(number) = crate::rules::repair::number(key).and_then(|number| u32::try_from(number).ok()) else {
        return Ok(false);
    };
    if !work.is_fresh {
        return Err(Interrupt::StaleCatalog);
    }
    let catalog = std::rc::Rc::clone(&work.catalog);
    if let Some(record) = work.get(StoreName::Queues, key.clone())? {
        match Queue::from_record(number, &record) {
            Ok(queue) if queue.stamp == catalog.stamp => return Ok(true),
            Ok(queue) => {
                let queue = Queue { stamp: catalog.stamp, ..queue };
                work.write(Change::Put(StoreName::Queues, key.clone(), queue.record()));
                return Ok(true);
            }
            Err(error) if error.is_corrupt() => {}
            Err(error) => return Err(error.into()),
        }
    }
    let Some(definition) = catalog.queue_by_number(number) else { return Ok(false) };
    // Only the lost record referred to the retention due row, so search for it.
    let due = work
        .get_keys(StoreName::Due, Range::all(), None)?
        .iter()
        .filter_map(Due::read)
        .find(|due| due.kind == DueKind::Retention && due.number == u64::from(number));
    let mut services = work.recount()?;
    services.retain(|service, _| catalog.queue_of(*service).is_some_and(|queue| queue.number == number));
    // The current time is a version that no context has cached a receive order for.
    let index_version = num_traits::ToPrimitive::to_u64(&work.now).unwrap_or_default();
    let oldest_due = due.map(|due| due.at);
    let queue = Queue {
        index_version,
        services,
        oldest_due,
        has_dependents_on_hold: true,
        dedupe_holders: dedupe::holders::recount(work, &definition.name)?,
        ..Queue::new(number, catalog.stamp)
    };
    work.write(Change::Put(StoreName::Queues, key.clone(), queue.record()));
    work.changes.notification.touch_all(&definition.name);
    Ok(true)
}
