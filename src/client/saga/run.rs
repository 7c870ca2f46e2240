//! A run of a saga, as an application sees it.

use std::rc::Rc;
use std::time::SystemTime;

use serde::de::DeserializeOwned;

use super::context::StepName;
use crate::base::{Body, Error, ErrorCode};
use crate::client::body::decode_named;
use crate::client::error::{ClientError, Result};
use crate::client::id::ConversationHandle;
use crate::client::time::system_time;
use crate::saga::{Event, EventKind, RunState, SagaRun};

/// A run of a [`Saga`](super::Saga), at one moment. It holds the stored results, so it is not `Send`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Run<I> {
    /// The id that it was started with.
    pub id: String,
    /// What it was started with, or `ValidationFailed` if that is no `I`.
    pub input: Result<I>,
    /// Where it stands.
    pub state: RunState,
    /// The names of the steps that it was started with.
    pub steps: Vec<String>,
    /// The step that it runs or undoes, or at which it was abandoned. After a cancel, an attempt that is under way comes first.
    pub step: Option<String>,
    /// The step whose [signal](super::Saga::signal) it waits for now. Its state is then `Running`.
    pub waiting_for: Option<String>,
    /// For people: why the last attempt at `step` has failed, or else why the run compensates or was abandoned.
    pub last_error: Option<String>,
    /// For code: why it has begun to compensate. That is `Refused`, `Cancelled` or `Expired`.
    pub cause: Option<RunOutcome>,
    /// When `step` is tried again at the latest, while the run waits for that.
    pub retry_at: Option<SystemTime>,
    /// When its start was committed.
    pub started_at: SystemTime,
    /// `None` until it has ended.
    pub ended_at: Option<SystemTime>,
    /// As given to [`StartRun::deadline`](super::StartRun::deadline).
    pub deadline: Option<SystemTime>,
    /// What has happened between its start and its end, oldest first. Failed attempts that were repeated leave no entry.
    pub history: Vec<RunEvent>,
    /// The conversation that retains its history.
    pub conversation: ConversationHandle,
    results: Results,
}

/// An entry of a run's [history](Run::history).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RunEvent {
    /// What has happened.
    pub outcome: RunOutcome,
    /// `None` if it concerns no step.
    pub step: Option<String>,
    /// When it was committed.
    pub at: SystemTime,
    /// `None` for `Done`, `Undone`, `Signalled` and `TimedOut`.
    pub error: Option<String>,
}

/// The kinds of [`RunEvent`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RunOutcome {
    /// The step has succeeded.
    Done,
    /// The step has [given up](crate::client::HandlerError::give_up).
    Refused,
    /// An attempt at the step may have taken effect, so the step is undone too.
    Unanswered,
    /// The step's undo has succeeded.
    Undone,
    /// [`cancel`](super::Saga::cancel) was called.
    Cancelled,
    /// The step has got its signal, which may be before the run has reached it.
    Signalled,
    /// The step has had no signal within its timeout.
    TimedOut,
    /// The deadline has passed, or the timeout of a wait without `otherwise`.
    Expired,
    /// [`abandon`](super::Saga::abandon) was called.
    Abandoned,
}

impl<I> Run<I> {
    pub(super) fn new(run: &SagaRun, input: Result<I>) -> Self {
        let history = &run.history;
        Self {
            id: run.id.to_string(),
            input,
            state: run.state(),
            steps: history.plan.steps.iter().map(|step| step.name.to_string()).collect(),
            step: run.step().map(ToString::to_string),
            waiting_for: history.waiting_for().map(ToString::to_string),
            last_error: run.last_error().map(ToString::to_string),
            cause: run.cause().and_then(RunEvent::of).map(|event| event.outcome),
            retry_at: run.retry_at.map(system_time),
            started_at: system_time(history.events.first().map_or(0.0, |start| start.at)),
            ended_at: run.ended_at().map(system_time),
            deadline: history.plan.deadline.map(system_time),
            history: history.events.iter().filter_map(RunEvent::of).collect(),
            conversation: ConversationHandle::of(&run.handle),
            results: Results::of(run),
        }
    }

