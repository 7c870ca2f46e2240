//! An untyped driver of a saga, for the simulation. It makes the same calls as the package's.

use std::any::Any;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;

use crate::activation::health::first_id;
use crate::activation::{Activation, Call, Evidence, Failed, Handled, Handler, Stored, Verdict};
use crate::base::{Body, Error, Instant, Result, Value};
use crate::broker::Broker;
use crate::model::{Assessment, Failure, FailureKind, Report, Thrown};
use crate::runtime::call::Execute;
use crate::runtime::transaction::Transaction;
use crate::runtime::view::Query;
use crate::saga;
use crate::saga::runs::{RunFilter, Runs};
use crate::saga::verbs::{ChangeRun, DefineSaga, RunAction, RunChange};
use crate::saga::{EventKind, Function, Plan, PlannedStep, RunState, SagaRun, Task};
use crate::views::Extent;

/// A run.
#[derive(Debug)]
#[expect(missing_docs, reason = "as in the package")]
pub struct TestRun {
    pub id: Rc<str>,
    pub state: RunState,
    /// It has ended, and its `onEnd` is done too.
    pub is_closed: bool,
    pub input: Value,
    pub results: Vec<(Rc<str>, Value)>,
    /// The steps whose undo has succeeded.
    pub undone: Vec<Rc<str>>,
    pub waiting_for: Option<Rc<str>>,
    pub last_error: Option<Rc<str>>,
    pub retry_at: Option<Instant>,
    /// The time of its last event.
    pub changed_at: Option<Instant>,
}

impl From<&SagaRun> for TestRun {
    fn from(run: &SagaRun) -> Self {
        let events = &run.history.events;
        let steps = |kind| {
            let events = events.iter().filter(move |event| event.kind == kind);
            events.filter_map(|event| Some((event.step.clone()?, event.body.value.value())))
        };
        Self {
            id: Rc::clone(&run.id),
            state: run.state(),
            is_closed: run.is_closed,
            input: events.first().map_or_else(Value::undefined, |start| start.body.value.value()),
            results: steps(EventKind::Done).collect(),
            undone: steps(EventKind::Undone).map(|(step, _)| step).collect(),
            waiting_for: run.history.waiting_for().cloned(),
            last_error: run.last_error().cloned(),
            retry_at: run.retry_at,
            changed_at: events.last().map(|last| last.at),
        }
    }
}

/// A call of a step's `run` or `undo`, or of `onEnd`. The `run` of a wait gives its `otherwise`.
#[derive(Debug)]
#[expect(missing_docs, reason = "as in the package")]
pub struct StepCall {
    pub run: TestRun,
    pub step: Rc<str>,
    pub is_undo: bool,
    pub is_on_end: bool,
    pub attempt: u64,
    pub key: Rc<str>,
    pub run_key: Rc<str>,
    pub tx: Rc<Transaction>,
}

/// How a call has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepError {
    /// It may have taken effect.
    Unanswered,
    /// `UnrecoverableError`.
    Refused,
    /// It has succeeded with a result that can't be stored.
    Unstorable,
    /// The driver has failed before it called the function.
    Uncalled,
    /// The storage has failed, or the transaction is lost.
    Interrupted,
}

type Functions = Box<dyn Fn(StepCall) -> LocalBoxFuture<'static, Result<Value, StepError>>>;

/// A saga in one context.
#[expect(missing_debug_implementations, reason = "it holds a function")]
pub struct TestSaga {
    activation: Rc<Activation>,
    plan: Plan,
}

impl TestSaga {
    /// `function` stands for the functions of all steps, and for `onEnd`.
    pub async fn define(
        broker: Rc<Broker>,
        name: &str,
        (steps, has_on_end): (Vec<PlannedStep>, bool),
        max_readers: u32,
        function: Functions,
    ) -> Result<Self> {
        let plan = Plan { steps, has_on_end, ..Plan::default() };
        broker.call(DefineSaga { name: name.into(), plan: plan.clone() }).await?;
        let settings = saga::settings(name.into(), plan.clone(), Some(max_readers));
        let handler = Box::new(Steps { saga: name.into(), function });
        Ok(Self { activation: Activation::new(Rc::new(broker), settings, handler, || 0.5), plan })
    }

    /// Takes steps until it is stopped.
    pub async fn work(&self) -> Result<()> {
        Rc::clone(&self.activation).run().await
    }

    /// Takes no more steps.
    pub fn stop(&self) {
        self.activation.stop();
    }

    /// False: the id has a run.
    pub async fn start(
        &self,
        id: &str,
        input: Value,
        deadline: Option<Instant>,
        tx: Option<&Transaction>,
    ) -> Result<bool> {
        self.change(id, RunAction::Start(Body::small(input)), deadline, tx).await
    }

