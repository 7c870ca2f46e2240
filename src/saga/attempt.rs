//! An attempt at a saga's run: it finds the call that is due, has the handler make it, and turns the verdict into events.
//!
//! The handler of a saga calls the function that the [`Task`] names, and gives what a step returns to
//! [`Transaction::set_result`](crate::runtime::transaction::Transaction::set_result). With a failure, it reports
//! `applied: Some(0)` if it has not called the function, and `Some(1)` if a step before the last has succeeded with a
//! result that can't be stored.

use std::cell::RefCell;
use std::rc::Rc;

use futures_util::future::{Either, LocalBoxFuture, select};

use super::history;
use crate::activation::{Activation, Call, Evidence, Failed, Handled, Policy, QueueOwner, Settings, Verdict};
use crate::base::{Decoded, Error, ErrorCode, Result, Value};
use crate::context::host::Host;
use crate::model::lane::result_subject;
use crate::model::notification::Subjects;
use crate::model::{FailedCall, FailureKind, Finally, Recoverability, Thrown};
use crate::runtime::skipper::Unknown;
use crate::runtime::transaction::Transaction;
use crate::saga::rule::{DAMAGED, GRACE, READERS, TIMEOUT, cancel_subject};
use crate::saga::verbs::RecordStep;
use crate::saga::{Event, EventKind, Next, PlannedStep, RunHistory, RunState, SagaRun};
use crate::verbs::receive::Attach;

/// A call of a step's function.
#[derive(Debug)]
pub(crate) struct Task {
    pub(crate) run: Rc<SagaRun>,
    pub(crate) step: Rc<str>,
    pub(crate) is_undo: bool,
    /// No step follows that could need its result.
    pub(crate) is_last: bool,
    pub(crate) key: Rc<str>,
    /// The idempotency key of the step's `run`.
    pub(crate) run_key: Rc<str>,
}

/// `steps` are those that this release has.
pub(crate) fn settings(name: Rc<str>, steps: Vec<PlannedStep>, max_readers: Option<u32>) -> Settings {
    let recoverability =
        Recoverability { immediate_retries: 0, finally: Finally::RetryForever, ..Recoverability::default() };
    Settings {
        queue: name,
        max_readers: max_readers.unwrap_or(READERS),
        top: 1,
        across_keys: false,
        policy: Policy { recoverability, holds: false },
        // A step whose tab closes is tried again without limit.
        is_replay: true,
        owner: Some(Box::new(Steps { release: steps, running: RefCell::default() })),
    }
}

/// The owner of a saga's queue.
struct Steps {
    /// Those that this release has.
    release: Vec<PlannedStep>,
    /// The attempts whose steps are running, each with the id of its run.
    running: RefCell<Vec<(Rc<str>, Rc<Transaction>)>>,
}

impl QueueOwner for Steps {
    fn attach(&self) -> Attach {
        history::receive
    }

    fn attempt<'a>(&'a self, activation: &'a Activation, call: &'a Call) -> LocalBoxFuture<'a, Handled> {
        Box::pin(self.take_step(activation, call))
    }

    /// Rolls back the attempts at runs that a commit has abandoned, and after [`GRACE`] those at runs that it has cancelled.
    fn notified(&self, host: &Host, subjects: &Subjects) {
        for (id, tx) in self.running.borrow().iter() {
            if subjects.names().is_none_or(|names| names.contains(&result_subject(id))) {
                let tx = Rc::clone(tx);
                // If the check fails, the attempt's commit is still refused.
                (host.spawn)(Box::pin(async move { drop(tx.check_received().await) }));
            } else if subjects.names().is_some_and(|names| names.contains(&cancel_subject(id))) {
                abort_after_grace(host, tx, 0.0);
            }
        }
    }
}

impl Steps {
    async fn take_step(&self, activation: &Activation, call: &Call) -> Handled {
        let host = &activation.broker.core.host;
        // A run that is stuck on an undo reaches no reader.
        let run = call.rows.first().and_then(|rows| rows.attachment.clone()?.downcast::<SagaRun>().ok());
        let Some(run) = &run.filter(|run| run.state != RunState::Stuck) else {
            return decline_damaged(activation, call);
        };
        let history = &run.history;
        let deadline = if history.cause().is_none() { history.plan.deadline } else { None };
        // An added undo does not go before one that may have been applied.
        let next = history.next(if run.may_be_applied { &[] } else { &self.release });
        let mut handled = if run.is_overtaken || history.is_overdue(host.clock.now()) {
            self.record(host, call, run, unanswered(call, run));
            uncalled(Verdict::Done(Vec::new()))
        } else if let (Next::Run(index) | Next::Undo(index), Some(step)) = (next, history.step(next))
            && next == history.next(&[])
        {
            let is_undo = next != Next::Run(index);
            let is_last = index + 1 == history.plan.steps.len();
            let task = Task {
                run: Rc::clone(run),
                step: Rc::clone(step),
                is_undo,
                is_last,
                key: history.key(next),
                run_key: history.key(Next::Run(index)),
            };
            if let Some(deadline) = deadline {
                abort_after_grace(host, &call.tx, deadline - host.clock.now());
            }
            self.call_step(activation, call, &task).await
        } else {
            self.record(host, call, run, Vec::new());
            uncalled(Verdict::Done(Vec::new()))
        };
        let is_undo = matches!(next, Next::Undo(_));
        let due = history.step(next).map(|step| FailedCall { run: Rc::clone(&run.id), step: Rc::clone(step), is_undo });
        if let Verdict::Failed(failed) = &mut handled.result {
            failed.assessment.retry_by = deadline;
            failed.assessment.call.clone_from(&due);
        }
        handled.evidence.assessment.retry_by = deadline;
        handled.evidence.assessment.call = due;
        handled
    }

