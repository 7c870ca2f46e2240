//! What the applications have asked for and were told. Nothing here is read from the database.

use std::collections::BTreeMap;
use std::rc::Rc;

use pocket_broker::engine::TestRun;

use super::releases::{Release, first_name};
use crate::executor::TabId;

#[derive(Default)]
pub(super) struct Notes {
    /// A run's input is the index of its start.
    pub(super) starts: Vec<Start>,
    pub(super) signals: Vec<Signal>,
    pub(super) runs: BTreeMap<Rc<str>, RunNotes>,
}

impl Notes {
    pub(super) fn start_of(&self, run: &TestRun) -> Start {
        self.starts[number_of(run)].clone()
    }

    pub(super) fn of(&mut self, id: &Rc<str>) -> &mut RunNotes {
        self.runs.entry(Rc::clone(id)).or_default()
    }

    pub(super) fn step(&self, id: &str, step: &str) -> Option<&StepNotes> {
        self.runs.get(id)?.steps.get(first_name(step))
    }
}

pub(super) fn number_of(run: &TestRun) -> usize {
    run.input.number().expect("every input is a number") as usize
}

/// A call of `start`.
#[derive(Clone, Debug)]
pub(super) struct Start {
    pub(super) id: Rc<str>,
    pub(super) at: f64,
    pub(super) release: Release,
    pub(super) deadline: Option<f64>,
    pub(super) is_in_transaction: bool,
    pub(super) outcome: StartOutcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StartOutcome {
    /// It has failed, or its tab has died.
    Unknown,
    Started,
    /// It was told that the id has a run.
    Taken,
    RolledBack,
}

/// A call of `signal`.
#[derive(Clone, Debug)]
pub(super) struct Signal {
    pub(super) id: Rc<str>,
    pub(super) step: Rc<str>,
    pub(super) sent_at: f64,
    pub(super) answered_at: f64,
    pub(super) is_in_transaction: bool,
    /// A refusal, a cancel or an abandon has come before the answer.
    pub(super) was_turned: bool,
    pub(super) outcome: SignalOutcome,
}

impl Signal {
    pub(super) fn may_be_stored(&self) -> bool {
        matches!(self.outcome, SignalOutcome::Accepted | SignalOutcome::Unknown)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SignalOutcome {
    /// It has failed, or its tab has died.
    Unknown,
    Accepted,
    /// It was told `false`.
    Declined,
    /// It was refused by name, or rolled back.
    Void,
}

/// The calls of `cancel` or `abandon`.
#[derive(Debug, Default)]
pub(super) struct Order {
    pub(super) calls: usize,
    /// When one has answered `true`.
    pub(super) accepted_at: Option<f64>,
}

#[derive(Debug, Default)]
pub(super) struct RunNotes {
    pub(super) cancel: Order,
    pub(super) abandon: Order,
    pub(super) steps: BTreeMap<Rc<str>, StepNotes>,
    /// When the latest step was first called.
    pub(super) advanced_at: Option<f64>,
    pub(super) last_caller: TabId,
    pub(super) was_refused: bool,
    pub(super) was_retried: bool,
    /// A step after the pivot has been called.
    pub(super) is_past_pivot: bool,
    pub(super) undo_called_at: Option<f64>,
    /// An undo, or a step that can't turn the run, has failed for good.
    pub(super) has_dead_end: bool,
    pub(super) on_end: OnEndNotes,
    /// By the name of the call's effect.
    pub(super) attempts: BTreeMap<String, Attempts>,
}

impl RunNotes {
    pub(super) fn step(&mut self, step: &str) -> &mut StepNotes {
        self.steps.entry(first_name(step).into()).or_default()
    }
}

/// The attempts at a step's `run`, or at a wait's `otherwise`.
#[derive(Debug, Default)]
pub(super) struct StepNotes {
    pub(super) calls: usize,
    pub(super) refusals: usize,
    /// When the first has succeeded.
    pub(super) succeeded_at: Option<f64>,
    /// When the run was first listed as waiting here.
    pub(super) prompted_at: Option<f64>,
}

#[derive(Debug, Default)]
pub(super) struct OnEndNotes {
    pub(super) was_called: bool,
    pub(super) has_failed: bool,
    pub(super) was_refused: bool,
}

/// What the attempts at one call were given.
#[derive(Debug)]
pub(super) struct Attempts {
    pub(super) key: Rc<str>,
    /// The name of the step in the first.
    pub(super) name: Rc<str>,
    /// Each with the time of its call.
    pub(super) numbers: Vec<(u64, f64)>,
}
