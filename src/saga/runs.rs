//! The runs of a saga, oldest first. Those that have not ended are found without reading the others.

use std::rc::Rc;

use num_traits::ToPrimitive;
use serde::Deserialize;

use super::history;
use crate::base::{Result, sort};
use crate::model::lane::ROLE;
use crate::model::message::count;
use crate::model::record::float;
use crate::model::{Lane, ReadyEntry, Run};
use crate::rules::failures::{self, Kept};
use crate::rules::{by_key, lane};
use crate::runtime::view::{Page, View, Viewpoint};
use crate::saga::{RunState, SagaRun};
use crate::store::{Key, Range, Source, StoreName};
use crate::work::{VerbResult, Work, for_all};

/// The records of events that a page examines.
const RECORDS: u32 = 1_024;

/// Selects runs.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct RunFilter {
    pub(crate) id: Option<Rc<str>>,
    pub(crate) state: Option<RunState>,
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
        (None, Some(state)) if !state.has_ended() => Page { rows: unended(work, service, name)?, next: None },
        _ => started_after(work, service, position.and_then(|position| position.first()?.to_u64()))?,
    };
    let mut lanes = by_key::read_all(work, &numbers)?;
    sort::by_key(&mut lanes, |lane| lane.side(ROLE).map(|side| side.first_order));
    let mut rows = Vec::new();
    for_all(lanes.iter(), &mut |lane| {
        let skip = lane.side(ROLE).and_then(|side| work.context.skips.holding_up(lane.id_of(ROLE), side));
        let run = history::read(work, lane)?.filter(|run| filter.state.is_none_or(|state| run.state == state));
        rows.extend(run.map(|run| SagaRun { failure: skip.map(|skip| skip.reason).or(run.failure), ..run }));
        Ok(())
    })?;
    Ok(Page { rows, next })
}

/// The lanes that are ready, wait for a retry or are on hold.
fn unended(work: &mut Work<'_>, service: u32, name: &Rc<str>) -> VerbResult<Vec<u64>> {
    let queue = work.queue_of(service)?.number;
    let mut numbers =
        failures::conversations(work, (None, Some(name)), Kept::InPlace, u32::MAX - 1)?.unwrap_or_default();
    for entry in work.read_range(StoreName::Turns, ReadyEntry::of_queue(queue), None, ReadyEntry::read)? {
        numbers.push(entry.side.conversation);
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
