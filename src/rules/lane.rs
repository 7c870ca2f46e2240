//! Lanes: the partitions of a queue, by key and priority, that `enqueue` writes to.
//!
//! A lane is a conversation with only a receiving endpoint, on the queue's own service. A record in the store `members`
//! maps the lane to its conversation, which stores the lane in turn. A lane exists while it has a row of any status, a
//! timer or a group state. The commit that empties it removes it, so a million different keys leave nothing behind.

use std::rc::Rc;

use crate::base::ids::conversation_id;
use crate::base::{Error, Value};
use crate::model::lane::{LaneRecord, ROLE, named, names_of_key, result_subject};
use crate::model::{Conversation, DEFAULT, Due, EndpointRecord, FailedAt, Lane, LaneKey, State, record};
use crate::rules::{membership, poison, recoverability, sweep};
use crate::store::{Change, StoreName};
use crate::work::{VerbResult, Work, for_all};

/// The lane's conversation, if it has one.
pub(crate) fn find(lane: &Lane, work: &mut Work<'_>) -> VerbResult<Option<Box<Conversation>>> {
    // Try lanes created by this unit of work, then the cache. Either may be outdated, so check the conversation.
    for number in work.changes.lanes.get(&lane.name()).copied().into_iter().chain(work.context.lanes.get(lane)) {
        if let Some(found) = at(lane, work, number)? {
            return Ok(Some(found));
        }
    }
    // `replace` has looked for the key's lanes of all priorities. Unless there are several, that has the answer.
    let of_key = |key| work.reads.whole_range(StoreName::Members, names_of_key(lane.service, key));
    let lookup = match lane.key.text().and_then(of_key) {
        Some([]) => None,
        Some([only]) if named(only).is_ok() => Some(only.clone()),
        _ => work.get(StoreName::Members, lane.name())?,
    };
    let Some(record) = lookup else { return Ok(None) };
    at(lane, work, named(&record).map_err(|problem| problem.at(StoreName::Members, &lane.name()))?)
}

/// The conversation with this number, if it is that of the lane.
fn at(lane: &Lane, work: &mut Work<'_>, number: u64) -> VerbResult<Option<Box<Conversation>>> {
    Ok(work.conversation(number)?.filter(|conversation| Lane::of(conversation).as_ref() == Some(lane)))
}

/// Reads the conversations of several lanes together.
pub(crate) fn read_ahead<'a>(work: &mut Work<'_>, lanes: impl Iterator<Item = &'a Lane>) -> VerbResult<()> {
    for_all(lanes, &mut |lane| find(lane, work).map(drop))
}

/// Returns the lane's conversation, creating it if needed.
pub(crate) fn open(lane: &Lane, work: &mut Work<'_>, service: &Rc<str>) -> VerbResult<Box<Conversation>> {
    if let Some(conversation) = find(lane, work)? {
        return Ok(conversation);
    }
    let number = work.conversation_number()?;
    begin(lane, work, number, service, None)
}

/// Creates a lane for a single message.
pub(crate) fn of_one(
    work: &mut Work<'_>,
    (service, name): (u32, &Rc<str>),
    priority: u32,
    failed: Option<FailedAt>,
) -> VerbResult<Box<Conversation>> {
    let number = work.conversation_number()?;
    begin(&Lane { service, priority, key: LaneKey::Own(number) }, work, number, name, failed)
}

fn begin(
    lane: &Lane,
    work: &mut Work<'_>,
    number: u64,
    service: &Rc<str>,
    failed: Option<FailedAt>,
) -> VerbResult<Box<Conversation>> {
    let conversation = Box::new(Conversation {
        number,
        bits: work.context.host.ids.bits(),
        id: conversation_id(&*work.context.host.ids, number),
        contract: DEFAULT.into(),
        created_at: work.now,
        lifetime: None,
        initiator_service: Rc::clone(service),
        target_service: Rc::clone(service),
        to_broker: None,
        far_broker: None,
        local: Some(true),
        initiator: None,
        target: Some(EndpointRecord::new(lane.service, State::Conversing, lane.priority, None)),
        reuse: None,
        lane: Some(LaneRecord { key: lane.key.clone(), base: 0, failed: failed.map(Rc::new) }),
        closes: None,
    });
    work.move_state(&conversation, ROLE, lane.service, None, Some(State::Conversing))?;
    if let Some(failed) = conversation.failed() {
        work.set_member(failed.lookup(number), Some(record::empty()));
        touch_source(work, failed);
        work.count(lane.service, |counters| counters.failed += 1)?;
    }
    work.changes.name_lane(lane, number);
    let record = Value::list(vec![Value::from(1u32), record::value(number)]);
    work.write(Change::Put(StoreName::Members, lane.name(), record));
    Ok(conversation)
}

/// A message in the error queue is still pending in the queue where it failed, whose live views must read again.
fn touch_source(work: &mut Work<'_>, failed: &FailedAt) {
    if work.catalog.queues.contains_key(&failed.queue) {
        work.changes.notification.touch(&failed.queue);
    }
}

/// Whether a lane stays without rows, so that its key's next message finds the group's state.
pub(crate) fn keeps_state(work: &mut Work<'_>, conversation: &Conversation) -> VerbResult<bool> {
    Ok(conversation.may_keep_state() && membership::has_state(work, &conversation.group(ROLE))?)
}

/// Deletes a lane and any rows it still has in storage.
pub(crate) fn remove(work: &mut Work<'_>, mut conversation: Box<Conversation>) -> VerbResult<()> {
    let lane = Lane::of(&conversation).ok_or_else(|| Error::internal("only a lane is removed as one"))?;
    let id = conversation.id_of(ROLE);
    let current = conversation.require_side_mut(ROLE)?;
    let side = current.clone();
    poison::settle(work, current)?;
    recoverability::forget(work, id, current);
    membership::leave(work, &conversation, ROLE)?;
    work.move_state(&conversation, ROLE, side.service, Some(side.state), None)?;
    if let Some(failed) = conversation.failed() {
        work.set_member(failed.lookup(conversation.number), None);
        touch_source(work, failed);
        work.count(side.service, |counters| counters.failed = counters.failed.saturating_sub(1))?;
    }
    if let Some(closes) = conversation.closes {
        work.drop_due(&Due::closes(conversation.number, closes));
    }
    work.changes.drop_rows(&|pending| pending.side == id);
    sweep::remove(work, id, &side);
    work.write(Change::Delete(StoreName::Members, lane.name()));
    conversation.target = None;
    work.save(conversation);
    Ok(())
}

/// Deletes the lane of a saga's run, which has ended, with its retained rows.
pub(crate) fn remove_closed(work: &mut Work<'_>, lane: Box<Conversation>) -> VerbResult<()> {
    let side = lane.require_side(ROLE)?;
    work.count(side.service, |counters| counters.kept = counters.kept.saturating_sub(side.kept))?;
    remove(work, lane)
}

/// Wakes the calls that wait until a saga's run has ended or is stuck.
pub(crate) fn announce_result(work: &mut Work<'_>, lane: &Conversation) -> VerbResult<()> {
    let id = lane
        .lane
        .as_ref()
        .and_then(|lane| lane.key.text())
        .ok_or_else(|| Error::internal("a run is the lane of its id"))?;
    work.changes.notification.subjects.add(&result_subject(id));
    Ok(())
}
