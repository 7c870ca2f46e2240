//! Tabs on one store, in virtual time. Each commit takes two milliseconds, so a handler that does not sleep is quick.

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use pocket_broker::engine::body::{Body, Value};
use pocket_broker::engine::clock::{Clock, RealTime, Timer};
use pocket_broker::engine::definitions::{Definitions, QueueOptions};
use pocket_broker::engine::error::Result;
use pocket_broker::engine::store::{FaultStore, Faults, MemoryStore};
use pocket_broker::engine::{
    Broker, DelayedSettings, EnqueueOptions, Extent, Host, Notification, OutgoingMessage, PendingFilter,
    PendingMessage, Sharing, TestActivation, TestHandler, Transaction,
};
use uuid::Uuid;

use super::ledger::Ledger;
use crate::conformance::support::chance::Chance;
use crate::conformance::support::host::ids;
use crate::conformance::support::locks::OriginLocks;
use crate::executor::{TabId, Tasks};
use crate::origin::{Kind, Violation};
use crate::time::{START, TabTimer, Time};

pub(super) const QUEUE: &str = "orders";
/// The most turns of any wait.
const PATIENCE: usize = 300_000;

pub(super) struct World {
    chance: RefCell<Chance>,
    time: Rc<Time>,
    pub(super) tasks: Tasks,
    pub(super) store: MemoryStore,
    pub(super) locks: OriginLocks,
    pub(super) tabs: RefCell<Vec<Rc<Tab>>>,
    pub(super) ledger: RefCell<Ledger>,
    /// Notifications that have not arrived, each with its sender.
    mail: RefCell<Vec<(TabId, Notification)>>,
    last_tab: Cell<TabId>,
    is_traced: bool,
}

pub(super) struct Tab {
    pub(super) world: Rc<World>,
    pub(super) id: TabId,
    pub(super) broker: Rc<Broker>,
    pub(super) faults: Faults,
    pub(super) activation: OnceCell<TestActivation>,
    pub(super) frozen_until: Cell<Option<f64>>,
}

impl World {
    pub(super) fn new(seed: u64, is_traced: bool) -> Rc<Self> {
        Rc::new(Self {
            chance: RefCell::new(Chance::new(seed)),
            time: Time::new(),
            tasks: Tasks::default(),
            store: MemoryStore::new(),
            locks: OriginLocks::default(),
            tabs: RefCell::default(),
            ledger: RefCell::default(),
            mail: RefCell::default(),
            last_tab: Cell::new(0),
            is_traced,
        })
    }

    pub(super) fn now(&self) -> f64 {
        self.time.now()
    }

    pub(super) fn below(&self, limit: usize) -> usize {
        self.chance.borrow_mut().below(limit)
    }

    fn may_run(&self, id: TabId) -> bool {
        !self.tabs.borrow().iter().any(|tab| tab.id == id && tab.frozen_until.get().is_some())
    }

    fn advance_to(&self, at: f64) {
        self.time.advance_to(at, |id| self.may_run(id));
    }

    /// Delivers a notification, polls one task, or lets time pass.
    fn turn(&self) {
        let ready = self.tasks.ready(|id| self.may_run(id));
        if !self.mail.borrow().is_empty() && (ready.is_empty() || self.below(3) == 0) {
            let (from, notification) = self.mail.borrow_mut().remove(0);
            for tab in self.tabs.borrow().clone().iter().filter(|tab| tab.id != from && self.may_run(tab.id)) {
                tab.broker.on_notification(&notification);
            }
        } else if ready.is_empty() {
            let thaws: Vec<_> = self.tabs.borrow().iter().filter_map(|tab| tab.frozen_until.get()).collect();
            let next = thaws.into_iter().chain(self.time.next(|id| self.may_run(id)));
            self.advance_to(next.fold(self.now() + 60_000.0, f64::min));
        } else {
            self.tasks.poll(ready[self.below(ready.len())]);
        }
    }

    /// `is_over` is asked before each turn.
    pub(super) fn until(&self, what: &str, mut is_over: impl FnMut() -> bool) -> Result<(), Violation> {
        for _ in 0..PATIENCE {
            if let Some(violation) = self.ledger.borrow_mut().violation.take() {
                return Err(violation);
            }
            if is_over() {
                return Ok(());
            }
            self.turn();
        }
        Err(Violation { kind: Kind::Hangs, text: format!("it never happens that {what}") })
    }

