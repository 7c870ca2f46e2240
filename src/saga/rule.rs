//! The history of a run, and what follows from it: the [next call](RunHistory::next), and the
//! [events that need none](RunHistory::advance). This is pure: it reads and writes nothing.

#[cfg(test)]
mod tests;

use std::rc::Rc;

use super::event::{Event, EventKind};
use super::plan::{Plan, PlannedStep};
use crate::base::Instant;

pub(super) const DEADLINE: &str = "The deadline has passed.";

/// What a run does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Runs the step with this index, or waits at it.
    Run(usize),
    Undo(usize),
    End,
}

/// Where a run stands once no event is due.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Rest {
    /// A function is to be called.
    Ready,
    /// For a signal to this step. The timeout is in milliseconds.
    Waiting { step: Rc<str>, timeout: Option<f64>, deadline: Option<Instant> },
    /// Nothing is left to do. It is deleted after so many milliseconds.
    Closed { keep: Option<f64> },
}

/// Everything that has happened to a run. It has the names of the steps that the run was started with.
#[derive(Clone, Debug)]
pub(crate) struct RunHistory {
    pub(crate) plan: Plan,
    /// Oldest first. The first is the start, and its body is the input.
    pub(crate) events: Vec<Event>,
}

impl RunHistory {
    /// The rule of a saga. An undo that `release` has added counts too.
    pub(crate) fn next(&self, release: &Plan) -> Next {
        let done = self.done();
        if self.cause().is_none() {
            return if done < self.plan.steps.len() { Next::Run(done) } else { Next::End };
        }
        let applied = self.position(&[EventKind::Done, EventKind::Unanswered]).map_or(0, |last| last + 1);
        let left = self.position(&[EventKind::Undone]).unwrap_or(applied);
        let has_undo = |step: &PlannedStep| {
            let has_undo = step.has_undo
                || self.find(EventKind::UndoAdded, &step.name).is_some()
                || self.own(release, &step.name).is_some_and(|own| own.has_undo);
            has_undo && self.find(EventKind::Resumed, &step.name).is_none()
        };
        self.plan.steps.iter().take(left).rposition(has_undo).map_or(Next::End, Next::Undo)
    }

    /// Adds the events that are due without a call, and says what is left to do.
    pub(crate) fn advance(&mut self, release: &Plan, now: Instant) -> Rest {
        while let Some(event) = self.due_event(release, now) {
            self.events.push(event);
        }
        if let Some(step) = self.waiting_for() {
            let timeout = self.own(release, step).and_then(|own| own.timeout).filter(|timeout| timeout.is_finite());
            Rest::Waiting { step: Rc::clone(step), timeout, deadline: self.deadline() }
        } else if self.end().is_some() && !self.plan.has_on_end && !release.has_on_end {
            Rest::Closed { keep: self.plan.keep }
        } else {
            Rest::Ready
        }
    }

    /// What has to be recorded before the next call.
    pub(crate) fn due_event(&self, release: &Plan, now: Instant) -> Option<Event> {
        if self.end().is_some() {
            return None;
        }
        if let Some(pivot) = self.added_pivot(release) {
            return Some(Event::new(EventKind::Pivoted, Some(pivot), None));
        }
        if self.is_overdue(now) {
            return Some(Event::new(EventKind::Expired, None, Some(DEADLINE)));
        }
        let next = self.next(release);
        let Some(step) = self.step(next) else { return Some(Event::new(EventKind::Ended, None, None)) };
        let event = |kind| Some(Event::new(kind, Some(step), None));
        if let Next::Undo(_) = next {
            return if next == self.next(&Plan::default()) { None } else { event(EventKind::UndoAdded) };
        }
        let wait = self.own(release, step).filter(|own| own.is_wait)?;
        if self.find(EventKind::Signalled, step).is_some() {
            event(EventKind::Resumed)
        } else if self.open_wait().is_none() {
            event(EventKind::Waiting)
        } else if self.has_timed_out() && !wait.has_otherwise && !self.is_past_pivot() {
            Some(Event::new(EventKind::Expired, Some(step), Some(&no_signal(&wait.name))))
        } else {
            None
        }
    }

    /// How many steps are done.
    pub(crate) fn done(&self) -> usize {
        self.position(&[EventKind::Done, EventKind::Resumed]).map_or(0, |last| last + 1)
    }

    /// The step of the latest event of these kinds.
    fn position(&self, kinds: &[EventKind]) -> Option<usize> {
        let latest = self.latest(kinds)?;
        self.plan.steps.iter().position(|step| Some(&step.name) == latest.step.as_ref())
    }

