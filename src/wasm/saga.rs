//! Sagas at the boundary. `changeRun` is in `verbs`, and the activation passes a [`RawTask`] to its handler.

use js_sys::Promise;
use serde::Serialize;
use wasm_bindgen::prelude::*;

use super::error::checked;
use super::{RawBroker, input, output};
use crate::base::{CollectVec, Result, Value};
use crate::saga::verbs::{ChangeRun, DefineSaga, RunAction, RunChange};
use crate::saga::{Event, EventKind, Function, Plan, RunState, SagaRun, Task};
use crate::web::convert::{Opaque, read, write};

#[wasm_bindgen]
impl RawBroker {
    /// Checks the steps and `keep` of a saga, and creates its queue.
    #[wasm_bindgen(js_name = defineSaga)]
    pub fn define_saga(&self, name: &str, plan: JsValue) -> Promise {
        checked(|| Ok(self.scope().run(DefineSaga { name: name.into(), plan: read(&plan, "options")? })))
    }
}

/// `given` has the caller's plan and the name of an `action`. A start and a signal also have a body, and a signal its `step`.
pub(super) fn change(saga: &str, id: &str, given: &JsValue) -> Result<ChangeRun> {
    let text = |name| Value(given.clone()).field(name).text().unwrap_or_default();
    let action = match &*text("action") {
        "cancel" => RunAction::Cancel,
        "retry" => RunAction::Retry,
        "abandon" => RunAction::Abandon,
        "signal" => RunAction::Signal(text("step").into(), input::body_of(given, "value")?),
        _ => RunAction::Start(input::body_of(given, "input")?),
    };
    Ok(ChangeRun { saga: saga.into(), id: id.into(), action, plan: read(given, "options")? })
}

pub(super) fn changed(change: RunChange) -> Result<JsValue> {
    match change {
        RunChange::Made(is_made) => Ok(is_made.into()),
        RunChange::Exists(input) => write(&output::group_state(Some(input))),
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RawRun<'a> {
    id: &'a str,
    conversation_handle: &'a str,
    state: RunState,
    steps: Vec<&'a str>,
    step: Option<&'a str>,
    waiting_for: Option<&'a str>,
    last_error: Option<&'a str>,
    cause: Option<EventKind>,
    retry_at: Option<f64>,
    ended_at: Option<f64>,
    deadline: Option<f64>,
    events: Vec<RawEvent<'a>>,
}

#[derive(Serialize)]
struct RawEvent<'a> {
    outcome: EventKind,
    at: f64,
    step: Option<&'a str>,
    error: Option<&'a str>,
    body: Opaque,
    packing: u32,
}

impl<'a> From<&'a SagaRun> for RawRun<'a> {
    fn from(run: &'a SagaRun) -> Self {
        let event = |event: &'a Event| RawEvent {
            outcome: event.kind,
            at: event.at,
            step: event.step.as_deref(),
            error: event.error.as_deref(),
            body: (&event.body.value).into(),
            packing: event.body.packing,
        };
        Self {
            id: &run.id,
            conversation_handle: &run.handle,
            state: run.state(),
            steps: run.history.plan.steps.iter().map(|step| &*step.name).collect_vec(),
            step: run.step().map(|step| &**step),
            waiting_for: run.history.waiting_for().map(|step| &**step),
            last_error: run.last_error().map(|error| &**error),
            cause: run.cause().map(|event| event.kind),
            retry_at: run.retry_at,
            ended_at: run.ended_at(),
            deadline: run.history.plan.deadline,
            events: run.history.events.iter().map(event).collect_vec(),
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RawTask<'a> {
    run: RawRun<'a>,
    step: &'a str,
    function: Function,
    attempt: u64,
    is_last: bool,
    /// It is the pivot or a later step.
    is_final: bool,
    key: &'a str,
    run_key: &'a str,
}

impl<'a> From<&'a Task> for RawTask<'a> {
    fn from(task: &'a Task) -> Self {
        let Task { ref run, ref step, function, is_last, ref key, ref run_key } = *task;
        let is_final = run.history.is_past_pivot() || run.history.is_pivot(&Plan::default(), step);
        Self { run: run.into(), step, function, attempt: run.attempts + 1, is_last, is_final, key, run_key }
    }
}
