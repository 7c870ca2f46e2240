//! The tasks of a tab: an application that stages records, a relay, and a reader of the limited queue.

use std::cell::Cell;
use std::rc::Rc;

use pocket_broker::engine::clock::Timer;
use pocket_broker::engine::error::{Error, ErrorCode, Result};
use pocket_broker::engine::{Broker, ReceiveOptions, RelayCheckpoint, Relayed, StagedRecord};

use super::records::{DAY, LIMITED, SOURCE, any_record, show};
use super::world::{Case, World};
use crate::conformance::support::host::tick;
use crate::executor::TabId;
use crate::sabotage::Sabotage;
use crate::time::TabTimer;

#[derive(Clone)]
pub(super) struct Actor {
    pub(super) world: Rc<World>,
    pub(super) tab: TabId,
    pub(super) progress: Rc<Progress>,
}

/// Where a tab's relay is.
#[derive(Default)]
pub(super) struct Progress {
    /// It has committed a batch and not yet deleted its records.
    pub(super) owes_delete: Cell<bool>,
    /// The run is calm, and it has found the staging store empty.
    pub(super) is_finished: Cell<bool>,
}

impl Actor {
    pub(super) async fn pause(&self, up_to: usize) {
        TabTimer { time: Rc::clone(&self.world.time), tab: self.tab }.sleep(self.world.below(up_to) as f64).await;
    }

    fn trace(&self, text: impl FnOnce() -> String) {
        self.world.trace(|| format!("tab {} {}", self.tab, text()));
    }

    /// Runs transactions of the application, which need no broker.
    pub(super) async fn stage(self) {
        let world = &self.world;
        while !world.is_calm.get() {
            if world.one_in(15) {
                self.trace(|| "recreates the staging store".into());
                world.staging.borrow_mut().recreate();
            }
            self.transact();
            self.pause(400).await;
        }
    }

    fn transact(&self) {
        let world = &self.world;
        let mut staging = world.staging.borrow_mut();
        let count = 1 + world.below(4);
        for _ in 0..count {
            let (number, previous) = (staging.history.len(), staging.history.last().map(|(record, _)| record));
            let record = any_record(&mut world.chance.borrow_mut(), number, world.now(), previous);
            staging.add(record);
            self.trace(|| format!("stages {}", show(&staging.history[number].0)));
        }
        if world.one_in(5) {
            self.trace(|| format!("aborts the last {count}"));
            world.reach(Case::Aborted);
            staging.abort(count);
            if !world.breaks(Sabotage::NoRollback) {
                staging.roll_back(count);
            }
        }
    }

    /// Reads the limited queue. The queue retains the rows, so the answers do not matter.
    pub(super) async fn receive(self, broker: Rc<Broker>) {
        loop {
            self.pause(600).await;
            _ = broker.receive(LIMITED, ReceiveOptions::default(), None).await;
        }
    }

    pub(super) async fn relay(self, broker: Rc<Broker>) {
        let mut checkpoint = RelayCheckpoint::default();
        while !self.world.is_calm.get() || self.world.staging.borrow().records().next().is_some() {
            if let Err(error) = self.pass(&broker, &mut checkpoint).await {
                self.trace(|| format!("fails: {error}"));
            }
            self.pause(300).await;
        }
        self.progress.is_finished.set(true);
    }

    /// Repeats the steps of [`Broker::relay`] until the store is empty.
    async fn pass(&self, broker: &Broker, checkpoint: &mut RelayCheckpoint) -> Result<()> {
        let world = &self.world;
        loop {
            self.delete(checkpoint).await?;
            let batch = self.read().await?;
            if batch.is_empty() {
                return Ok(());
            }
            let mut relayed = self.commit(broker, checkpoint.revision, &batch).await?;
            if let Relayed::Stale(current) = &relayed
                && world.breaks(Sabotage::Resend)
            {
                relayed = self.commit(broker, current.revision, &batch).await?;
            }
            match relayed {
                Relayed::Stale(current) => {
                    *checkpoint = current;
                    if world.breaks(Sabotage::SkipDelete) {
                        checkpoint.receipts.clear();
                    }
                }
                Relayed::Committed(current) => *checkpoint = current,
            }
        }
    }

    /// Step 1: deletes the records that the checkpoint has receipts for.
    async fn delete(&self, checkpoint: &RelayCheckpoint) -> Result<()> {
        let world = &self.world;
        self.wait_for_staging().await?;
        let mut deleted = Vec::new();
        for receipt in &checkpoint.receipts {
            let mut staging = world.staging.borrow_mut();
            let is_reused = staging.is_reused(receipt);
            if is_reused {
                world.reach(Case::ReusedKey);
            }
            if (!is_reused || world.breaks(Sabotage::DeleteByKey)) && staging.delete(receipt.key) {
                deleted.push(receipt.key);
            }
        }
        let is_own = self.progress.owes_delete.take();
        if !deleted.is_empty() {
            self.trace(|| format!("deletes {deleted:?}"));
            if !is_own {
                let is_late = world.now() - world.committed_at.get() > 30.0 * DAY;
                world.reach(if is_late { Case::DeletedMonthsLater } else { Case::DeletedForAnother });
            }
        }
        self.wait_for_staging().await
    }

    /// Step 2: reads the oldest records.
    async fn read(&self) -> Result<Vec<StagedRecord>> {
        let limit = [1, 3, 8, 100][self.world.below(4)];
        let batch: Vec<_> = self.world.staging.borrow().records().take(limit).cloned().collect();
        self.wait_for_staging().await.map(|()| batch)
    }

    /// Step 3: gives the batch to the broker.
    async fn commit(&self, broker: &Broker, revision: u64, batch: &[StagedRecord]) -> Result<Relayed> {
        let world = &self.world;
        let keys = || batch.iter().map(|record| record.key).collect::<Vec<_>>();
        self.trace(|| format!("relays {:?} at revision {revision}", keys()));
        let relayed = broker.relay(SOURCE, revision, batch.to_vec()).await;
        match &relayed {
            Ok(Relayed::Stale(current)) => {
                self.trace(|| format!("is refused: the revision is {}", current.revision));
                if revision > 0 && current.revision >= revision + 2 {
                    world.reach(Case::OldBatch);
                }
            }
            Ok(Relayed::Committed(checkpoint)) => {
                self.trace(|| format!("has committed revision {}", checkpoint.revision));
                if checkpoint.revision > revision {
                    self.progress.owes_delete.set(true);
                    world.committed_at.set(world.now());
                }
            }
            Err(error) if error.code() == ErrorCode::StorageLost => world.reach(Case::OutcomeUnknown),
            Err(_) => {}
        }
        relayed
    }

    /// A request to the staging store, or its answer, takes time and may fail. Meanwhile the tab may die or freeze.
    async fn wait_for_staging(&self) -> Result<()> {
        match self.world.below(30) {
            0 if !self.world.is_calm.get() => return Err(Error::new(ErrorCode::StorageUnavailable, "Staging failed.")),
            1..=6 => self.pause(100).await,
            _ => tick().await,
        }
        Ok(())
    }
}
