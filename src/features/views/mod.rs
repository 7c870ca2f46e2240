//! Views: queries that take no locks, and must not write except to repair a corrupt record. They show what is
//! committed or, in a transaction, what its commit would leave.
//!
//! A live list is kept up to date from its queue's change log. `model::change_log` says what is logged, and
//! `rules::change_log` writes it. [`pending_changes`] reads the places that it names, and [`outcomes`] learns from it
//! which outcomes were deleted. So in a queue with a log, each commit that changes a pending message must log that
//! message's place, and each that deletes an outcome must log its stamp. The simulations check that.

pub(crate) mod archived;
pub(crate) mod delayed;
pub(crate) mod endpoints;
mod failed;
pub(crate) mod groups;
pub(crate) mod inspection;
pub(crate) mod outcomes;
pub(crate) mod pending;
pub(crate) mod pending_changes;
mod pending_count;
mod pending_places;
pub(crate) mod queues;
pub(crate) mod runs;
pub(crate) mod select;
pub(crate) mod stats;
mod streams;
pub(crate) mod transmission;
pub(crate) mod transmittable;
mod viewpoint;
mod waits;

pub(crate) use viewpoint::Viewpoint;

use std::rc::Rc;

use serde::Serialize;

use crate::base::{Body, Instant, Result};
use crate::features::custom_store::pending::query_pending;
use crate::features::custom_store::views::query_delayed;
use crate::features::views::archived::select_archive;
use crate::features::views::delayed::{next_delayed, next_due, select_delayed, still_waiting};
use crate::features::views::endpoints::{Endpoint, EndpointFilter, conversations, info};
use crate::features::views::groups::{ConversationGroup, fill_held_by, groups};
use crate::features::views::inspection::{InspectedConversation, fill_group_locks, group_states, inspect};
use crate::features::views::outcomes::OutcomeChanges;
use crate::features::views::pending::{PendingQuery, pending};
use crate::features::views::pending_changes::{PendingChanges, changes};
use crate::features::views::pending_count::count_pending;
use crate::features::views::queues::{QueueInfo, count_rows, queues};
use crate::features::views::runs::{RunFilter, runs};
use crate::features::views::select::{Selection, select};
use crate::features::views::stats::{BrokerStats, gauges};
use crate::features::views::transmission::{Unsent, transmission_queue};
use crate::features::views::transmittable::is_transmittable;
use crate::model::message::count;
use crate::model::saga::SagaRun;
use crate::model::time_units::check_instant;
use crate::model::{
    DelayedFilter, DelayedMessage, MessageOutcome, PendingFilter, PendingMessage, RowQuery, Rows, Services, Tally,
};
use crate::runtime::breakers::Operation;
use crate::runtime::call::unexpected;
use crate::runtime::core::Core;
use crate::runtime::driver::{Driver, SCOPE};
use crate::store::{Mode, StoreName, transact};
use crate::verbs::FailedFilter;
use crate::work::{ChangeSet, Interrupt, ReadSet, VerbResult, Work};

/// How much of a view is wanted at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// A page: at most 256 rows or 4 MiB.
    Page,
    /// Everything, as one snapshot.
    All,
}

/// The most rows, and bytes of bodies, in a page.
pub(crate) const PAGE_ROWS: u64 = 256;
pub(crate) const PAGE_BYTES: f64 = 4_194_304.0;
/// The most records that a page examines. With a selective filter, a page before the last may be short or empty.
pub(crate) const PAGE_RECORDS: u64 = 4_096;

/// A part of a view, and where the next one begins.
#[derive(Clone, Debug, Serialize)]
pub struct Page<T> {
    /// The rows.
    pub rows: Vec<T>,
    /// The position to pass for the next page. `None`: this is the last.
    pub next: Option<Vec<f64>>,
}

