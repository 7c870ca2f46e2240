//! `RawBroker::relay`: reads a batch of staged records and returns the checkpoint.

use std::rc::Rc;

use js_sys::{Array, Promise};
use num_traits::ToPrimitive;
use uuid::Uuid;
use wasm_bindgen::prelude::*;

use super::broker::RawBroker;
use super::error::promise;
use super::input::{field, text};
use super::outgoing::{Columns, enqueue_options};
use super::output;
use crate::base::Value;
use crate::model::{Thrown, record};
use crate::verbs::relay::{Relay, Relayed, StagedRecord};

#[wasm_bindgen]
impl RawBroker {
    /// Relays a batch, given as columns. `ids` has the text of each id, without a separator. `numbers` has each record's
    /// key and staging time. A target has the queue, the options and the problem; undefined repeats the previous one.
    #[expect(clippy::too_many_arguments, reason = "columns cross the boundary faster than objects")]
    pub fn relay(
        &self,
        source: String,
        revision: f64,
        ids: &str,
        numbers: &[f64],
        targets: &Array,
        bodies: Array,
        packings: Option<Vec<u32>>,
        sizes: Vec<f64>,
        headers: Option<Array>,
    ) -> Promise {
        let mut ids = ids.as_bytes().chunks_exact(36).map(|id| Uuid::try_parse_ascii(id).unwrap_or_default());
        let columns = Columns { types: "DEFAULT".into(), bodies, packings, sizes, headers };
        let messages = columns.messages(&mut || ids.next().unwrap_or_default());
        let mut records: Vec<StagedRecord> = Vec::new();
        for ((message, numbers), target) in messages.into_iter().zip(numbers.chunks_exact(2)).zip(targets.iter()) {
            let &[key, staged_at] = numbers else { continue };
            records.push(match records.last().filter(|_| target.is_undefined()) {
                Some(previous) => StagedRecord { key, staged_at, message, ..previous.clone() },
                None => {
                    let (options, pending) = enqueue_options(&target);
                    let queue = text(&target, "queue").unwrap_or_default();
                    StagedRecord { key, staged_at, queue, message, options, pending, problem: problem(&target) }
                }
            });
        }
        let member = Rc::clone(&self.member);
        let revision = revision.to_u64().unwrap_or_default();
        let relay = Relay {
            source: source.into(),
            revision,
            records,
            polled_at: 0.0,
            validated_by: Some(member.core.catalog()),
        };
        promise(async move { Ok(relayed(member.commit_relay(relay).await?)) })
    }
}

fn problem(target: &JsValue) -> Option<Thrown> {
    let problem = Some(field(target, "problem").0).filter(|problem| !problem.is_undefined())?;
    Some(Thrown { name: "BrokerError".into(), message: text(&problem, "message")?, code: text(&problem, "code") })
}

fn relayed(relayed: Relayed) -> JsValue {
    let (checkpoint, full) = match relayed {
        Relayed::Stale(checkpoint) => (checkpoint, Value::null()),
        Relayed::Committed { checkpoint, full } => {
            (checkpoint, Value::list(full.iter().map(|queue| Value::from(&**queue)).collect()))
        }
    };
    Value::object(vec![
        ("revision", record::value(checkpoint.revision)),
        ("keys", Value::list(checkpoint.receipts.iter().map(|receipt| Value::from(receipt.key)).collect())),
        ("ids", Value(output::ids(checkpoint.receipts.iter().map(|receipt| receipt.id)))),
        ("full", full),
    ])
    .0
}
