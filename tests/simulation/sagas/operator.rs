//! The application's calls: it starts, cancels, retries and abandons runs.

use std::rc::Rc;

use pocket_broker::engine::EnqueueOptions;
use pocket_broker::engine::error::Result;

use super::notes::{Order, RunNotes, Start, StartOutcome};
use super::tab::{EFFECTS, Tab};
use crate::origin::Kind;

pub(super) async fn operate(tab: Rc<Tab>) {
    let world = &tab.world;
    loop {
        world.sleep(tab.id, world.duration(&[5, 5, 100, 300, 1_000, 4_000])).await;
        let Some(left) = world.calls_left.get().checked_sub(1) else { return };
        world.calls_left.set(left);
        // A new id comes up after every fourth call, so the tabs often start the same one.
        let newest = left / 4;
        let recent: Rc<str> = format!("r{}", newest + world.below(3)).into();
        let saga = tab.saga();
        match world.below(16) {
            0..=8 => start(&tab, format!("r{newest}").into()).await,
            9..=11 => cancel(&tab, &recent).await,
            12 => _ = order(&tab, &recent, "abandons", |run| &mut run.abandon, saga.abandon(&recent)).await,
            _ => {
                world.notes.borrow_mut().of(&recent).was_retried = true;
                let answer = saga.retry(&recent).await;
                tab.trace(|| format!("retries {recent}: {answer:?}"));
            }
        }
    }
}

async fn cancel(tab: &Tab, id: &Rc<str>) {
    let is_past_pivot = tab.world.notes.borrow_mut().of(id).is_past_pivot;
    if order(tab, id, "cancels", |run| &mut run.cancel, tab.saga().cancel(id)).await && is_past_pivot {
        tab.world.report(Kind::Late, format!("a cancel of {id} was accepted after the pivot"));
    }
}

/// Returns whether it was accepted.
async fn order(
    tab: &Tab,
    id: &Rc<str>,
    verb: &str,
    order_of: fn(&mut RunNotes) -> &mut Order,
    call: impl Future<Output = Result<bool>>,
) -> bool {
    let world = &tab.world;
    order_of(world.notes.borrow_mut().of(id)).calls += 1;
    let answer = call.await;
    tab.trace(|| format!("{verb} {id}: {answer:?}"));
    if matches!(answer, Ok(true)) {
        order_of(world.notes.borrow_mut().of(id)).accepted_at.get_or_insert(world.now());
    }
    matches!(answer, Ok(true))
}

async fn start(tab: &Tab, id: Rc<str>) {
    let world = &tab.world;
    let start = Start {
        id,
        at: world.now(),
        release: tab.release,
        deadline: world.one_in(3).then(|| world.now() + world.duration(&[50, 500, 3_000, 20_000, 300_000])),
        is_in_transaction: world.one_in(3),
        outcome: StartOutcome::Unknown,
    };
    let number = world.notes.borrow().starts.len();
    world.notes.borrow_mut().starts.push(start.clone());
    let outcome = call_start(tab, &start, number).await;
    tab.trace(|| {
        format!("start {number} of {}, {:?} ms: {outcome:?}", start.id, start.deadline.map(|at| at - start.at))
    });
    world.notes.borrow_mut().starts[number].outcome = outcome.unwrap_or(StartOutcome::Unknown);
}

async fn call_start(tab: &Tab, start: &Start, number: usize) -> Result<StartOutcome> {
    let world = &tab.world;
    let tx = start.is_in_transaction.then(|| tab.broker().begin()).transpose()?;
    if !tab.saga().start(&start.id, (number as f64).into(), start.deadline, tx.as_deref()).await? {
        return Ok(StartOutcome::Taken);
    }
    if let Some(tx) = tx {
        tx.enqueue(EFFECTS, tab.effect(&format!("start {number}")), EnqueueOptions::default()).await?;
        world.sleep(tab.id, world.duration(&[1, 200])).await;
        if world.one_in(5) {
            return Ok(StartOutcome::RolledBack);
        }
        tx.commit().await?;
    }
    Ok(StartOutcome::Started)
}
