//! A conversation's record, as a transaction would leave it.

use std::marker::PhantomData;
use std::rc::Rc;

use super::connection::in_task;
use super::contract::Untyped;
use super::error::{ClientError, Result};
use super::id::ConversationRef;
use super::message::Row;
use super::queue::Queue;
use super::transaction::Transaction;
use crate::base::ErrorCode;
use crate::model::{RowFilter, Status};
use crate::runtime::transaction;
use crate::views::previews;

impl Transaction {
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
    ///
    /// It locks the conversation's group until the transaction ends, so no worker handles a reply meanwhile. The commit
    /// fails with `Conflict` if the transaction ends the conversation, and others have sent on this end since.
    pub fn retained<C: ConversationRef>(&self, of: C) -> Retained<C::Sends> {
        let filter = RowFilter { conversation: Some(of.handle().text()), ..RowFilter::default() };
        Retained { engine: Rc::clone(&self.engine), filter, sends: PhantomData }
    }
}

/// Which retained messages to list. Awaiting it gives them. A message that the transaction has sent gets its final time
/// in the commit, which also applies the service's retention limits.
///
/// # Errors
/// `InvalidArgument` without [`retention`](super::ServiceBuilder::retention); `GroupLocked`.
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct Retained<S = Untyped> {
    engine: Rc<transaction::Transaction>,
    filter: RowFilter,
    sends: PhantomData<fn() -> S>,
}

awaitable!(Retained<S> => Vec<Row<S>>);

impl<S> Retained<S> {
    /// Newest first.
    pub fn reverse(mut self) -> Self {
        self.filter.reverse = true;
        self
    }

    /// Only the messages that were sent.
    pub fn sent(mut self) -> Self {
        self.filter.status = Some(vec![Status::RetainedSent.number().into()]);
        self
    }

    /// Only the messages of this type.
    pub fn message_type(mut self, name: impl AsRef<str>) -> Self {
        let name = name.as_ref();
        if self.filter.message_type.replace(name.into()).is_some_and(|earlier| *earlier != *name) {
            self.filter.limit = Some(0.0);
        }
        self
    }

    /// The messages of all conversations in this one's group. See
    /// [`related_conversation`](super::BeginDialog::related_conversation).
    pub fn whole_group(mut self) -> Self {
        self.filter.group = self.filter.conversation.take().or(self.filter.group);
        self
    }

    async fn run(self) -> Result<Vec<Row<S>>> {
        let Self { engine, filter, .. } = self;
        let rows = in_task(async move { previews::retained(&engine, &filter, None).await }).await?.rows;
        Ok(Row::all_typed(&rows))
    }
}
