//! An attempt at a saga's run: it finds the call that is due, has the handler make it, and turns the verdict into events.
//!
//! The handler of a saga calls the function that the [`Task`] names, and gives what a step returns to
//! [`Transaction::set_result`](crate::runtime::transaction::Transaction::set_result). With a failure, it reports
//! `applied: Some(0)` if it has not called the function, `Some(1)` if a step before the last has succeeded with a
//! result that can't be stored, and the reason [`MISSING_RESULT`] if the step has asked for a result that the run lacks.

use std::cell::RefCell;
use std::rc::Rc;

use futures_util::future::{Either, LocalBoxFuture, select};
use serde::Serialize;

use super::history::{self, DAMAGED};
use super::releases::{Releases, UNKNOWN_STEP};
use super::rule::{Rest, no_signal};
use super::run::cancel_subject;
use super::verbs::RecordStep;
use crate::activation::{Activation, Call, Evidence, Failed, Handled, Policy, QueueOwner, Settings, Verdict};
use crate::base::{CollectVec, Decoded, Error, ErrorCode, Instant, Result, Value};
use crate::context::host::Host;
use crate::model::lane::result_subject;
use crate::model::{FailedCall, FailureKind, Finally, Notification, Reason, Recoverability, Thrown};
use crate::runtime::skipper::Unknown;
use crate::runtime::transaction::Transaction;
use crate::saga::{Event, EventKind, Next, Plan, RunHistory, SagaRun};
use crate::verbs::receive::Attach;

/// The reason of a failure that makes a run stuck.
pub(crate) const MISSING_RESULT: &str = "MissingResult";
/// How many steps a context takes at once by default.
const READERS: u32 = 16;
/// How long an attempt may go without an answer or a report of progress by default, in milliseconds: five minutes.
const TIMEOUT: f64 = 300_000.0;
/// How long an attempt may go on after a cancel or the deadline, in milliseconds. Then it counts as one without an answer.
const GRACE: f64 = 30_000.0;
/// How long a run is left to another release before it is looked at again, in milliseconds. That one's tab may close.
const RECHECK: f64 = 5_000.0;

/// The functions of a saga.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Function {
    /// That of a wait gives its result after the timeout.
    Run,
    Undo,
    OnEnd,
}

impl Function {
    /// In place of a step's name.
    pub(crate) const ON_END: &str = "onEnd";
}

/// A call of one of them.
#[derive(Debug)]
pub(crate) struct Task {
    /// As this release sees it. For `onEnd`, as it will be afterwards.
    pub(crate) run: SagaRun,
    /// This release's name for it.
    pub(crate) step: Rc<str>,
    pub(crate) function: Function,
    /// No step follows that could need its result.
    pub(crate) is_last: bool,
    pub(crate) key: Rc<str>,
    /// The idempotency key of the step's `run`.
    pub(crate) run_key: Rc<str>,
}

pub(crate) fn settings(name: Rc<str>, release: Plan, max_readers: Option<u32>) -> Settings {
    let recoverability =
        Recoverability { immediate_retries: 0, finally: Finally::RetryForever, ..Recoverability::default() };
    let steps = Steps { releases: Releases::new(&name, &release), release, running: RefCell::default() };
    Settings {
        queue: name,
        max_readers: max_readers.unwrap_or(READERS),
        top: 1,
        across_keys: false,
        policy: Policy { recoverability, holds: false },
        // A step whose tab closes is tried again without limit.
        is_replay: true,
        owner: Some(Box::new(steps)),
    }
}

/// The owner of a saga's queue.
struct Steps {
    release: Plan,
    releases: Releases,
    running: RefCell<Vec<Running>>,
}

/// An attempt whose function has been called.
struct Running {
    id: Rc<str>,
    tx: Rc<Transaction>,
    /// No cancel cuts a pivot short.
    is_pivot: bool,
}

/// What a reader does with a run.
enum Duty {
    /// It adds these events, and those that follow from them.
    Record(Vec<Event>),
    /// [`Next::End`] stands for `onEnd`.
    Call(Next),
    /// This wait has timed out without a result, after the pivot.
    GiveUp(Rc<str>),
}

impl QueueOwner for Steps {
    fn attach(&self) -> Attach {
        history::receive
    }