    /// What a step has returned, even if it was undone since.
    ///
    /// # Errors
    /// `InvalidState` if the step is not done; `ValidationFailed` if its result is no `R`.
    pub fn result<R: DeserializeOwned>(&self, step: StepName<R>) -> Result<R> {
        self.results.require(step)
    }
}

impl<I: DeserializeOwned> Run<I> {
    pub(super) fn read(run: &SagaRun) -> Self {
        Self::new(run, read_input(run))
    }
}

pub(super) fn read_input<I: DeserializeOwned>(run: &SagaRun) -> Result<I> {
    let start = run.history.events.first().ok_or_else(|| Error::internal("a run has a start"))?;
    decode_named("input", &start.body.value.value(), start.body.packing)
}

impl RunEvent {
    /// `None` for the start, the end and the engine's own notes.
    fn of(event: &Event) -> Option<Self> {
        let outcome = match event.kind {
            EventKind::Started | EventKind::Ended => return None,
            EventKind::UndoAdded
            | EventKind::Waiting
            | EventKind::Pivoted
            | EventKind::Retried
            | EventKind::WaitReplaced => return None,
            EventKind::Done | EventKind::Resumed => RunOutcome::Done,
            EventKind::Signalled => RunOutcome::Signalled,
            EventKind::TimedOut => RunOutcome::TimedOut,
            EventKind::Refused => RunOutcome::Refused,
            EventKind::Unanswered => RunOutcome::Unanswered,
            EventKind::Undone => RunOutcome::Undone,
            EventKind::Cancelled => RunOutcome::Cancelled,
            EventKind::Expired => RunOutcome::Expired,
            EventKind::Abandoned => RunOutcome::Abandoned,
        };
        Some(Self {
            outcome,
            step: event.step.as_deref().map(String::from),
            at: system_time(event.at),
            error: event.error.as_deref().map(String::from),
        })
    }
}

/// The stored results of the steps that are done, by name.
#[derive(Clone, Debug)]
pub(super) struct Results(Vec<(Rc<str>, Body)>);

impl Results {
    pub(super) fn one(step: &str, result: Body) -> Self {
        Self(vec![(step.into(), result)])
    }

    pub(super) fn of(run: &SagaRun) -> Self {
        let done = run.history.events.iter().filter(|event| event.kind == EventKind::Done);
        Self(done.filter_map(|event| Some((event.step.clone()?, event.body.clone()))).collect())
    }

    pub(super) fn get<R: DeserializeOwned>(&self, step: &str) -> Result<Option<R>> {
        let Some((_, body)) = self.0.iter().find(|(name, _)| **name == *step) else { return Ok(None) };
        decode_named(&format!("result of the step \"{step}\""), &body.value.value(), body.packing).map(Some)
    }

    /// [`get`](Self::get), but `None` if the step is done without a result.
    pub(super) fn get_if_stored<R: DeserializeOwned>(&self, name: &str) -> Result<Option<R>> {
        let is_missing = self.0.iter().any(|(step, body)| **step == *name && body.value.value().is_undefined());
        self.get(name).or_else(|error| if is_missing { Ok(None) } else { Err(error) })
    }

    fn require<R: DeserializeOwned>(&self, step: StepName<R>) -> Result<R> {
        let name = step.as_str();
        self.get(name)?.ok_or_else(|| {
            let text = format!("This run has done no step \"{name}\". Check the name, and the order of the steps.");
            ClientError::new(ErrorCode::InvalidState, text)
        })
    }
}

/// By name, because a run's result never changes.
impl PartialEq for Results {
    fn eq(&self, other: &Self) -> bool {
        self.0.iter().map(|(name, _)| name).eq(other.0.iter().map(|(name, _)| name))
    }
}

impl Eq for Results {}
