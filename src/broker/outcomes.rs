//! Outcomes: keeping them, listing them and waiting for one.

use uuid::Uuid;

use super::Broker;
use crate::base::{Error, ErrorCode, Result};
use crate::features::views::outcomes::OutcomeChanges;
use crate::features::views::{Extent, Page, QueryResult, View};
use crate::model::{Limits, MessageOutcome, MessageRef, OutcomeState, PendingFilter, QueueOptions};
use crate::runtime::call::Call;
use crate::runtime::wait_for::wait_for;
use crate::verbs::receive::check_timeout;
use crate::verbs::{MaybeNothing, Verb, Wait};

impl Broker {
    /// Keeps the outcome of each enqueued message of a queue for so many milliseconds, and longer while a pending message
    /// has its key or names that in `after`. The default is 0, which keeps none.
    ///
    /// # Errors
    /// `QueueNotFound`, `InvalidArgument`.
    pub async fn keep_outcomes(&self, queue: &str, milliseconds: f64) -> Result<()> {
        let limits = Limits { keep_outcomes: Some(milliseconds), ..Limits::default() };
        self.call(Call::Verb(Verb::AlterQueue(queue.into(), QueueOptions::default(), limits)), None).await.map(drop)
    }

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
        self.call(Call::Verb(Verb::RecordOutcome(message, state)), None).await.map(drop)
    }

    /// The outcomes of a queue, oldest first. With a key or an id, the cost does not depend on other messages.
    ///
    /// # Errors
    /// `QueueNotFound`; `InvalidArgument`, also if the queue keeps no outcomes.
    pub async fn outcomes(
        &self,
        queue: &str,
        filter: &PendingFilter,
        position: Option<&[f64]>,
        extent: Extent,
    ) -> Result<Page<MessageOutcome>> {
        let view = View::Outcomes(queue.into(), filter.clone());
        extract!(self.see(&view, position, extent).await?, QueryResult::Outcomes(page) => page)
    }

    /// What has changed among the [`outcomes`](Self::outcomes) of a queue, or of one of its keys. `since` is the version
    /// that [`OutcomeChanges::apply`] last returned for these arguments, or empty for the whole list.
    ///
    /// # Errors
    /// As `outcomes`.
    pub async fn outcome_changes(&self, queue: &str, key: Option<&str>, since: &[f64]) -> Result<OutcomeChanges> {
        if since.is_empty() {
            // If this fails, as on a full disk, the list is read whole and the next call tries again.
            let _ = self.call(Call::Verb(Verb::BeginChangeLog(queue.into())), None).await;
        }
        let view = View::OutcomeChanges(queue.into(), key.map(Into::into));
        extract!(self.see(&view, Some(since), Extent::All).await?, QueryResult::OutcomeChanges(changes) => changes)
    }

    /// Waits until a message has an outcome, for `timeout` milliseconds or without a limit. An unknown id is waited for
    /// too, because its message may still be staged.
    ///
    /// # Errors
    /// As [`Broker::outcomes`]; `Timeout`, `Closed`.
    pub async fn outcome(&self, queue: &str, message_id: &str, timeout: Option<f64>) -> Result<MessageOutcome> {
        check_timeout(timeout)?;
        let filter = PendingFilter { key: None, message_id: Some(message_id.into()) };
        let wait = Wait::new(queue.into(), Some(message_id), timeout.unwrap_or(f64::INFINITY));
        let look = async || Ok(self.outcomes(queue, &filter, None, Extent::All).await?.rows.pop());
        wait_for(&self.core, self.core.unique(), &wait, None, None, look).await?.ok_or_else(|| {
            Error::new(ErrorCode::Timeout, format!("The message {message_id} had no outcome within the timeout."))
        })
    }
}

impl MaybeNothing for Option<MessageOutcome> {
    fn is_nothing(&self) -> bool {
        self.is_none()
    }
}