    fn attempt<'a>(&'a self, activation: &'a Activation, call: &'a Call) -> LocalBoxFuture<'a, Handled> {
        Box::pin(self.take_step(activation, call))
    }

    fn started(&self, activation: &Activation) {
        activation.backoffs.parks.set(true);
        self.releases.announce(&activation.broker.core);
    }

    /// Rolls back the attempts at runs that a commit has abandoned, and after [`GRACE`] those at runs that it has cancelled.
    fn notified(&self, activation: &Activation, notification: &Notification) {
        self.releases.notified(activation, &self.release, notification);
        if !notification.queues.contains(&activation.settings.queue) {
            return;
        }
        let host = &activation.broker.core.host;
        let subjects = notification.subjects.names();
        for Running { id, tx, is_pivot } in self.running.borrow().iter() {
            if subjects.is_none_or(|names| names.contains(&result_subject(id))) {
                let tx = Rc::clone(tx);
                // If the check fails, the attempt's commit is still refused.
                (host.spawn)(Box::pin(async move { drop(tx.check_received().await) }));
            } else if !is_pivot && subjects.is_some_and(|names| names.contains(&cancel_subject(id))) {
                abort_after_grace(host, tx, 0.0);
            }
        }
    }
}

impl Steps {
    async fn take_step(&self, activation: &Activation, call: &Call) -> Handled {
        let clock = &activation.broker.core.host.clock;
        let run = call.rows.first().and_then(|rows| rows.attachment.clone()?.downcast::<SagaRun>().ok());
        let Some(run) = &run.filter(|run| !run.is_damaged) else { return stuck(activation, call, DAMAGED, None) };
        let history = &run.history;
        let mut deadline = history.deadline();
        let mut due = None;
        let mut handled = match self.duty(call, run, clock.now()) {
            Duty::Record(events) => {
                self.record(call, run, events, clock.now());
                uncalled(Verdict::Done(Vec::new()))
            }
            Duty::GiveUp(step) => {
                let due = due.insert(FailedCall { run: Rc::clone(&run.id), step, is_undo: false });
                stuck(activation, call, &no_signal(&due.step), None)
            }
            Duty::Call(next) => {
                let step = history.step(next).map_or_else(|| Function::ON_END.into(), Rc::clone);
                let is_pivot = matches!(next, Next::Run(_)) && history.is_pivot(&self.release, &step);
                let due =
                    due.insert(FailedCall { run: Rc::clone(&run.id), step, is_undo: matches!(next, Next::Undo(_)) });
                let mut handled = self.call(activation, call, run, next, is_pivot).await;
                if is_pivot && (run.may_be_applied || !matches!(handled.result, Verdict::Skipped(_))) {
                    // A pivot in doubt is repeated after the deadline too, with the usual waits.
                    deadline = deadline.filter(|deadline| *deadline > clock.now());
                }
                match &handled.result {
                    Verdict::Skipped(_) if self.releases.is_elsewhere(&activation.broker.core, due, run).await => {
                        deadline = Some(deadline.unwrap_or(f64::INFINITY).min(clock.now() + RECHECK));
                    }
                    Verdict::Skipped(unknown) => handled = stuck(activation, call, &unknown.reason, Some(UNKNOWN_STEP)),
                    _ => due.step = history.own(&self.release, &due.step).map_or(&due.step, |own| &own.name).clone(),
                }
                handled
            }
        };
        let failed =
            if let Verdict::Failed(failed) = &mut handled.result { Some(&mut failed.assessment) } else { None };
        for assessment in failed.into_iter().chain([&mut handled.evidence.assessment]) {
            assessment.retry_by = deadline;
            assessment.call.clone_from(&due);
            assessment.next_row = Some(run.rows);
        }
        handled
    }

