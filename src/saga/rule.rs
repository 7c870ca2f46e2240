//! The history of a run, and [what follows from it](RunHistory::next). This is pure: it reads and writes nothing.

#[cfg(test)]
mod tests;

use std::rc::Rc;

use serde::{Deserialize, Serialize};

use super::event::{Event, EventKind};
use crate::base::{Error, Instant, Result};
use crate::model::definitions::check_name;
use crate::model::time_units::{check_duration, check_instant};

/// How long an ended run is kept by default, in milliseconds: 30 days.
pub(crate) const KEEP: f64 = 2_592_000_000.0;
/// How many steps a context takes at once by default.
pub(crate) const READERS: u32 = 16;
/// How long an attempt may go without an answer or a report of progress by default, in milliseconds: five minutes.
pub(crate) const TIMEOUT: f64 = 300_000.0;
/// How long an attempt may go on after a cancel or the deadline, in milliseconds. Then it counts as one without an answer.
pub(crate) const GRACE: f64 = 30_000.0;
/// Why nothing follows from a history that has a gap.
pub(crate) const DAMAGED: &str = "A part of this run's history is lost, so the run can only be abandoned.";

/// A step of a saga, without its functions.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PlannedStep {
    pub(crate) name: Rc<str>,
    pub(crate) has_undo: bool,
}

/// What a run is started with, apart from its input.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct Plan {
    pub(crate) steps: Vec<PlannedStep>,
    pub(crate) deadline: Option<Instant>,
    /// In milliseconds from its end. Default: [`KEEP`].
    pub(crate) keep: Option<f64>,
}

impl Plan {
    pub(crate) fn check(&self, now: Instant) -> Result<()> {
        if self.steps.is_empty() {
            return Err(Error::invalid_argument("steps", "is empty. A saga needs at least one step"));
        }
        for (index, step) in self.steps.iter().enumerate() {
            check_name("step", &step.name)?;
            if step.name.contains('\n') {
                return Err(Error::invalid_argument("step", "has a line break in its name"));
            }
            if self.steps.iter().take(index).any(|other| other.name == step.name) {
                return Err(Error::invalid_argument("step", &format!("is called twice for \"{}\"", step.name)));
            }
        }
        if self.keep.is_some_and(|keep| keep.is_nan() || keep <= 0.0) {
            return Err(Error::invalid_argument("keep", "is not a duration above 0"));
        }
        check_duration("keep", self.keep, now)?;
        check_instant("deadline", self.deadline, now)
    }
}

/// Where a run stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum RunState {
    /// It takes its steps, in order.
    Running,
    /// It undoes its steps, last first.
    Compensating,
    /// An undo was refused. The run waits until it is retried or abandoned.
    Stuck,
    /// It has ended, and every step is done.
    Done,
    /// It has ended, and every step that may have taken effect is undone.
    Undone,
    /// It was ended where it stood.
    Abandoned,
}

impl RunState {
    /// Whether the run is over for good.
    pub fn has_ended(self) -> bool {
        matches!(self, Self::Done | Self::Undone | Self::Abandoned)
    }
}

/// What a run does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Runs the step with this index.
    Run(usize),
    Undo(usize),
    End,
}

/// Everything that has happened to a run.
#[derive(Clone, Debug)]
pub(crate) struct RunHistory {
    pub(crate) plan: Plan,
    /// Oldest first. The first is the start, and its body is the input.
    pub(crate) events: Vec<Event>,
}

impl RunHistory {
    /// The rule of a saga. `release` has the steps of this context: an undo that it has added counts too.
    pub(crate) fn next(&self, release: &[PlannedStep]) -> Next {
        let done = self.done();
        if self.cause().is_none() {
            return if done < self.plan.steps.len() { Next::Run(done) } else { Next::End };
        }
        let applied = self.position(&[EventKind::Done, EventKind::Unanswered]).map_or(0, |last| last + 1);
        let left = self.position(&[EventKind::Undone]).unwrap_or(applied);
        let has_undo = |step: &PlannedStep| {
            let adds_undo =
                |event: &Event| event.kind == EventKind::UndoAdded && event.step.as_ref() == Some(&step.name);
            step.has_undo
                || self.events.iter().any(adds_undo)
                || release.iter().any(|own| own.name == step.name && own.has_undo)
        };
        self.plan.steps.iter().take(left).rposition(has_undo).map_or(Next::End, Next::Undo)
    }

