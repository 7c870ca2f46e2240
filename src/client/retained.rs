//! A conversation's record, as a transaction would leave it.

use std::rc::Rc;

use super::connection::in_task;
use super::error::Result;
use super::id::ConversationHandle;
use super::message::Row;
use super::transaction::Transaction;
use crate::model::RowFilter;
use crate::runtime::transaction;

impl Transaction {
    /// What this end of a conversation has received and sent, oldest first, as if this transaction had committed. So a
    /// handler finds its own message and its replies. Use it to undo the steps of a conversation, or to copy its record
    /// before you [`end`](Self::end) it.
    pub fn retained(&self, of: impl Into<ConversationHandle>) -> Retained {
        // A message that the handler has failed is not received. The commit reports an error of this step.
        let _ = self.pass_failures();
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