/// A read-only query.
#[derive(Clone, Debug)]
pub(crate) enum View {
    Select(Rc<str>, RowQuery),
    /// The rows of all error queues, and the messages on hold. It may leave out those that the second filter does not select.
    SelectFailed(RowQuery, FailedFilter),
    Count(Rc<str>, RowQuery),
    Pending(PendingQuery),
    /// With what a custom store has, which [`query`] fills in.
    ListPending(PendingQuery),
    /// Its position is the version of the earlier list.
    PendingChanges(PendingQuery),
    /// The length of that list.
    CountPending(PendingQuery),
    Outcomes(Rc<str>, PendingFilter),
    /// Of a queue, or of one of its keys. Its position is a version too.
    OutcomeChanges(Rc<str>, Option<Rc<str>>),
    /// Of a saga.
    Runs(Rc<str>, RunFilter),
    Queues,
    Stats,
    Conversations(EndpointFilter),
    /// Of one service, or all.
    Groups(Option<Rc<str>>),
    Info(Rc<str>),
    /// The conversations of these handles.
    #[cfg_attr(not(target_arch = "wasm32"), expect(dead_code, reason = "it is for the JavaScript boundary"))]
    Inspect(Vec<Rc<str>>),
    #[cfg_attr(not(target_arch = "wasm32"), expect(dead_code, reason = "it is for the JavaScript boundary"))]
    GroupStates(Vec<Rc<str>>),
    TransmissionQueue(Option<Rc<str>>),
    /// Whether something waits for one of these routes.
    Transmittable(Vec<Services>),
    Archive(RowQuery),
    /// With what the handoff and a custom store had a moment ago, which [`query`] fills in.
    Delayed(DelayedFilter, Vec<DelayedMessage>),
    CountDelayed,
    NextDelayed,
    NextDue,
}

/// The result of a [`View`].
#[derive(Debug)]
pub(crate) enum QueryResult {
    Rows(Page<Rows>),
    Pending(Page<PendingMessage>),
    PendingChanges(PendingChanges),
    Outcomes(Page<MessageOutcome>),
    OutcomeChanges(OutcomeChanges),
    Runs(Page<SagaRun>),
    Count(u64),
    CountIfKnown(Option<u64>),
    Queues(Vec<QueueInfo>),
    Stats(BrokerStats),
    Endpoints(Page<Endpoint>),
    Inspected(Vec<Option<InspectedConversation>>),
    #[cfg_attr(not(target_arch = "wasm32"), expect(dead_code, reason = "it is for the JavaScript boundary"))]
    GroupStates(Vec<Option<Body>>),
    Groups(Page<ConversationGroup>),
    TransmissionQueue(Page<Unsent>),
    Transmittable(bool),
    Delayed(Page<DelayedMessage>),
    Next(Option<Instant>),
}

impl View {
    /// Validates the arguments, without reading anything.
    pub(crate) fn check(&self, now: Instant) -> Result<()> {
        match self {
            Self::Select(_, filter)
            | Self::SelectFailed(filter, _)
            | Self::Count(_, filter)
            | Self::Archive(filter) => filter.check(),
            Self::ListPending(query) | Self::CountPending(query) => query.filter.check(),
            Self::Delayed(filter, _) => filter.check().and_then(|()| check_instant("before", filter.before, now)),
            Self::Conversations(filter) => check_instant("createdBefore", filter.created_before, now),
            _ => Ok(()),
        }
    }
}

impl QueryResult {
    /// Where the next page begins, if there is one.
    pub(crate) fn next_mut(&mut self) -> Option<&mut Vec<f64>> {
        match self {
            Self::Rows(Page { next, .. })
            | Self::Pending(Page { next, .. })
            | Self::Outcomes(Page { next, .. })
            | Self::Runs(Page { next, .. })
            | Self::Endpoints(Page { next, .. })
            | Self::Groups(Page { next, .. })
            | Self::TransmissionQueue(Page { next, .. })
            | Self::Delayed(Page { next, .. }) => next.as_mut(),
            _ => None,
        }
    }

    /// Adds to the statistics what is not in the database.
    pub(crate) fn add_activity(&mut self, core: &Core, tally: &Tally) {
        if let Self::Stats(stats) = self {
            stats.counts = tally.counts();
            let (built_in, custom) = (&core.poller.breakers, &core.store_poller.breakers);
            stats.breakers = Operation::ALL.map(|one| built_in.of(one).state().max(custom.of(one).state()));
        }
    }
}

