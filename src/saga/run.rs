//! A run as a view or a receive has read it: its history, and what its lane knows of the call in hand.

use std::rc::Rc;

use serde::{Deserialize, Serialize};

use super::event::{Event, EventKind};
use super::plan::Plan;
use super::rule::{Next, RunHistory};
use crate::base::{Body, Instant};

/// Where a run stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum RunState {
    /// It takes its steps, in order, or waits for a signal.
    Running,
    /// It undoes its steps, last first.
    Compensating,
    /// It can go neither forward nor back, and its last error says why. It waits until it is retried or abandoned, or until
    /// a tab has the function that it lacks.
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

#[derive(Clone, Debug)]
pub(crate) struct SagaRun {
    pub(crate) id: Rc<str>,
    /// That of its lane.
    pub(crate) handle: Rc<str>,
    pub(crate) history: RunHistory,
    /// Its history has a gap.
    pub(crate) is_damaged: bool,
    /// It has ended, and its `onEnd` is done too.
    pub(crate) is_closed: bool,
    /// The call in hand has failed for good.
    pub(crate) is_stuck: bool,
    /// It was stuck at the call in hand, and has been retried.
    pub(crate) was_stuck: bool,
    /// It was stuck because no context had the function in hand.
    pub(crate) has_lacked_function: bool,
    /// Why the last attempt at the call in hand has failed.
    pub(crate) failure: Option<Rc<str>>,
    pub(crate) retry_at: Option<Instant>,
    /// How many attempts at the call in hand have begun.
    pub(crate) attempts: u64,
    /// The number of the lane's next row.
    pub(crate) rows: u64,
    /// A cancel or an expiry has come after the event that a reader gets.
    pub(crate) is_overtaken: bool,
    /// An attempt at the call in hand is under way, or has ended and may have taken effect.
    pub(crate) may_be_applied: bool,
}

impl SagaRun {
    pub(crate) fn state(&self) -> RunState {
        let history = &self.history;
        match (history.end().map(|end| end.kind), self.cause()) {
            _ if self.is_damaged && self.is_closed => RunState::Abandoned,
            _ if self.is_damaged || self.is_stuck => RunState::Stuck,
            (Some(EventKind::Abandoned), _) => RunState::Abandoned,
            (_, None) if self.is_closed => RunState::Done,
            (_, Some(_)) if self.is_closed => RunState::Undone,
            (_, None) => RunState::Running,
            (_, Some(_)) => RunState::Compensating,
        }
    }

    pub(crate) fn ended_at(&self) -> Option<Instant> {
        if self.is_closed { self.history.end().or(self.history.events.last()).map(|end| end.at) } else { None }
    }

    /// Why it compensates. It does not while its pivot is in doubt.
    pub(crate) fn cause(&self) -> Option<&Event> {
        if self.is_pivot_in_doubt(&Plan::default()) { None } else { self.history.cause() }
    }

    /// The step whose `run` may have taken effect without an answer, or is being attempted.
    fn step_in_doubt(&self) -> Option<&Rc<str>> {
        let history = &self.history;
        let is_forward = history.end().is_none() && (self.is_overtaken || history.cause().is_none());
        if self.may_be_applied && is_forward { history.step(Next::Run(history.done())) } else { None }
    }

    /// Such a pivot can't be undone, so only its answer decides whether the run goes on or compensates.
    pub(crate) fn is_pivot_in_doubt(&self, release: &Plan) -> bool {
        self.step_in_doubt().is_some_and(|step| self.history.is_pivot(release, step))
    }

    /// The step that it runs or undoes next, or at which it was abandoned. After a cancel, the attempt that is under way comes first.
    pub(crate) fn step(&self) -> Option<&Rc<str>> {
        self.step_in_doubt().or_else(|| self.history.step(self.history.next(&Plan::default())))
    }

    /// Why it waits for a retry, or else why it is not going to be done.
    pub(crate) fn last_error(&self) -> Option<&Rc<str>> {
        let abandoned = self.history.end().filter(|end| end.kind == EventKind::Abandoned);
        self.failure.as_ref().or(abandoned.or(self.cause()).and_then(|event| event.error.as_ref()))
    }

    /// The run for a release's functions and views. Its steps have that release's names, and a wait that has ended with a
    /// signal is done like any step, with the signal's value.
    pub(crate) fn seen_by(mut self, release: &Plan) -> Self {
        let stored = self.history.clone();
        let rename = |name: &mut Rc<str>| {
            if let Some(own) = stored.own(release, name) {
                name.clone_from(&own.name);
            }
        };
        for step in &mut self.history.plan.steps {
            step.is_pivot = stored.is_pivot(release, &step.name);
            rename(&mut step.name);
        }
        for event in &mut self.history.events {
            let Some(step) = &mut event.step else { continue };
            if event.kind == EventKind::Signalled {
                event.body = Body::none();
            } else if event.kind == EventKind::Resumed
                && let Some(signal) = stored.find(EventKind::Signalled, step)
            {
                event.kind = EventKind::Done;
                event.body = signal.body.clone();
            }
            rename(step);
        }
        self
    }
}

/// The subject of the notification that a run was cancelled.
pub(crate) fn cancel_subject(id: &str) -> Rc<str> {
    format!("cancel:{id}").into()
}
