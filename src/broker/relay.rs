//! The broker's side of the transactional outbox.

use std::rc::Rc;

use super::Broker;
use crate::base::Result;
use crate::model::Dependency;
use crate::runtime::call::Call;
use crate::verbs::relay::{Relay, RelayAnswer, Relayed, Staged, StagedRecord, Step};
use crate::verbs::{Answer, Verb};

impl Broker {
    /// Enqueues a batch from the staging store named `source`, and stores its checkpoint in the same commit.
    ///
    /// Each record enters its queue exactly once and in order, with any number of relays, if each repeats these steps.
    /// A relay starts with the default [`RelayCheckpoint`](crate::RelayCheckpoint).
    ///
    /// 1. Durably delete the records that the checkpoint has receipts for.
    /// 2. Read the oldest records.
    /// 3. Call this with the checkpoint's `revision`, and keep the checkpoint that it returns.
    ///
    /// A record that can't be enqueued goes to the error queue. The records of a full queue stay staged.
    /// A batch blocks the page while it is written, so give it about a hundred keys at most.
    ///
    /// # Errors
    /// Storage errors, after which the relay repeats the steps.
    pub async fn relay(&self, source: &str, revision: u64, records: Vec<StagedRecord>) -> Result<Relayed> {
        self.relay_after(source, revision, records.into_iter().map(|record| (record, Vec::new())).collect()).await
    }

    /// [`relay`](Self::relay) of records that each have an `after`: see [`Broker::enqueue_after`]. While a record stays staged,
    /// the relay must also leave later ones whose `after` names its queue.
    ///
    /// # Errors
    /// As `relay`.
    pub async fn relay_after(
        &self,
        source: &str,
        revision: u64,
        records: Vec<(StagedRecord, Vec<Dependency>)>,
    ) -> Result<Relayed> {
        let staged = |(record, after): (StagedRecord, _)| Staged {
            at: record.staged_at,
            record,
            after,
            step: Step::Enqueue,
            reason: None,
        };
        let records = records.into_iter().map(staged).collect();
        let relay = Relay {
            source: Rc::from(source),
            revision,
            records,
            polled_at: 0.0,
            validated_by: None,
            heeds_cancels: false,
        };
        Ok(self.commit_relay(relay).await?.relayed)
    }

    pub(crate) async fn commit_relay(&self, mut relay: Relay) -> Result<RelayAnswer> {
        // A record whose delay is over enters its queue directly. It must not overtake delayed messages that are due.
        let now = self.core.host.clock.now();
        relay.polled_at = now;
        if relay
            .records
            .iter()
            .any(|Staged { record, .. }| record.options.delay.is_some_and(|by| by.due(record.staged_at) <= now))
        {
            self.poll_due().await?;
        }
        extract!(self.call(Call::Verb(Verb::Relay(relay)), None).await?, Answer::Relayed(relayed) => relayed)
    }
}
