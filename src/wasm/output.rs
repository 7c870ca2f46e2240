//! Turns the results of verbs and views into the plain objects of `pkg/src/broker/wasm/raw.ts`.

use serde::Serialize;
use uuid::Uuid;
use wasm_bindgen::JsValue;

use super::rows::Batch;
use crate::base::{Body, CollectVec, Result, Value};
use crate::model::record::float;
use crate::model::stats::Counts;
use crate::model::{MessageOutcome, Rows, State};
use crate::verbs::receive::Received;
use crate::views::Page;
use crate::views::outcomes::OutcomeChanges;
use crate::views::stats::BrokerStats;
use crate::web::convert::{Opaque, write};

pub(super) fn received(Received { rows, .. }: Received) -> Result<JsValue> {
    write(&rows.iter().map(Batch::from).collect_vec())
}

pub(super) fn rows(rows: &Page<Rows>) -> Result<JsValue> {
    page(rows, Batch::from)
}

pub(super) fn outcome_changes(changes: &OutcomeChanges) -> Result<JsValue> {
    write(&RawOutcomeChanges {
        added: changes.added.iter().map(RawOutcome::from).collect_vec(),
        deleted: changes.deleted.as_ref().map(|stamps| stamps.iter().copied().map(float).collect_vec()),
        version: changes.version.clone(),
    })
}

/// Message ids as 16 bytes each. Formatting them in the package is cheaper than passing strings across the boundary.
pub(super) fn ids(ids: impl IntoIterator<Item = Uuid>) -> JsValue {
    let ids: Vec<_> = ids.into_iter().map(Uuid::into_bytes).collect_vec();
    Value::from_bytes(ids.as_flattened()).0
}

pub(super) fn group_state(state: Option<Body>) -> RawGroupState {
    let state = state.unwrap_or_else(Body::none);
    RawGroupState { value: (&state.value).into(), packing: state.packing }
}

pub(super) fn page<'a, T, Raw: Serialize>(page: &'a Page<T>, raw: fn(&'a T) -> Raw) -> Result<JsValue> {
    write(&Page { rows: page.rows.iter().map(raw).collect_vec(), next: page.next.clone() })
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RawOutcome<'a> {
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
pub(super) struct RawStats {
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
