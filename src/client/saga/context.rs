//! What the functions of a step get beside the input.

use std::fmt;
use std::marker::PhantomData;
use std::ops::Deref;

use serde::de::DeserializeOwned;

use super::run::Results;
use crate::client::error::Result;
use crate::client::transaction::Transaction;
use crate::saga::Task;

/// The name of a step whose result has the type `R`: `const CHARGE: StepName<Receipt> = StepName::new("charge");`.
///
/// Give it to [`SagaBuilder::step`](super::SagaBuilder::step), and read the result with [`StepContext::result`] or
/// [`Run::result`](super::Run::result).
pub struct StepName<R>(&'static str, PhantomData<fn() -> R>);

impl<R> StepName<R> {
    /// Runs store the name, so keep it in later releases.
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

/// What a step gets beside the input.
#[derive(Debug)]
pub struct StepContext {
    /// The run's id.
    pub id: String,
    /// A UUID for the server. Every attempt at this call has the same one, and no other step, undo or run has it.
    pub idempotency_key: String,
    /// What you do on it commits together with the step, and not at all if the step returns an error.
    pub tx: Transaction,
    pub(super) results: Results,
}

impl StepContext {
    pub(super) fn new(task: &Task, tx: &Transaction) -> Self {
        Self {
            id: task.run.id.to_string(),
            idempotency_key: task.key.to_string(),
            tx: tx.lend_to_step(),
            results: Results::of(&task.run),
        }
    }

    /// What an earlier step has returned.
    ///
    /// # Errors
    /// `InvalidState` if that step is not done, as in a run that was started before a release added it.
    pub fn result<R: DeserializeOwned>(&self, step: StepName<R>) -> Result<R> {
        self.results.require(step)
    }
}

/// What an undo gets beside the input. It is also a [`StepContext`], with an idempotency key of its own.
#[derive(Debug)]
pub struct UndoContext<R> {
    /// What the step has returned. `None` if no answer came: the server may or may not have applied it.
    pub result: Option<R>,
    /// The idempotency key of the step, by which a server finds what to undo.
    pub run_key: String,
    step: StepContext,
}

impl<R: DeserializeOwned> UndoContext<R> {
    pub(super) fn new(task: &Task, step: StepContext) -> Result<Self> {
        Ok(Self { result: step.results.get_if_stored(&task.step)?, run_key: task.run_key.to_string(), step })
    }
}

impl<R> Deref for UndoContext<R> {
    type Target = StepContext;

    fn deref(&self) -> &StepContext {
        &self.step
    }
}
