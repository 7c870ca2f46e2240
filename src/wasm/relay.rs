//! The package's side of the relay: its hook for bodies, `broker.relay`, and the batches of the fetch entry.

use std::rc::Rc;

use futures_util::FutureExt;
use js_sys::{Array, Function, Promise};
use num_traits::ToPrimitive;
use serde::Serialize;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;

use super::broker::RawBroker;
use super::error::promise;
use super::output;
use crate::base::{Body, CollectVec, Error, ErrorCode, Part, Value};
use crate::model::Thrown;
use crate::model::record::float;
use crate::outbox::record::{self, Record, Stored};
use crate::outbox::verb::{Origin, Relay, Relayed, commit_relay};
use crate::outbox::{Prepare, Prepared, Source};
use crate::web::convert::{Opaque, read, write};

/// The package's `prepare`: see `PreparedBodies` in `pkg/src/broker/wasm/raw.ts`.
pub(super) fn hook(prepare: Function) -> Prepare {
    Box::new(move |records: &[Record]| {
        let all = Value::list(records.iter().map(|record| record.fields.clone()).collect_vec());
        let called = Promise::resolve(&prepare.call1(&JsValue::UNDEFINED, &all.0).unwrap_or_default());
        let (answer, count) = (JsFuture::from(called), records.len());
        answer.map(move |answer| prepared(&Value(answer.unwrap_or_default()), count)).boxed_local()
    })
}

fn prepared(answer: &Value, count: usize) -> Vec<Prepared> {
    let bodies = Rc::new(answer.field("bodies"));
    let [packings, sizes, problems, refusals] =
        ["packings", "sizes", "problems", "refusals"].map(|name| answer.field(name));
    let one = |index| {
        let (packing, size) =
            (packings.item(index).number().and_then(|packing| packing.to_u32()), sizes.item(index).number());
        let body = match (error_of(refusals.item(index)), packing.zip(size)) {
            (Some(refusal), _) => Err(refusal),
            (None, Some((packing, size))) => Ok(Body { value: Part::item(&bodies, index), packing, size }),
            (None, None) => Err(Error::internal("the package prepares each staged body")),
        };
        Prepared { body, problem: error_of(problems.item(index)).as_ref().map(Thrown::from) }
    };
    (0..count).map(one).collect_vec()
}

/// A `BrokerError` of the package, which becomes the cause.
fn error_of(error: Value) -> Option<Error> {
    let code = ErrorCode::named(&Some(&error).filter(|error| !error.is_nothing())?.field("code").text()?)?;
    let mut own = Error::new(code, error.field("message").text()?);
    for flag in ["codec", "mayBeFile"].into_iter().filter(|flag| !error.field("details").field(flag).is_nothing()) {
        own = own.with(flag, true);
    }
    Some(own.caused_by(error))
}

#[wasm_bindgen]
impl RawBroker {
    /// Tells the broker of a source, and adds `change` to the number of the application's relays for it.
    #[wasm_bindgen(js_name = countRelays)]
    pub fn count_relays(&self, database: &str, store: &str, change: i32) {
        let source = self.relay.source(Source::new(database, store));
        source.relays.set(Some(source.relays.get().unwrap_or_default().saturating_add_signed(change)));
    }

    /// Relays the records of a source up to a key. Rejects with the cause if one stays staged.
    pub fn relay(&self, database: &str, store: &str, last_key: f64) -> Promise {
        let idle = self.relay.idle(self.relay.source(Source::new(database, store)), last_key);
        promise(idle.map(|idle| idle.map(|()| JsValue::UNDEFINED)))
    }

    /// Starts to relay the sources that the broker remembers.
    #[wasm_bindgen(js_name = wakeRelay)]
    pub fn wake_relay(&self) {
        self.relay.wake();
    }

    /// Commits a batch of the fetch entry, unless another has come since `revision`. Resolves to the last batch.
    #[wasm_bindgen(js_name = relayRequests)]
    pub fn relay_requests(&self, source: String, revision: f64, offers: Array) -> Promise {
        let relay = Rc::clone(&self.relay);
        promise(async move {
            let (offers, mut records, mut staged) = (Value(offers.into()).items(), Vec::new(), Vec::new());
            for offer in &offers {
                let Stored::Record(record) = record::read(&offer.field("key"), offer) else {
                    return Err(Error::internal("the fetch entry offers staged records"));
                };
                records.push(*record);
            }
            let validated_by = Some(relay.broker.core.catalog());
            for ((mut one, refusal), offer) in relay.prepare(&records).await.into_iter().zip(&offers) {
                refusal.map_or(Ok(()), Err)?;
                // A problem of the record itself comes first, because it rules out a retry.
                let failure = offer.field("failure");
                if let Some(message) = failure.field("message").text().filter(|_| one.record.problem.is_none()) {
                    one.record.problem =
                        Some(Thrown { name: "UnrecoverableError".into(), message: message.into(), code: None });
                    one.reason = Some(read(&failure.field("reason").0, "reason")?);
                }
                staged.push(one);
            }
            let (source, revision) = (source.into(), revision.to_u64().unwrap_or_default());
            let batch =
                Relay { source, revision, records: staged, polled_at: 0.0, validated_by, origin: Origin::Fetch };
            let (Relayed::Stale(last) | Relayed::Committed(last)) = commit_relay(&relay.broker, batch).await?.relayed;
            let ids = Opaque(output::ids(last.receipts.iter().map(|receipt| receipt.id)));
            write(&RawRelayed { revision: float(last.revision), ids })
        })
    }
}

#[derive(Serialize)]
struct RawRelayed {
    revision: f64,
    ids: Opaque,
}
