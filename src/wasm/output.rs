//! Turns the results of verbs and views into the plain objects of `pkg/src/wasm/raw.ts`.

use serde::Serialize;
use uuid::Uuid;
use wasm_bindgen::JsValue;

use super::rows::{Batch, RawDelayed, RawTransmissionRow};
use super::saga::RawRun;
use crate::base::{Body, Result, Value};
use crate::features::views::stats::BrokerStats;
use crate::features::views::{Page, QueryResult, View};
use crate::model::record::float;
use crate::model::stats::Counts;
use crate::model::{MessageOutcome, State};
use crate::verbs::receive::Received;
use crate::web::convert::{Opaque, write};

pub(super) fn received(Received { rows, .. }: Received) -> Result<JsValue> {
    write(&rows.iter().map(Batch::from).collect::<Vec<_>>())
}

/// Message ids as 16 bytes each. Formatting them in the package is cheaper than passing strings across the boundary.
pub(super) fn ids(ids: impl IntoIterator<Item = Uuid>) -> JsValue {
    let ids: Vec<_> = ids.into_iter().map(Uuid::into_bytes).collect();
    Value::from_bytes(ids.as_flattened()).0
}

/// The result of a view.
pub(super) fn result(view: Option<&View>, result: &QueryResult) -> Result<JsValue> {
    match result {
        QueryResult::Rows(batches) => page(batches, Batch::from),
        // `wasm::pending` converts these, over several tasks.
        QueryResult::Pending(_) | QueryResult::PendingChanges(_) => Ok(JsValue::UNDEFINED),
        QueryResult::Outcomes(outcomes) => page(outcomes, RawOutcome::from),
        QueryResult::Runs(runs) => page(runs, RawRun::from),
        QueryResult::OutcomeChanges(changes) => write(&RawOutcomeChanges {
            added: changes.added.iter().map(RawOutcome::from).collect(),
            deleted: changes.deleted.as_ref().map(|stamps| stamps.iter().copied().map(float).collect()),
            version: changes.version.clone(),
        }),
        // A custom store's count plus our own can exceed 2^53.
        QueryResult::Count(count) => write(&float(*count)),
        QueryResult::Groups(groups) => write(groups),
        QueryResult::Queues(queues) => write(queues),
        QueryResult::Stats(stats) => write(&RawStats::from(stats)),
        QueryResult::Endpoints(endpoints) if matches!(view, Some(View::Info(_))) => write(&endpoints.rows.first()),
        QueryResult::Endpoints(endpoints) => write(endpoints),
        QueryResult::Inspected(conversations) => write(conversations),
        QueryResult::GroupStates(states) => write(&states.iter().cloned().map(group_state).collect::<Vec<_>>()),
        QueryResult::TransmissionQueue(queue) => page(queue, RawTransmissionRow::from),
        QueryResult::Transmittable(is_transmittable) => write(is_transmittable),
        QueryResult::Delayed(messages) => page(messages, RawDelayed::from),
        QueryResult::CountIfKnown(count) => write(&count.map(float)),
        QueryResult::Next(next) => write(next),
    }
}

pub(super) fn group_state(state: Option<Body>) -> RawGroupState {
    let state = state.unwrap_or_else(Body::none);
    RawGroupState { value: (&state.value).into(), packing: state.packing }
}

fn page<'a, T, Raw: Serialize>(page: &'a Page<T>, raw: fn(&'a T) -> Raw) -> Result<JsValue> {
    write(&Page { rows: page.rows.iter().map(raw).collect(), next: page.next.clone() })
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RawOutcome<'a> {
    message_id: &'a str,
    key: Option<&'a str>,
    at: f64,
    state: &'static str,
    detail: Opaque,
    packing: u32,
    stamp: f64,
}

impl<'a> From<&'a MessageOutcome> for RawOutcome<'a> {
    fn from(MessageOutcome { message_id, key, at, state, stamp }: &'a MessageOutcome) -> Self {
        let (state, detail, packing) = state.parts();
        Self {
            message_id,
            key: key.as_deref(),
            at: *at,
            state,
            detail: Opaque(detail.0),
            packing,
            stamp: float(*stamp),
        }
    }
}

#[derive(Serialize)]
struct RawOutcomeChanges<'a> {
    added: Vec<RawOutcome<'a>>,
    deleted: Option<Vec<f64>>,
    version: Vec<f64>,
}

#[derive(Serialize)]
pub(super) struct RawGroupState {
    value: Opaque,
    packing: u32,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RawStats {
    #[serde(flatten)]
    counts: Counts,
    #[serde(serialize_with = "by_state")]
    open_conversations: [u64; State::COUNT],
    transmission_queued: u64,
    delayed: f64,
    failed: u64,
    breakers: [&'static str; 3],
    oldest_ready: Option<f64>,
    oldest_transmission: Option<f64>,
}

fn by_state<S: serde::Serializer>(counts: &[u64], serializer: S) -> std::result::Result<S::Ok, S::Error> {
    serializer.collect_map(State::ALL.iter().zip(counts))
}

impl From<&BrokerStats> for RawStats {
    fn from(&BrokerStats { counts, gauges, breakers }: &BrokerStats) -> Self {
        Self {
            counts,
            open_conversations: gauges.open_conversations,
            transmission_queued: gauges.transmission_queued,
            delayed: float(gauges.delayed),
            failed: gauges.failed,
            breakers: breakers.map(|breaker| breaker.name()),
            oldest_ready: gauges.oldest_ready,
            oldest_transmission: gauges.oldest_transmission,
        }
    }
}
