//! One pass over a staging store: delete the last batch, read the next, commit it. `verbs/relay.rs` explains why that is
//! exactly once.

use std::rc::Rc;

use js_sys::Date;
use uuid::Uuid;

use super::record::{self, Record, Stored};
use super::source::{PAGE, Source};
use crate::base::{Error, ErrorCode};
use crate::broker::Broker;
use crate::client::error::ClientError;
use crate::model::relay::RelayCheckpoint;
use crate::verbs::relay::{Relay, Relayed, Staged, Step};

/// What a relay knows of the broker's record of its store.
#[derive(Default)]
pub(super) struct Progress {
    /// Its receipts are cleared once their records are deleted.
    checkpoint: RelayCheckpoint,
    /// The records that a JavaScript relay has enqueued without their bodies, for lack of space.
    placeholders: Vec<Uuid>,
    pub(super) has_seen_foreign: bool,
}

/// Why a pass has not reached the end of the store.
pub(super) enum Stop {
    /// What it has read is no longer true, so it must start again.
    Outdated,
    Failed(ClientError),
}

impl From<ClientError> for Stop {
    fn from(error: ClientError) -> Self {
        Self::Failed(error)
    }
}

/// What stays staged.
#[derive(Default)]
pub(super) struct Left {
    /// The queues whose later records must wait.
    pub(super) queues: Vec<Rc<str>>,
    /// The first cause other than a full queue.
    pub(super) error: Option<ClientError>,
    records: Vec<Record>,
}

impl Left {
    fn block(&mut self, queue: &Rc<str>, error: Option<ClientError>) {
        if !self.queues.contains(queue) {
            self.queues.push(Rc::clone(queue));
        }
        self.error = self.error.take().or(error);
    }

    fn holds_up(&self, record: &Record) -> bool {
        record.awaited_queues().chain([&record.queue]).any(|queue| self.queues.contains(queue))
    }
}

pub(super) struct Pass<'a> {
    pub(super) broker: &'a Broker,
    /// The name of the checkpoint.
    pub(super) name: &'a Rc<str>,
    pub(super) source: &'a Source<'a>,
    pub(super) progress: &'a mut Progress,
    pub(super) left: Left,
}

