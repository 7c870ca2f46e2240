//! The steps and options of a saga.

use std::fmt;
use std::marker::PhantomData;
use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Saga;
use super::context::{StepContext, StepName, UndoContext};
use super::driver::{self, Function, Step};
use super::run::{Results, read_input};
use crate::base::{Body, Error};
use crate::client::body::encode;
use crate::client::connection::Connection;
use crate::client::error::Result;
use crate::client::handle::Client;
use crate::client::handler::HandlerError;
use crate::client::scope::Scope;
use crate::client::time::millis;
use crate::client::worker::Worker;
use crate::saga;
use crate::saga::verbs::DefineSaga;
use crate::saga::{Plan, PlannedStep};

impl Client {
    /// The saga `name`, whose runs have inputs of type `I`. Add its steps, and await it at every start of the app: that
    /// defines the saga, and starts working on its runs in this tab.
    pub fn saga<I>(&self, name: impl Into<String>) -> SagaBuilder<I> {
        SagaBuilder {
            connection: Rc::clone(&self.connection),
            name: name.into().into(),
            steps: Vec::new(),
            keep: None,
            max_readers: None,
            types: PhantomData,
        }
    }
}

/// The steps and options of a [`Saga`]. `Last` is the [`StepName`] of the step that was added last.
///
/// | A step or an undo returns | The run |
/// |---|---|
/// | `Ok` | Goes on |
/// | [`HandlerError::give_up`], which says that the call has had no effect | Undoes the earlier steps. After an undo, it is [stuck](crate::client::RunState::Stuck) |
/// | Any other error, as with `?` | Calls it again without limit. The wait doubles from a second to a minute |
///
/// [`HandlerError::retry_after`] chooses the wait. Where panics unwind, a panic is retried too.
///
/// A run keeps the list of steps that it was started with. If this release lacks the next one, or can't deserialize the
/// input or an earlier result, the run waits for a release that can go on.
///
/// # Errors
/// `InvalidArgument` for no steps, a repeated name or a duration of zero; `DefinitionConflict` if an ordinary queue has the name.
#[must_use = "it does nothing until it is awaited"]
pub struct SagaBuilder<I, Last = ()> {
    connection: Rc<Connection>,
    name: Rc<str>,
    steps: Vec<Step>,
    keep: Option<f64>,
    max_readers: Option<u32>,
    types: PhantomData<fn(I) -> Last>,
}

awaitable!(SagaBuilder<I, Last> => Saga<I>);

impl<I, Last> SagaBuilder<I, Last> {
    /// Adds a step, which runs after those before it. `name` is a text of 1 to 128 characters, or a [`StepName`] by which
    /// later steps read the result. A result that can't be serialized is a critical error. After the last step the run is
    /// done without it. After an earlier one the run undoes this step too, because the later steps may need the result.
    pub fn step<R: Serialize + DeserializeOwned + 'static>(
        self,
        name: impl Into<StepName<R>>,
        run: impl AsyncFn(I, &StepContext) -> Result<R, HandlerError> + 'static,
    ) -> SagaBuilder<I, StepName<R>>
    where
        I: DeserializeOwned + 'static,
    {
        let run = Rc::new(run);
        let run: Function = Box::new(move |task, context| {
            let run = Rc::clone(&run);
            let input = read_input(&task.run)?;
            Ok(async move { Ok(encode(&run(input, &context).await?)) }.boxed_local())
        });
        let check_result = |results: &Results, name: &str| results.get::<R>(name).map(drop);
        let Self { connection, name: saga, mut steps, keep, max_readers, .. } = self;
        steps.push(Step { name: name.into().as_str(), run, undo: None, timeout: None, check_result });
        SagaBuilder { connection, name: saga, steps, keep, max_readers, types: PhantomData }
    }

    /// How long an ended run is remembered, so that its id can't start another. The default is 30 days.
    pub fn keep(mut self, time: Duration) -> Self {
        self.keep = Some(millis(time));
        self
    }

    /// How many runs this tab works on at once. The default is 16, and the minimum is 1.
    pub fn max_readers(mut self, readers: usize) -> Self {
        self.max_readers = Some(readers.max(1).try_into().unwrap_or(u32::MAX));
        self
    }

    async fn run(self) -> Result<Saga<I>> {
        let Self { connection, name, steps, keep, max_readers, .. } = self;
        if let Some(step) = steps.iter().find(|step| step.timeout == Some(0.0)) {
            return Err(Error::invalid_argument("timeout", &format!("of the step \"{}\" is zero", step.name)).into());
        }
        let planned = steps.iter().map(|step| PlannedStep { name: step.name.into(), has_undo: step.undo.is_some() });
        let plan = Plan { steps: planned.collect(), deadline: None, keep };
        Scope::new(&connection, None).call(DefineSaga { name: Rc::clone(&name), plan: plan.clone() }).await?;

        let settings = saga::settings(Rc::clone(&name), plan.steps.clone(), max_readers);
        let worker = Worker::start(&connection, settings, f64::INFINITY, driver::handler(&connection, steps));
        worker.clone().detach();
        Ok(Saga { connection, name, plan: Rc::new(plan), worker, input: PhantomData })
    }
}

impl<I: DeserializeOwned + 'static, R: DeserializeOwned + 'static> SagaBuilder<I, StepName<R>> {
    /// Takes back the step that was added last. It is also called if that step got no answer, and so may have taken effect.
    /// What it returns in `Ok` is ignored. That must be data, so that an HTTP response can't pass for a success unread.
    pub fn undo<T: Serialize>(
        mut self,
        undo: impl AsyncFn(I, &UndoContext<R>) -> Result<T, HandlerError> + 'static,
    ) -> Self {
        let undo = Rc::new(undo);
        let undo: Function = Box::new(move |task, context| {
            let undo = Rc::clone(&undo);
            let input = read_input(&task.run)?;
            let context = UndoContext::new(task, context)?;
            Ok(async move { undo(input, &context).await.map(|_| Ok(Body::none())) }.boxed_local())
        });
        if let Some(last) = self.steps.last_mut() {
            last.undo = Some(undo);
        }
        self
    }

    /// Limits each attempt at the step that was added last, and at its undo. After this time its future is dropped, and
    /// the attempt counts as one without an answer. Each call of [`progress`](crate::client::Transaction::progress) on
    /// `step.tx` starts the time again. The default is five minutes, and `Duration::MAX` is no limit.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        if let Some(last) = self.steps.last_mut() {
            last.timeout = Some(millis(timeout));
        }
        self
    }
}

impl<I, Last> fmt::Debug for SagaBuilder<I, Last> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SagaBuilder").field("name", &self.name).finish_non_exhaustive()
    }
}
