//! The broker's side of the transactional outbox.

use std::rc::Rc;

use super::Broker;
use crate::base::Result;
use crate::verbs::relay::{Relay, RelayAnswer, Staged};
use crate::work::typed;

impl Broker {
    /// Enqueues a batch from the staging store named `source`, and stores its checkpoint in the same commit.
    ///
    /// Each record enters its queue exactly once and in order, with any number of relays, if each repeats these steps.
    /// A relay starts with the default [`RelayCheckpoint`](crate::model::relay::RelayCheckpoint).
    ///
    /// 1. Durably delete the records that the checkpoint has receipts for.
    /// 2. Read the oldest records.
    /// 3. Call this with the checkpoint's `revision`, and keep the checkpoint that it returns.
    ///
    /// A record that can't be enqueued fails. If the answer leaves a queue, the relay must also leave its later records, and
    /// those whose `after` names it.
    /// A batch blocks the page while it is written, so give it about a hundred keys at most.
    ///
    /// # Errors
    /// Storage errors, after which the relay repeats the steps.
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
        typed(self.commit(Rc::new(relay), None).await?)
    }
}