impl Pass<'_> {
    pub(super) async fn run(mut self) -> Result<Left, Stop> {
        self.delete_relayed().await?;
        let mut after = None;
        loop {
            let page = self.source.read(after, PAGE).await?;
            let Some((last, _)) = page.last() else { break };
            after = last.number();
            let mut batch = Vec::new();
            for (key, value) in &page {
                match record::read(key, value) {
                    Stored::Record(record) if self.progress.placeholders.contains(&record.id) => {
                        // The engine fills a placeholder only in a batch of its own.
                        self.relay(std::mem::take(&mut batch)).await?;
                        self.relay(vec![*record]).await?;
                    }
                    Stored::Record(record) => batch.push(*record),
                    Stored::TooNew(error) => {
                        self.relay(batch).await?;
                        return Err(error.into());
                    }
                    Stored::Foreign => self.progress.has_seen_foreign = true,
                }
            }
            self.relay(batch).await?;
        }
        self.relay_waiting_cancels().await?;
        Ok(self.left)
    }

    /// Moves the records that nothing holds up, and adds the others to `left`.
    async fn relay(&mut self, batch: Vec<Record>) -> Result<(), Stop> {
        let is_about_body = |error: &ClientError| {
            matches!(error.code(), ErrorCode::QuotaExceeded | ErrorCode::MessageTooLarge | ErrorCode::NotCloneable)
        };
        let queues = self.left.queues.len();
        let staged = batch.iter().filter_map(|record| self.prepare(record)).collect();
        match (self.commit(staged).await, batch.as_slice()) {
            (Err(Stop::Failed(error)), [record]) if is_about_body(&error) => {
                self.left.block(&record.queue, Some(error))
            }
            (Err(Stop::Failed(error)), _) if is_about_body(&error) => {
                // Each record that is moved frees space for the next, and one that can't be holds up no other queue.
                self.left.queues.truncate(queues);
                for record in batch {
                    Box::pin(self.relay(vec![record])).await?;
                }
                return Ok(());
            }
            (committed, _) => committed?,
        }
        let receipts = &self.progress.checkpoint.receipts;
        let left = batch.into_iter().filter(|record| !receipts.iter().any(|receipt| receipt.id == record.id));
        self.left.records.extend(left.map(Record::without_body));
        self.delete_relayed().await
    }

    /// `None`: it stays staged.
    fn prepare(&mut self, record: &Record) -> Option<Staged> {
        if self.left.holds_up(record) {
            self.left.block(&record.queue, None);
            return None;
        }
        let step = if record.is_cancel {
            Step::Cancel
        } else if self.progress.placeholders.contains(&record.id) {
            Step::Fill
        } else {
            Step::Enqueue
        };
        match self.for_engine(record, step) {
            Ok(staged) => Some(staged),
            Err(error) => {
                self.left.block(&record.queue, Some(error));
                None
            }
        }
    }

    fn for_engine(&self, record: &Record, step: Step) -> Result<Staged, ClientError> {
        let core = &self.broker.core;
        let staging_now = Date::now();
        record.for_engine(step, &core.catalog(), core.host.clock.now() - staging_now)
    }

    /// A cancel does not wait for its queue, which may never get room without it. It drops the earlier records of its key.
    async fn relay_waiting_cancels(&mut self) -> Result<(), Stop> {
        let records = &self.left.records;
        let Some(cancel) = records.iter().find(|record| record.is_cancel) else { return Ok(()) };
        let mut staged = Vec::new();
        for record in records.iter().take_while(|record| !record.is_cancel) {
            let is_enqueued = self.progress.placeholders.contains(&record.id);
            if record.queue == cancel.queue && record.key() == cancel.key() && !is_enqueued {
                staged.push(self.for_engine(record, Step::Drop)?);
            }
        }
        staged.push(self.for_engine(cancel, Step::Cancel)?);
        let revision = self.progress.checkpoint.revision;
        self.commit(staged).await?;
        // There may be room for the others now.
        if self.progress.checkpoint.revision == revision { Ok(()) } else { Err(Stop::Outdated) }
    }

    /// `delete_relayed` must come before the next commit.
    async fn commit(&mut self, records: Vec<Staged>) -> Result<(), Stop> {
        if records.is_empty() {
            return Ok(());
        }
        let revision = self.progress.checkpoint.revision;
        let relay = Relay {
            source: Rc::clone(self.name),
            revision,
            records,
            polled_at: 0.0,
            validated_by: Some(self.broker.core.catalog()),
            heeds_cancels: true,
        };
        let answer = self.broker.commit_relay(relay).await.map_err(|error: Error| match error.code() {
            // Another context has changed a queue's validation.
            ErrorCode::Conflict => Stop::Outdated,
            _ => Stop::Failed(error.into()),
        })?;
        self.progress.placeholders = answer.placeholders.iter().map(|(message, _)| message.id).collect();
        match answer.relayed {
            Relayed::Stale(checkpoint) => {
                self.progress.checkpoint = checkpoint;
                Err(Stop::Outdated)
            }
            Relayed::Committed { checkpoint, full } => {
                // With the same revision, nothing was taken, and the records of the receipts are deleted already.
                if checkpoint.revision != revision {
                    self.progress.checkpoint = checkpoint;
                }
                for queue in &full {
                    self.left.block(queue, None);
                }
                Ok(())
            }
        }
    }

    async fn delete_relayed(&mut self) -> Result<(), Stop> {
        let Progress { checkpoint, placeholders, .. } = self.progress;
        self.source.delete(&checkpoint.receipts, placeholders).await?;
        checkpoint.receipts.clear();
        Ok(())
    }
}
