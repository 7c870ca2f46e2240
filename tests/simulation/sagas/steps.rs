//! The functions of the steps, and the checks of the moment at which one is called.

use std::rc::Rc;

use pocket_broker::engine::body::Value;
use pocket_broker::engine::{EnqueueOptions, RunState, StepCall, StepError};

use super::check::{check_results, require};
use super::notes::{Attempts, Order, number_of};
use super::releases::{PIVOT, Role, first_name};
use super::server::{Request, fetch};
use super::tab::{EFFECTS, Tab};
use super::waits::{OTHERWISE, Waits};
use super::world::Case;
use crate::origin::{Kind, Violation};
use crate::sabotage::Sabotage;

/// In a tab that runs, a function is called within so many milliseconds of its receive.
const MOMENT: f64 = 100.0;

pub(super) fn effect_of(id: &str, step: &str, is_undo: bool) -> String {
    format!("{} {} of {id}", if is_undo { "undo" } else { "run" }, first_name(step))
}

pub(super) fn effect_of_end(id: &str, state: RunState) -> String {
    format!("end of {id} as {state:?}")
}

pub(super) async fn take_step(tab: Rc<Tab>, call: StepCall) -> Result<Value, StepError> {
    let world = &tab.world;
    let run = &call.run;
    let name =
        if call.is_on_end { effect_of_end(&run.id, run.state) } else { effect_of(&run.id, &call.step, call.is_undo) };
    if world.fails(30) {
        tab.trace(|| format!("fails before it calls {name}"));
        world.notes.borrow_mut().of(&run.id).on_end.has_failed |= call.is_on_end;
        return Err(StepError::Uncalled);
    }
    tab.trace(|| format!("calls {name}, attempt {}", call.attempt));
    if let Err(Violation { kind, text }) = check_call(&tab, &call).and_then(|()| check_attempt(&tab, &call, &name)) {
        world.report(kind, format!("{name}, of start {}: {text}", number_of(&call.run)));
    }
    note_call(&tab, &call);
    let outcome = attempt(&tab, &call, &name).await;
    tab.trace(|| format!("ends {name}: {outcome:?}"));
    note_outcome(&tab, &call, outcome.as_ref().err().copied());
    match outcome {
        Err(StepError::Unanswered) if world.breaks(Sabotage::NoDoubt) => Err(StepError::Uncalled),
        outcome => outcome,
    }
}

async fn attempt(tab: &Tab, call: &StepCall, name: &str) -> Result<Value, StepError> {
    let world = &tab.world;
    let enqueued = if world.breaks(Sabotage::OwnCommit) {
        tab.broker().enqueue(EFFECTS, tab.effect(name), EnqueueOptions::default()).await
    } else {
        call.tx.enqueue(EFFECTS, tab.effect(name), EnqueueOptions::default()).await
    };
    enqueued.map_err(|_| StepError::Interrupted)?;
    if call.is_on_end {
        world.sleep(tab.id, world.duration(&[2, 200, 2_000])).await;
        let errors = [StepError::Unanswered, StepError::Unanswered, StepError::Refused];
        return if world.fails(4) { Err(errors[world.below(errors.len())]) } else { Ok(Value::undefined()) };
    }
    if tab.release.role(&call.step).is_some_and(Role::is_wait) {
        return Ok(OTHERWISE.into());
    }
    let request = Request {
        id: Rc::clone(&call.run.id),
        step: first_name(&call.step).into(),
        key: if world.breaks(Sabotage::FreshKey) { world.now().to_string().into() } else { Rc::clone(&call.key) },
        undoes: call.is_undo.then(|| Rc::clone(&call.run_key)),
    };
    let answer = fetch(world, tab.id, request).await;
    if world.fails(if answer == Err(StepError::Refused) { 3 } else { 25 }) {
        tab.has_answer_pending.set(true);
        world.sleep(tab.id, 10.0).await;
        tab.has_answer_pending.set(false);
    }
    // The package checks when it hears of an abandon.
    if world.one_in(5) && call.tx.check_received().await.is_err() {
        return Err(StepError::Interrupted);
    }
    let receipt = answer?;
    if !call.is_undo && world.fails(40) { Err(StepError::Unstorable) } else { Ok(receipt.into()) }
}

/// A tab that has stood still since its receive can't know what has happened meanwhile.
fn is_current(tab: &Tab) -> bool {
    tab.world.now() - tab.stalled_at.get() > MOMENT
}

