//! The runs of a saga, oldest first. Those that have not ended are found without reading the others.

use std::rc::Rc;

use num_traits::ToPrimitive;
use serde::Deserialize;

use super::history;
use crate::base::{Error, Result, sort};
use crate::model::lane::ROLE;
use crate::model::message::count;
use crate::model::record::float;
use crate::model::{Lane, ReadyEntry, Run};
use crate::rules::failures::{self, Kept};
use crate::rules::{by_key, lane};
use crate::runtime::view::{Page, View, Viewpoint};
use crate::saga::{Plan, RunState, SagaRun};
use crate::store::{Key, Range, Source, StoreName};
use crate::work::{VerbResult, Work, for_all};

/// The records of events that a page examines.
const RECORDS: u32 = 1_024;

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

/// The runs of a saga.
pub(crate) struct Runs(pub(crate) Rc<str>, pub(crate) RunFilter);

impl View for Runs {
    type Output = Page<SagaRun>;

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        from.look(|work| runs(work, &self.0, &self.1, from.position)).await
    }
}

/// A position is the queuing order after which the page begins. Only a list that may have ended runs has several pages.
fn runs(
    work: &mut Work<'_>,
    name: &Rc<str>,
    filter: &RunFilter,
    position: Option<&[f64]>,
) -> VerbResult<Page<SagaRun>> {
    let service = history::service_of(work, name)?;
    let Page { rows: numbers, next } = match (&filter.id, filter.state) {
        (Some(id), _) => {
            let lane = lane::find(&Lane::of_run(service, id), work)?;
            Page { rows: lane.iter().map(|lane| lane.number).collect(), next: None }
        }
        _ if let Some(step) = &filter.waiting_for => Page { rows: waiting(work, service, filter, step)?, next: None },
        (None, Some(state)) if !state.has_ended() => Page { rows: unended(work, service, name, state)?, next: None },
        _ => started_after(work, service, position.and_then(|position| position.first()?.to_u64()))?,
    };
    let mut lanes = by_key::read_all(work, &numbers)?;
    sort::by_key(&mut lanes, |lane| lane.side(ROLE).map(|side| side.first_order));
    let mut rows = Vec::new();
    for_all(lanes.iter(), &mut |lane| {
        let skip = lane.side(ROLE).and_then(|side| work.context.skips.holding_up(lane.id_of(ROLE), side));
        let Some(run) = history::read(work, lane)? else { return Ok(()) };
        let run = SagaRun { failure: skip.map(|skip| skip.reason).or(run.failure), ..run }.seen_by(&filter.release);
        if filter.state.is_none_or(|state| run.state() == state)
            && (filter.waiting_for.is_none() || run.history.waiting_for() == filter.waiting_for.as_ref())
        {
            rows.push(run);
        }
        Ok(())
    })?;
    Ok(Page { rows, next })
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

/// The lanes that are ready, wait for a retry or are on hold. Those that wait for a signal are only ever running.
fn unended(work: &mut Work<'_>, service: u32, name: &Rc<str>, state: RunState) -> VerbResult<Vec<u64>> {
    let queue = work.queue_of(service)?.number;
    let mut numbers =
        failures::conversations(work, (None, Some(name)), Kept::InPlace, u32::MAX - 1)?.unwrap_or_default();
    for entry in work.read_range(StoreName::Turns, ReadyEntry::of_queue(queue), None, ReadyEntry::read)? {
        numbers.push(entry.side.conversation);
    }
    if state == RunState::Running {
        numbers.append(&mut history::waiting(work, service, None)?);
    }
    Ok(sort::distinct(numbers))
}

/// The lanes whose first rows are among the service's next records.
fn started_after(work: &mut Work<'_>, service: u32, order: Option<u64>) -> VerbResult<Page<u64>> {
    let mut range = Range::prefix(vec![service.into()]);
    if let Some(order) = order {
        range = range.behind(Key::list([service.into(), float(order).into()]));
    }
    let records = work.get_page(Source::Order, range, RECORDS)?;
    let mut page = Page { rows: Vec::new(), next: None };
    for run in records.iter().filter_map(|record| Run::read(record).ok()) {
        if run.first() == 0 {
            page.rows.push(run.side.conversation);
        }
        if count(records.len()) == u64::from(RECORDS) {
            page.next = Some(vec![float(run.first_order)]);
        }
    }
    Ok(page)
}
