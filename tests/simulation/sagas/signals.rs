//! The people who signal: at any moment, or in answer to a prompt.

use std::rc::Rc;

use pocket_broker::engine::error::{ErrorCode, Result};
use pocket_broker::engine::{EnqueueOptions, RunState};

use super::notes::{Signal, SignalOutcome};
use super::releases::first_name;
use super::tab::{EFFECTS, Tab};
use super::waits::value_of;
use super::world::Case;
use crate::origin::Kind;
use crate::sabotage::Sabotage;

pub(super) async fn keep_signalling(tab: Rc<Tab>) {
    let world = &tab.world;
    let waits: Vec<_> = tab.release.steps.iter().filter(|(_, role)| role.is_wait()).collect();
    while !waits.is_empty() {
        world.sleep(tab.id, world.duration(&[5, 300, 1_000, 4_000])).await;
        let Some(left) = world.signals_left.get().checked_sub(1).filter(|_| !world.is_calm.get()) else { return };
        world.signals_left.set(left);
        let prompt = if world.one_in(2) { prompt(&tab).await } else { None };
        let (id, step) = prompt.unwrap_or_else(|| {
            let id = format!("r{}", world.calls_left.get() / 4 + world.below(3));
            (id.into(), waits[world.below(waits.len())].0.into())
        });
        signal(&tab, &id, &step, world.one_in(3)).await;
    }
}

/// A run that is listed as waiting, and its step. The answer may take until after the timeout.
async fn prompt(tab: &Tab) -> Option<(Rc<str>, Rc<str>)> {
    let world = &tab.world;
    let runs = tab.saga().list(Some(RunState::Running)).await.ok()?;
    let mut prompts: Vec<_> = runs.into_iter().filter_map(|run| Some((run.id, run.waiting_for?))).collect();
    for (id, step) in &prompts {
        world.notes.borrow_mut().of(id).step(step).prompted_at.get_or_insert(world.now());
    }
    if prompts.is_empty() {
        return None;
    }
    world.sleep(tab.id, world.duration(&[5, 5, 1_000, 6_000])).await;
    Some(prompts.swap_remove(world.below(prompts.len())))
}

pub(super) async fn signal(tab: &Tab, id: &Rc<str>, step: &str, is_in_transaction: bool) -> SignalOutcome {
    let world = &tab.world;
    let number = world.notes.borrow().signals.len();
    world.notes.borrow_mut().signals.push(Signal {
        id: Rc::clone(id),
        step: first_name(step).into(),
        sent_at: world.now(),
        answered_at: f64::INFINITY,
        is_in_transaction,
        was_turned: false,
        outcome: SignalOutcome::Unknown,
    });
    let answer = call_signal(tab, id, step, number, is_in_transaction).await;
    tab.trace(|| format!("signal {number} for {step} of {id}: {answer:?}"));
    let outcome = answer.unwrap_or_else(|error| match error.code() {
        ErrorCode::InvalidArgument | ErrorCode::ConversationNotFound | ErrorCode::Conflict => SignalOutcome::Void,
        _ => SignalOutcome::Unknown,
    });
    let mut notes = world.notes.borrow_mut();
    let run = notes.of(id);
    let was_turned = run.was_refused || run.cancel.calls + run.abandon.calls > 0;
    let signal = &mut notes.signals[number];
    *signal = Signal { answered_at: world.now(), was_turned, outcome, ..signal.clone() };
    outcome
}

async fn call_signal(tab: &Tab, id: &str, step: &str, number: usize, is_in_transaction: bool) -> Result<SignalOutcome> {
    let world = &tab.world;
    let is_dropped = world.breaks(Sabotage::DroppedSignal);
    let tx = (is_in_transaction || is_dropped).then(|| tab.broker().begin()).transpose()?;
    if !tab.saga().signal(id, step, value_of(number).into(), tx.as_deref()).await? {
        return Ok(SignalOutcome::Declined);
    }
    if let Some(tx) = tx.filter(|_| is_in_transaction) {
        tx.enqueue(EFFECTS, tab.effect(&format!("signal {number}")), EnqueueOptions::default()).await?;
        if world.one_in(5) && tab.saga().signal(id, step, "again".into(), Some(&tx)).await? {
            world.report(Kind::Twice, format!("the transaction of signal {number} has accepted a second one"));
        }
        world.sleep(tab.id, world.duration(&[1, 200, 2_000])).await;
        if world.one_in(5) {
            world.reach(Case::SignalRolledBack);
            return Ok(SignalOutcome::Void);
        }
        tx.commit().await?;
    }
    Ok(SignalOutcome::Accepted)
}