fn check_call(tab: &Tab, call: &StepCall) -> Result<(), Violation> {
    let (world, run) = (&tab.world, &call.run);
    let violation = |kind, text: &str| Err(Violation { kind, text: text.into() });
    let mut notes = world.notes.borrow_mut();
    let start = notes.start_of(run);
    let waits = Waits { notes: &notes, start: &start };
    check_results(world, run, &waits, tab.release)?;
    if call.is_on_end {
        return require(run.state.has_ended(), Kind::Early, "the run has not ended");
    }
    let index = start.release.index(&call.step);
    if start.id != run.id || index.is_none() || (!call.is_undo && index != Some(run.results.len())) {
        return violation(Kind::OutOfOrder, "the run's list of steps does not lead there");
    }
    if start.release.role(&call.step).is_some_and(Role::is_wait) {
        world.reach(Case::Otherwise);
        require(waits.accepted(&call.step).is_none(), Kind::Lost, "the wait has accepted a signal")?;
        require(waits.timeout_at(run.results.len()) <= world.now(), Kind::Early, "the wait has not timed out")?;
    }
    if call.is_undo && world.server.receipt(&run.id, PIVOT).is_some() {
        return violation(Kind::Revived, "the server has applied the pivot");
    }
    let notes = notes.of(&run.id);
    let may_be_applied = notes.steps.get(first_name(&call.step)).is_some_and(|step| step.calls > step.refusals);
    let may_be_cut_off = world.disturbed_at.get() + MOMENT >= notes.advanced_at.unwrap_or(start.at);
    let is_pivot_in_doubt = first_name(&call.step) == PIVOT && (may_be_applied || may_be_cut_off);
    let can_turn = !call.is_undo && !is_pivot_in_doubt && !start.release.is_after_pivot(&call.step);
    if can_turn && start.deadline.is_some_and(|deadline| deadline <= world.now()) {
        return violation(Kind::Late, "it is called after the deadline");
    }
    let is_known = |order: &Order| order.accepted_at.is_some_and(|at| world.now() - at > MOMENT);
    if is_current(tab) && is_known(&notes.abandon) {
        return violation(Kind::Revived, "it is called after the run was abandoned");
    }
    if is_current(tab) && !call.is_undo && (notes.undo_called_at.is_some() || (can_turn && is_known(&notes.cancel))) {
        return violation(Kind::Revived, "it is called after the compensation has begun");
    }
    if call.is_undo && !may_be_applied && !may_be_cut_off {
        return violation(Kind::Unexplained, "the step was never tried, or clearly refused");
    }
    Ok(())
}

/// The attempts at one call have one key, under any name, and their numbers rise.
fn check_attempt(tab: &Tab, call: &StepCall, effect: &str) -> Result<(), Violation> {
    let world = &tab.world;
    let mut notes = world.notes.borrow_mut();
    let first = || Attempts { key: Rc::clone(&call.key), name: Rc::clone(&call.step), numbers: Vec::new() };
    let earlier = notes.of(&call.run.id).attempts.entry(effect.into()).or_insert_with(first);
    require(earlier.key == call.key, Kind::Twice, "it has had another key")?;
    if earlier.name != call.step {
        world.reach(Case::RenamedBetweenAttempts);
    }
    if call.is_on_end && !earlier.numbers.is_empty() {
        world.reach(Case::OnEndRepeated);
    }
    // Leases are advisory, so two tabs may make their attempts at the same moment.
    let may_be_overtaken = |at: f64| !is_current(tab) || (world.has_leases && world.now() - at <= MOMENT);
    let is_new = |&(number, at): &(u64, f64)| number < call.attempt || (number > call.attempt && may_be_overtaken(at));
    // That sabotage takes back attempts that were made.
    let is_rising = earlier.numbers.iter().all(is_new) || world.has(Sabotage::NoDoubt);
    require(is_rising, Kind::OutOfOrder, &format!("attempt {} follows {:?}", call.attempt, earlier.numbers))?;
    // On a full storage, an undo or `onEnd` is called although its attempt can't be counted.
    if !(tab.may_be_full.get() && (call.is_undo || call.is_on_end)) {
        earlier.numbers.push((call.attempt, world.now()));
    }
    Ok(())
}

fn note_call(tab: &Tab, call: &StepCall) {
    let world = &tab.world;
    let mut notes = world.notes.borrow_mut();
    let release = notes.start_of(&call.run).release;
    let run = notes.of(&call.run.id);
    if call.is_on_end {
        run.on_end.was_called = true;
    } else if call.is_undo {
        run.undo_called_at.get_or_insert(world.now());
    } else {
        run.is_past_pivot |= release.is_after_pivot(&call.step);
        let step = run.step(&call.step);
        step.calls += 1;
        if step.calls == 1 {
            run.advanced_at = Some(world.now());
        }
    }
    if run.last_caller != tab.id {
        world.overtaken.set(Some(run.last_caller));
    }
    run.last_caller = tab.id;
}

fn note_outcome(tab: &Tab, call: &StepCall, error: Option<StepError>) {
    let world = &tab.world;
    let mut notes = world.notes.borrow_mut();
    let is_after_pivot = notes.start_of(&call.run).release.is_after_pivot(&call.step);
    let run = notes.of(&call.run.id);
    let is_refused = error == Some(StepError::Refused);
    let is_unstorable = error == Some(StepError::Unstorable);
    if call.is_on_end {
        run.on_end.has_failed |= error.is_some();
        run.on_end.was_refused |= is_refused;
        return;
    }
    if call.is_undo {
        run.has_dead_end |= is_refused;
        return;
    }
    if is_refused && run.last_caller != tab.id {
        world.reach(Case::RefusedAfterTakeover);
    }
    if is_after_pivot && is_refused {
        world.reach(Case::RefusedAfterPivot);
    }
    if is_after_pivot || (is_unstorable && first_name(&call.step) == PIVOT) {
        run.has_dead_end |= is_refused || is_unstorable;
    } else {
        run.was_refused |= is_refused || is_unstorable;
    }
    let step = run.step(&call.step);
    step.refusals += usize::from(is_refused);
    if error.is_none() {
        step.succeeded_at.get_or_insert(world.now());
    }
}