    /// Runs a future as a task of a tab.
    pub(super) fn run<T: 'static>(
        &self,
        tab: TabId,
        future: impl Future<Output = T> + 'static,
    ) -> Result<T, Violation> {
        let (task, mut output) = (Rc::new(Cell::new(None)), None);
        let answer = Rc::clone(&task);
        self.tasks.spawn(tab, future.map(move |value| answer.set(Some(value))).boxed_local());
        self.until("a call ends", || {
            output = task.take();
            output.is_some()
        })?;
        Ok(output.expect("it has ended"))
    }

    pub(super) fn open_tab(self: &Rc<Self>) -> Result<Rc<Tab>, Violation> {
        self.last_tab.update(|last| last + 1);
        let id = self.last_tab.get();
        let faults = Faults::new();
        let host = self.host(id, &faults);
        let broker = self.run(id, async move {
            let broker = Broker::open(host).await.expect("it opens");
            let queues = vec![(QUEUE.into(), QueueOptions::default())];
            broker.define(Definitions { queues, ..Definitions::default() }).await.expect("it is defined");
            Rc::new(broker)
        })?;
        let world = Rc::clone(self);
        let tab =
            Rc::new(Tab { world, id, broker, faults, activation: OnceCell::new(), frozen_until: Cell::new(None) });
        self.tabs.borrow_mut().push(Rc::clone(&tab));
        Ok(tab)
    }

    fn host(self: &Rc<Self>, id: TabId, faults: &Faults) -> Host {
        let clock: Rc<dyn Clock> = Rc::<Time>::clone(&self.time);
        let timer = Rc::new(TabTimer { time: Rc::clone(&self.time), tab: id });
        let tasks = Rc::clone(&self.tasks);
        let world = Rc::clone(self);
        Host {
            name: "shop".into(),
            store: Rc::new(FaultStore::new(Rc::new(self.store.clone()), faults.clone())),
            clock: Rc::clone(&clock),
            timer: Rc::<TabTimer>::clone(&timer),
            ids: ids(id),
            sharing: Sharing::Locks(Rc::new(self.locks.of_tab(id))),
            delayed: DelayedSettings::default(),
            delayed_store: None,
            is_hidden: Rc::new(|| false),
            pulse: RealTime { clock, timer },
            spawn: Rc::new(move |task| tasks.spawn(id, task)),
            wake: Rc::new(move |notification| {
                world.advance_to(world.now() + 2.0);
                world.mail.borrow_mut().push((id, notification.clone()));
            }),
        }
    }

    /// Frees the tabs, which refer to it.
    pub(super) fn close(&self) {
        for tab in self.tabs.take() {
            tab.crash();
        }
    }
}

impl Tab {
    pub(super) fn trace(&self, text: impl FnOnce() -> String) {
        if self.world.is_traced {
            println!("{:>9} tab {} {}", self.world.now() - START, self.id, text());
        }
    }

    pub(super) fn sleep(&self, ms: f64) -> LocalBoxFuture<'static, ()> {
        TabTimer { time: Rc::clone(&self.world.time), tab: self.id }.sleep(ms)
    }

    /// Returns the number of the message.
    pub(super) async fn enqueue(self: Rc<Self>, key: String, priority: f64) -> Result<usize> {
        let options = EnqueueOptions { key: Some(key.as_str().into()), priority, ..EnqueueOptions::default() };
        let number = self.world.ledger.borrow().keys.len();
        self.world.ledger.borrow_mut().keys.push(key);
        let id = Uuid::from_u64_pair(1, number as u64);
        let body = Body::small(Value::from(number as f64));
        let message = OutgoingMessage { message_type: "DEFAULT".into(), id, headers: None, body };
        self.broker.enqueue(QUEUE, vec![message], options).await.map(|_| number)
    }

    /// Cancels the only message of a key. Returns whether that was counted.
    pub(super) async fn cancel(self: Rc<Self>, message: usize) -> Result<bool> {
        let key = Some(self.world.ledger.borrow().keys[message].as_str().into());
        let count = self.broker.cancel_pending(QUEUE, &PendingFilter { key, message_id: None }, None, false).await;
        self.trace(|| format!("cancels {message}: {count:?}"));
        self.world.ledger.borrow_mut().cancelled.extend(matches!(count, Ok(1)).then_some(message));
        Ok(count? == 1)
    }

    pub(super) async fn pending(self: Rc<Self>) -> Result<Vec<PendingMessage>> {
        Ok(self.broker.pending(QUEUE, &PendingFilter::default(), None, None, Extent::All).await?.rows)
    }

    /// The handler returns whether it has succeeded.
    pub(super) fn activate(
        self: &Rc<Self>,
        max_readers: u32,
        handler: impl AsyncFn(Rc<Self>, usize, Rc<Transaction>) -> bool + 'static,
    ) {
        let handler = Box::new(Recorded { tab: Rc::downgrade(self), max_readers, handler: Rc::new(handler) });
        let tab = Rc::clone(self);
        let work = async move {
            let new = || TestActivation::new(Rc::clone(&tab.broker), QUEUE, max_readers, handler);
            tab.activation.get_or_init(new).work().await.expect("it works until it is stopped");
        };
        self.world.tasks.spawn(self.id, work.boxed_local());
    }

    /// It dies where it stands. Returns how many of its calls had not ended.
    pub(super) fn crash(&self) -> usize {
        self.trace(|| "dies".into());
        self.world.tasks.crash(self.id);
        self.world.locks.of_tab(self.id).rob();
        self.world.tabs.borrow_mut().retain(|tab| tab.id != self.id);
        self.world.ledger.borrow_mut().crash(self.id)
    }
}

/// A handler whose calls go into the ledger.
struct Recorded<F> {
    tab: std::rc::Weak<Tab>,
    max_readers: u32,
    handler: Rc<F>,
}

fn number(body: &Value) -> usize {
    body.number().expect("it is a number") as usize
}

impl<F: AsyncFn(Rc<Tab>, usize, Rc<Transaction>) -> bool + 'static> TestHandler for Recorded<F> {
    fn handle(&self, body: Value, tx: Rc<Transaction>) -> LocalBoxFuture<'static, bool> {
        let tab = self.tab.upgrade().expect("it runs");
        let message = number(&body);
        let handler = Rc::clone(&self.handler);
        tab.trace(|| format!("handles {message}"));
        tab.world.ledger.borrow_mut().begin(tab.id, message, self.max_readers);
        Box::pin(async move {
            let is_done = handler(Rc::clone(&tab), message, tx).await;
            tab.world.ledger.borrow_mut().running.retain(|call| *call != (tab.id, message));
            is_done
        })
    }

    fn ended(&self, body: Value, is_committed: bool) {
        let tab = self.tab.upgrade().expect("it runs");
        tab.trace(|| format!("ends {}, committed: {is_committed}", number(&body)));
        tab.world.ledger.borrow_mut().end(tab.id, number(&body), is_committed);
    }
}