    fn duty(&self, call: &Call, run: &SagaRun, now: Instant) -> Duty {
        let history = &run.history;
        if history.end().is_some() {
            return Duty::Call(Next::End);
        }
        if run.is_pivot_in_doubt(&self.release) {
            return Duty::Call(Next::Run(history.done()));
        }
        if run.is_overtaken || history.is_overdue(now) {
            return Duty::Record(unanswered(call, run));
        }
        let next = history.next(&Plan::default());
        // An added undo does not go before one that may have been applied.
        let is_due = history
            .due_event(&self.release, now)
            .is_some_and(|due| due.kind != EventKind::UndoAdded || !run.may_be_applied || next == Next::End);
        let step = history.step(next);
        let own = step.and_then(|step| history.own(&self.release, step));
        if is_due || (own.is_some() && history.waiting_for().is_some()) {
            return Duty::Record(Vec::new());
        }
        match own.filter(|own| own.is_wait && !own.has_otherwise && matches!(next, Next::Run(_))) {
            Some(_) if run.was_stuck => Duty::Record(vec![Event::new(EventKind::Waiting, step, None)]),
            Some(wait) => Duty::GiveUp(Rc::clone(&wait.name)),
            None => Duty::Call(next),
        }
    }

    /// The error says which function this release lacks.
    fn task(&self, run: &SagaRun, next: Next) -> Result<Task, String> {
        let history = &run.history;
        let (function, index) = match next {
            Next::Run(index) => (Function::Run, index),
            Next::Undo(index) => (Function::Undo, index),
            Next::End => (Function::OnEnd, 0),
        };
        let step = match history.step(next).map(|step| (step, history.own(&self.release, step))) {
            None if self.release.has_on_end => Function::ON_END.into(),
            None => return Err("function for the end of a run".into()),
            Some((_, Some(own))) if own.has_undo || function == Function::Run => Rc::clone(&own.name),
            Some((step, _)) if function == Function::Undo => return Err(format!("undo for the step \"{step}\"")),
            Some((step, _)) => return Err(format!("step \"{step}\"")),
        };
        let mut run = run.clone().seen_by(&self.release);
        if function == Function::OnEnd {
            run.is_closed = true;
            run.failure = None;
        }
        Ok(Task {
            run,
            step,
            function,
            is_last: index + 1 == history.plan.steps.len(),
            key: history.key(next),
            run_key: history.key(Next::Run(index)),
        })
    }

    async fn call(&self, activation: &Activation, call: &Call, run: &SagaRun, next: Next, is_pivot: bool) -> Handled {
        let host = &activation.broker.core.host;
        let task = match self.task(run, next) {
            Ok(task) => task,
            Err(lacked) => {
                let reason = format!(
                    "This release has no {lacked}. The run goes on once a tab has it. Put it back, or abandon the run."
                )
                .into();
                return uncalled(Verdict::Skipped(Unknown { index: 0, reason }));
            }
        };
        // Without the mark, a crash would hide that the step may have been applied.
        if task.function == Function::Run && !call.tx.is_marked() {
            let error = Error::new(ErrorCode::QuotaExceeded, "The storage is full, so no step of a saga can begin.");
            return uncalled(Verdict::Unseen(Some(Thrown::from(&error))));
        }
        if let Some(deadline) = run.history.deadline()
            && !is_pivot
        {
            abort_after_grace(host, &call.tx, deadline - host.clock.now());
        }
        self.running.borrow_mut().push(Running { id: Rc::clone(&run.id), tx: Rc::clone(&call.tx), is_pivot });
        let mut handled = activation.handler.handle(call, Some(&task), None).await;
        self.running.borrow_mut().retain(|running| !Rc::ptr_eq(&running.tx, &call.tx));

        let step = run.history.step(next);
        match &mut handled.result {
            Verdict::Done(_) => {
                let kinds: &[EventKind] = match task.function {
                    Function::Run if is_pivot => &[EventKind::Done, EventKind::Pivoted],
                    Function::Run => &[EventKind::Done],
                    Function::Undo => &[EventKind::Undone],
                    Function::OnEnd => &[],
                };
                let event = |kind: &EventKind| Event { body: call.tx.take_result(), ..Event::new(*kind, step, None) };
                self.record(call, run, kinds.iter().map(event).collect_vec(), host.clock.now());
            }
            Verdict::Failed(failed) => {
                let is_applied = failed.assessment.applied == Some(1);
                let lacks_result =
                    failed.assessment.reason.as_ref().is_some_and(|reason| *reason.kind == *MISSING_RESULT);
                let can_turn =
                    task.function == Function::Run && !run.history.is_past_pivot() && !(is_pivot && is_applied);
                match failed.failure.kind {
                    FailureKind::Unrecoverable if lacks_result || !can_turn => hold(failed),
                    FailureKind::Unrecoverable => {
                        call.tx.drop_calls();
                        let event = |kind| Event::new(kind, step, Some(&failed.failure.error.message));
                        let mut events = match (is_pivot, is_applied) {
                            (true, _) => Vec::new(),
                            (_, true) => vec![event(EventKind::Unanswered)],
                            _ => unanswered(call, run),
                        };
                        events.push(event(EventKind::Refused));
                        self.record(call, run, events, host.clock.now());
                        handled.result = Verdict::Done(Vec::new());
                    }
                    FailureKind::Ordinary => failed.failure.kind = FailureKind::Later(None),
                    FailureKind::Later(_) => {}
                }
            }
            _ => {}
        }
        handled
    }

