//! One life of a tab: it opens the broker, defines the saga of its release, and works until it is stopped.

use std::cell::{Cell, OnceCell};
use std::rc::Rc;

use futures_util::FutureExt;
use pocket_broker::engine::body::Body;
use pocket_broker::engine::definitions::{Definitions, QueueOptions};
use pocket_broker::engine::error::Result;
use pocket_broker::engine::store::Faults;
use pocket_broker::engine::{Broker, Host, OutgoingMessage, TestSaga};
use uuid::Uuid;

use super::operator::operate;
use super::releases::Release;
use super::signals::keep_signalling;
use super::steps::take_step;
use super::world::World;
use crate::executor::TabId;
use crate::origin::Kind;
use crate::sabotage::Sabotage;

/// The queue to which steps and starts add a message in their transactions.
pub(super) const EFFECTS: &str = "effects";

pub(super) struct Tab {
    pub(super) world: Rc<World>,
    pub(super) id: TabId,
    pub(super) release: Release,
    pub(super) faults: Faults,
    pub(super) broker: OnceCell<Rc<Broker>>,
    pub(super) saga: OnceCell<TestSaga>,
    pub(super) frozen_until: Cell<Option<f64>>,
    /// A step has an answer that is not committed, which is the worst moment to freeze.
    pub(super) has_answer_pending: Cell<bool>,
    /// When its storage recovers.
    pub(super) failing_until: Cell<Option<f64>>,
    /// Until then, it may find the storage full.
    pub(super) may_be_full: Cell<bool>,
    /// It may wait for an answer that never comes.
    pub(super) is_doomed: Cell<bool>,
    /// The last time at which it was frozen or had a failing storage.
    pub(super) stalled_at: Cell<f64>,
    /// It was stopped, and has closed its broker.
    pub(super) is_closed: Cell<bool>,
}

impl Tab {
    pub(super) fn new(world: &Rc<World>, id: TabId, release: Release) -> Rc<Self> {
        Rc::new(Self {
            world: Rc::clone(world),
            id,
            release,
            faults: Faults::new(),
            broker: OnceCell::new(),
            saga: OnceCell::new(),
            frozen_until: Cell::new(None),
            has_answer_pending: Cell::new(false),
            failing_until: Cell::new(None),
            may_be_full: Cell::new(false),
            is_doomed: Cell::new(false),
            stalled_at: Cell::new(0.0),
            is_closed: Cell::new(false),
        })
    }

    pub(super) fn trace(&self, text: impl FnOnce() -> String) {
        self.world.trace(|| format!("tab {} {}", self.id, text()));
    }

    pub(super) fn broker(&self) -> &Rc<Broker> {
        self.broker.get().expect("it is open")
    }

    pub(super) fn saga(&self) -> &TestSaga {
        self.saga.get().expect("it is defined")
    }

    pub(super) fn is_frozen(&self) -> bool {
        self.frozen_until.get().is_some()
    }

    pub(super) async fn live(self: Rc<Self>, host: Host) {
        let world = &self.world;
        while let Err(error) = self.boot(&host).await {
            self.trace(|| format!("can't begin: {error}"));
            world.sleep(self.id, 100.0).await;
        }
        world.tasks.spawn(self.id, operate(Rc::clone(&self)).boxed_local());
        world.tasks.spawn(self.id, keep_signalling(Rc::clone(&self)).boxed_local());
        if let Err(error) = self.saga().work().await {
            world.report(Kind::Hangs, format!("tab {} has stopped working: {error:?}", self.id));
        }
        self.broker().close().await;
        self.is_closed.set(true);
    }

    async fn boot(self: &Rc<Self>, host: &Host) -> Result<()> {
        if self.broker.get().is_none() {
            _ = self.broker.set(Rc::new(Broker::open(host.clone()).await?));
        }
        let queues = vec![(EFFECTS.into(), QueueOptions::default())];
        self.broker().define(Definitions { queues, ..Definitions::default() }).await?;
        let tab = Rc::downgrade(self);
        let function = Box::new(move |call| take_step(tab.upgrade().expect("it runs"), call).boxed_local());
        let max_readers = [1, 2, 16][self.world.below(3)];
        let mut steps = self.release.plan();
        for step in &mut steps {
            step.is_pivot &= !self.world.breaks(Sabotage::NoPivot);
        }
        let release = (steps, self.release.has_on_end);
        let saga = TestSaga::define(Rc::clone(self.broker()), "closing", release, max_readers, function).await?;
        _ = self.saga.set(saga);
        Ok(())
    }

    /// A message for [`EFFECTS`].
    pub(super) fn effect(&self, text: &str) -> Vec<OutgoingMessage> {
        let mut chance = self.world.chance.borrow_mut();
        let id = Uuid::from_u64_pair(chance.next(), chance.next());
        vec![OutgoingMessage { message_type: "DEFAULT".into(), id, headers: None, body: Body::small(text.into()) }]
    }
}