    async fn call_step(&self, activation: &Activation, call: &Call, task: &Task) -> Handled {
        let host = &activation.broker.core.host;
        let Task { ref run, ref step, is_undo, .. } = *task;
        if !self.release.iter().any(|own| own.name == *step && (own.has_undo || !is_undo)) {
            let what = if is_undo { "undo for the step" } else { "step" };
            let reason = format!("This release has no {what} \"{step}\". The run waits for one that has.");
            return uncalled(Verdict::Skipped(Unknown { index: 0, reason: reason.into() }));
        }
        // Without the mark, a crash would hide that the step may have been applied.
        if !is_undo && !call.tx.is_marked() {
            let error = Error::new(ErrorCode::QuotaExceeded, "The storage is full, so no step of a saga can begin.");
            return uncalled(Verdict::Unseen(Some(Thrown::from(&error))));
        }
        self.running.borrow_mut().push((Rc::clone(&run.id), Rc::clone(&call.tx)));
        let mut handled = activation.handler.handle(call, Some(task), None).await;
        self.running.borrow_mut().retain(|(_, tx)| !Rc::ptr_eq(tx, &call.tx));
        match &mut handled.result {
            Verdict::Done(_) => {
                let kind = if is_undo { EventKind::Undone } else { EventKind::Done };
                let event = Event { body: call.tx.take_result(), ..Event::new(kind, Some(step), None) };
                self.record(host, call, run, vec![event]);
            }
            Verdict::Failed(failed) => match failed.failure.kind {
                FailureKind::Unrecoverable if is_undo => failed.policy = Some(Policy::default()),
                FailureKind::Unrecoverable => {
                    call.tx.drop_calls();
                    self.record(host, call, run, refusal(call, task, failed));
                    handled.result = Verdict::Done(Vec::new());
                }
                FailureKind::Ordinary => failed.failure.kind = FailureKind::Later(None),
                FailureKind::Later(_) => {}
            },
            _ => {}
        }
        handled
    }

    /// Makes the commit add events to the run.
    fn record(&self, host: &Host, call: &Call, run: &SagaRun, mut events: Vec<Event>) {
        let mut history = RunHistory { events: [&*run.history.events, &events].concat(), ..run.history.clone() };
        let release = &self.release;
        while let Some(event) = history.due_event(release, host.clock.now()) {
            history.events.push(event.clone());
            events.push(event);
        }
        let is_last = history.next(release) == Next::End;
        let lane = Decoded::parse(&run.handle).map_or(0, |handle| handle.side.conversation);
        let record = RecordStep { lane, rows: run.rows, events, is_last, keep: history.plan.keep };
        call.tx.end_with(Rc::new(record), !is_last);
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

fn refusal(call: &Call, task: &Task, failed: &Failed) -> Vec<Event> {
    let event = |kind| Event::new(kind, Some(&task.step), Some(&failed.failure.error.message));
    let is_applied = failed.assessment.applied == Some(1);
    let mut events = if is_applied { vec![event(EventKind::Unanswered)] } else { unanswered(call, &task.run) };
    events.push(event(EventKind::Refused));
    events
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

/// Fails without a call, for a run that no release can go on with.
fn decline_damaged(activation: &Activation, call: &Call) -> Handled {
    let mut handled = uncalled(Verdict::Unseen(None));
    let mut failed = activation.refused(call, &Error::new(ErrorCode::InvalidState, DAMAGED), &handled.evidence);
    failed.failure.kind = FailureKind::Unrecoverable;
    failed.policy = Some(Policy::default());
    handled.result = Verdict::Failed(Box::new(failed));
    handled
}

/// Rolls back an attempt that is still under way after `wait` milliseconds and [`GRACE`].
fn abort_after_grace(host: &Host, tx: &Rc<Transaction>, wait: f64) {
    let limit = host.timer.limit(wait + GRACE);
    let tx = Rc::clone(tx);
    (host.spawn)(Box::pin(async move { tx.lose_after(limit).await }));
}