    /// Makes the commit add events to the run.
    fn record(&self, call: &Call, run: &SagaRun, events: Vec<Event>, now: Instant) {
        let past = &run.history;
        let own = events.len();
        let mut history = RunHistory { events: [&*past.events, &events].concat(), plan: past.plan.clone() };
        let rest = match past.end() {
            Some(_) => Rest::Closed { keep: past.plan.keep },
            None => history.advance(&self.release, now),
        };
        let continues = rest == Rest::Ready;
        let events = history.events.split_off(past.events.len());
        let waits_on = events.is_empty() && past.waiting_for().is_some();
        let record = RecordStep {
            lane: Decoded::parse(&run.handle).map_or(0, |handle| handle.side.conversation),
            rows: run.rows,
            events,
            own,
            ended_wait: past.open_wait().filter(|_| !waits_on).cloned(),
            rest,
            has_turned: past.events.iter().any(Event::turns),
        };
        call.tx.end_with(Rc::new(record), continues);
    }
}

/// An attempt that has called no function.
fn uncalled(result: Verdict) -> Handled {
    let mut evidence = Evidence::default();
    evidence.assessment.applied = Some(0);
    Handled { result, evidence, context: Value::undefined() }
}

/// The event for a step that gets no further attempt, if an earlier one may have taken effect.
fn unanswered(call: &Call, run: &SagaRun) -> Vec<Event> {
    if !run.may_be_applied {
        // That holds only while no later attempt has begun.
        call.tx.require_mark();
        return Vec::new();
    }
    let error = run.failure.as_deref().unwrap_or("An attempt was cut off.");
    vec![Event::new(EventKind::Unanswered, run.step(), Some(error))]
}

/// Resolves when the transaction has ended.
///
/// # Errors
/// `Timeout` if its step first goes `timeout` milliseconds without reporting [progress](Transaction::progress).
pub(crate) async fn limit_step(tx: &Transaction, timeout: Option<f64>) -> Result<()> {
    let timeout = timeout.unwrap_or(TIMEOUT);
    while tx.is_open() {
        if let Either::Right(_) = select(tx.next_progress(), tx.core.host.timer.limit(timeout)).await {
            let text = format!(
                "The step has had no answer within {timeout} ms. If it needs longer, raise its `timeout`, or call `tx.progress` while it works."
            );
            return Err(Error::new(ErrorCode::Timeout, text));
        }
    }
    Ok(())
}

/// Makes the run stuck: see [`Retry::is_stuck`](crate::model::Retry::is_stuck).
fn hold(failed: &mut Failed) {
    failed.failure.kind = FailureKind::Unrecoverable;
    failed.policy = Some(Policy { holds: true, ..Policy::default() });
    failed.report.is_firm = true;
}

/// [`hold`] without a call.
fn stuck(activation: &Activation, call: &Call, text: &str, reason: Option<&str>) -> Handled {
    let mut handled = uncalled(Verdict::Unseen(None));
    let mut failed = activation.refused(call, &Error::new(ErrorCode::InvalidState, text), &handled.evidence);
    if let Some(reason) = reason {
        failed.failure.error.name = reason.into();
        failed.assessment.reason = Some(Reason::new(reason));
    }
    hold(&mut failed);
    handled.result = Verdict::Failed(Box::new(failed));
    handled
}

/// Rolls back an attempt that is still under way after `wait` milliseconds and [`GRACE`].
fn abort_after_grace(host: &Host, tx: &Rc<Transaction>, wait: f64) {
    let limit = host.timer.limit(wait + GRACE);
    let tx = Rc::clone(tx);
    (host.spawn)(Box::pin(async move { tx.lose_after(limit).await }));
}