/// Answers a [checked](View::check) view. Views of delayed messages include the handoff and the custom store.
pub(crate) async fn query(
    from: Viewpoint<'_>,
    view: &View,
    position: Option<&[f64]>,
    extent: Extent,
) -> Result<QueryResult> {
    match view {
        View::ListPending(query) => query_pending(from, query, position, extent).await,
        View::CountPending(query) => {
            let is_whole = query.filter.key.is_none() && query.filter.message_id.is_none() && query.state.is_none();
            if is_whole
                && from.core.host.delayed_store.is_none()
                && let QueryResult::CountIfKnown(Some(known)) = query_database(from, view, None, extent).await?
            {
                return Ok(QueryResult::Count(known));
            }
            match query_pending(from, query, None, Extent::All).await? {
                QueryResult::Pending(page) => Ok(QueryResult::Count(count(page.rows.len()))),
                _ => Err(unexpected()),
            }
        }
        _ => match query_delayed(from, view, position).await? {
            Some(result) => Ok(result),
            None => query_database(from, view, position, extent).await,
        },
    }
}

/// Answers in one read-only storage transaction, and adds what the locks show.
pub(crate) async fn query_database(
    Viewpoint { core, preview }: Viewpoint<'_>,
    view: &View,
    position: Option<&[f64]>,
    extent: Extent,
) -> Result<QueryResult> {
    let mut result = match preview {
        None => query_committed(core, view, position, extent).await?,
        Some(preview) => {
            Box::pin(preview.read(async |mut replay| {
                replay.run().await?;
                answer(&mut replay.driver, view, position, extent).await
            }))
            .await?
        }
    };
    match &mut result {
        QueryResult::Groups(page) => fill_held_by(core, &mut page.rows).await,
        QueryResult::Inspected(found) => fill_group_locks(core, &core.locks.held_in_origin().await, found),
        QueryResult::Pending(Page { rows, .. }) | QueryResult::PendingChanges(PendingChanges { rows, .. }) => {
            waits::confirm_running(core, rows).await;
        }
        _ => {}
    }
    Ok(result)
}

/// If it meets a corrupt record, repairs that and tries again. Messages whose repair has to wait are left out.
async fn query_committed(
    core: &Rc<Core>,
    view: &View,
    position: Option<&[f64]>,
    extent: Extent,
) -> Result<QueryResult> {
    let (mut repaired, mut omits) = (None, false);
    loop {
        match query_once(core, view, position, extent, omits).await {
            Err(error) if core.repair(&error, &mut repaired).await? => {}
            Err(error) if error.is_corrupt() && !omits => omits = true,
            result => return result,
        }
    }
}

async fn query_once(
    core: &Rc<Core>,
    view: &View,
    position: Option<&[f64]>,
    extent: Extent,
    omits_unreadable: bool,
) -> Result<QueryResult> {
    let scope: &[StoreName] = match view {
        View::Archive(_) => &[StoreName::Meta, StoreName::Archive, StoreName::Bodies],
        View::Delayed(..) => {
            &[StoreName::Meta, StoreName::Members, StoreName::Delayed, StoreName::Bodies, StoreName::Seen]
        }
        View::NextDelayed => &[StoreName::Meta, StoreName::Delayed, StoreName::Bodies],
        View::NextDue => &[StoreName::Meta, StoreName::Delayed, StoreName::Due, StoreName::Turns],
        View::Pending(_) | View::PendingChanges(_) => &StoreName::ALL,
        // The due rows show whether an endpoint is waiting for a retry.
        View::Select(..) | View::SelectFailed(..) | View::Count(..) | View::Stats => {
            &[&SCOPE[..], &[StoreName::Due]].concat()
        }
        _ => &SCOPE,
    };
    let result = transact(&*core.host.store, scope, Mode::ReadOnly, async |tx| {
        core.check_database(tx).await?;
        let (mut reads, mut changes) = (ReadSet::default(), ChangeSet::default());
        let mut driver = Driver { omits_unreadable, ..Driver::new(core, tx, &mut reads, &mut changes) };
        match answer(&mut driver, view, position, extent).await {
            Err(Interrupt::StaleCatalog) => {
                driver.read_definitions().await?;
                answer(&mut driver, view, position, extent).await
            }
            result => result,
        }
    });
    Ok(result.await?)
}

