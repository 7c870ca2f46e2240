//! One seed: the tabs work while they die, freeze and are replaced by other releases. `finish` then judges the runs.

use std::rc::Rc;

use futures_util::FutureExt;
use pocket_broker::engine::clock::{Clock, RealTime};
use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::store::{Fault, FaultStore, MemoryStore};
use pocket_broker::engine::{DelayedSettings, Host, Sharing};

use super::releases::{RELEASES, Release};
use super::tab::Tab;
use super::world::{Coverage, World};
use crate::conformance::support::host::ids;
use crate::conformance::support::locks::OriginLocks;
use crate::executor::TabId;
use crate::faults::any_fault;
use crate::origin::{Kind, Violation};
use crate::sabotage::Sabotage;
use crate::time::{TabTimer, Time};

const TABS: usize = 3;
/// The faults go on for so many turns after the operators' last call.
const AFTERMATH: usize = 1_000;
/// The most turns of any wait.
const PATIENCE: usize = 300_000;

pub(super) struct Run {
    pub(super) world: Rc<World>,
    pub(super) store: MemoryStore,
    /// `None`: the tabs use leases.
    locks: Option<OriginLocks>,
    pub(super) tabs: Vec<Rc<Tab>>,
    last_tab: TabId,
    /// `None`: each tab has any release.
    pub(super) release: Option<Release>,
    /// Tabs die and freeze, and their storage fails. Without that, no untried step has an excuse to be undone.
    has_crashes: bool,
}

pub(super) fn run(seed: u64, sabotage: Option<Sabotage>, is_traced: bool) -> Result<Coverage, Violation> {
    let world = Rc::new(World::new(seed, sabotage, is_traced));
    let mut run = Run {
        locks: (!world.has_leases).then(OriginLocks::default),
        world,
        store: MemoryStore::new(),
        tabs: Vec::new(),
        last_tab: 0,
        release: seed.is_multiple_of(2).then_some(RELEASES[(seed / 2) as usize % RELEASES.len()]),
        has_crashes: !seed.is_multiple_of(5),
    };
    let outcome = run.work().and_then(|()| run.finish());
    for tab in 0..=run.last_tab {
        run.world.tasks.crash(tab);
    }
    outcome.map(|()| run.world.coverage.take())
}

impl Run {
    fn work(&mut self) -> Result<(), Violation> {
        for _ in 0..TABS {
            self.open_tab();
        }
        self.until("the operators have made their calls", |run| run.world.calls_left.get() == 0)?;
        for _ in 0..AFTERMATH {
            self.turn()?;
        }
        Ok(())
    }

    pub(super) fn until(&mut self, what: &str, is_over: impl Fn(&Self) -> bool) -> Result<(), Violation> {
        for _ in 0..PATIENCE {
            if is_over(self) {
                return Ok(());
            }
            self.turn()?;
        }
        Err(Violation { kind: Kind::Hangs, text: format!("it never happens that {what}") })
    }

    /// Polls one task, or lets time pass.
    fn turn(&mut self) -> Result<(), Violation> {
        if !self.world.is_calm.get() {
            self.disturb();
        }
        for index in (0..self.tabs.len()).rev() {
            self.recover(index);
        }
        self.deliver_mail();
        let world = &self.world;
        let may_run = |id| !self.tabs.iter().any(|tab| tab.id == id && tab.is_frozen());
        let ready = world.tasks.ready(may_run);
        if ready.is_empty() && world.mail.borrow().is_empty() {
            let recoveries = self.tabs.iter().flat_map(|tab| [tab.frozen_until.get(), tab.failing_until.get()]);
            let next = recoveries.chain([world.time.next(may_run)]).flatten().fold(world.now() + 60_000.0, f64::min);
            world.time.advance_to(next, may_run);
        } else if ready.is_empty() || world.one_in(20) {
            world.time.advance_to(world.now() + 1.0, may_run);
        } else {
            world.tasks.poll(ready[world.below(ready.len())]);
        }
        match world.violation.take() {
            Some(violation) => Err(violation),
            None => Ok(()),
        }
    }

    fn deliver_mail(&self) {
        let world = &self.world;
        if world.mail.borrow().is_empty() || !world.one_in(3) {
            return;
        }
        let (from, notification) = world.mail.borrow_mut().remove(0);
        for tab in self.tabs.iter().filter(|tab| tab.id != from && !tab.is_frozen()) {
            if let Some(broker) = tab.broker.get()
                && !world.fails(10)
            {
                broker.on_notification(&notification);
            }
        }
    }

    fn disturb(&mut self) {
        let index = self.world.below(self.tabs.len());
        let tab = Rc::clone(&self.tabs[index]);
        match self.world.below(3_000) {
            0 if !tab.is_frozen() => {
                if let Some(saga) = tab.saga.get() {
                    tab.trace(|| "stops".into());
                    saga.stop();
                }
            }
            _ if !self.has_crashes => {}
            _ if tab.faults.open() == 0 && tab.has_answer_pending.take() && !tab.is_frozen() => {
                self.freeze(&tab, 400_000.0);
            }
            1..=2 => self.replace(index),
            3..=5 if !tab.is_frozen() => {
                self.freeze(&tab, self.world.duration(&[100, 100, 3_000, 3_000, 30_000, 400_000]))
            }
            6..=11 => self.plan_fault(&tab),
            _ => {}
        }
    }

