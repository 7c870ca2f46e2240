//! What the applications have asked for and were told. Nothing here is read from the database.

use std::collections::BTreeMap;
use std::rc::Rc;

use pocket_broker::engine::TestRun;

use super::world::Release;
use crate::executor::TabId;

#[derive(Default)]
pub(super) struct Notes {
    /// A run's input is the index of its start.
    pub(super) starts: Vec<Start>,
    pub(super) runs: BTreeMap<Rc<str>, RunNotes>,
}

impl Notes {
    pub(super) fn start_of(&self, run: &TestRun) -> Start {
        self.starts[number_of(run)].clone()
    }

    pub(super) fn of(&mut self, id: &Rc<str>) -> &mut RunNotes {
        self.runs.entry(Rc::clone(id)).or_default()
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

/// The calls of `cancel` or `abandon`.
#[derive(Debug, Default)]
pub(super) struct Order {
    pub(super) was_given: bool,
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
    pub(super) was_undo_called: bool,
    pub(super) was_undo_refused: bool,
}

/// The attempts at a step's `run`.
#[derive(Debug, Default)]
pub(super) struct StepNotes {
    pub(super) calls: usize,
    pub(super) refusals: usize,
    /// When the first has succeeded.
    pub(super) succeeded_at: Option<f64>,
}
