//! What the functions of a step get beside the input.

use std::cell::OnceCell;
use std::fmt;
use std::marker::PhantomData;
use std::ops::Deref;
use std::rc::Rc;

use serde::de::DeserializeOwned;

use super::run::Results;
use crate::base::ErrorCode;
use crate::client::error::{ClientError, Result};
use crate::client::transaction::Transaction;
use crate::saga::Task;

/// The name of a step whose result has the type `R`: `const CHARGE: StepName<Receipt> = StepName::new("charge");`.
///
/// Give it to [`SagaBuilder::step`](super::SagaBuilder::step) or [`wait_for`](super::SagaBuilder::wait_for), and read the result with [`StepContext::result`] or
/// [`Run::result`](super::Run::result).
pub struct StepName<R>(&'static str, PhantomData<fn() -> R>);

impl<R> StepName<R> {
    /// Runs store the name, so a later release that changes it gives the old one to `was`.
    pub const fn new(name: &'static str) -> Self {
        Self(name, PhantomData)
    }

    /// The name, as in [`Run::step`](super::Run::step).
    pub const fn as_str(self) -> &'static str {
        self.0
    }
}

impl<R> From<&'static str> for StepName<R> {
    fn from(name: &'static str) -> Self {
        Self::new(name)
    }
}

impl<R> Clone for StepName<R> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<R> Copy for StepName<R> {}

impl<R> fmt::Debug for StepName<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("StepName").field(&self.0).finish()
    }
}

/// What a step gets beside the input. `S` is the saga's [state](super::SagaBuilder::state).
#[derive(Debug)]
pub struct StepContext<S = ()> {
    /// The run's id.
    pub id: String,
    /// A UUID for the server. Every attempt at this call has the same one, and no other step, undo or run has it.
    pub idempotency_key: String,
    /// 1 for the first attempt at this call. An attempt that a closing tab has cut off counts too.
    pub attempt: u64,
    /// What you do on it commits together with the step, and not at all if the step returns an error.
    pub tx: Transaction,
    /// What [`SagaBuilder::state`](super::SagaBuilder::state) was given.
    pub state: Rc<S>,
    pub(super) results: Results,
    step: Rc<str>,
    /// The error for the first result that was asked for and is missing or unreadable.
    pub(super) missed: Rc<OnceCell<String>>,
}

impl<S> StepContext<S> {
    pub(super) fn new(task: &Task, tx: &Transaction, state: Rc<S>) -> Self {
        Self {
            id: task.run.id.to_string(),
            idempotency_key: task.key.to_string(),
            attempt: task.run.attempts + 1,
            tx: tx.lend_to_step(),
            state,
            results: Results::of(&task.run),
            step: Rc::clone(&task.step),
            missed: Rc::default(),
        }
    }

    /// What an earlier step has returned.
    ///
    /// # Errors
    /// `InvalidState` if that step is not done, as in a run that was started before a release added it;
    /// `ValidationFailed` if its result is no `R`. If this step then fails, the run is stuck, because no retry would help.
    /// To allow for older runs, handle the error.
    pub fn result<R: DeserializeOwned>(&self, step: StepName<R>) -> Result<R> {
        let name = step.as_str();
        let error = match self.results.get(name) {
            Ok(Some(result)) => return Ok(result),
            Ok(None) => {
                let text = format!(
                    "The step \"{}\" needs the result of \"{name}\", which this run has not done. Check the order of the steps, or allow for runs of an earlier release.",
                    self.step
                );
                ClientError::new(ErrorCode::InvalidState, text)
            }
            Err(error) => error,
        };
        self.missed.get_or_init(|| error.to_string());
        Err(error)
    }
}

/// What an undo gets beside the input. It is also a [`StepContext`], with an idempotency key of its own.
#[derive(Debug)]
pub struct UndoContext<R, S = ()> {
    /// What the step has returned. `None` if no answer came: the server may or may not have applied it.
    pub result: Option<R>,
    /// The idempotency key of the step, by which a server finds what to undo.
    pub run_key: String,
    step: StepContext<S>,
}

impl<R: DeserializeOwned, S> UndoContext<R, S> {
    pub(super) fn new(task: &Task, step: StepContext<S>) -> Result<Self> {
        Ok(Self { result: step.results.get_if_stored(&task.step)?, run_key: task.run_key.to_string(), step })
    }
}

impl<R, S> Deref for UndoContext<R, S> {
    type Target = StepContext<S>;

    fn deref(&self) -> &StepContext<S> {
        &self.step
    }
}