    /// Notes that a tab is in trouble, and ends what has lasted long enough.
    fn recover(&mut self, index: usize) {
        let (tab, now) = (Rc::clone(&self.tabs[index]), self.world.now());
        if tab.is_frozen() || tab.failing_until.get().is_some() {
            tab.stalled_at.set(now);
            self.world.disturbed_at.set(now);
        }
        // It comes back while the other tab is at the same step.
        if tab.is_frozen() && self.world.overtaken.get() == Some(tab.id) {
            self.world.overtaken.set(None);
            tab.frozen_until.set(Some(now + self.world.duration(&[10, 200, 2_000])));
        }
        if tab.frozen_until.get().is_some_and(|until| until <= now) {
            tab.trace(|| "resumes".into());
            tab.frozen_until.set(None);
            if let Some(broker) = tab.broker.get() {
                broker.restore();
            }
        }
        // A tab hears of a stolen lock some time after it runs again.
        if let Some(locks) = &self.locks
            && !tab.is_frozen()
            && self.world.one_in(100)
        {
            locks.of_tab(tab.id).hear();
        }
        let has_recovered = tab.failing_until.get().is_some_and(|until| until <= now);
        if has_recovered {
            tab.failing_until.set(None);
            tab.may_be_full.set(false);
            tab.faults.clear();
            tab.faults.release();
        }
        if tab.is_closed.get() || (has_recovered && tab.is_doomed.get()) {
            self.replace(index);
        }
    }

    /// A tab dies where it stands, and another opens.
    pub(super) fn replace(&mut self, index: usize) {
        let tab = self.tabs.remove(index);
        tab.trace(|| "is gone".into());
        if !tab.is_closed.get() {
            self.world.disturbed_at.set(self.world.now());
        }
        self.world.tasks.crash(tab.id);
        if let Some(locks) = &self.locks {
            locks.of_tab(tab.id).rob();
        }
        self.open_tab();
    }

    /// A frozen tab suspends its broker first, is robbed of its locks, or keeps them until they are taken over.
    fn freeze(&self, tab: &Tab, ms: f64) {
        let world = &self.world;
        tab.trace(|| "freezes".into());
        world.overtaken.set(None);
        match (world.below(3), tab.broker.get(), &self.locks) {
            (0, Some(broker), _) => {
                tab.trace(|| "is suspended".into());
                broker.suspend();
            }
            (1, _, Some(locks)) => {
                tab.trace(|| "is robbed".into());
                locks.of_tab(tab.id).rob();
            }
            _ => {}
        }
        tab.frozen_until.set(Some(world.now() + ms));
    }

    fn plan_fault(&self, tab: &Tab) {
        let world = &self.world;
        let (operation, fault) = any_fault(|limit| world.below(limit));
        tab.trace(|| format!("{operation:?} will meet {fault:?}"));
        if matches!(fault, Fault::Lose) {
            tab.is_doomed.set(true);
        }
        if matches!(&fault, Fault::Abort(error) | Fault::Fail(error) if error.code() == ErrorCode::QuotaExceeded) {
            tab.may_be_full.set(true);
        }
        tab.faults.plan(operation, 1 + world.below(4) as u32, fault);
        tab.failing_until.set(Some(world.now() + world.duration(&[100, 1_000, 1_000, 1_000, 5_000, 300_000])));
    }

    fn open_tab(&mut self) {
        self.last_tab += 1;
        let release = self.release.unwrap_or_else(|| RELEASES[self.world.below(RELEASES.len())]);
        self.world.has_lacked_on_end.update(|has_lacked| has_lacked || !release.has_on_end);
        let tab = Tab::new(&self.world, self.last_tab, release);
        tab.trace(|| format!("opens with {release:?}"));
        self.world.tasks.spawn(tab.id, Rc::clone(&tab).live(self.host(&tab)).boxed_local());
        self.tabs.push(tab);
    }

    fn host(&self, tab: &Tab) -> Host {
        let (world, id) = (Rc::clone(&self.world), tab.id);
        let clock: Rc<dyn Clock> = Rc::<Time>::clone(&world.time);
        let timer = Rc::new(TabTimer { time: Rc::clone(&world.time), tab: id });
        let tasks = Rc::clone(&world.tasks);
        Host {
            name: "shop".into(),
            store: Rc::new(FaultStore::new(Rc::new(self.store.clone()), tab.faults.clone())),
            clock: Rc::clone(&clock),
            timer: Rc::<TabTimer>::clone(&timer),
            ids: ids(self.world.chance.borrow_mut().next()),
            sharing: self.locks.as_ref().map_or(Sharing::Leases, |locks| Sharing::Locks(Rc::new(locks.of_tab(id)))),
            delayed: DelayedSettings::default(),
            delayed_store: None,
            is_hidden: Rc::new(|| false),
            pulse: RealTime { clock, timer },
            spawn: Rc::new(move |task| tasks.spawn(id, task)),
            wake: Rc::new(move |notification| world.mail.borrow_mut().push((id, notification.clone()))),
        }
    }
}
