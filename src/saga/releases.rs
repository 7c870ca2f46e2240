//! What happens to a run whose next function this release lacks.
//!
//! The reader asks the other contexts for the function. If one answers, the run is left to that. Otherwise it is stored as
//! stuck, until a release with the function is defined or hears of it. No lock is held for this, because a lock would keep
//! the page out of the back/forward cache, and a frozen page would seem to work.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use futures_util::future::{Either, select};

use super::rule::Rest;
use super::verbs::{DefineSaga, end_backoff};
use super::{Event, EventKind, Function, Next, Plan, SagaRun, history};
use crate::activation::Activation;
use crate::base::{Instant, Notifier};
use crate::model::lane::ROLE;
use crate::model::{ElectionMessage, FailedCall, Notification, Retry, RoleKind};
use crate::rules::failures::{self, Kept};
use crate::runtime::call::Execute;
use crate::runtime::core::Core;
use crate::work::{VerbResult, Work, for_all, pass_over};

/// The reason, and the name of the error, of a run that is stuck because no context has its next function.
pub(super) const UNKNOWN_STEP: &str = "UnknownStep";
/// How long the other contexts have to answer, in milliseconds. Their silence counts for as long again.
const PATIENCE: f64 = 2_000.0;

/// This context's part in the questions about one saga.
pub(super) struct Releases {
    saga: Rc<str>,
    /// The functions that it answers for.
    own: RefCell<Vec<Rc<str>>>,
    asked: RefCell<Vec<Rc<Question>>>,
}

struct Question {
    function: Rc<str>,
    answered: Notifier,
    /// When it last went unanswered, in real time.
    silent_at: Cell<Option<Instant>>,
}

fn function_name(saga: &str, step: &str, is_undo: bool) -> Rc<str> {
    format!("saga:{saga}\n{step}\n{is_undo}").into()
}

/// The names of a release's functions, also under the earlier names of their steps.
fn functions(saga: &str, release: &Plan) -> Vec<Rc<str>> {
    let mut names = Vec::new();
    for step in &release.steps {
        for name in step.names() {
            names.push(function_name(saga, name, false));
            if step.has_undo {
                names.push(function_name(saga, name, true));
            }
        }
    }
    if release.has_on_end {
        names.push(function_name(saga, Function::ON_END, false));
    }
    names
}

fn publish(core: &Core, function: &Rc<str>, kind: RoleKind) {
    let role = Some(ElectionMessage { role: Rc::clone(function), kind });
    let notification = Notification { role, ..Notification::default() };
    (core.host.wake)(&notification);
    core.tell_observers(&notification);
}

impl Releases {
    pub(super) fn new(saga: &Rc<str>, release: &Plan) -> Self {
        Self { saga: Rc::clone(saga), own: functions(saga, release).into(), asked: RefCell::default() }
    }

    /// Answers the questions that were asked before this context could hear them.
    pub(super) fn announce(&self, core: &Core) {
        for function in self.own.borrow().iter() {
            publish(core, function, RoleKind::Pong);
        }
    }

    /// Whether another context has a function that this one lacks, or can't give its arguments.
    pub(super) async fn is_elsewhere(&self, core: &Core, call: &FailedCall, run: &SagaRun) -> bool {
        let function = function_name(&self.saga, &call.step, call.is_undo);
        // Two tabs that both can't read a run must not leave it to each other.
        self.own.borrow_mut().retain(|own| *own != function);
        let question = self.question(&function).unwrap_or_else(|| {
            let question = Rc::new(Question { function, answered: Notifier::default(), silent_at: None.into() });
            self.asked.borrow_mut().push(Rc::clone(&question));
            question
        });
        let real = &core.host.pulse;
        // A run that has failed before may have been taken up by a release that is just starting.
        let is_new = !run.was_stuck && !run.has_lacked_function && run.failure.is_none();
        if is_new && question.silent_at.get().is_some_and(|at| (real.clock.now() - at).abs() < PATIENCE) {
            return false;
        }
        let answered = question.answered.listen();
        publish(core, &question.function, RoleKind::Ping);
        // A test's clock may stand still, or skip the time.
        let patience = select(real.timer.sleep(PATIENCE), core.host.timer.limit(PATIENCE));
        let is_answered = matches!(select(answered, patience).await, Either::Left(_));
        if !is_answered {
            question.silent_at.set(Some(real.clock.now()));
        }
        is_answered
    }

    fn question(&self, function: &Rc<str>) -> Option<Rc<Question>> {
        self.asked.borrow().iter().find(|question| question.function == *function).cloned()
    }

