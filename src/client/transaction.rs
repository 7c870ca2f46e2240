//! Changes that are committed together.

use std::rc::Rc;
use std::time::{Duration, SystemTime};

use serde::Serialize;

use super::body::Draft;
use super::connection::{Connection, in_task};
use super::conversation::{BeginDialog, EndConversation, SendMessage, set_timer};
use super::enqueue::Enqueue;
use super::error::Result;
use super::id::{ConversationHandle, MessageId};
use super::queue::Queue;
use super::scope::Scope;
use super::service::Service;
use super::time::instant;
use crate::runtime::transaction;

/// Changes that are committed together or not at all. Dropping it rolls it back. It keeps no IndexedDB transaction open,
/// so you may await anything between its calls.
///
/// A handler borrows the transaction that removes its message, so what it adds there happens exactly once.
///
/// ```
/// # use pocket_broker::prelude::*;
/// # pocket_broker::testing::block_on(async {
/// # let client = Client::builder("shop").in_memory().open().await?;
/// # let (orders, invoices) = (client.queue::<String>("orders").await?, client.queue::<u32>("invoices").await?);
/// let tx = client.begin()?;
/// tx.enqueue(&orders, &"soup".into()).await?;
/// tx.enqueue(&invoices, &450).await?;
/// tx.commit().await?;
/// # Ok::<_, ClientError>(()) }).unwrap();
/// ```
#[derive(Debug)]
#[must_use = "dropping a transaction rolls it back"]
pub struct Transaction {
    connection: Rc<Connection>,
    pub(super) engine: Rc<transaction::Transaction>,
}

impl Transaction {
    pub(super) fn begin(connection: &Rc<Connection>) -> Result<Self> {
        Ok(Self { connection: Rc::clone(connection), engine: connection.begin()? })
    }

    /// [`Queue::enqueue`] in this transaction.
    pub fn enqueue<T: Serialize>(&self, queue: &Queue<T>, body: &T) -> Enqueue {
        Enqueue::new(Scope::new(&queue.connection, Some(&self.engine)), &queue.name, body)
    }

    /// [`Service::begin_dialog`] in this transaction.
    pub fn begin_dialog<T>(&self, from: &Service<T>, to: impl Into<String>) -> BeginDialog<T> {
        let scope = Scope::new(&from.queue().connection, Some(&self.engine));
        BeginDialog::new(scope, from.queue(), from.name(), to.into())
    }

    /// [`Conversation::send`](super::Conversation::send) in this transaction.
    pub fn send(&self, on: impl Into<ConversationHandle>, body: &(impl Serialize + ?Sized)) -> SendMessage {
        SendMessage::new(self.scope(), on.into(), Draft::new(body))
    }

    /// [`Conversation::begin_timer`](super::Conversation::begin_timer) in this transaction.
    pub async fn begin_timer(&self, on: impl Into<ConversationHandle>, name: &str, timeout: Duration) -> Result<()> {
        set_timer(self.scope(), on.into(), name, Some(timeout)).await
    }

    /// [`Conversation::cancel_timer`](super::Conversation::cancel_timer) in this transaction.
    pub async fn cancel_timer(&self, on: impl Into<ConversationHandle>, name: &str) -> Result<()> {
        set_timer(self.scope(), on.into(), name, None).await
    }

    /// [`Conversation::end`](super::Conversation::end) in this transaction.
    pub fn end(&self, conversation: impl Into<ConversationHandle>) -> EndConversation {
        EndConversation::new(self.scope(), conversation.into())
    }

    /// [`Client::reschedule`](super::Client::reschedule) in this transaction.
    pub async fn reschedule(&self, id: MessageId, to: SystemTime) -> Result<bool> {
        let engine = Rc::clone(&self.engine);
        in_task(async move { engine.reschedule(&id.text(), instant(to)).await }).await
    }

    /// [`Client::cancel_delayed`](super::Client::cancel_delayed) in this transaction.
    pub async fn cancel_delayed(&self, id: MessageId) -> Result<bool> {
        let engine = Rc::clone(&self.engine);
        in_task(async move { engine.cancel(&id.text()).await }).await
    }

    /// Commits all changes.
    ///
    /// # Errors
    /// The error of a change that is no longer possible; `TransactionClosed` if the page was frozen meanwhile.
    pub async fn commit(self) -> Result<()> {
        in_task(async move { self.engine.commit().await }).await
    }

    fn scope(&self) -> Scope {
        Scope::new(&self.connection, Some(&self.engine))
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        // A builder or a running call may still own the engine's transaction.
        self.engine.rollback();
    }
}
