//! `RawActivation`, and the package's handlers as an [`activation::Handler`](Handler). `pkg/src/broker/wasm/raw.ts` has the types
//! of the callbacks and their results. A handler gets only the messages that its broker's own definitions have.

use std::any::Any;
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, ready};
use js_sys::{Array, Function, Math, Promise};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;

use super::backoffs::RawBackoffs;
use super::broker::RawBroker;
use super::error::{checked, promise, to_js};
use super::rows::Batch;
use super::saga::RawTask;
use super::transaction::RawTransaction;
use super::{history, input};
use crate::activation::{
    Activation, Call, Evidence, Failed, Handled, Handler, Policy, Request, Settings, Stored, Verdict,
};
use crate::base::{CollectVec, Error, Result, Value};
use crate::model::record::float;
use crate::model::{Definitions, OwnContracts, Rows, ServiceChange, Thrown};
use crate::rules::definitions::define::Define;
use crate::runtime::skipper::Unknown;
use crate::saga;
use crate::saga::Task;
use crate::verbs::alter::AlterService;
use crate::web::convert::{read, read_or_default, write};
use crate::work::Verb;

/// The readers of one `activate` or `drain`.
#[wasm_bindgen]
#[expect(missing_debug_implementations, reason = "no Rust code holds one")]
pub struct RawActivation(Rc<Activation>);

#[wasm_bindgen]
impl RawBroker {
    /// Makes an activation, which `run` starts.
    pub fn activate(
        &self,
        queue: &str,
        max_readers: Option<u32>,
        top: u32,
        options: JsValue,
        handler: JsValue,
    ) -> Result<RawActivation, JsValue> {
        let options = Value(options);
        let (recoverability, holds) =
            input::recoverability(&options.field("policy").0).map_err(|error| to_js(&error))?;
        let settings = match read(&options.field("plan").0, "plan").map_err(|error| to_js(&error))? {
            Some(plan) => saga::settings(queue.into(), plan, max_readers),
            None => Settings {
                queue: queue.into(),
                max_readers: max_readers.unwrap_or(1),
                top,
                across_keys: flag(&options, "acrossKeys"),
                policy: Policy { recoverability, holds },
                is_replay: flag(&options, "isReplay"),
                owner: None,
            },
        };
        let activation = Activation::new(
            self.member.clone(),
            settings,
            Box::new(Given(Value(handler), Rc::clone(&self.contracts))),
            Math::random,
        );
        if flag(&options, "isDrain") {
            activation.drain();
        }
        Ok(RawActivation(activation))
    }

    /// Adds definitions.
    pub fn define(&self, definitions: JsValue) -> Promise {
        checked(|| {
            let definitions: Definitions = read_or_default(&definitions, "definitions")?;
            Ok(self.extend_contracts(Define(definitions.clone()), move |own| own.add(&definitions)))
        })
    }

    /// ALTER SERVICE.
    #[wasm_bindgen(js_name = alterService)]
    pub fn alter_service(&self, name: String, change: JsValue) -> Promise {
        checked(|| {
            let change: ServiceChange = read_or_default(&change, "change")?;
            let added = change.add_contracts.clone();
            Ok(self.extend_contracts(AlterService(name.as_str().into(), change), move |own| own.accept(&name, added)))
        })
    }
}

impl RawBroker {
    /// Runs a verb after which the broker's activations may be able to take what they have skipped.
    fn extend_contracts(&self, verb: impl Verb, extend: impl FnOnce(&OwnContracts) + 'static) -> Promise {
        let (member, contracts) = (Rc::clone(&self.member), Rc::clone(&self.contracts));
        self.scope().call(verb, None, move |_| {
            extend(&contracts);
            if member.core.skips.forget(|_| true) {
                member.core.wake.notify_all();
            }
            Ok(JsValue::UNDEFINED)
        })
    }
}

#[wasm_bindgen]
impl RawActivation {
    /// Resolves when it has stopped, to how many messages were handled and how many have failed.
    pub fn run(&self) -> Promise {
        let activation = Rc::clone(&self.0);
        promise(async move {
            Rc::clone(&activation).run().await?;
            Ok(Array::of2(&activation.handled.get().into(), &activation.failed.get().into()).into())
        })
    }

    /// Takes no more messages.
    pub fn stop(&self) {
        self.0.stop();
    }

    /// Resolves to true when it is idle, or to false when it begins to stop.
    pub fn idle(&self, is_here_only: bool) -> Promise {
        promise(self.0.idle(is_here_only).map(|answer| Ok(answer.is_ok().into())))
    }

    /// How many readers are running.
    pub fn readers(&self) -> u32 {
        self.0.readers()
    }

    /// In how many milliseconds a probe is due or a pause ends.
    #[wasm_bindgen(js_name = dueIn)]
    pub fn due_in(&self) -> f64 {
        self.0.due_in()
    }

    /// Those of its destinations.
    pub fn backoffs(&self) -> RawBackoffs {
        RawBackoffs(Rc::clone(&self.0.backoffs))
    }
}

/// The package's object. Its methods neither throw nor reject, and call the application only from a later microtask.
struct Given(Value, Rc<OwnContracts>);