    fn latest(&self, kinds: &[EventKind]) -> Option<&Event> {
        self.events.iter().rfind(|event| kinds.contains(&event.kind))
    }

    pub(crate) fn find(&self, kind: EventKind, step: &str) -> Option<&Event> {
        self.events.iter().find(|event| event.kind == kind && event.step.as_deref() == Some(step))
    }

    pub(crate) fn step(&self, next: Next) -> Option<&Rc<str>> {
        let (Next::Run(index) | Next::Undo(index)) = next else { return None };
        Some(&self.plan.steps.get(index)?.name)
    }

    /// The name under which this run has a release's step.
    pub(crate) fn name_of<'a>(&self, own: &'a PlannedStep) -> Option<&'a Rc<str>> {
        own.names().find(|name| self.plan.step(name).is_some())
    }

    /// The step of a release that stands for one of this run's.
    pub(crate) fn own<'a>(&self, release: &'a Plan, step: &Rc<str>) -> Option<&'a PlannedStep> {
        let is_renamed = |own: &&PlannedStep| own.was.contains(step) && self.name_of(own) == Some(step);
        release.step(step).or_else(|| release.steps.iter().find(is_renamed))
    }

    /// Whether the run or the release has a step as its pivot.
    pub(crate) fn is_pivot(&self, release: &Plan, step: &Rc<str>) -> bool {
        [self.plan.step(step), self.own(release, step)].into_iter().flatten().any(|step| step.is_pivot)
    }

    /// The release's pivot, if the run has done it as an ordinary step and still goes forward.
    pub(crate) fn added_pivot<'a>(&self, release: &'a Plan) -> Option<&'a Rc<str>> {
        let pivot = self.name_of(release.steps.iter().find(|own| own.is_pivot)?)?;
        let is_done = self.plan.steps.iter().take(self.done()).any(|step| step.name == *pivot);
        (is_done && self.can_turn()).then_some(pivot)
    }

    pub(crate) fn is_past_pivot(&self) -> bool {
        self.latest(&[EventKind::Pivoted]).is_some()
    }

    /// The event that has turned the run to compensating. A pivot that is done overrules it.
    pub(crate) fn cause(&self) -> Option<&Event> {
        use EventKind::{Cancelled, Expired, Refused};
        if self.is_past_pivot() {
            return None;
        }
        self.events.iter().find(|event| matches!(event.kind, Refused | Cancelled | Expired))
    }

    /// The event that has settled how the run ends. Only `onEnd` can follow it.
    pub(crate) fn end(&self) -> Option<&Event> {
        self.latest(&[EventKind::Ended, EventKind::Abandoned])
    }

    /// Whether a cancel or the deadline can still turn the run to compensating.
    pub(crate) fn can_turn(&self) -> bool {
        self.cause().is_none() && self.end().is_none() && !self.is_past_pivot()
    }

    /// `None` if it no longer counts.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        if self.can_turn() { self.plan.deadline } else { None }
    }

    pub(crate) fn is_overdue(&self, now: Instant) -> bool {
        self.deadline().is_some_and(|deadline| deadline <= now)
    }

    /// The step at which the run has begun to wait, unless that is done.
    pub(crate) fn open_wait(&self) -> Option<&Rc<str>> {
        use EventKind::{Done, Resumed, WaitReplaced, Waiting};
        self.latest(&[Waiting, Done, Resumed, WaitReplaced]).filter(|event| event.kind == Waiting)?.step.as_ref()
    }

    /// Whether the timeout has ended the open wait.
    pub(crate) fn has_timed_out(&self) -> bool {
        use EventKind::{Done, Resumed, TimedOut, Waiting};
        self.latest(&[Waiting, Done, Resumed, TimedOut]).is_some_and(|event| event.kind == TimedOut)
    }

    /// The step whose signal would let the run go on.
    pub(crate) fn waiting_for(&self) -> Option<&Rc<str>> {
        if self.has_timed_out() || self.cause().is_some() || self.end().is_some() { None } else { self.open_wait() }
    }

    /// The idempotency key of a call. It is made from the id of the start, so a later run with the same id has other keys.
    pub(crate) fn key(&self, call: Next) -> Rc<str> {
        let number = match call {
            Next::Run(index) => 2 * index + 1,
            Next::Undo(index) => 2 * index + 2,
            Next::End => 0,
        };
        let start = self.events.first().map_or(0, |start| start.id.as_u128());
        crate::base::ids::text(uuid::Uuid::from_u128(start ^ u128::try_from(number).unwrap_or_default()))
    }
}

pub(super) fn no_signal(step: &str) -> String {
    format!("The step \"{step}\" has had no signal within its timeout.")
}
