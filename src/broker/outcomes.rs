//! Outcomes: storing and listing them.

use std::rc::Rc;

use uuid::Uuid;

use super::Broker;
use crate::base::{CollectVec, Error, Result, sort};
use crate::model::{MessageRef, OutcomeState, PendingFilter};
use crate::rules::change_log::BeginChangeLog;
use crate::rules::outcomes::RecordOutcome;
use crate::runtime::call::Execute;
use crate::runtime::view::Query;
use crate::views::outcomes::{OutcomeChanges, OutcomesSince};
use crate::views::pending::{ListPending, PendingQuery};

impl Broker {
    /// Stores the outcome of a message that has ended without being enqueued, if the queue keeps outcomes. A second
    /// call with the same id replaces it. `Failed` does not expire until then.
    ///
    /// # Errors
    /// `QueueNotFound`, `InvalidArgument`.
    pub async fn record_outcome(
        &self,
        queue: &str,
        key: Option<&str>,
        message_id: &str,
        state: OutcomeState,
    ) -> Result<()> {
        let id = Uuid::try_parse(message_id)
            .map_err(|_| Error::invalid_argument("messageId", "is not the id of a message"))?;
        let message = MessageRef { queue: queue.into(), key: key.map(Into::into), id };
        self.call(RecordOutcome(message, state)).await
    }

    /// Those of `ids` whose messages are neither staged nor pending. If such an id has no outcome after this call, it will
    /// get none. The call scans the queue up to the last of the others.
    pub(crate) async fn not_pending(&self, queue: &str, ids: Vec<Rc<str>>) -> Result<Vec<Rc<str>>> {
        if self.staged.catch_up().await.iter().any(|(name, _)| name.is_empty() || **name == *queue) {
            return Ok(Vec::new());
        }
        let mut ids = sort::distinct(ids);
        let query =
            PendingQuery { ids: Some(ids.clone()), ..PendingQuery::new(queue, &PendingFilter::default(), None) };
        let found = self.see(ListPending(query)).await?.rows;
        let found = sort::distinct(found.into_iter().map(|message| message.message_id).collect_vec());
        ids.retain(|id| found.binary_search(id).is_err());
        Ok(ids)
    }

    /// What has changed among the outcomes of a queue, or of one of its keys. `since` is the version
    /// that [`OutcomeChanges::apply`] last returned for these arguments, or empty for the whole list.
    ///
    /// # Errors
    /// `QueueNotFound`; `InvalidArgument`, also if the queue keeps no outcomes.
    pub async fn outcome_changes(&self, queue: &str, key: Option<&str>, since: &[f64]) -> Result<OutcomeChanges> {
        if since.is_empty() {
            // If this fails, as on a full disk, the list is read whole and the next call tries again.
            let _ = self.call(BeginChangeLog(queue.into())).await;
        }
        self.see(OutcomesSince { queue: queue.into(), key: key.map(Into::into), since: since.to_vec() }).await
    }
}
