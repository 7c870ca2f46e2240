//! Sagas. `saga` decides what a run does next, and names the function to call. This only converts types.

mod builder;
mod context;
mod driver;
mod input;
mod run;
mod views;

pub use self::builder::{SagaBuilder, Wait};
pub use self::context::{StepContext, StepName, UndoContext};
pub use self::run::{Run, RunEvent, RunOutcome};
pub use self::views::RunFilter;
use std::fmt::{self, Display};
use std::marker::PhantomData;
use std::rc::Rc;
use std::time::SystemTime;

use serde::Serialize;
use serde::de::DeserializeOwned;

use self::driver::CheckResult;
use self::run::Results;
use super::body::encode;
use super::connection::Connection;
use super::error::Result;
use super::scope::Scope;
use super::time::instant;
use super::transaction::Transaction;
use super::worker::Worker;
use crate::base::{Body, Error};
use crate::saga::Plan;
use crate::saga::verbs::{ChangeRun, RunAction, RunChange};

/// Steps that are either all done, or undone in reverse order. Each run has an id and an input of type `I`. See
/// [`Client::saga`](super::Client::saga).
///
/// This tab works on the runs until [`stop`](Self::stop) is called or the client closes. Like a
/// [detached](Worker::detach) worker, it goes on when the handle is dropped, so no run is left half done.
///
/// ```ignore-wasm32
/// # use pocket_broker::prelude::*;
/// # async fn post(_: &str, _: &str) -> Result<u32, HandlerError> { Ok(7) }
/// # pocket_broker::testing::block_on(async {
/// # let client = Client::builder("shop").in_memory().open().await?;
/// const CHARGE: StepName<u32> = StepName::new("charge");
///
/// let checkout = client.saga::<String>("checkout")
///     .step(CHARGE, async |_, step| post("/charge", &step.idempotency_key).await)
///     .undo(async |_, step| post(&format!("/refund/{}", step.run_key), &step.idempotency_key).await)
///     .step("ship", async |_, step| post(&format!("/ship/{}", step.result(CHARGE)?), &step.idempotency_key).await)
///     .await?;
///
/// checkout.start("order-1", &"soup".into()).await?;
/// let run = checkout.result("order-1").await?;
/// assert_eq!((run.state, run.result(CHARGE)?), (RunState::Done, 7));
/// # Ok::<_, ClientError>(()) }).unwrap();
/// ```
///
/// An id is stored as its text, so `7` and `"7"` are the same. It has 1 to 1 024 characters. JavaScript's `saga` of the same
/// name shares the runs, and sees inputs and results as it sees the bodies of a [`Queue`](super::Queue).
pub struct Saga<I> {
    connection: Rc<Connection>,
    name: Rc<str>,
    plan: Rc<Plan>,
    /// One for each step of the plan.
    checks: Rc<[CheckResult]>,
    worker: Worker,
    input: PhantomData<fn(I) -> I>,
}

impl<I> Saga<I> {
    /// The saga's name, which is also that of its queue.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Stores a run. Awaiting this gives false, and changes nothing, if the id has one with the same input.
    pub fn start(&self, id: impl Display, input: &I) -> StartRun
    where
        I: Serialize + DeserializeOwned,
    {
        StartRun::new(Scope::new(&self.connection, None), self, id, input)
    }

    /// Gives a step that [waits](SagaBuilder::wait_for) its result, in any tab and at any time. A signal that comes early is
    /// kept. Returns false, and changes nothing, if the step has had a signal or its timeout, or if the run compensates or
    /// has ended.
    ///
    /// # Errors
    /// `ConversationNotFound` if the id has no run; `InvalidArgument` if the run has no such step that waits;
    /// `ValidationFailed` if the step waits for another type; `QuotaExceeded`; `NotCloneable` if the value can't be serialized.
    pub async fn signal<T: Serialize>(&self, id: impl Display, step: StepName<T>, value: &T) -> Result<bool> {
        self.change(None, id, self.signal_of(step, value)?).await
    }

    /// Makes a run compensate, after the attempt that is under way, which is dropped 30 seconds later. Returns false if the
    /// run compensates already, is past its pivot, has ended or is unknown. If an attempt at the pivot has had no answer
    /// yet, this returns true, and the run still goes on if the pivot succeeds.
    pub async fn cancel(&self, id: impl Display) -> Result<bool> {
        self.change(None, id, RunAction::Cancel).await
    }

    /// Ends a run's wait for its next attempt, or tries a stuck call again. During an attempt, it ends the wait that
    /// follows that. Returns false if the run has no attempt to wait for.
    pub async fn retry(&self, id: impl Display) -> Result<bool> {
        self.change(None, id, RunAction::Retry).await
    }