async fn answer(
    driver: &mut Driver<'_>,
    view: &View,
    position: Option<&[f64]>,
    extent: Extent,
) -> VerbResult<QueryResult> {
    match view {
        View::Select(queue, filter) => {
            select(driver, Selection::of(Some(queue)), filter, position, extent).await.map(QueryResult::Rows)
        }
        View::SelectFailed(filter, wanted) => {
            failed::failed(driver, (filter, wanted), position, extent).await.map(QueryResult::Rows)
        }
        View::Pending(query) => pending(driver, query, position, extent).await.map(QueryResult::Pending),
        View::PendingChanges(query) => {
            changes(driver, query, position.unwrap_or_default()).await.map(QueryResult::PendingChanges)
        }
        View::Count(queue, filter) => count_rows(driver, queue, filter).await.map(QueryResult::Count),
        View::Conversations(filter) => {
            conversations(driver, filter, position, extent).await.map(QueryResult::Endpoints)
        }
        View::Groups(service) => groups(driver, service.as_deref(), position, extent).await.map(QueryResult::Groups),
        View::Archive(filter) => select_archive(driver, filter, position, extent).await.map(QueryResult::Rows),
        View::Delayed(filter, listed) => {
            let Page { rows, next } = select_delayed(driver, filter, position, extent).await?;
            let mut rows: Vec<_> = rows.into_iter().map(Into::into).collect();
            if !listed.is_empty() {
                rows.append(&mut still_waiting(driver, listed, &|_| true, filter.max_rows()).await?);
                DelayedMessage::sort(&mut rows);
                rows.truncate(filter.max_rows());
            }
            Ok(QueryResult::Delayed(Page { rows, next }))
        }
        View::TransmissionQueue(sender) => {
            transmission_queue(driver, sender.as_deref(), position, extent).await.map(QueryResult::TransmissionQueue)
        }
        View::NextDelayed => next_delayed(driver).await.map(QueryResult::Next),
        View::NextDue => next_due(driver).await.map(QueryResult::Next),
        // These need only the unit of work.
        _ => driver.look(|work| look(work, view, position, extent)).await,
    }
}

fn look(work: &mut Work<'_>, view: &View, position: Option<&[f64]>, extent: Extent) -> VerbResult<QueryResult> {
    match view {
        View::Outcomes(queue, filter) => {
            outcomes::outcomes(work, (queue, filter), position, extent).map(QueryResult::Outcomes)
        }
        View::OutcomeChanges(queue, key) => {
            outcomes::changes(work, (queue, key.as_ref()), position.unwrap_or_default())
                .map(QueryResult::OutcomeChanges)
        }
        View::Runs(saga, filter) => runs(work, saga, filter, position).map(QueryResult::Runs),
        View::Info(handle) => info(work, handle)
            .map(|found| QueryResult::Endpoints(Page { rows: found.into_iter().collect(), next: None })),
        View::Inspect(handles) => inspect(work, handles).map(QueryResult::Inspected),
        View::GroupStates(groups) => group_states(work, groups).map(QueryResult::GroupStates),
        View::Transmittable(routes) => is_transmittable(work, routes).map(QueryResult::Transmittable),
        View::CountPending(query) => count_pending(work, &query.queue).map(QueryResult::CountIfKnown),
        View::CountDelayed => work.numbers().map(|numbers| QueryResult::Count(numbers.delayed)),
        View::Stats => gauges(work).map(|gauges| QueryResult::Stats(BrokerStats { gauges, ..BrokerStats::default() })),
        _ => queues(work).map(QueryResult::Queues),
    }
}
