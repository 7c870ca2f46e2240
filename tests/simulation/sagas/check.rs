//! Compares the state that each run reports with the server's ledger and with what the applications were told.

use std::collections::BTreeMap;

use pocket_broker::engine::{RunState, TestRun};

use super::notes::{Notes, SignalOutcome, Start, StartOutcome, number_of};
use super::releases::{PIVOT, Release, Role, first_name};
use super::server::Entry;
use super::steps::{effect_of, effect_of_end};
use super::waits::Waits;
use super::world::{Case, World};
use crate::origin::{Kind, Violation};

pub(super) fn require(holds: bool, kind: Kind, problem: &str) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(Violation { kind, text: problem.into() }) }
}

/// `runs` are as `viewer` lists them. `effects`: the bodies in the queue of effects.
pub(super) fn check(world: &World, runs: &[TestRun], viewer: Release, effects: &[String]) -> Result<(), Violation> {
    for run in runs {
        world.notes.borrow_mut().of(&run.id);
    }
    let notes = world.notes.borrow();
    check_starts(world, &notes, runs)?;
    for run in runs {
        let start = notes.start_of(run);
        let entries = world.server.entries(&run.id);
        let waits = Waits { notes: &notes, start: &start };
        let checked = waits
            .check(world, run)
            .and_then(|()| check_results(world, run, &waits, viewer))
            .and_then(|()| check_ledger(world, run, &start, &entries))
            .and_then(|()| check_state(world, run, &waits));
        if let Err(Violation { kind, text }) = checked {
            let notes = &notes.runs[&run.id];
            return Err(Violation { kind, text: format!("{text}\n{run:?}\n{start:?}\n{entries:?}\n{notes:?}") });
        }
    }
    check_effects(world, &notes, runs, effects)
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

/// The results are the server's receipts and the signals for the first steps of the run's list, under `viewer`'s names.
pub(super) fn check_results(world: &World, run: &TestRun, waits: &Waits, viewer: Release) -> Result<(), Violation> {
    for (index, (step, result)) in run.results.iter().enumerate() {
        let planned = waits.start.release.steps.get(index).filter(|(stored, _)| *viewer.name_for(stored) == **step);
        let is_right = planned.zip(result.number()).is_some_and(|((_, role), result)| match role {
            Role::Wait { .. } => waits.is_result(step, result),
            _ => world.server.receipt(&run.id, first_name(step)) == Some(result),
        });
        require(is_right, Kind::Unexplained, &format!("the result of {step} is {result:?}"))?;
        if planned.is_some_and(|(stored, _)| **stored != **step) {
            world.reach(Case::RenamedResult);
        }
    }
    Ok(())
}

fn check_ledger(world: &World, run: &TestRun, start: &Start, entries: &[Entry]) -> Result<(), Violation> {
    let booked = |is_undo| -> Vec<&str> {
        entries.iter().filter(|entry| entry.is_undo == is_undo).map(|entry| &*entry.step).collect()
    };
    let steps = start.release.steps;
    let planned: Vec<&str> =
        steps.iter().filter(|(_, role)| !role.is_wait()).map(|(name, _)| first_name(name)).collect();
    let applied = booked(false);
    let goes_back = run.state == RunState::Undone || !booked(true).is_empty();
    require(!(goes_back && applied.contains(&PIVOT)), Kind::Revived, "the server has applied the pivot")?;
    require(planned.starts_with(&applied), Kind::OutOfOrder, "the steps are not applied in their order")?;
    let is_reversed = booked(true).iter().map(|step| planned.iter().position(|name| name == step)).rev().is_sorted();
    require(is_reversed, Kind::OutOfOrder, "an undo comes after that of an earlier step")?;
    // An undo that only some tabs have may be left out.
    let has_undo = |step: &&str| start.release.role(step) == Some(Role::Undoable);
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
        require(applied == planned && run.results.len() == steps.len(), Kind::Lost, "a done run lacks a step")?;
    }
    Ok(())
}