    /// Ends a run where it stands, and undoes nothing more. The future of an attempt that is under way is dropped, in any
    /// tab. Returns false if the run has ended or is unknown. It also gives up an `on_end` that has failed, but that of an
    /// abandoned run only once it is stuck.
    pub async fn abandon(&self, id: impl Display) -> Result<bool> {
        self.change(None, id, RunAction::Abandon).await
    }

    /// Takes no more steps in this tab, and waits for those that are under way. In one of its own steps it returns at once.
    /// The other calls keep working.
    pub async fn stop(&self) {
        self.worker.clone().stop().await;
    }

    /// A `StepName` may have any type, and a value of another would use up the step's one signal.
    fn signal_of<T: Serialize>(&self, step: StepName<T>, value: &T) -> Result<RunAction> {
        let name = step.as_str();
        let value = encode(value)?;
        for (planned, check) in self.plan.steps.iter().zip(&*self.checks) {
            if planned.is_wait && *planned.name == *name {
                check(&Results::one(name, value.clone()), name)?;
            }
        }
        Ok(RunAction::Signal(name.into(), value))
    }

    async fn change(&self, tx: Option<&Transaction>, id: impl Display, action: RunAction) -> Result<bool> {
        let plan = Plan::clone(&self.plan);
        let change = ChangeRun { saga: Rc::clone(&self.name), id: id.to_string().into(), action, plan };
        let scope = Scope::new(&self.connection, tx.map(|tx| &tx.engine));
        Ok(matches!(change_run(&scope, change).await?, RunChange::Made(true)))
    }
}

async fn change_run(scope: &Scope, change: ChangeRun) -> Result<RunChange> {
    scope.call(change).await
}

/// A new run of a [`Saga`]. Awaiting it stores the run, and gives false if its id has one with the same input.
///
/// # Errors
/// `InvalidArgument`, also if the id has a run with other input; `QuotaExceeded`; `NotCloneable` if the input can't be serialized.
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct StartRun {
    scope: Scope,
    saga: Rc<str>,
    id: Rc<str>,
    plan: Plan,
    input: Result<Body>,
    is_same: fn(&Body, &Body) -> bool,
}

awaitable!(StartRun => bool);

impl StartRun {
    fn new<I: Serialize + DeserializeOwned>(scope: Scope, saga: &Saga<I>, id: impl Display, input: &I) -> Self {
        let id = id.to_string().into();
        Self {
            scope,
            saga: Rc::clone(&saga.name),
            id,
            plan: Plan::clone(&saga.plan),
            input: encode(input),
            is_same: input::is_same::<I>,
        }
    }

    /// If the run is not done by then, it compensates, as after [`Saga::cancel`]. Undos have no deadline, and nor has a run after its pivot.
    /// See [`Client::now`](super::Client::now).
    pub fn deadline(mut self, time: SystemTime) -> Self {
        self.plan.deadline = Some(instant(time));
        self
    }

    async fn run(self) -> Result<bool> {
        let Self { scope, saga, id, plan, input, is_same } = self;
        let input = input?;
        let action = RunAction::Start(input.clone());
        match change_run(&scope, ChangeRun { saga, id: Rc::clone(&id), action, plan }).await? {
            RunChange::Exists(stored) if !is_same(&input, &stored) => {
                let problem = format!("differs from that of the existing run \"{id}\". Use a new id for other input");
                Err(Error::invalid_argument("input", &problem).into())
            }
            answer => Ok(matches!(answer, RunChange::Made(true))),
        }
    }
}

impl Transaction {
    /// [`Saga::start`] in this transaction. If the id is started outside a transaction before the commit, that fails with
    /// `Conflict`.
    pub fn start<I: Serialize + DeserializeOwned>(&self, saga: &Saga<I>, id: impl Display, input: &I) -> StartRun {
        StartRun::new(Scope::new(&saga.connection, Some(&self.engine)), saga, id, input)
    }

    /// [`Saga::signal`] in this transaction. If the step takes no signal any more at the commit, that fails with `Conflict`.
    pub async fn signal<I, T: Serialize>(
        &self,
        saga: &Saga<I>,
        id: impl Display,
        step: StepName<T>,
        value: &T,
    ) -> Result<bool> {
        saga.change(Some(self), id, saga.signal_of(step, value)?).await
    }
}

impl<I> Clone for Saga<I> {
    fn clone(&self) -> Self {
        Self {
            connection: Rc::clone(&self.connection),
            name: Rc::clone(&self.name),
            plan: Rc::clone(&self.plan),
            checks: Rc::clone(&self.checks),
            worker: self.worker.clone(),
            input: PhantomData,
        }
    }
}

impl<I> PartialEq for Saga<I> {
    fn eq(&self, other: &Self) -> bool {
        self.connection == other.connection && self.name == other.name
    }
}

impl<I> Eq for Saga<I> {}

impl<I> fmt::Debug for Saga<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Saga").field(&self.name).finish()
    }
}
