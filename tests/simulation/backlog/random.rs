//! One seed. Handlers are quick, slow, fail or read the broker, while others cancel and enqueue. In odd seeds, tabs also
//! die, freeze and meet storage faults.

use std::cell::RefCell;
use std::fmt::Display;
use std::rc::Rc;

use futures_util::FutureExt;
use pocket_broker::engine::store::Fault;
use pocket_broker::engine::{RowFilter, Transaction, audit};

use super::world::{QUEUE, Tab, World};
use crate::faults::any_fault;
use crate::origin::{Kind, Violation};

const MESSAGES: usize = 120;
/// The disturbances end after so many turns.
const TURNS: usize = 3_000;

struct Run {
    world: Rc<World>,
    has_faults: bool,
    /// The messages that have a key of their own, and those that a cancel was asked for.
    single: Vec<usize>,
    unwanted: RefCell<Vec<usize>>,
    /// The most calls that had not ended when a tab with one reader died.
    most_cut_off: usize,
}

/// Returns [`Run::most_cut_off`].
pub(super) fn run(seed: u64, is_traced: bool) -> Result<usize, Violation> {
    let world = World::new(seed, is_traced);
    let mut run =
        Run { world, has_faults: seed % 2 == 1, single: Vec::new(), unwanted: RefCell::default(), most_cut_off: 0 };
    let outcome = run.work().and_then(|()| run.finish());
    run.world.close();
    outcome.map(|()| run.most_cut_off)
}

async fn handle(tab: Rc<Tab>, _: usize, tx: Rc<Transaction>) -> bool {
    match tab.world.below(100) {
        0 => return false,
        1 => tab.sleep([5.0, 100.0, 200_000.0][tab.world.below(3)]).await,
        2 => drop(tx.count(QUEUE, &RowFilter::default()).await),
        3..=20 => tab.sleep(0.0).await,
        _ => {}
    }
    true
}

/// No fault is planned before the disturbances or after them.
fn unsound(error: impl Display) -> Violation {
    Violation { kind: Kind::Unsound, text: error.to_string() }
}

fn max_readers(tab: &Tab) -> u32 {
    if tab.id.is_multiple_of(3) { 3 } else { 1 }
}

impl Run {
    fn work(&mut self) -> Result<(), Violation> {
        let world = Rc::clone(&self.world);
        let first = world.open_tab()?;
        let shared_keys = [0, 1, 2][world.below(3)];
        for number in 0..MESSAGES {
            let is_single = world.below(2) >= shared_keys;
            let key = if is_single { format!("own-{number}") } else { format!("shared-{}", world.below(20)) };
            world.run(first.id, Rc::clone(&first).enqueue(key, 5.0))?.map_err(unsound)?;
            self.single.extend(is_single.then_some(number));
        }
        first.activate(1, handle);
        self.open_tab()?;
        self.open_tab()?;
        for _ in 0..TURNS {
            self.disturb()?;
            let mut turns = 0..1;
            world.until("a turn ends", || turns.next().is_none())?;
        }
        Ok(())
    }

    /// Half of the tabs only make calls.
    fn open_tab(&self) -> Result<(), Violation> {
        let tab = self.world.open_tab()?;
        if self.world.below(2) == 0 {
            tab.activate(max_readers(&tab), handle);
        }
        Ok(())
    }

    fn disturb(&mut self) -> Result<(), Violation> {
        let world = Rc::clone(&self.world);
        let tab = Rc::clone(&world.tabs.borrow()[world.below(3)]);
        if let Some(until) = tab.frozen_until.get() {
            if until <= world.now() {
                thaw(&tab);
            }
            return Ok(());
        }
        let spawn = |task| world.tasks.spawn(tab.id, task);
        match world.below(300) {
            0 | 1 => {
                let next = |message: &&usize| {
                    world.ledger.borrow().attempts(**message) == 0 && !self.unwanted.borrow().contains(message)
                };
                if let Some(&message) = self.single.iter().filter(next).nth(world.below(8)) {
                    self.unwanted.borrow_mut().push(message);
                    spawn(Rc::clone(&tab).cancel(message).map(drop).boxed_local());
                }
            }
            2 => spawn(Rc::clone(&tab).enqueue(format!("new-{}", world.below(1 << 30)), 9.0).map(drop).boxed_local()),
            3 => spawn(Rc::clone(&tab).pending().map(drop).boxed_local()),
            _ if !self.has_faults => {}
            4 => self.replace(&tab)?,
            5 if tab.faults.open() == 0 => freeze(&tab),
            6 => {
                let (operation, fault) = any_fault(|limit| world.below(limit));
                if !matches!(fault, Fault::Lose | Fault::Delay) {
                    tab.trace(|| format!("{operation:?} will meet {fault:?}"));
                    tab.faults.plan(operation, 1 + world.below(3) as u32, fault);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn replace(&mut self, tab: &Tab) -> Result<(), Violation> {
        let cut_off = tab.crash();
        if max_readers(tab) == 1 {
            self.most_cut_off = self.most_cut_off.max(cut_off);
        }
        self.open_tab()
    }

    fn finish(&self) -> Result<(), Violation> {
        let world = &self.world;
        for tab in world.tabs.borrow().iter() {
            tab.faults.clear();
            thaw(tab);
        }
        let last = world.open_tab()?;
        last.activate(1, handle);
        let started = world.now();
        while !world.run(last.id, Rc::clone(&last).pending())?.map_err(unsound)?.is_empty() {
            if world.now() > started + 3_600_000.0 {
                return Err(Violation { kind: Kind::Hangs, text: "the queue never empties".into() });
            }
            world.run(last.id, last.sleep(10_000.0))?;
        }
        let store = world.store.clone();
        let problems = world.run(last.id, async move { audit(&store).await })?.map_err(unsound)?;
        if !problems.is_empty() {
            return Err(Violation { kind: Kind::Unsound, text: problems.join("\n") });
        }
        // Without faults, only a handler that is called keeps a cancel from counting.
        let ledger = world.ledger.borrow();
        let is_excused = |message: &usize| {
            ledger.cancelled.contains(message) || (self.has_faults && self.unwanted.borrow().contains(message))
        };
        match (0..MESSAGES).find(|message| ledger.attempts(*message) == 0 && !is_excused(message)) {
            Some(message) => Err(Violation { kind: Kind::Lost, text: format!("message {message} got no call") }),
            None => Ok(()),
        }
    }
}

/// A frozen tab suspends its broker first, or keeps its locks until they are taken over.
fn freeze(tab: &Tab) {
    let world = &tab.world;
    let ms = [10.0, 1_000.0, 400_000.0][world.below(3)];
    let suspends = world.below(2) == 0;
    tab.trace(|| format!("freezes for {ms} ms, suspended: {suspends}"));
    if suspends {
        tab.broker.suspend();
    }
    world.ledger.borrow_mut().outlaws.extend((suspends || ms > 1_000.0).then_some(tab.id));
    tab.frozen_until.set(Some(world.now() + ms));
}

fn thaw(tab: &Tab) {
    tab.trace(|| "resumes".into());
    tab.frozen_until.set(None);
    tab.broker.restore();
    tab.world.locks.of_tab(tab.id).hear();
}
