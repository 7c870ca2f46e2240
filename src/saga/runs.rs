//! The runs of a saga, oldest first. Those that have not ended are found without reading the others.

use std::rc::Rc;

use num_traits::ToPrimitive;
use serde::Deserialize;

use super::history;
use crate::base::{CollectVec, Error, Result, sort};
use crate::model::lane::{ROLE, STUCK_RUNS, TURNED_RUNS, WAITING_RUNS};
use crate::model::message::count;
use crate::model::record::float;
use crate::model::{Conversation, Lane, ReadyEntry, Retry, Run};
use crate::rules::failures::{self, Kept};
use crate::rules::{by_key, lane};
use crate::runtime::view::{Extent, Page, View, Viewpoint};
use crate::saga::{Plan, RunState, SagaRun};
use crate::store::{Key, Range, Source, StoreName};
use crate::work::{VerbResult, Work, for_all};

/// The most records of events that a page examines.
const RECORDS: u32 = 1_024;
/// Each page is so many times as large as the one before.
const GROWTH: f64 = 16.0;

/// Selects runs.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct RunFilter {
    pub(crate) id: Option<Rc<str>>,
    pub(crate) state: Option<RunState>,
    pub(crate) waiting_for: Option<Rc<str>>,
    /// The caller's. It gives the steps their names.
    pub(crate) release: Plan,
}

impl RunFilter {
    /// What each commit that changes these runs names. `None`: any commit of the saga may.
    pub(crate) fn subject(&self) -> Option<Rc<str>> {
        match self.state {
            _ if self.id.is_some() => self.id.clone(),
            _ if self.waiting_for.is_some() => Some(WAITING_RUNS.into()),
            Some(RunState::Stuck) => Some(STUCK_RUNS.into()),
            Some(RunState::Compensating | RunState::Undone | RunState::Abandoned) => Some(TURNED_RUNS.into()),
            Some(RunState::Running | RunState::Done) | None => None,
        }
    }

    /// The run as the caller's release sees it, if it matches.
    fn select(&self, run: Option<SagaRun>) -> Option<SagaRun> {
        let run = run?.seen_by(&self.release);
        let is_at_step = self.waiting_for.is_none() || run.history.waiting_for() == self.waiting_for.as_ref();
        (is_at_step && self.state.is_none_or(|state| run.state() == state)).then_some(run)
    }
}

/// The runs of a saga.
pub(crate) struct Runs(pub(crate) Rc<str>, pub(crate) RunFilter);

impl View for Runs {
    type Output = Page<SagaRun>;

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        from.look(|work| runs(work, &self.0, &self.1, from)).await
    }
}

/// A position is the queuing order after which the page begins, and the page's size. The first page has one run, because its
/// caller may want no more. A list that may have ended runs has several pages even for [`Extent::All`].
fn runs(work: &mut Work<'_>, name: &Rc<str>, filter: &RunFilter, from: Viewpoint<'_>) -> VerbResult<Page<SagaRun>> {
    let service = history::service_of(work, name)?;
    let (after, size) = match from.position {
        Some(&[after, size]) => (after, size),
        _ => (-1.0, if from.extent == Extent::All { f64::INFINITY } else { 1.0 }),
    };
    let (mut last, mut is_scan) = (None, false);
    let numbers = match (&filter.id, filter.state) {
        (Some(id), _) => lane::find(&Lane::of_run(service, id), work)?.iter().map(|lane| lane.number).collect_vec(),
        _ if let Some(step) = &filter.waiting_for => waiting(work, service, filter, step)?,
        (None, Some(state)) if !state.has_ended() => unended(work, service, name, state)?,
        _ => {
            is_scan = true;
            started_after(work, service, (after, size), &mut last)?
        }
    };
    let first_order = |lane: &Conversation| lane.side(ROLE).map(|side| side.first_order);
    let mut lanes = by_key::read_all(work, &numbers)?;
    lanes.retain(|lane| first_order(lane).is_some_and(|order| float(order) > after) && may_be(lane, filter.state));
    sort::by_key(&mut lanes, first_order);
    if !is_scan && let Some(size) = size.to_usize().filter(|size| *size < lanes.len()) {
        lanes.truncate(size);
        last = lanes.last().and_then(first_order).map(float);
    }
    let mut rows = Vec::new();
    for_all(lanes.iter(), &mut |lane| {
        let has_large_bodies = lane.side(ROLE).is_some_and(|side| side.has_bodies);
        if has_large_bodies && filter.select(history::outline(work, lane)?).is_none() {
            return Ok(());
        }
        let Some(run) = filter.select(history::read(work, lane)?) else { return Ok(()) };
        let skip = lane.side(ROLE).and_then(|side| work.context.skips.holding_up(lane.id_of(ROLE), side));
        rows.push(SagaRun { failure: skip.map(|skip| skip.reason).or(run.failure), ..run });
        Ok(())
    })?;
    Ok(Page { rows, next: last.map(|last| vec![last, size * GROWTH]) })
}