    /// False: the step takes no signal any more.
    pub async fn signal(&self, id: &str, step: &str, value: Value, tx: Option<&Transaction>) -> Result<bool> {
        self.change(id, RunAction::Signal(step.into(), Body::small(value)), None, tx).await
    }

    /// False: the run is not running.
    pub async fn cancel(&self, id: &str) -> Result<bool> {
        self.change(id, RunAction::Cancel, None, None).await
    }

    /// False: the run does not wait.
    pub async fn retry(&self, id: &str) -> Result<bool> {
        self.change(id, RunAction::Retry, None, None).await
    }

    /// False: the run has ended.
    pub async fn abandon(&self, id: &str) -> Result<bool> {
        self.change(id, RunAction::Abandon, None, None).await
    }

    /// The runs in a state, or all.
    pub async fn list(&self, state: Option<RunState>) -> Result<Vec<TestRun>> {
        let (mut runs, mut position) = (Vec::new(), None);
        loop {
            let view = Runs(
                Rc::clone(&self.activation.settings.queue),
                RunFilter { state, release: self.plan.clone(), ..RunFilter::default() },
            );
            let page = self.activation.broker.list(view, position.as_deref(), Extent::All).await?;
            runs.extend(page.rows.iter().map(TestRun::from));
            position = page.next;
            if position.is_none() {
                return Ok(runs);
            }
        }
    }

    /// The first page of the runs with an id, in a state or at a wait.
    pub async fn page(
        &self,
        id: Option<&str>,
        state: Option<RunState>,
        waiting_for: Option<&str>,
        extent: Extent,
    ) -> Result<Vec<TestRun>> {
        let (id, waiting_for) = (id.map(Rc::from), waiting_for.map(Rc::from));
        let filter = RunFilter { id, state, waiting_for, release: self.plan.clone() };
        let view = Runs(Rc::clone(&self.activation.settings.queue), filter);
        Ok(self.activation.broker.list(view, None, extent).await?.rows.iter().map(TestRun::from).collect())
    }

    async fn change(
        &self,
        id: &str,
        action: RunAction,
        deadline: Option<Instant>,
        tx: Option<&Transaction>,
    ) -> Result<bool> {
        let saga = Rc::clone(&self.activation.settings.queue);
        let call = ChangeRun { saga, id: id.into(), action, plan: Plan { deadline, ..self.plan.clone() } };
        let answer = match tx {
            Some(tx) => tx.call(call).await?,
            None => self.activation.broker.call(call).await?,
        };
        Ok(matches!(answer, RunChange::Made(true)))
    }
}

struct Steps {
    saga: Rc<str>,
    function: Functions,
}

impl Steps {
    fn verdict(&self, call: &Call, error: StepError) -> Verdict {
        let (kind, applied) = match error {
            StepError::Unanswered => (FailureKind::Ordinary, None),
            StepError::Refused => (FailureKind::Unrecoverable, None),
            StepError::Unstorable => (FailureKind::Unrecoverable, Some(1)),
            StepError::Uncalled => (FailureKind::Ordinary, Some(0)),
            StepError::Interrupted => return Verdict::Interrupted(None),
        };
        let failure = Failure {
            kind,
            error: Thrown { name: "Error".into(), message: format!("{error:?}").into(), code: None },
            message_id: first_id(&call.rows),
            queue: Rc::clone(&self.saga),
            stack: "".into(),
            endpoint: "".into(),
        };
        let assessment = Assessment { applied, ..Assessment::default() };
        Verdict::Failed(Box::new(Failed { failure, report: Report::default(), assessment, policy: None }))
    }
}

impl Handler for Steps {
    fn handle<'a>(
        &'a self,
        call: &'a Call,
        task: Option<&'a dyn Any>,
        _poison: Option<&'static str>,
    ) -> LocalBoxFuture<'a, Handled> {
        Box::pin(async move {
            let handled = |result| Handled { result, evidence: Evidence::default(), context: Value::undefined() };
            let Some(task) = task.and_then(<dyn Any>::downcast_ref::<Task>) else {
                return handled(Verdict::Unseen(None));
            };
            let step = StepCall {
                run: (&task.run).into(),
                step: Rc::clone(&task.step),
                is_undo: task.function == Function::Undo,
                is_on_end: task.function == Function::OnEnd,
                attempt: task.run.attempts + 1,
                key: Rc::clone(&task.key),
                run_key: Rc::clone(&task.run_key),
                tx: Rc::clone(&call.tx),
            };
            handled(match (self.function)(step).await {
                Ok(result) => match call.tx.set_result(&first_id(&call.rows), Body::small(result)) {
                    Ok(()) => Verdict::Done(Vec::new()),
                    Err(error) => Verdict::Interrupted(Some(Thrown::from(&error))),
                },
                Err(error) => self.verdict(call, error),
            })
        })
    }

    fn ended(&self, _context: &Value, _stored: Stored, _refusal: Option<&Error>) -> LocalBoxFuture<'static, ()> {
        Box::pin(async {})
    }
}
