//! The tabs of a run, and the execution of their calls under faults.
//!
//! Only the wall clock moves. Timers stand still, so polls are calls like any other.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::join_all;
use pocket_broker::engine::clock::RealTime;
use pocket_broker::engine::store::{Fault, FaultStore, Faults, MemoryStore};
use pocket_broker::engine::{Broker, Host, Notification, Sharing};

use super::calls::{Answer, Call};
use super::client::{Caller, Client};
use crate::conformance::support::chance::Chance;
use crate::conformance::support::host::host;
use crate::conformance::support::locks::OriginLocks;
use crate::executor::{TabId, Tasks};
use crate::faults::any_fault;
use crate::sabotage::{Sabotage, Saboteur};
use crate::time::{START, TabTimer, Time, Wall};

pub(super) const TABS: usize = 3;
/// One more tab reads the views, and meets no fault.
pub(super) const OBSERVER: usize = TABS;
/// The most turns of a round.
const PATIENCE: usize = 100_000;

pub(super) struct World {
    pub(super) client: Rc<Client>,
    pub(super) store: MemoryStore,
    /// Tabs get no notifications from each other.
    pub(super) notifications: Rc<RefCell<Vec<Notification>>>,
    chance: RefCell<Chance>,
    tasks: Tasks,
    locks: OriginLocks,
    tabs: Vec<Tab>,
    last_tab: TabId,
}

struct Tab {
    id: TabId,
    broker: Rc<Broker>,
    faults: Faults,
}

/// A call that is about to be made.
#[derive(Clone)]
pub(super) struct Planned {
    pub(super) tab: usize,
    pub(super) caller: Caller,
    pub(super) call: Call,
}

impl World {
    pub(super) fn new(seed: u64, sabotage: Option<Sabotage>) -> Self {
        let saboteur = sabotage.map(|sabotage| Saboteur::new(sabotage, seed));
        let mut world = Self {
            client: Rc::new(Client {
                clock: Wall::new(&Time::new()),
                saboteur,
                ids: RefCell::default(),
                lists: Default::default(),
            }),
            store: MemoryStore::new(),
            notifications: Rc::default(),
            chance: RefCell::new(Chance::new(seed.reverse_bits())),
            tasks: Tasks::default(),
            locks: OriginLocks::default(),
            tabs: Vec::new(),
            last_tab: 0,
        };
        world.tabs = (0..=OBSERVER).map(|_| world.open_tab()).collect();
        world
    }

    fn below(&self, limit: usize) -> usize {
        self.chance.borrow_mut().below(limit)
    }

    fn open_tab(&mut self) -> Tab {
        self.last_tab += 1;
        let (id, faults, clock) = (self.last_tab, Faults::new(), &self.client.clock);
        let timer = Rc::new(TabTimer { time: Rc::clone(&clock.time), tab: id });
        let (tasks, notifications) = (Rc::clone(&self.tasks), Rc::clone(&self.notifications));
        let host = Host {
            clock: Rc::<Wall>::clone(clock),
            timer: Rc::<TabTimer>::clone(&timer),
            pulse: RealTime { clock: Rc::<Time>::clone(&clock.time), timer },
            sharing: Sharing::Locks(Rc::new(self.locks.of_tab(id))),
            spawn: Rc::new(move |task| tasks.spawn(id, task)),
            wake: Rc::new(move |notification| notifications.borrow_mut().push(notification.clone())),
            ..host(Rc::new(FaultStore::new(Rc::new(self.store.clone()), faults.clone())), id).host
        };
        let broker = self.complete(Broker::open(host)).expect("the broker opens");
        Tab { id, broker: Rc::new(broker.with_lock_timeout(0.0)), faults }
    }

    pub(super) fn caller(&self, tab: usize) -> Caller {
        Caller { broker: Rc::clone(&self.tabs[tab].broker), transaction: None, previous: None }
    }

    /// Runs one task without faults.
    pub(super) fn complete<T: 'static>(&self, task: impl Future<Output = T> + 'static) -> T {
        let result = Rc::new(Cell::new(None));
        let place = Rc::clone(&result);
        self.tasks.spawn(0, task.map(move |value| place.set(Some(value))).boxed_local());
        self.run_until_idle();
        result.take().expect("the call ends")
    }

    /// Makes the calls at once. Those of one tab start together, so they can share a commit. The victim meets a storage
    /// fault, or dies. Returns the answers, and whether it has died.
    pub(super) fn race(&mut self, calls: &[Planned], victim: Option<usize>) -> (Vec<Answer>, bool) {
        let answers = Rc::new(RefCell::new(vec![None; calls.len()]));
        for (tab, Tab { id, .. }) in self.tabs.iter().enumerate() {
            let own = calls.iter().cloned().enumerate().filter(|(_, planned)| planned.tab == tab);
            let own = own.map(|(index, Planned { caller, call, .. })| {
                let (client, answers) = (Rc::clone(&self.client), Rc::clone(&answers));
                async move { client.call(&caller, &call).map(|answer| answers.borrow_mut()[index] = Some(answer)).await }
            });
            self.tasks.spawn(*id, join_all(own).map(drop).boxed_local());
        }
        let has_poll = calls.iter().any(|planned| matches!(planned.call, Call::Poll));
        let dead = victim.filter(|tab| self.disturb(*tab, has_poll));
        if let Some(tab) = dead {
            self.tasks.crash(self.tabs[tab].id);
            self.locks.of_tab(self.tabs[tab].id).rob();
            self.tabs[tab] = self.open_tab();
        }
        self.run_until_idle();
        self.tabs.iter().for_each(|tab| tab.faults.clear());
        let answers = answers.take().into_iter().zip(calls).map(|(answer, Planned { tab, call, .. })| {
            assert!(answer.is_some() || dead == Some(*tab), "{call:?} never ends");
            answer.unwrap_or(Answer::Unknown)
        });
        (answers.collect(), dead.is_some())
    }

    /// Returns whether the tab is to die now.
    fn disturb(&self, tab: usize, has_poll: bool) -> bool {
        let (operation, fault) = any_fault(|limit| self.below(limit));
        // On a full disk a poll is split into many commits, which the model does not follow.
        let splits_poll = has_poll && matches!(fault, Fault::Abort(_));
        let dies = splits_poll || matches!(fault, Fault::Lose) || self.below(4) == 0;
        if dies {
            (0..self.below(40)).for_each(|_| _ = self.turn());
        } else {
            self.tabs[tab].faults.plan(operation, 1 + self.below(2) as u32, fault);
        }
        dies
    }

    fn run_until_idle(&self) {
        assert!((0..PATIENCE).any(|_| !self.turn()), "the tabs never come to rest");
    }

    /// Polls one task, if any can go on.
    fn turn(&self) -> bool {
        let mut ready = self.tasks.ready(|_| true);
        if ready.is_empty() {
            self.tabs.iter().for_each(|tab| tab.faults.release());
            self.client.clock.time.advance_to(START, |_| true);
            ready = self.tasks.ready(|_| true);
        }
        let task = self.chance.borrow_mut().pick(&ready);
        task.map(|task| self.tasks.poll(task)).is_some()
    }
}

impl Drop for World {
    /// The tasks and their brokers refer to each other.
    fn drop(&mut self) {
        self.tabs.iter().for_each(|tab| self.tasks.crash(tab.id));
    }
}
