//! The functions of the steps, and the checks of the moment at which one is called.

use std::rc::Rc;

use pocket_broker::engine::body::Value;
use pocket_broker::engine::{EnqueueOptions, StepCall, StepError};

use super::check::check_results;
use super::notes::{Order, number_of};
use super::server::{Request, fetch};
use super::tab::{EFFECTS, Tab};
use super::world::Case;
use crate::origin::{Kind, Violation};
use crate::sabotage::Sabotage;

/// In a tab that runs, a function is called within so many milliseconds of its receive.
const MOMENT: f64 = 100.0;

pub(super) fn effect_of(id: &str, step: &str, is_undo: bool) -> String {
    format!("{} {step} of {id}", if is_undo { "undo" } else { "run" })
}

pub(super) async fn take_step(tab: Rc<Tab>, call: StepCall) -> Result<Value, StepError> {
    let world = &tab.world;
    let name = effect_of(&call.run.id, &call.step, call.is_undo);
    if world.fails(30) {
        tab.trace(|| format!("fails before it calls {name}"));
        return Err(StepError::Uncalled);
    }
    tab.trace(|| format!("calls {name}"));
    if let Err(Violation { kind, text }) = check_call(&tab, &call) {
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
    let request = Request {
        id: Rc::clone(&call.run.id),
        step: Rc::clone(&call.step),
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

fn check_call(tab: &Tab, call: &StepCall) -> Result<(), Violation> {
    let (world, run) = (&tab.world, &call.run);
    let violation = |kind, text: &str| Err(Violation { kind, text: text.into() });
    let mut notes = world.notes.borrow_mut();
    let start = notes.start_of(run);
    let notes = notes.of(&run.id);
    check_results(world, run, &start)?;
    let index = start.release.iter().position(|(name, _)| **name == *call.step);
    if start.id != run.id || index.is_none() || (!call.is_undo && index != Some(run.results.len())) {
        return violation(Kind::OutOfOrder, "the run's list of steps does not lead there");
    }
    if !call.is_undo && start.deadline.is_some_and(|deadline| deadline <= world.now()) {
        return violation(Kind::Late, "it is called after the deadline");
    }
    // A tab that has stood still since its receive can't know what has happened meanwhile.
    let is_current = world.now() - tab.stalled_at.get() > MOMENT;
    let is_known = |order: &Order| order.accepted_at.is_some_and(|at| world.now() - at > MOMENT);
    if is_current && is_known(&notes.abandon) {
        return violation(Kind::Revived, "it is called after the run was abandoned");
    }
    if is_current && !call.is_undo && (notes.was_undo_called || is_known(&notes.cancel)) {
        return violation(Kind::Revived, "it is called after the compensation has begun");
    }
    let may_be_applied = notes.steps.get(&call.step).is_some_and(|step| step.calls > step.refusals);
    let may_be_cut_off = world.disturbed_at.get() + MOMENT >= notes.advanced_at.unwrap_or(start.at);
    if call.is_undo && !may_be_applied && !may_be_cut_off {
        return violation(Kind::Unexplained, "the step was never tried, or clearly refused");
    }
    Ok(())
}

fn note_call(tab: &Tab, call: &StepCall) {
    let world = &tab.world;
    let mut notes = world.notes.borrow_mut();
    let run = notes.of(&call.run.id);
    run.was_undo_called |= call.is_undo;
    if !call.is_undo {
        let step = run.steps.entry(Rc::clone(&call.step)).or_default();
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
    let run = notes.of(&call.run.id);
    let is_refused = error == Some(StepError::Refused);
    if call.is_undo {
        run.was_undo_refused |= is_refused;
        return;
    }
    if is_refused && run.last_caller != tab.id {
        world.reach(Case::RefusedAfterTakeover);
    }
    run.was_refused |= is_refused || error == Some(StepError::Unstorable);
    let step = run.steps.entry(Rc::clone(&call.step)).or_default();
    step.refusals += usize::from(is_refused);
    if error.is_none() {
        step.succeeded_at.get_or_insert(world.now());
    }
}
