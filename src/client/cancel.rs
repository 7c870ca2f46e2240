//! Cancels the messages that a list shows. The engine's own cancel leaves the failed messages of conversations.

use std::rc::Rc;

use super::connection::in_task;
use super::pending::{Filter, is_error_queue};
use super::queue::Queue;
use super::transaction::Transaction;
use crate::base::Result;
use crate::broker::Broker;
use crate::model::{PendingFilter, PendingState};
use crate::runtime::view::Query;
use crate::verbs::pending::Action;
use crate::verbs::redrive::FailedFilter;
use crate::views::pending::{ListPending, PendingQuery};
use crate::views::previews;

impl Transaction {
    /// [`Queue::cancel`] in this transaction, for enqueued messages. It also finds those that the transaction has enqueued
    /// so far. The commit removes what matches then, and fails with `Conflict` if that is less than this call has counted.
    ///
    /// # Errors
    /// As `Queue::cancel`; the error that the commit would meet.
    pub async fn cancel<T>(&self, queue: &Queue<T>, filter: impl Into<Filter>) -> super::Result<u64> {
        let (engine, name, filter) = (self.engine_for(queue)?, Rc::clone(&queue.name), filter.into());
        in_task(async move { previews::cancel(&engine, &name, &filter.messages, filter.state, Action::Cancel).await })
            .await
    }

    /// [`Queue::cancel_running`] in this transaction, as [`cancel`](Self::cancel) describes. The handlers go on until the commit.
    ///
    /// # Errors
    /// As `cancel`.
    pub async fn cancel_running<T>(&self, queue: &Queue<T>, filter: impl Into<Filter>) -> super::Result<u64> {
        let engine = self.engine_for(queue)?;
        let name = Rc::clone(&queue.name);
        let Filter { messages, state } = filter.into();
        in_task(async move { previews::cancel(&engine, &name, &messages, state, Action::CancelRunning).await }).await
    }
}

/// Returns how many messages it has removed. With `running`, that includes those that a handler has.
pub(super) async fn cancel(broker: &Broker, queue: &str, filter: &Filter, running: bool) -> Result<u64> {
    if is_error_queue(broker, queue) {
        return in_error_queue(broker, queue, filter, running).await;
    }
    let at = broker.core.staging_clock.get().map(|now| now());
    let count = broker.cancel_as_of(queue, (&filter.messages, filter.state), running, at).await?;
    let PendingFilter { key, message_id } = filter.messages.clone();
    if key.is_some() || !PendingState::Failed.matches(filter.state) || (message_id.is_some() && count > 0) {
        return Ok(count);
    }
    let failed = FailedFilter { message_id, failed_queue: Some(queue.into()), ..FailedFilter::default() };
    Ok(count + broker.discard_failed(&failed).await?)
}

/// Goes by id for the messages that no filter of the engine selects.
async fn in_error_queue(broker: &Broker, queue: &str, filter: &Filter, running: bool) -> Result<u64> {
    let discard = async |message_id| {
        broker.discard_failed(&FailedFilter { message_id, limit: Some(1.0), ..FailedFilter::default() }).await
    };
    // Unlike a list, this works while a custom delayed store is down.
    let id = &filter.messages.message_id;
    if filter.state.is_none() && id.is_some() && discard(id.clone()).await? > 0 {
        return Ok(1);
    }
    let mut count = 0;
    if filter.state.is_none() {
        count += broker.cancel_pending(queue, &filter.messages, None, running).await?;
    }
    let left = broker.see(ListPending(PendingQuery::new(queue, &filter.messages, None))).await?;
    for row in filter.listed(&left.rows) {
        let message_id = Some(Rc::clone(&row.message_id));
        count += if row.failed.is_some() {
            discard(message_id).await?
        } else {
            broker.cancel_pending(queue, &PendingFilter { key: None, message_id }, None, running).await?
        };
    }
    Ok(count)
}
