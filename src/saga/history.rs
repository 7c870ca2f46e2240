//! Reads and extends the lane of a run.

use std::any::Any;
use std::rc::Rc;

use crate::model::lane::ROLE;
use crate::model::message::{self, ABOVE_ALL_ROWS};
use crate::model::{Class, Conversation, Due, Number, Run, due};
use crate::rules::consume::Consume;
use crate::rules::run_reader::copy_row;
use crate::rules::{arrival, lane};
use crate::saga::rule::{DAMAGED, KEEP};
use crate::saga::{Event, Plan, RunHistory, RunState, SagaRun};
use crate::store::StoreName;
use crate::work::{VerbResult, Work, for_all};

/// The service that has a saga's lanes.
pub(crate) fn service_of(work: &mut Work<'_>, saga: &str) -> VerbResult<u32> {
    let queue = work.look_up(|catalog| catalog.queue_of_kind(saga, true))?.number;
    work.queue(queue)?;
    Ok(work.look_up(|catalog| catalog.service(saga))?.number)
}

fn records(work: &mut Work<'_>, lane: &Conversation) -> VerbResult<Vec<Rc<Run>>> {
    let range = message::keys_between(lane.id_of(ROLE), Class::Received, 0, ABOVE_ALL_ROWS);
    work.read_range(StoreName::Messages, range, None, |record| Run::read(record).map(Rc::new))
}

/// `None`: damage has taken its start.
pub(crate) fn read(work: &mut Work<'_>, lane: &Conversation) -> VerbResult<Option<SagaRun>> {
    let records = records(work, lane)?;
    assemble(work, lane, &records)
}

/// [`read`] for a reader. The records stay cached, and the flush adds those of the next events, so a run that goes on in
/// this context reads nothing. A step may change its input and results, so it gets copies.
pub(super) fn receive(work: &mut Work<'_>, lane: &Conversation) -> VerbResult<Option<Rc<dyn Any>>> {
    let cached = work.context.runs.whole(lane.id_of(ROLE), lane.require_side(ROLE)?.next_expected);
    let records = if let Some(cached) = cached { cached } else { records(work, lane)? };
    work.context.runs.put(&records);
    let mut run = assemble(work, lane, &records)?;
    for event in run.iter_mut().flat_map(|run| &mut run.history.events) {
        if !event.body.is_large() {
            event.body.value = event.body.value.value().copy()?.into();
        }
    }
    Ok(run.map(|run| -> Rc<dyn Any> { Rc::new(run) }))
}

fn assemble(work: &mut Work<'_>, lane: &Conversation, records: &[Rc<Run>]) -> VerbResult<Option<SagaRun>> {
    let mut rows = Vec::new();
    for run in records {
        for_all(0..run.count, &mut |index| copy_row(run, work, index).map(|row| rows.push(row)))?;
    }
    let side = lane.require_side(ROLE)?;
    let retry = side.retry.as_deref();
    let is_damaged = message::count(rows.len()) < side.next_expected;
    Ok(RunHistory::of(rows).zip(id_of(lane)).map(|(history, id)| SagaRun {
        id: Rc::clone(id),
        handle: lane.handle(ROLE),
        state: match (is_damaged, lane.closes) {
            (false, _) => history.state(retry.is_some_and(|retry| retry.is_on_hold())),
            (true, None) => RunState::Stuck,
            (true, Some(_)) => RunState::Abandoned,
        },
        history,
        failure: if is_damaged { Some(DAMAGED.into()) } else { retry.and_then(|retry| retry.error.clone()) },
        retry_at: retry.and_then(|retry| retry.retry_at()),
        rows: side.next_expected,
        is_overtaken: side.unread > 1,
        may_be_applied: side.may_be_applied(side.first_message()),
    }))
}

fn id_of(lane: &Conversation) -> Option<&Rc<str>> {
    lane.lane.as_ref()?.key.text()
}

/// Adds events as unread rows. Only a start has a `plan`.
pub(crate) fn append(
    work: &mut Work<'_>,
    mut lane: Box<Conversation>,
    events: &[Event],
    plan: Option<&Plan>,
) -> VerbResult<()> {
    let rows = events.iter().map(|event| event.row(plan, work.context.host.ids.uuid(), work.now)).collect();
    arrival::arrive(work, &mut lane, ROLE, rows, false)?;
    work.save(lane);
    Ok(())
}

/// Retains the unread rows of a lane, except the last `left` ones.
pub(crate) fn retain(work: &mut Work<'_>, number: u64, left: u64) -> VerbResult<()> {
    // One at a time, because damage may have left a gap between them.
    loop {
        let lane = work.require_conversation(number)?;
        let side = lane.require_side(ROLE)?;
        if side.unread <= left {
            return Ok(());
        }
        Consume { to: side.cursor + 1, ..Consume::at_cursor(&lane, ROLE, side) }.run(work)?;
    }
}

/// Ends a run whose last event has been added. It is deleted after `keep`.
pub(crate) fn end(work: &mut Work<'_>, number: u64, keep: Option<f64>) -> VerbResult<()> {
    retain(work, number, 0)?;
    let mut lane = work.require_conversation(number)?;
    let closes = (work.now + keep.unwrap_or(KEEP), work.claim(Number::Stamp, 1)?);
    work.put_due(&Due::closes(number, closes), due::lifetime_record(number));
    lane.closes = Some(closes);
    lane::announce_result(work, &lane)?;
    work.save(lane);
    Ok(())
}
