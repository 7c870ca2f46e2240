//! One run: tabs work under faults, then the faults stop, the relays empty the staging store, and the result is checked.

use std::cell::RefCell;
use std::rc::Rc;

use futures_util::FutureExt;
use pocket_broker::engine::clock::{Clock, RealTime};
use pocket_broker::engine::store::{Fault, FaultStore, Faults, MemoryStore, Store};
use pocket_broker::engine::{Broker, DelayedSettings, Host, Sharing};

use super::actor::{Actor, Progress};
use super::check::{Rows, audit, check};
use super::records::{DAY, define};
use super::world::{Case, Coverage, World};
use crate::conformance::support::host::{block_on, host, ids};
use crate::conformance::support::locks::OriginLocks;
use crate::executor::TabId;
use crate::faults::any_fault;
use crate::origin::{Kind, Violation};
use crate::sabotage::Sabotage;
use crate::time::{START, TabTimer, Time};

const TABS: usize = 3;
/// The faults stop when this many records have been staged.
const RECORDS: usize = 100;
/// The most turns of each phase of a run.
const PATIENCE: usize = 200_000;

struct Run {
    world: Rc<World>,
    store: MemoryStore,
    /// `None`: the tabs use leases.
    locks: Option<OriginLocks>,
    tabs: Vec<Tab>,
    last_tab: TabId,
}

struct Tab {
    id: TabId,
    broker: Rc<RefCell<Option<Rc<Broker>>>>,
    progress: Rc<Progress>,
    faults: Faults,
    is_frozen: bool,
    /// It may wait for an answer that never comes.
    is_doomed: bool,
}

pub(super) fn run(seed: u64, sabotage: Option<Sabotage>, is_traced: bool) -> Result<Coverage, Violation> {
    let (world, store) = (Rc::new(World::new(seed, sabotage, is_traced)), MemoryStore::new());
    with_broker(&store, START, define);
    let locks = (!seed.is_multiple_of(3)).then(OriginLocks::default);
    let mut run = Run { world: Rc::clone(&world), store: store.clone(), locks, tabs: Vec::new(), last_tab: 0 };
    let outcome = run.work().and_then(|()| run.finish());
    while !run.tabs.is_empty() {
        run.kill(0);
    }
    outcome?;
    // By then every delay has ended.
    let rows = with_broker(&store, world.now() + 31.0 * DAY, async |broker| {
        broker.poll().await.expect("the poll succeeds");
        Rows::read(broker).await
    });
    check(&world.staging.borrow().history, &rows)?;
    block_on(audit(&store))?;
    Ok(world.coverage.take())
}

/// Uses the database at the time `now`, through a broker without faults.
fn with_broker<T>(store: &MemoryStore, now: f64, work: impl AsyncFnOnce(&Broker) -> T) -> T {
    block_on(async {
        let host = host(Rc::new(store.clone()), now as u64);
        host.clock.advance(now - START);
        let broker = Broker::open(host.host).await.expect("the broker opens");
        let result = work(&broker).await;
        broker.close().await;
        result
    })
}

impl Run {
    fn work(&mut self) -> Result<(), Violation> {
        (0..TABS).for_each(|_| self.open_tab());
        for _ in 0..PATIENCE {
            if self.world.staging.borrow().history.len() >= RECORDS {
                return Ok(());
            }
            self.disturb();
            self.turn();
        }
        Err(Violation { kind: Kind::Hangs, text: "the applications have stopped staging".into() })
    }

    /// Stops the faults, and runs until every relay has found the staging store empty.
    fn finish(&mut self) -> Result<(), Violation> {
        self.world.trace(|| "── calm".into());
        self.world.is_calm.set(true);
        while let Some(index) = self.tabs.iter().position(|tab| tab.is_doomed) {
            self.kill(index);
            self.open_tab();
        }
        for index in 0..TABS {
            self.tabs[index].faults.clear();
            self.tabs[index].faults.release();
            self.thaw(index);
        }
        for _ in 0..PATIENCE {
            if self.tabs.iter().all(|tab| tab.progress.is_finished.get()) {
                return Ok(());
            }
            self.turn();
        }
        let left = self.world.staging.borrow().records().count();
        Err(Violation { kind: Kind::Hangs, text: format!("the relays do not finish: {left} records are staged") })
    }

    /// Polls one task, or lets time pass.
    fn turn(&self) {
        let world = &self.world;
        let may_run = |id| self.tabs.iter().any(|tab| tab.id == id && !tab.is_frozen);
        let ready = world.tasks.ready(may_run);
        if ready.is_empty() || world.one_in(100) {
            world.time.next(may_run).into_iter().for_each(|next| world.time.advance_to(next, may_run));
        } else {
            world.tasks.poll(ready[world.below(ready.len())]);
        }
    }

