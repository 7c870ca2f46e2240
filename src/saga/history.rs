//! Reads and extends the lane of a run.

use std::any::Any;
use std::rc::Rc;

use crate::base::{Body, CollectVec, EndpointId, Value};
use crate::model::countdown::Countdown;
use crate::model::lane::{ROLE, TURNED_RUNS, WAITING_RUNS};
use crate::model::message::{self, ABOVE_ALL_ROWS};
use crate::model::{Class, Conversation, Due, Number, Retry, Run, Timer, due, record};
use crate::rules::consume::Consume;
use crate::rules::run_reader::copy_row;
use crate::rules::{arrival, clock_skew, lane};
use crate::saga::releases::lacks_function;
use crate::saga::rule::Rest;
use crate::saga::{Event, EventKind, Plan, RunHistory, SagaRun};
use crate::store::{Key, Range, StoreName};
use crate::work::{VerbResult, Work, for_all};

/// How long an ended run is kept by default, in milliseconds: 30 days.
const KEEP: f64 = 2_592_000_000.0;
/// Why nothing follows from a history that has a gap.
pub(super) const DAMAGED: &str = "A part of this run's history is lost, so the run can only be abandoned.";

/// The service that has a saga's lanes.
pub(crate) fn service_of(work: &mut Work<'_>, saga: &str) -> VerbResult<u32> {
    let queue = work.look_up(|catalog| catalog.queue_of_kind(saga, true))?.number;
    work.queue(queue)?;
    Ok(work.look_up(|catalog| catalog.service(saga))?.number)
}

/// Where the events of a lane are in `messages`.
pub(super) fn events(lane: EndpointId) -> Range {
    message::keys_between(lane, Class::Received, 0, ABOVE_ALL_ROWS)
}

fn records(work: &mut Work<'_>, lane: &Conversation) -> VerbResult<Vec<Rc<Run>>> {
    work.read_range(StoreName::Messages, events(lane.id_of(ROLE)), None, |record| Run::read(record).map(Rc::new))
}

/// `None`: damage has taken its start.
pub(crate) fn read(work: &mut Work<'_>, lane: &Conversation) -> VerbResult<Option<SagaRun>> {
    let records = records(work, lane)?;
    assemble(work, lane, &records, true)
}

/// [`read`] without the input, the results and the signals' values, which may be large.
pub(super) fn outline(work: &mut Work<'_>, lane: &Conversation) -> VerbResult<Option<SagaRun>> {
    let records = records(work, lane)?;
    assemble(work, lane, &records, false)
}

/// [`read`] for a reader. The records stay cached, and the flush adds those of the next events, so a run that goes on in
/// this context reads nothing. A step may change its input and results, so it gets copies.
pub(super) fn receive(work: &mut Work<'_>, lane: &Conversation) -> VerbResult<Option<Rc<dyn Any>>> {
    let cached = work.context.runs.whole(lane.id_of(ROLE), lane.require_side(ROLE)?.next_expected);
    let records = if let Some(cached) = cached { cached } else { records(work, lane)? };
    work.context.runs.put(&records);
    let mut run = assemble(work, lane, &records, true)?;
    for event in run.iter_mut().flat_map(|run| &mut run.history.events) {
        if !event.body.is_large() {
            event.body.value = event.body.value.value().copy()?.into();
        }
    }
    Ok(run.map(|run| -> Rc<dyn Any> { Rc::new(run) }))
}

