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
use super::driver::{Driver, Function, Step};
use super::run::{Results, Run, read_input};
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
        let driver = Driver::new(Rc::clone(&self.connection), ());
        SagaBuilder { name: name.into().into(), driver, keep: None, max_readers: None, types: PhantomData }
    }
}

/// The steps and options of a [`Saga`]. `Last` stands for the step that was added last, and `S` is its
/// [state](Self::state).
///
/// | A step or an undo returns | The run |
/// |---|---|
/// | `Ok` | Goes on |
/// | [`HandlerError::give_up`], which says that the call has had no effect | Undoes the earlier steps. After an undo or the [pivot](Self::pivot), it is [stuck](crate::client::RunState::Stuck) |
/// | Any other error, as with `?` | Calls it again without limit. The wait doubles from a second to a minute. If many runs fail there, they take turns |
///
/// [`HandlerError::retry_after`] chooses the wait. Where panics unwind, a panic is retried too.
///
/// A run keeps the list of steps that it was started with. If this release lacks the next one, or can't deserialize the
/// input or an earlier result, it leaves the run to a tab that can go on. Without such a tab, the run is stuck until one opens.
///
/// # Errors
/// `InvalidArgument` for no steps, a repeated name, a second pivot, an undo from the pivot on, `otherwise` without `timeout`,
/// or a `keep` or a step's `timeout` of zero; `DefinitionConflict` if an ordinary queue has the name.
#[must_use = "it does nothing until it is awaited"]
pub struct SagaBuilder<I, Last = (), S = ()> {
    name: Rc<str>,
    driver: Driver<S>,
    keep: Option<f64>,
    max_readers: Option<u32>,
    types: PhantomData<fn(I) -> Last>,
}

/// In the type of a [`SagaBuilder`]: the step that was added last waits for a signal of type `T`.
#[derive(Debug)]
pub struct Wait<T>(PhantomData<fn() -> T>);

awaitable!(SagaBuilder<I, Last, S> => Saga<I>);

impl<I> SagaBuilder<I> {
    /// Gives every function of the saga this value as [`step.state`](StepContext::state), such as the client of your API.
    /// It is not stored. Call this before the steps and [`on_end`](Self::on_end).
    pub fn state<S>(self, state: S) -> SagaBuilder<I, (), S> {
        let Self { name, driver, keep, max_readers, .. } = self;
        SagaBuilder { name, driver: Driver::new(driver.connection, state), keep, max_readers, types: PhantomData }
    }
}

impl<I, Last, S: 'static> SagaBuilder<I, Last, S> {
    /// Adds a step, which runs after those before it. `name` is a text of 1 to 128 characters, or a [`StepName`] by which
    /// later steps read the result. A result that can't be serialized is a critical error. After the last step the run is
    /// done without it. After an earlier one the run undoes this step too, because the later steps may need the result.
    pub fn step<R: Serialize + DeserializeOwned + 'static>(
        self,
        name: impl Into<StepName<R>>,
        run: impl AsyncFn(I, &StepContext<S>) -> Result<R, HandlerError> + 'static,
    ) -> SagaBuilder<I, StepName<R>, S>
    where
        I: DeserializeOwned + 'static,
    {
        let run = Rc::new(run);
        let run: Function<S> = Box::new(move |task, context| {
            let run = Rc::clone(&run);
            let input = read_input(&task.run)?;
            Ok(async move { Ok(encode(&run(input, &context).await?)) }.boxed_local())
        });
        self.add(name.into(), Some(run))
    }

    /// Adds a step whose result is the value of its [signal](Saga::signal). While a run waits there, it costs nothing.
    /// Without a [`timeout`](Self::timeout), it waits until its deadline or for ever.
    pub fn wait_for<T: Serialize + DeserializeOwned>(self, name: impl Into<StepName<T>>) -> SagaBuilder<I, Wait<T>, S> {
        self.add(name.into(), None)
    }

    fn add<R: DeserializeOwned, Next>(
        mut self,
        name: StepName<R>,
        run: Option<Function<S>>,
    ) -> SagaBuilder<I, Next, S> {
        let planned = PlannedStep { name: name.as_str().into(), is_wait: run.is_none(), ..PlannedStep::default() };
        let check_result = |results: &Results, name: &str| results.get::<R>(name).map(drop);
        self.driver.steps.push(Step { planned, run, undo: None, timeout: None, check_result });
        self.retyped()
    }

    fn retyped<Next>(self) -> SagaBuilder<I, Next, S> {
        let Self { name, driver, keep, max_readers, .. } = self;
        SagaBuilder { name, driver, keep, max_readers, types: PhantomData }
    }

    fn change_last(mut self, change: impl FnOnce(&mut Step<S>)) -> Self {
        if let Some(last) = self.driver.steps.last_mut() {
            change(last);
        }
        self
    }

    /// Sets the function that is called for each run that ends, in any state. It is retried like a step, and what it does
    /// on `step.tx` commits once. A run is done or undone only after it, and [`Saga::result`] waits for it.
    /// If it gives up, the run is stuck. What it returns in `Ok` is ignored, and its failures name the step "onEnd".
    pub fn on_end<T: Serialize>(
        mut self,
        on_end: impl AsyncFn(Run<I>, &StepContext<S>) -> Result<T, HandlerError> + 'static,
    ) -> SagaBuilder<I, Run<I>, S>
    where
        I: DeserializeOwned + 'static,
    {
        let on_end = Rc::new(on_end);
        self.driver.on_end = Some(Box::new(move |task, context| {
            let on_end = Rc::clone(&on_end);
            let run = Run::read(&task.run);
            Ok(async move { on_end(run, &context).await.map(|_| Ok(Body::none())) }.boxed_local())
        }));
        self.retyped()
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
        let Self { name, driver, keep, max_readers, .. } = self;
        if let Some(step) = driver.steps.iter().find(|step| step.timeout == Some(0.0)) {
            let problem = format!("of the step \"{}\" is zero", step.planned.name);
            return Err(Error::invalid_argument("timeout", &problem).into());
        }
        let connection: Rc<Connection> = Rc::clone(&driver.connection);
        let steps = driver.steps.iter().map(|step| step.planned.clone()).collect();
        let plan = Plan { steps, has_on_end: driver.on_end.is_some(), deadline: None, keep };
        Scope::new(&connection, None).call(DefineSaga { name: Rc::clone(&name), plan: plan.clone() }).await?;

        let checks = driver.steps.iter().map(|step| step.check_result).collect();
        let settings = saga::settings(Rc::clone(&name), plan.clone(), max_readers);
        let worker = Worker::start(&connection, settings, f64::INFINITY, driver.into_handler());
        worker.clone().detach();
        Ok(Saga { connection, name, plan: Rc::new(plan), checks, worker, input: PhantomData })
    }
}