impl Given {
    /// The first message whose type or contract the broker's own definitions leave out.
    fn unknown(&self, rows: &[Rows]) -> Option<Unknown> {
        if self.1.is_empty() {
            return None;
        }
        let all = rows.iter().flat_map(|rows| (0..rows.count).map(move |row| (rows, rows.types.get(row))));
        all.enumerate().find_map(|(index, (rows, message_type))| {
            Some(Unknown { index, reason: self.1.lack(&rows.service_name, &rows.contract, message_type?)? })
        })
    }

    fn call(&self, method: &'static str, arguments: &[&JsValue]) -> JsValue {
        let arguments: Array = arguments.iter().collect();
        self.0.field(method).0.unchecked_ref::<Function>().apply(&self.0.0, &arguments).unwrap_or_default()
    }
}

async fn settled(promise: JsValue) -> Value {
    if promise.is_undefined() {
        return Value::undefined();
    }
    Value(JsFuture::from(promise.unchecked_into::<Promise>()).await.unwrap_or_default())
}

impl Handler for Given {
    fn handle<'a>(
        &'a self,
        call: &'a Call,
        task: Option<&'a dyn Any>,
        poison: Option<&'static str>,
    ) -> LocalBoxFuture<'a, Handled> {
        if let Some(unknown) = self.unknown(&call.rows) {
            let result = Verdict::Skipped(unknown);
            return Box::pin(ready(Handled { result, evidence: Evidence::default(), context: Value::undefined() }));
        }
        let tx = RawTransaction { transaction: Rc::clone(&call.tx) }.into();
        let attempt = float(call.attempt).into();
        let task = write(&task.and_then(<dyn Any>::downcast_ref::<Task>).map(RawTask::from)).unwrap_or_default();
        let handling = self.call(
            "handle",
            &[&tx, &batches(&call.rows), &attempt, &call.is_announced.into(), &poison.into(), &call.earlier.0, &task],
        );
        Box::pin(settled(handling).map(|context| {
            let (result, evidence) = read_handled(&context)
                .unwrap_or_else(|error| (Verdict::Interrupted(Some(Thrown::from(&error))), Evidence::default()));
            Handled { result, evidence, context }
        }))
    }

    fn ended(&self, context: &Value, stored: Stored, refusal: Option<&Error>) -> LocalBoxFuture<'static, ()> {
        let refusal = refusal.map(to_js).unwrap_or_default();
        let is_stored = matches!(stored, Stored::Failure | Stored::Commit);
        let is_committed = stored == Stored::Commit;
        Box::pin(
            settled(self.call("ended", &[&context.0, &is_stored.into(), &is_committed.into(), &refusal])).map(drop),
        )
    }

    fn stalled(&self, error: &Thrown, context: Option<&Value>) {
        self.call("stalled", &[&write(error).unwrap_or_default(), &context.cloned().unwrap_or_default().0]);
    }

    fn destinations(&self, rows: &[Rows]) -> LocalBoxFuture<'static, Option<Vec<Rc<str>>>> {
        Box::pin(settled(self.call("destinations", &[&batches(rows)])).map(|list| read(&list.0, "destinations").ok()))
    }
}

fn batches(rows: &[Rows]) -> JsValue {
    write(&rows.iter().map(Batch::from).collect_vec()).unwrap_or_default()
}

fn flag(object: &Value, name: &'static str) -> bool {
    object.field(name).boolean() == Some(true)
}

fn read_failed(given: &Value) -> Result<Failed> {
    let report = history::report(&given.0, "failure")?;
    let assessment = read(&given.0, "failure")?;
    Ok(Failed { failure: input::failure(&given.0)?, report, assessment, policy: None })
}

fn read_handled(given: &Value) -> Result<(Verdict, Evidence)> {
    let mut failures = Vec::new();
    for failure in given.field("failures").items() {
        failures.push(read_failed(&failure)?);
    }
    let result = match given.field("kind").text().as_deref() {
        Some("done") => Verdict::Done(failures),
        Some("failed") => failures.pop().map(Box::new).map_or(Verdict::Unseen(None), Verdict::Failed),
        Some("interrupted") => Verdict::Interrupted(failures.pop().map(|failed| failed.failure.error)),
        _ => Verdict::Unseen(failures.pop().map(|failed| failed.failure.error)),
    };
    let given = given.field("evidence");
    if given.is_undefined() {
        return Ok((result, Evidence::default()));
    }
    let text = |request: &Value, index| request.item(index).text().unwrap_or_default().into();
    let request =
        |sent: &Value| Request { message_id: text(sent, 0), destination: text(sent, 1), is_up: sent.item(2).boolean() };
    let evidence = Evidence {
        report: history::report(&given.0, "evidence")?,
        assessment: read(&given.0, "evidence")?,
        requests: given.field("requests").items().iter().map(request).collect_vec(),
        has_results: flag(&given, "hasResults"),
        has_progressed: flag(&given, "hasProgressed"),
        is_batch_postponed: flag(&given, "isBatchPostponed"),
        needs_smaller_batch: flag(&given, "needsSmallerBatch"),
        has_new_destinations: flag(&given, "hasNewDestinations"),
        is_offline: flag(&given, "isOffline"),
    };
    Ok((result, evidence))
}