fn assemble(
    work: &mut Work<'_>,
    lane: &Conversation,
    records: &[Rc<Run>],
    has_bodies: bool,
) -> VerbResult<Option<SagaRun>> {
    let mut rows = Vec::new();
    for_all(records.iter().flat_map(|run| (0..run.count).map(move |index| (run, index))), &mut |(run, index)| {
        rows.push(if has_bodies { copy_row(run, work, index)? } else { run.row_with(index, Body::none()) });
        Ok(())
    })?;
    // No flush comes between the verbs of a transaction.
    while let Some(row) = work.changes.row(lane.id_of(ROLE), Class::Received, message::count(rows.len())) {
        rows.push(row.clone());
    }
    let side = lane.require_side(ROLE)?;
    let retry = side.retry.as_deref();
    let is_damaged = message::count(rows.len()) < side.next_expected;
    let (Some(history), Some(id)) = (RunHistory::of(rows), id_of(lane)) else { return Ok(None) };
    let later = usize::try_from(side.cursor + 1).ok().and_then(|next| history.events.get(next..)).unwrap_or_default();
    let is_stuck = retry.is_some_and(Retry::is_stuck);
    Ok(Some(SagaRun {
        id: Rc::clone(id),
        handle: lane.handle(ROLE),
        is_overtaken: history.cause().is_some_and(|cause| later.iter().any(|event| event.id == cause.id)),
        history,
        is_damaged,
        is_closed: lane.closes.is_some(),
        is_stuck,
        was_stuck: retry.is_some_and(|retry| retry.was_on_hold),
        has_lacked_function: retry.is_some_and(lacks_function),
        failure: if is_damaged { Some(DAMAGED.into()) } else { retry.and_then(|retry| retry.error.clone()) },
        retry_at: if is_stuck { None } else { retry.and_then(Retry::retry_at) },
        attempts: side.attempt_counts.begun,
        rows: side.next_expected,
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
    if events.iter().any(Event::turns) {
        work.changes.notification.subjects.add(&TURNED_RUNS.into());
    }
    let rows = events.iter().map(|event| event.row(plan, work.context.host.ids.uuid(), work.now)).collect_vec();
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

/// After events were added to a run: ends the wait that it was in, and leaves it as `rest` says.
pub(crate) fn settle(work: &mut Work<'_>, number: u64, ended_wait: Option<&Rc<str>>, rest: &Rest) -> VerbResult<()> {
    if let Some(step) = ended_wait {
        end_wait(work, number, step)?;
    }
    retain(work, number, u64::from(*rest == Rest::Ready))?;
    let mut lane = work.require_conversation(number)?;
    match rest {
        Rest::Ready => return Ok(()),
        // A reader has only looked at it.
        Rest::Waiting { .. } if !lane.require_side(ROLE)?.timers.is_empty() => return Ok(()),
        Rest::Waiting { step, timeout, deadline } => {
            let lookup = Value::list(vec![Value::from(1u32), record::value(number)]);
            work.set_member(wait_lookup(&lane, step)?, Some(lookup));
            if let Some(timeout) = *timeout {
                let at = work.now + timeout;
                begin_timer(work, &mut lane, EventKind::TimedOut, at, Some(Countdown::new(timeout)))?;
            }
            if let Some(deadline) = *deadline {
                begin_timer(work, &mut lane, EventKind::Expired, deadline, None)?;
            }
        }
        Rest::Closed { keep } => {
            let closes = (work.now + keep.unwrap_or(KEEP), work.claim(Number::Stamp, 1)?);
            work.put_due(&Due::closes(number, closes), due::lifetime_record(number));
            lane.closes = Some(closes);
            lane::announce_result(work, &lane)?;
        }
    }
    work.save(lane);
    Ok(())
}

/// The timer adds an event of this kind when it fires.
fn begin_timer(
    work: &mut Work<'_>,
    lane: &mut Conversation,
    kind: EventKind,
    at: f64,
    countdown: Option<Countdown>,
) -> VerbResult<()> {
    let timer = Timer { name: kind.message_type().into(), at, stamp: clock_skew::begin(work)? };
    work.put_timer(lane.id_of(ROLE), &timer, &Body::none(), countdown);
    lane.require_side_mut(ROLE)?.timers.push(timer);
    Ok(())
}

/// Removes the timers and the lookup of a wait, if they are still there.
fn end_wait(work: &mut Work<'_>, number: u64, step: &Rc<str>) -> VerbResult<()> {
    let mut lane = work.require_conversation(number)?;
    work.set_member(wait_lookup(&lane, step)?, None);
    work.changes.notification.subjects.add(&WAITING_RUNS.into());
    for timer in std::mem::take(&mut lane.require_side_mut(ROLE)?.timers) {
        work.drop_due(&Due::timer(lane.id_of(ROLE), &timer));
    }
    work.save(lane);
    Ok(())
}

/// A run that waits is neither ready nor failing, so only this record of `members` leads to it without a scan.
fn wait_lookup(lane: &Conversation, step: &Rc<str>) -> VerbResult<Key> {
    let service = lane.require_side(ROLE)?.service;
    Ok(Key::list(["p".into(), service.into(), Key::Text(Rc::clone(step)), record::float(lane.number).into()]))
}

/// The lanes of the runs that have begun to wait at a step, or at any.
pub(super) fn waiting(work: &mut Work<'_>, service: u32, step: Option<&Rc<str>>) -> VerbResult<Vec<u64>> {
    let mut prefix = vec!["p".into(), service.into()];
    prefix.extend(step.cloned().map(Key::Text));
    let keys = work.get_keys(StoreName::Members, Range::prefix(prefix), None)?;
    Ok(keys.iter().filter_map(|key| record::whole(&key.item(3)).ok()).collect_vec())
}

/// The steps at which runs have begun to wait. It reads one key for each.
pub(super) fn awaited_steps(work: &mut Work<'_>, service: u32) -> VerbResult<Vec<Rc<str>>> {
    let mut steps: Vec<Rc<str>> = Vec::new();
    loop {
        let mut range = Range::prefix(vec!["p".into(), service.into()]);
        if let Some(last) = steps.last() {
            range = range.behind(Key::list(["p".into(), service.into(), Key::Text(Rc::clone(last)), f64::MAX.into()]));
        }
        let keys = work.get_keys(StoreName::Members, range, Some(1))?;
        let Some(step) = keys.first().and_then(|key| key.item(2).text()) else { return Ok(steps) };
        steps.push(step.into());
    }
}