impl<I: DeserializeOwned + 'static, R: DeserializeOwned + 'static, S: 'static> SagaBuilder<I, StepName<R>, S> {
    /// Takes back the step that was added last. It is also called if that step got no answer, and so may have taken effect.
    /// What it returns in `Ok` is ignored. That must be data, so that an HTTP response can't pass for a success unread.
    pub fn undo<T: Serialize>(
        self,
        undo: impl AsyncFn(I, &UndoContext<R, S>) -> Result<T, HandlerError> + 'static,
    ) -> Self {
        let undo = Rc::new(undo);
        let undo: Function<S> = Box::new(move |task, context| {
            let undo = Rc::clone(&undo);
            let input = read_input(&task.run)?;
            let context = UndoContext::new(task, context)?;
            Ok(async move { undo(input, &context).await.map(|_| Ok(Body::none())) }.boxed_local())
        });
        self.change_last(|last| {
            last.undo = Some(undo);
            last.planned.has_undo = true;
        })
    }

    /// Limits each attempt at the step that was added last, and at its undo. After this time its future is dropped, and
    /// the attempt counts as one without an answer. Each call of [`progress`](crate::client::Transaction::progress) on
    /// `step.tx` starts the time again. The default is five minutes, and `Duration::MAX` is no limit.
    pub fn timeout(self, timeout: Duration) -> Self {
        self.change_last(|last| last.timeout = Some(millis(timeout)))
    }

    /// Makes the step that was added last the point of no return. Once it is done, the run only goes forward: it can't be
    /// cancelled, its deadline no longer counts, and a later refusal makes it stuck. A cancel or the deadline during an
    /// attempt without an answer waits for the answer. A saga has at most one pivot, and no undo from there on.
    pub fn pivot(self) -> Self {
        self.change_last(|last| last.planned.is_pivot = true)
    }

    /// Gives a name that the step which was added last had in an earlier release. A run with that name takes this step in
    /// its place, with the same idempotency keys. Call it once for each name.
    pub fn was(self, name: &str) -> Self {
        self.change_last(|last| last.planned.was.push(name.into()))
    }
}

impl<I, T: Serialize + 'static, S: 'static> SagaBuilder<I, Wait<T>, S> {
    /// Limits the wait that was added last. The time counts from when the run reaches it. Afterwards the result is that of
    /// [`otherwise`](Self::otherwise). Without one, the run compensates, or is stuck if its pivot is done.
    pub fn timeout(self, timeout: Duration) -> Self {
        self.change_last(|last| last.planned.timeout = Some(millis(timeout)))
    }

    /// The result of the wait that was added last, if its [`timeout`](Self::timeout) passes without a signal.
    pub fn otherwise(self, result: T) -> Self {
        self.change_last(|last| {
            last.run = Some(Box::new(move |_, _| Ok(std::future::ready(Ok(encode(&result))).boxed_local())));
            last.planned.has_otherwise = true;
        })
    }

    /// Gives a name that the wait which was added last had in an earlier release. Call it once for each name.
    pub fn was(self, name: &str) -> Self {
        self.change_last(|last| last.planned.was.push(name.into()))
    }
}

impl<I, Last, S> fmt::Debug for SagaBuilder<I, Last, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SagaBuilder").field("name", &self.name).finish_non_exhaustive()
    }
}
