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
use crate::saga::{Task, limit_step};

/// A call that has its arguments, and has not begun. `Ok` holds its result, or why that can't be serialized.
type Attempt = LocalBoxFuture<'static, Result<Result<Body>, HandlerError>>;
/// A step or an undo without its types. It fails if the arguments can't be deserialized.
pub(super) type Function = Box<dyn Fn(&Task, StepContext) -> Result<Attempt>>;

pub(super) struct Step {
    pub(super) name: &'static str,
    pub(super) run: Function,
    pub(super) undo: Option<Function>,
    /// In milliseconds.
    pub(super) timeout: Option<f64>,
    /// Fails if the result with this name does not have the step's type.
    pub(super) check_result: fn(&Results, &str) -> Result<()>,
}

struct Driver {
    connection: Rc<Connection>,
    steps: Vec<Step>,
}

pub(super) fn handler(connection: &Rc<Connection>, steps: Vec<Step>) -> RowHandler {
    let driver = Rc::new(Driver { connection: Rc::clone(connection), steps });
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

impl Driver {
    async fn call(&self, task: &Task, tx: &Transaction) -> Result<Body, HandlerError> {
        let (attempt, timeout) = self.prepare(task, tx).map_err(HandlerError::uncalled)?;
        match select(attempt, pin!(limit_step(&tx.engine, timeout))).await {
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
    fn prepare(&self, task: &Task, tx: &Transaction) -> Result<(Attempt, Option<f64>)> {
        let context = StepContext::new(task, tx);
        for earlier in task.run.history.plan.steps.iter().take_while(|planned| planned.name != task.step) {
            if let Some(step) = self.step(&earlier.name) {
                (step.check_result)(&context.results, step.name)?;
            }
        }
        let unknown = || Error::internal("the engine names only functions that this release has");
        let step = self.step(&task.step).ok_or_else(unknown)?;
        let function = if task.is_undo { step.undo.as_ref().ok_or_else(unknown)? } else { &step.run };
        Ok((function(task, context)?, step.timeout))
    }

    fn step(&self, name: &str) -> Option<&Step> {
        self.steps.iter().find(|step| step.name == name)
    }
}