/// Whether a lane's record allows its run to be in a state. Damage makes a run stuck here only once a reader has met it.
fn may_be(lane: &Conversation, state: Option<RunState>) -> bool {
    let is_stuck = lane.side(ROLE).and_then(|side| side.retry.as_deref()).is_some_and(Retry::is_stuck);
    match state {
        Some(RunState::Stuck) => is_stuck,
        Some(RunState::Running | RunState::Compensating) => !is_stuck,
        Some(RunState::Done | RunState::Undone) => lane.closes.is_some(),
        Some(RunState::Abandoned) | None => true,
    }
}

/// The lanes that may wait at a step, under any of its names.
fn waiting(work: &mut Work<'_>, service: u32, filter: &RunFilter, step: &Rc<str>) -> VerbResult<Vec<u64>> {
    let own = filter.release.step(step).filter(|own| own.is_wait);
    if own.is_none() && !filter.release.steps.is_empty() {
        return Err(
            Error::invalid_argument("waitingFor", &format!("\"{step}\" is no step of this saga that waits")).into()
        );
    }
    let mut numbers = Vec::new();
    let was = own.map_or(&[][..], |own| &own.was);
    for_all(std::iter::once(step).chain(was), &mut |name| {
        numbers.append(&mut history::waiting(work, service, Some(name))?);
        Ok(())
    })?;
    Ok(numbers)
}

/// The lanes that may be in a state: a stuck one has failed, and one that waits for a signal is only ever running.
fn unended(work: &mut Work<'_>, service: u32, name: &Rc<str>, state: RunState) -> VerbResult<Vec<u64>> {
    let queue = work.queue_of(service)?.number;
    let mut numbers =
        failures::conversations(work, (None, Some(name)), Kept::InPlace, u32::MAX - 1)?.unwrap_or_default();
    if state == RunState::Stuck {
        return Ok(numbers);
    }
    for entry in work.read_range(StoreName::Turns, ReadyEntry::of_queue(queue), None, ReadyEntry::read)? {
        numbers.push(entry.side.conversation);
    }
    if state == RunState::Running {
        numbers.append(&mut history::waiting(work, service, None)?);
    }
    Ok(sort::distinct(numbers))
}

/// The lanes whose first rows are among the service's next records. If more may follow, `last` gets the order to go on from.
fn started_after(
    work: &mut Work<'_>,
    service: u32,
    (after, size): (f64, f64),
    last: &mut Option<f64>,
) -> VerbResult<Vec<u64>> {
    let limit = size.to_u32().map_or(RECORDS, |size| size.min(RECORDS));
    let range = Range::prefix(vec![service.into()]).behind(Key::list([service.into(), after.into()]));
    let records = work.get_page(Source::Order, range, limit)?;
    let is_full = count(records.len()) == u64::from(limit);
    // If none is readable, a larger page gets past them.
    *last = (is_full && limit < RECORDS).then_some(after);
    let mut numbers = Vec::new();
    for run in records.iter().filter_map(|record| Run::read(record).ok()) {
        if run.first() == 0 {
            numbers.push(run.side.conversation);
        }
        *last = is_full.then_some(float(run.first_order));
    }
    Ok(numbers)
}