    /// How many steps are done.
    pub(crate) fn done(&self) -> usize {
        self.position(&[EventKind::Done]).map_or(0, |last| last + 1)
    }

    /// The step of the latest event of these kinds.
    fn position(&self, kinds: &[EventKind]) -> Option<usize> {
        let latest = self.events.iter().rfind(|event| kinds.contains(&event.kind))?;
        self.plan.steps.iter().position(|step| Some(&step.name) == latest.step.as_ref())
    }

    pub(crate) fn step(&self, next: Next) -> Option<&Rc<str>> {
        let (Next::Run(index) | Next::Undo(index)) = next else { return None };
        Some(&self.plan.steps.get(index)?.name)
    }

    /// The event that has turned the run to compensating.
    pub(crate) fn cause(&self) -> Option<&Event> {
        use EventKind::{Cancelled, Expired, Refused};
        self.events.iter().find(|event| matches!(event.kind, Refused | Cancelled | Expired))
    }

    /// What has to be recorded before the next call: that the deadline has passed, or that only `release` has the next undo.
    pub(crate) fn due_event(&self, release: &[PlannedStep], now: Instant) -> Option<Event> {
        if self.is_overdue(now) {
            return Some(Event::new(EventKind::Expired, None, Some("The deadline has passed.")));
        }
        let next = self.next(release);
        (next != self.next(&[])).then(|| Event::new(EventKind::UndoAdded, self.step(next), None))
    }

    pub(crate) fn is_overdue(&self, now: Instant) -> bool {
        self.cause().is_none() && self.plan.deadline.is_some_and(|deadline| deadline <= now)
    }

    /// `is_on_hold`: its unread event is.
    pub(crate) fn state(&self, is_on_hold: bool) -> RunState {
        match (self.events.last().map(|last| last.kind), self.cause()) {
            (Some(EventKind::Abandoned), _) => RunState::Abandoned,
            (Some(EventKind::Ended), None) => RunState::Done,
            (Some(EventKind::Ended), Some(_)) => RunState::Undone,
            _ if is_on_hold => RunState::Stuck,
            (_, None) => RunState::Running,
            (_, Some(_)) => RunState::Compensating,
        }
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

/// A run as a view or a receive has read it.
#[derive(Clone, Debug)]
pub(crate) struct SagaRun {
    pub(crate) id: Rc<str>,
    /// That of its lane.
    pub(crate) handle: Rc<str>,
    pub(crate) history: RunHistory,
    pub(crate) state: RunState,
    /// Why the last attempt at the step in hand has failed.
    pub(crate) failure: Option<Rc<str>>,
    pub(crate) retry_at: Option<Instant>,
    /// The number of the lane's next row.
    pub(crate) rows: u64,
    /// An event has come after the one that a reader gets. Only a cancel does that.
    pub(crate) is_overtaken: bool,
    /// An attempt at the call in hand is under way, or has ended and may have taken effect.
    pub(crate) may_be_applied: bool,
}

impl SagaRun {
    /// The step that it runs or undoes next, or at which it was abandoned. After a cancel, the attempt that is under way comes first.
    pub(crate) fn step(&self) -> Option<&Rc<str>> {
        let history = &self.history;
        history.step(if self.is_overtaken && self.may_be_applied {
            Next::Run(history.done())
        } else {
            history.next(&[])
        })
    }

    /// Why it waits, or else why it is not going to be done.
    pub(crate) fn last_error(&self) -> Option<&Rc<str>> {
        let end = self.history.events.last().filter(|last| last.kind == EventKind::Abandoned);
        self.failure.as_ref().or(end.or(self.history.cause()).and_then(|event| event.error.as_ref()))
    }
}

/// The subject of the notification that a run was cancelled.
pub(crate) fn cancel_subject(id: &str) -> Rc<str> {
    format!("cancel:{id}").into()
}
