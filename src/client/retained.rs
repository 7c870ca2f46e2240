//! A service's messages and a conversation's record, as a transaction would leave them.

use std::rc::Rc;

use super::connection::in_task;
use super::error::{ClientError, Result};
use super::id::ConversationHandle;
use super::message::Row;
use super::queue::Queue;
use super::service::Service;
use super::transaction::Transaction;
use crate::base::ErrorCode;
use crate::features::views::Extent;
use crate::model::RowFilter;
use crate::runtime::transaction;

impl Transaction {
    /// [`Service::select`], as if this transaction had committed: with what it has sent, and without what it has received,
    /// unless the service retains that.
    ///
    /// # Errors
    /// The error that the commit would meet.
    pub async fn select<T>(&self, service: &Service<T>) -> Result<Vec<Row>> {
        let (engine, queue) = (self.engine_for(service.queue())?, Rc::clone(&service.queue().name));
        let all = in_task(async move { engine.select(&queue, &RowFilter::default(), None, Extent::All).await });
        Ok(Row::all(&all.await?.rows))
    }

    /// Its engine, for a call on `queue`.
    pub(super) fn engine_for<T>(&self, queue: &Queue<T>) -> Result<Rc<transaction::Transaction>> {
        if self.engine.core.instance_id != queue.connection.core.instance_id {
            let text =
                "The queue or service belongs to another broker than the transaction. Get both from one `Client`.";
            return Err(ClientError::new(ErrorCode::InvalidArgument, text));
        }
        Ok(Rc::clone(&self.engine))
    }

    /// What this end of a conversation has received and sent, oldest first, as if this transaction had committed. So a
    /// handler finds its own message and its replies. Use it to undo the steps of a conversation, or to copy its record
    /// before you [`end`](Self::end) it.
    pub fn retained(&self, of: impl Into<ConversationHandle>) -> Retained {
        let filter = RowFilter { conversation: Some(of.into().text()), ..RowFilter::default() };
        Retained { engine: Rc::clone(&self.engine), filter }
    }
}

/// Which retained messages to list. Awaiting it gives them. A message that the transaction has sent gets its final time
/// in the commit, which also applies the service's retention limits.
///
/// # Errors
/// `InvalidArgument` without [`retention`](super::ServiceBuilder::retention).
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct Retained {
    engine: Rc<transaction::Transaction>,
    filter: RowFilter,
}

awaitable!(Retained => Vec<Row>);

impl Retained {
    /// Newest first.
    pub fn reverse(mut self) -> Self {
        self.filter.reverse = true;
        self
    }

    /// Only the messages of this type.
    pub fn message_type(mut self, name: impl AsRef<str>) -> Self {
        self.filter.message_type = Some(name.as_ref().into());
        self
    }

    /// The messages of all conversations in this one's group. JavaScript can put several into one.
    pub fn whole_group(mut self) -> Self {
        self.filter.group = self.filter.conversation.take().or(self.filter.group);
        self
    }

    async fn run(self) -> Result<Vec<Row>> {
        let rows = in_task(async move { self.engine.retained(&self.filter).await }).await?;
        Ok(Row::all(&rows))
    }
}