    fn disturb(&mut self) {
        let world = Rc::clone(&self.world);
        let index = world.below(TABS);
        // The time between a commit and its delete is short, so faults are made more likely there.
        let odds = if self.tabs[index].progress.owes_delete.get() { 100 } else { 2_000 };
        match world.below(odds) {
            0..=2 => {
                self.kill(index);
                self.open_tab();
            }
            3..=6 => self.freeze(index),
            7 if world.one_in(2) => {
                world.trace(|| "three months pass".into());
                let may_run = |id| self.tabs.iter().any(|tab| tab.id == id && !tab.is_frozen);
                world.time.advance_to(world.now() + 90.0 * DAY, may_run);
            }
            8..=22 => self.plan_fault(index),
            100..=115 => self.thaw(index),
            116..=300 => self.tabs[index].faults.release(),
            _ => {}
        }
    }

    fn open_tab(&mut self) {
        self.last_tab += 1;
        let (id, faults) = (self.last_tab, Faults::new());
        let host = self.host(id, faults.clone());
        let tab =
            Tab { id, broker: Rc::default(), progress: Rc::default(), faults, is_frozen: false, is_doomed: false };
        let actor = Actor { world: Rc::clone(&self.world), tab: id, progress: Rc::clone(&tab.progress) };
        self.world.trace(|| format!("tab {id} opens"));
        self.world.tasks.spawn(id, actor.clone().stage().boxed_local());
        let opened = Rc::clone(&tab.broker);
        let boot = async move {
            let broker = loop {
                match Broker::open(host.clone()).await {
                    Ok(broker) => break Rc::new(broker),
                    Err(_) => actor.pause(100).await,
                }
            };
            opened.replace(Some(Rc::clone(&broker)));
            actor.world.tasks.spawn(id, actor.clone().receive(Rc::clone(&broker)).boxed_local());
            actor.relay(broker).await;
        };
        self.world.tasks.spawn(id, boot.boxed_local());
        self.tabs.push(tab);
    }

    /// Tabs get no notifications from each other. The relay's guarantee must not depend on them.
    fn host(&self, id: TabId, faults: Faults) -> Host {
        let world = &self.world;
        let memory: Rc<dyn Store> = Rc::new(self.store.clone());
        let store = match &world.saboteur {
            Some(saboteur) => saboteur.store(memory, id, Rc::new(|| false)),
            None => memory,
        };
        let clock: Rc<dyn Clock> = Rc::<Time>::clone(&world.time);
        let timer = Rc::new(TabTimer { time: Rc::clone(&world.time), tab: id });
        let tasks = Rc::clone(&world.tasks);
        Host {
            name: "shop".into(),
            store: Rc::new(FaultStore::new(store, faults)),
            clock: Rc::clone(&clock),
            timer: Rc::<TabTimer>::clone(&timer),
            ids: ids(world.chance.borrow_mut().next()),
            sharing: self.locks.as_ref().map_or(Sharing::Leases, |locks| Sharing::Locks(Rc::new(locks.of_tab(id)))),
            delayed: DelayedSettings { number_of_retries: u64::from(u32::MAX), ..DelayedSettings::default() },
            delayed_store: None,
            is_hidden: Rc::new(|| false),
            pulse: RealTime { clock, timer },
            spawn: Rc::new(move |task| tasks.spawn(id, task)),
            wake: Rc::new(|_| {}),
        }
    }

    fn kill(&mut self, index: usize) {
        let tab = self.tabs.remove(index);
        self.world.trace(|| format!("tab {} dies", tab.id));
        if tab.progress.owes_delete.get() {
            self.world.reach(Case::KilledBeforeDelete);
        }
        self.world.tasks.crash(tab.id);
        drop(tab.broker.take());
        self.locks.iter().for_each(|locks| locks.of_tab(tab.id).rob());
    }

    /// Half of the frozen tabs suspend their broker first, as a page does that gets the `freeze` event.
    fn freeze(&mut self, index: usize) {
        let tab = &mut self.tabs[index];
        self.world.trace(|| format!("tab {} freezes", tab.id));
        if !tab.is_frozen && self.world.one_in(2) {
            tab.broker.borrow().iter().for_each(|broker| broker.suspend());
        }
        tab.is_frozen = true;
    }

    fn thaw(&mut self, index: usize) {
        let tab = &mut self.tabs[index];
        if std::mem::take(&mut tab.is_frozen) {
            self.world.trace(|| format!("tab {} resumes", tab.id));
            tab.broker.borrow().iter().for_each(|broker| broker.restore());
        }
    }

    fn plan_fault(&mut self, index: usize) {
        let (world, tab) = (&self.world, &mut self.tabs[index]);
        let (operation, fault) = any_fault(|limit| world.below(limit));
        tab.is_doomed |= matches!(fault, Fault::Lose);
        world.trace(|| format!("tab {}: {operation:?} will meet {fault:?}", tab.id));
        tab.faults.plan(operation, 1 + world.below(4) as u32, fault);
    }
}