    pub(super) fn notified(&self, activation: &Activation, release: &Plan, notification: &Notification) {
        let core = &activation.broker.core;
        // A context may have opened, or woken up, since the question.
        for failed in &notification.failed {
            if let Some(call) = &failed.call
                && failed.queue == self.saga
                && *failed.error.name == *UNKNOWN_STEP
            {
                publish(core, &function_name(&self.saga, &call.step, call.is_undo), RoleKind::Wanted);
            }
        }
        if notification.restored && !activation.is_stopping() {
            self.define_again(activation, release);
        }
        let Some(ElectionMessage { role: function, kind }) = &notification.role else { return };
        if *kind == RoleKind::Pong {
            if let Some(question) = self.question(function) {
                question.silent_at.set(None);
                question.answered.notify();
            }
        } else if self.own.borrow().contains(function) && !activation.is_stopping() {
            publish(core, function, RoleKind::Pong);
            if *kind == RoleKind::Wanted {
                self.define_again(activation, release);
            }
        }
    }

    /// Has [`take_up`] run.
    fn define_again(&self, activation: &Activation, release: &Plan) {
        let broker = Rc::clone(&activation.broker);
        let define = DefineSaga { name: Rc::clone(&self.saga), plan: release.clone() };
        // If this fails, the run is still listed as stuck.
        (activation.broker.core.host.spawn)(Box::pin(async move { drop(broker.call(define).await) }));
    }
}

/// Makes those runs ready that wait for a signal which the release can't give. Its reader asks for their step, or calls the
/// function that has replaced the wait.
pub(super) fn wake_unknown_waits(work: &mut Work<'_>, saga: &Rc<str>, release: &Plan) -> VerbResult<()> {
    let service = history::service_of(work, saga)?;
    let mut numbers = Vec::new();
    for step in history::awaited_steps(work, service)? {
        if !release.steps.iter().any(|own| own.is_wait && own.names().any(|name| *name == step)) {
            numbers.append(&mut history::waiting(work, service, Some(&step))?);
        }
    }
    work.need(numbers.iter().copied(), [])?;
    for_all(numbers.into_iter(), &mut |number| {
        let Some(lane) = pass_over(work.conversation(number), &mut None)?.flatten() else { return Ok(()) };
        let Some(run) = pass_over(history::outline(work, &lane), &mut None)?.flatten() else { return Ok(()) };
        let Some(step) = run.history.waiting_for() else { return Ok(()) };
        if run.history.own(release, step).is_some() {
            history::append(work, lane, &[Event::new(EventKind::WaitReplaced, Some(step), None)], None)?;
            history::settle(work, number, Some(step), &Rest::Ready)?;
        } else if lane.require_side(ROLE)?.unread == 0 {
            history::append(work, lane, &[Event::new(EventKind::Retried, None, None)], None)?;
        }
        Ok(())
    })
}

/// Whether a run is stuck for lack of a function, or has just been [taken up](take_up) from that.
pub(super) fn lacks_function(retry: &Retry) -> bool {
    retry.reason.as_ref().is_some_and(|reason| *reason.kind == *UNKNOWN_STEP)
}

/// Makes those runs ready that are stuck for lack of a function that the release has.
pub(super) fn take_up(work: &mut Work<'_>, saga: &Rc<str>, release: &Plan) -> VerbResult<()> {
    let failing = failures::conversations(work, (None, Some(saga)), Kept::InPlace, u32::MAX - 1)?.unwrap_or_default();
    work.need(failing.iter().copied(), [])?;
    let own = functions(saga, release);
    for_all(failing.into_iter(), &mut |number| {
        // An unreadable run must not keep the saga from being defined.
        let Some(lane) = pass_over(work.conversation(number), &mut None)?.flatten() else { return Ok(()) };
        let retry = lane.side(ROLE).and_then(|side| side.retry.as_deref()).filter(|retry| retry.is_stuck());
        if let Some(stuck) = retry.filter(|retry| lacks_function(retry))
            && let Some(run) = pass_over(history::outline(work, &lane), &mut None)?.flatten()
        {
            let step = if run.history.end().is_some() { None } else { run.step() };
            let is_undo = step.is_some() && run.cause().is_some() && matches!(run.history.next(release), Next::Undo(_));
            if own.contains(&function_name(saga, step.map_or(Function::ON_END, |step| step), is_undo)) {
                end_backoff(work, &lane)?;
                // This is no `retry`, which would begin an expired wait again.
                let mut lane = work.require_conversation(number)?;
                if let Some(retry) = &mut lane.require_side_mut(ROLE)?.retry {
                    retry.was_on_hold = stuck.was_on_hold;
                    retry.reason.clone_from(&stuck.reason);
                }
                work.save(lane);
            }
        }
        Ok(())
    })
}