/// The state has a cause, and no accepted order was ignored.
fn check_state(world: &World, run: &TestRun, waits: &Waits) -> Result<(), Violation> {
    let start = waits.start;
    let notes = &waits.notes.runs[&run.id];
    let is_overdue = start.deadline.is_some_and(|deadline| deadline <= world.now());
    let is_in_time = |at: f64| start.deadline.is_none_or(|deadline| at < deadline);
    let is_past_pivot = start.release.index(PIVOT).is_some_and(|pivot| pivot < run.results.len());
    let stopped_at = notes.undo_called_at.or(run.changed_at).unwrap_or(start.at);
    let has_expired = waits.has_expired(run.results.len(), stopped_at);
    let is_explained = match run.state {
        RunState::Done => {
            world.reach(Case::Done);
            let is_punctual =
                |step: &str| waits.notes.step(&run.id, step).and_then(|step| step.succeeded_at).is_none_or(is_in_time);
            let is_cancelled = notes.cancel.accepted_at.is_some();
            if is_past_pivot && (is_cancelled || !is_punctual(PIVOT)) {
                world.reach(Case::PivotOverruled);
            }
            let mut reversible = start.release.steps.iter().take_while(|(_, role)| *role != Role::Pivot);
            // `check_call` and `cancel` have made sure that the pivot was in doubt.
            reversible.all(|(step, _)| is_punctual(step))
                && notes.undo_called_at.is_none()
                && (is_past_pivot || !is_cancelled)
        }
        RunState::Undone => {
            let is_turned = notes.was_refused || notes.cancel.calls > 0;
            if notes.cancel.accepted_at.is_some() {
                world.reach(Case::Cancelled);
            } else if !is_turned {
                world.reach(if is_overdue { Case::Expired } else { Case::WaitExpired });
            }
            is_turned || is_overdue || has_expired
        }
        RunState::Stuck => {
            world.reach(Case::Stuck);
            if is_past_pivot && has_expired {
                world.reach(Case::WaitExpiredAfterPivot);
            }
            notes.has_dead_end || notes.on_end.was_refused || (is_past_pivot && has_expired)
        }
        RunState::Abandoned => {
            world.reach(Case::Abandoned);
            notes.abandon.calls > 0
        }
        RunState::Running | RunState::Compensating => false,
    };
    require(is_explained, Kind::Unexplained, "nothing leads to the run's state")?;
    let is_abandoned = run.state == RunState::Abandoned || (run.state == RunState::Stuck && notes.on_end.was_refused);
    require(is_abandoned || notes.abandon.accepted_at.is_none(), Kind::Revived, "the run was abandoned")?;
    let says_why = run.last_error.is_some() != (run.state == RunState::Done);
    require(says_why, Kind::Unexplained, "exactly the runs that are not done have an error")
}

/// Whether the effect of `onEnd` may be missing from a run that has ended.
fn may_lack_end(world: &World, notes: &Notes, run: &TestRun) -> bool {
    let start = notes.start_of(run);
    let run_notes = &notes.runs[&run.id];
    // An `onEnd` that only some tabs have may be left out.
    let is_optional = !start.release.has_on_end && !run_notes.on_end.was_called;
    // An abandon gives up an `onEnd` that fails, or that no tab has. The run must have had its end by then.
    let may_have_ended = run_notes.abandon.calls > 1
        || run_notes.was_refused
        || run_notes.cancel.calls > 0
        || start.deadline.is_some()
        || start.release.steps.get(run.results.len()).is_none_or(|(_, role)| role.can_expire());
    let may_fail = run_notes.on_end.has_failed || (world.has_lacked_on_end.get() && may_have_ended);
    is_optional || (run.state == RunState::Abandoned && may_fail)
}

/// The effect of a transaction is there once if its start, signal, step, undo or `onEnd` has succeeded, and otherwise not
/// at all.
fn check_effects(world: &World, notes: &Notes, runs: &[TestRun], effects: &[String]) -> Result<(), Violation> {
    let mut surplus: BTreeMap<String, i32> = BTreeMap::new();
    for effect in effects {
        *surplus.entry(effect.clone()).or_default() += 1;
    }
    for run in runs {
        let start = notes.start_of(run).is_in_transaction.then(|| format!("start {}", number_of(run)));
        // A wait that has ended with a signal has called nothing.
        let called =
            run.results.iter().filter(|(step, _)| notes.step(&run.id, step).is_some_and(|step| step.calls > 0));
        let done = called.map(|(step, _)| effect_of(&run.id, step, false));
        let undone = run.undone.iter().map(|step| effect_of(&run.id, step, true));
        let end = Some(effect_of_end(&run.id, run.state))
            .filter(|end| run.state.has_ended() && (effects.contains(end) || !may_lack_end(world, notes, run)));
        for effect in start.into_iter().chain(done).chain(undone).chain(end) {
            *surplus.entry(effect).or_default() -= 1;
        }
    }
    for (number, signal) in notes.signals.iter().enumerate().filter(|(_, signal)| signal.is_in_transaction) {
        let effect = format!("signal {number}");
        if signal.outcome == SignalOutcome::Accepted || (signal.may_be_stored() && effects.contains(&effect)) {
            *surplus.entry(effect).or_default() -= 1;
        }
    }
    for (effect, count) in surplus {
        require(count <= 0, Kind::Twice, &format!("the effect of {effect} is committed too often"))?;
        require(count >= 0, Kind::Lost, &format!("the effect of {effect} is missing"))?;
    }
    Ok(())
}
