//! Compares the state that each run reports with the server's ledger and with what the applications were told.

use std::collections::BTreeMap;

use pocket_broker::engine::{RunState, TestRun};

use super::notes::{Notes, RunNotes, Start, StartOutcome, number_of};
use super::server::Entry;
use super::steps::effect_of;
use super::world::{Case, World};
use crate::origin::{Kind, Violation};

fn require(holds: bool, kind: Kind, problem: &str) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(Violation { kind, text: problem.into() }) }
}

/// `effects`: the bodies in the queue of effects.
pub(super) fn check(world: &World, runs: &[TestRun], effects: &[String]) -> Result<(), Violation> {
    let mut notes = world.notes.borrow_mut();
    check_starts(world, &notes, runs)?;
    for run in runs {
        let (start, entries) = (notes.start_of(run), world.server.entries(&run.id));
        let notes = notes.of(&run.id);
        let checked = check_results(world, run, &start)
            .and_then(|()| check_ledger(world, run, &start, &entries))
            .and_then(|()| check_state(world, run, &start, notes));
        if let Err(Violation { kind, text }) = checked {
            return Err(Violation { kind, text: format!("{text}\n{run:?}\n{start:?}\n{entries:?}\n{notes:?}") });
        }
    }
    check_effects(&notes, runs, effects)
}

fn check_starts(world: &World, notes: &Notes, runs: &[TestRun]) -> Result<(), Violation> {
    for (number, start) in notes.starts.iter().enumerate() {
        let winners: Vec<usize> = runs.iter().filter(|run| run.id == start.id).map(number_of).collect();
        let has_won = winners == [number];
        let is_right = match start.outcome {
            StartOutcome::Unknown => winners.len() <= 1,
            StartOutcome::Started => has_won,
            StartOutcome::Taken => winners.len() == 1 && !has_won,
            StartOutcome::RolledBack => !has_won,
        };
        require(is_right, Kind::Unexplained, &format!("start {number} is {start:?}, and the runs are of {winners:?}"))?;
        if start.outcome == StartOutcome::Taken {
            world.reach(Case::SecondStart);
        }
        if has_won && start.is_in_transaction {
            world.reach(Case::StartedInTransaction);
        }
    }
    Ok(())
}

/// The results are the server's receipts for the first steps of the run's list.
pub(super) fn check_results(world: &World, run: &TestRun, start: &Start) -> Result<(), Violation> {
    for (index, (step, result)) in run.results.iter().enumerate() {
        let is_in_place = start.release.get(index).is_some_and(|(name, _)| **name == **step);
        let is_receipt = world.server.receipt(&run.id, step).is_some_and(|receipt| result.number() == Some(receipt));
        require(is_in_place && is_receipt, Kind::Unexplained, &format!("the result of {step} is {result:?}"))?;
    }
    Ok(())
}

fn check_ledger(world: &World, run: &TestRun, start: &Start, entries: &[Entry]) -> Result<(), Violation> {
    let booked = |is_undo| -> Vec<&str> {
        entries.iter().filter(|entry| entry.is_undo == is_undo).map(|entry| &*entry.step).collect()
    };
    let planned: Vec<&str> = start.release.iter().map(|(name, _)| *name).collect();
    let applied = booked(false);
    require(planned.starts_with(&applied), Kind::OutOfOrder, "the steps are not applied in their order")?;
    let is_reversed = booked(true).iter().map(|step| planned.iter().position(|name| name == step)).rev().is_sorted();
    require(is_reversed, Kind::OutOfOrder, "an undo comes after that of an earlier step")?;
    // An undo that only some tabs have may be left out.
    let has_undo = |step: &&str| start.release.iter().any(|(name, has_undo)| name == step && *has_undo);
    let (undone, added): (Vec<&str>, Vec<&str>) = booked(true).into_iter().partition(has_undo);
    if !added.is_empty() {
        world.reach(Case::AddedUndo);
    }
    let owed: Vec<&str> = applied.iter().copied().rev().filter(has_undo).collect();
    if run.state == RunState::Undone {
        require(owed.len() == undone.len(), Kind::Lost, "a step of an undone run is still applied")?;
    }
    require(owed.starts_with(&undone), Kind::OutOfOrder, "the steps are not undone in reverse order")?;
    if run.state == RunState::Done {
        require(applied == planned && run.results.len() == planned.len(), Kind::Lost, "a done run lacks a step")?;
    }
    Ok(())
}

/// The state has a cause, and no accepted order was ignored.
fn check_state(world: &World, run: &TestRun, start: &Start, notes: &RunNotes) -> Result<(), Violation> {
    let is_overdue = start.deadline.is_some_and(|deadline| deadline <= world.now());
    let is_in_time = |at: f64| start.deadline.is_none_or(|deadline| at < deadline);
    let is_explained = match run.state {
        RunState::Done => {
            world.reach(Case::Done);
            let is_punctual = notes.steps.values().all(|step| step.succeeded_at.is_some_and(is_in_time));
            is_punctual && !notes.was_undo_called && notes.cancel.accepted_at.is_none()
        }
        RunState::Undone => {
            if notes.cancel.accepted_at.is_some() {
                world.reach(Case::Cancelled);
            } else if !notes.was_refused && !notes.cancel.was_given {
                world.reach(Case::Expired);
            }
            notes.was_refused || notes.cancel.was_given || is_overdue
        }
        RunState::Stuck => {
            world.reach(Case::Stuck);
            notes.was_undo_refused
        }
        RunState::Abandoned => {
            world.reach(Case::Abandoned);
            notes.abandon.was_given
        }
        RunState::Running | RunState::Compensating => false,
    };
    require(is_explained, Kind::Unexplained, "nothing leads to the run's state")?;
    let is_abandoned = run.state == RunState::Abandoned;
    require(is_abandoned || notes.abandon.accepted_at.is_none(), Kind::Revived, "the run was abandoned")?;
    let says_why = run.last_error.is_some() != (run.state == RunState::Done);
    require(says_why, Kind::Unexplained, "exactly the runs that are not done have an error")
}

/// The effect of a transaction is there once if its start, step or undo has succeeded, and otherwise not at all.
fn check_effects(notes: &Notes, runs: &[TestRun], effects: &[String]) -> Result<(), Violation> {
    let mut surplus: BTreeMap<String, i32> = BTreeMap::new();
    for effect in effects {
        *surplus.entry(effect.clone()).or_default() += 1;
    }
    for run in runs {
        let start = notes.start_of(run).is_in_transaction.then(|| format!("start {}", number_of(run)));
        let done = run.results.iter().map(|(step, _)| effect_of(&run.id, step, false));
        let undone = run.undone.iter().map(|step| effect_of(&run.id, step, true));
        for effect in start.into_iter().chain(done).chain(undone) {
            *surplus.entry(effect).or_default() -= 1;
        }
    }
    for (effect, count) in surplus {
        require(count <= 0, Kind::Twice, &format!("the effect of {effect} is committed too often"))?;
        require(count >= 0, Kind::Lost, &format!("the effect of {effect} is missing"))?;
    }
    Ok(())
}
