//! `RawBroker::relay`: reads a batch of staged records and returns the checkpoint.

use std::rc::Rc;

use js_sys::{Array, Function, Promise};
use num_traits::ToPrimitive;
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use wasm_bindgen::prelude::*;

use super::broker::RawBroker;
use super::error::{checked, promise};
use super::outgoing::{Columns, enqueue_options};
use super::output;
use crate::base::Result;
use crate::base::ids::text;
use crate::model::record::float;
use crate::model::{OutgoingMessage, PendingFilter, Reason, Thrown};
use crate::runtime::call::Call;
use crate::verbs::pending::{Action, ChangePending, Target};
use crate::verbs::redrive::SizeLimit;
use crate::verbs::relay::{Relay, RelayAnswer, Relayed, Staged, StagedRecord, Step};
use crate::verbs::{Answer, Verb};
use crate::web::convert::{Opaque, read, write};

#[wasm_bindgen]
impl RawBroker {
    /// Sets the clock that dates staged records. All brokers of a context give the same.
    #[wasm_bindgen(js_name = setStagingClock)]
    pub fn set_staging_clock(&self, clock: Function) {
        let now = move || clock.call0(&JsValue::UNDEFINED).ok().and_then(|now| now.as_f64()).unwrap_or_default();
        self.member.core.staging_clock.get_or_init(|| Box::new(now));
    }

    /// Makes relays drop the matching messages that were staged before `at`, a time of the staging clock. A second call
    /// with the same arguments resolves to how many they have dropped.
    #[wasm_bindgen(js_name = cancelStaged)]
    pub fn cancel_staged(&self, queue: String, key: Option<String>, message_id: Option<String>, at: f64) -> Promise {
        let filter = PendingFilter { key: key.map(Rc::from), message_id: message_id.map(Rc::from) };
        let member = Rc::clone(&self.member);
        let change = ChangePending {
            queue: queue.into(),
            state: None,
            action: Action::Cancel,
            target: Target::Staged(filter, at),
            size_limit: SizeLimit::default(),
            count: 0,
        };
        promise(async move {
            let answer = member.call(Call::Verb(Verb::Pending(change)), None).await?;
            Ok(if let Answer::Count(count) = answer { float(count) } else { 0.0 }.into())
        })
    }

    /// Relays a batch, given as columns. `ids` has the text of each id, without a separator. `numbers` has each record's
    /// key and staging time, and may end with each time by the staging clock. A target has the queue, the options, the
    /// step and the problem; undefined repeats the previous one.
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
        heeds_cancels: bool,
    ) -> Promise {
        let mut ids = ids.as_bytes().as_chunks::<36>().0.iter().map(|id| Uuid::try_parse_ascii(id).unwrap_or_default());
        let columns = Columns { types: "DEFAULT".into(), bodies, packings, sizes, headers };
        checked(|| {
            let messages = columns.messages(&mut || ids.next().unwrap_or_default())?;
            let member = Rc::clone(&self.member);
            let relay = Relay {
                source: source.into(),
                revision: revision.to_u64().unwrap_or_default(),
                records: records(messages, numbers, targets)?,
                polled_at: 0.0,
                validated_by: Some(member.core.catalog()),
                heeds_cancels,
            };
            Ok(promise(async move { write(&RawRelayed::from(member.commit_relay(relay).await?)) }))
        })
    }
}

#[derive(Deserialize)]
struct RawTarget {
    queue: Rc<str>,
    step: Option<Step>,
    problem: Option<Problem>,
    reason: Option<Reason>,
}

/// The error that sends a record to the error queue.
#[derive(Deserialize)]
struct Problem {
    name: Rc<str>,
    message: Rc<str>,
    code: Option<Rc<str>>,
}

fn records(messages: Vec<OutgoingMessage>, numbers: &[f64], targets: &Array) -> Result<Vec<Staged>> {
    let mut records: Vec<Staged> = Vec::new();
    let mut staging_times = numbers.iter().skip(2 * messages.len()).copied();
    for ((message, &[key, staged_at]), target) in messages.into_iter().zip(numbers.as_chunks().0).zip(targets.iter()) {
        let at = staging_times.next().unwrap_or(staged_at);
        records.push(match records.last().filter(|_| target.is_undefined()) {
            Some(previous) => {
                let record = StagedRecord { key, staged_at, message, ..previous.record.clone() };
                Staged { record, step: previous.step, at, reason: previous.reason.clone() }
            }
            None => {
                let RawTarget { queue, step, problem, reason } = read(&target, "target")?;
                let problem = problem.map(|Problem { name, message, code }| Thrown { name, message, code });
                let options = enqueue_options(&target)?;
                let record = StagedRecord { key, staged_at, queue, message, options, problem };
                Staged { record, step: step.unwrap_or(Step::Enqueue), at, reason }
            }
        });
    }
    Ok(records)
}

#[derive(Serialize)]
struct RawRelayed {
    revision: f64,
    keys: Vec<f64>,
    ids: Opaque,
    full: Option<Vec<Rc<str>>>,
    placeholders: Vec<(Rc<str>, Rc<str>, bool)>,
}

impl From<RelayAnswer> for RawRelayed {
    fn from(RelayAnswer { relayed, placeholders }: RelayAnswer) -> Self {
        let (checkpoint, full) = match relayed {
            Relayed::Stale(checkpoint) => (checkpoint, None),
            Relayed::Committed { checkpoint, full } => (checkpoint, Some(full)),
        };
        Self {
            revision: float(checkpoint.revision),
            keys: checkpoint.receipts.iter().map(|receipt| receipt.key).collect(),
            ids: Opaque(output::ids(checkpoint.receipts.iter().map(|receipt| receipt.id))),
            full,
            placeholders: placeholders
                .into_iter()
                .map(|(message, is_gone)| (text(message.id), message.queue, is_gone))
                .collect(),
        }
    }
}
