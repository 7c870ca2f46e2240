//! Calls the function that the engine names.

use std::any::Any;
use std::pin::pin;
use std::rc::Rc;

use futures_util::future::{Either, LocalBoxFuture, select};

use super::context::StepContext;
use super::run::Results;
use crate::base::{Body, Error};
use crate::client::connection::Connection;
use crate::client::error::{ClientError, Result};
use crate::client::handler::HandlerError;
use crate::client::transaction::Transaction;
use crate::client::worker::RowHandler;
use crate::saga::{self, PlannedStep, Task, limit_step};

/// A call that has its arguments, and has not begun. `Ok` holds its result, or why that can't be serialized.
type Attempt = LocalBoxFuture<'static, Result<Result<Body>, HandlerError>>;
/// A step, an undo or `on_end` without its types. It fails if the arguments can't be deserialized.
pub(super) type Function<S> = Box<dyn Fn(&Task, StepContext<S>) -> Result<Attempt>>;

/// Fails if the result with this name does not have its step's type.
pub(super) type CheckResult = fn(&Results, &str) -> Result<()>;

pub(super) struct Step<S> {
    pub(super) planned: PlannedStep,
    /// That of a wait gives its `otherwise`.
    pub(super) run: Option<Function<S>>,
    pub(super) undo: Option<Function<S>>,
    /// Of each attempt, in milliseconds.
    pub(super) timeout: Option<f64>,
    pub(super) check_result: CheckResult,
}

/// The functions of a saga, and the state that they share.
pub(super) struct Driver<S> {
    pub(super) connection: Rc<Connection>,
    state: Rc<S>,
    pub(super) steps: Vec<Step<S>>,
    pub(super) on_end: Option<Function<S>>,
}

impl<S> Driver<S> {
    pub(super) fn new(connection: Rc<Connection>, state: S) -> Self {
        Self { connection, state: Rc::new(state), steps: Vec::new(), on_end: None }
    }
}

impl<S: 'static> Driver<S> {
    pub(super) fn into_handler(self) -> RowHandler {
        let driver = Rc::new(self);
        Box::new(move |_, task, tx| {
            let driver = Rc::clone(&driver);
            Box::pin(async move {
                let task = task
                    .and_then(<dyn Any>::downcast_ref)
                    .ok_or_else(|| Error::internal("the handler of a saga gets a task"))?;
                driver.call(task, tx).await.map(Ok)
            })
        })
    }

    async fn call(&self, task: &Task, tx: &Transaction) -> Result<Body, HandlerError> {
        let context = StepContext::new(task, tx, Rc::clone(&self.state));
        let missed = Rc::clone(&context.missed);
        let (attempt, timeout) = self.prepare(task, context).map_err(HandlerError::uncalled)?;
        match select(attempt, pin!(limit_step(&tx.engine, timeout))).await {
            Either::Left((Err(_), _)) if let Some(error) = missed.get() => Err(HandlerError::missing_result(error)),
            Either::Left((result, _)) => result?.or_else(|error| self.without_result(task, error)),
            Either::Right((limit, _)) => Err(ClientError::from(limit.err().unwrap_or_else(Error::closed)).into()),
        }
    }

    /// The step has succeeded, but its result can't be stored.
    fn without_result(&self, task: &Task, error: ClientError) -> Result<Body, HandlerError> {
        let text = format!("The result of the step \"{}\" can't be stored. {error}", task.step);
        self.connection.signals.report(error.reworded(&text));
        if task.is_last { Ok(Body::none()) } else { Err(HandlerError::unstorable(&text)) }
    }

    /// The attempt, and its timeout.
    fn prepare(&self, task: &Task, context: StepContext<S>) -> Result<(Attempt, Option<f64>)> {
        let unknown = || Error::internal("the engine names only functions that this release has");
        if task.function == saga::Function::OnEnd {
            return Ok((self.on_end.as_ref().ok_or_else(unknown)?(task, context)?, None));
        }
        for earlier in task.run.history.plan.steps.iter().take_while(|planned| planned.name != task.step) {
            if let Some(step) = self.step(&earlier.name) {
                (step.check_result)(&context.results, &earlier.name)?;
            }
        }
        let step = self.step(&task.step).ok_or_else(unknown)?;
        let function = if task.function == saga::Function::Undo { &step.undo } else { &step.run };
        Ok((function.as_ref().ok_or_else(unknown)?(task, context)?, step.timeout))
    }

    fn step(&self, name: &str) -> Option<&Step<S>> {
        self.steps.iter().find(|step| *step.planned.name == *name)
    }
}
