//! Taking one message without a worker.

mod buffer;

use std::rc::Rc;
use std::time::Duration;

use serde::de::DeserializeOwned;

use self::buffer::{Buffer, Entry};
use super::error::Result;
use super::handler::HandlerError;
use super::id::ConversationHandle;
use super::message::{DialogEvent, Message, Row};
use super::queue::Queue;
use super::signals::unless;
use super::time::millis;
use super::transaction::Transaction;
use crate::base::Instant;
use crate::model::{Assessment, Recoverability};
use crate::verbs::ReceiveOptions;

/// Awaiting this takes the next message out of the queue, or gives `None` if there is none. A message whose body is no `T`
/// moves to the error queue, and the next one is taken.
///
/// The message is removed before the caller sees it, so it is lost if the tab closes in between. A
/// [`Worker`](super::Worker) removes a message only after its handler has succeeded.
///
/// # Cancel safety
/// If the future loses a `select`, the next receive gets the message. Dropping the future leaves the message in the queue,
/// unless its commit has begun. In that case it waits in this tab's memory, where only a receive finds it.
///
/// # Errors
/// `ConversationNotFound`, `QueueDisabled`.
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct Receive<T> {
    queue: Queue<T>,
    conversation: Option<ConversationHandle>,
    timeout: Duration,
    read: fn(&Row) -> Result<Event<T>>,
}

type Event<T> = Message<DialogEvent<T>>;

awaitable!(Receive<T> => Option<Message<DialogEvent<T>>>);

impl<T> Receive<T> {
    pub(super) fn new(queue: &Queue<T>, conversation: Option<ConversationHandle>) -> Self
    where
        T: DeserializeOwned,
    {
        Self { queue: queue.clone(), conversation, timeout: Duration::ZERO, read: Row::message }
    }

    /// Waits so long for a message. `Duration::MAX` has no limit.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }
}

impl<T: 'static> Receive<T> {
    async fn run(self) -> Result<Option<Event<T>>> {
        let (buffer, connection) = (Buffer::of(&self.queue), &self.queue.connection);
        let deadline = connection.core.host.clock.now() + millis(self.timeout);
        loop {
            // If this future is dropped, the rollback ends the wait.
            let tx = Transaction::begin(connection)?;
            let wants = |entry: &Entry| self.wants(entry, &tx);
            let fetched = unless(buffer.wait_for(wants), self.fetch(&buffer, &tx, deadline)).await;
            if let Some(entry) = buffer.find(wants) {
                match self.take(&buffer, &entry, tx).await? {
                    None => continue,
                    message => return Ok(message),
                }
            }
            match fetched {
                Some(Ok(false)) => return Ok(None),
                // A transaction is lost if the page was suspended during the wait.
                Some(Err(error)) if !tx.engine.is_lost() => return Err(error),
                _ => {}
            }
        }
    }

    fn wants(&self, entry: &Entry, tx: &Transaction) -> bool {
        let is_meant = self.conversation.is_none_or(|own| own.text() == entry.row.stored.conversation_handle);
        // Another receive may have another `T`.
        entry.is_from(&tx.engine) || (is_meant && (self.read)(&entry.row).is_ok())
    }

    /// Waits for a message in the queue, and adds it to the buffer or moves it to the error queue. Returns whether one came.
    async fn fetch(&self, buffer: &Rc<Buffer>, tx: &Transaction, deadline: Instant) -> Result<bool> {
        let (target, tx, queue) = (Rc::clone(buffer), Rc::clone(&tx.engine), Rc::clone(&self.queue.name));
        let (conversation, read) = (self.conversation.map(ConversationHandle::text), self.read);
        // After a rollback, the application has seen nothing.
        tx.assess(Assessment { applied: Some(0), ..Assessment::default() });
        let fetch = async move {
            let timeout = Some((deadline - tx.core.host.clock.now()).max(0.0));
            let options = ReceiveOptions { top: Some(1.0), conversation, timeout, ..ReceiveOptions::default() };
            let Some(row) = Row::all(&tx.receive(&queue, options).await?).pop() else { return Ok(false) };
            if let Err(error) = read(&row).map_err(HandlerError::unreadable) {
                let failure = error.failure(row.stored.message_id, &queue, &tx.core.host.name);
                tx.recover(failure, Recoverability::default()).await?;
            } else {
                target.add(row, &tx);
            }
            Ok(true)
        };
        buffer.run(fetch).await
    }

    /// Commits the removal of a message, and takes it out of the buffer. `None`: it is not for this caller after all.
    async fn take(&self, buffer: &Buffer, entry: &Rc<Entry>, tx: Transaction) -> Result<Option<Event<T>>> {
        // For the entry of another receive, this rolls back `tx`, which could otherwise lock a second message.
        let own = entry.is_from(&tx.engine).then_some(tx);
        if let Err(error) = entry.commit.clone().await {
            buffer.remove(entry);
            return if own.is_some() { Err(error) } else { Ok(None) };
        }
        // Ending a conversation deletes its waiting messages, and so this one.
        let is_deleted = own.is_none() && entry.is_of_dialog && self.has_ended(&entry.row).await?;
        (buffer.remove(entry) && !is_deleted).then(|| (self.read)(&entry.row)).transpose()
    }

    async fn has_ended(&self, row: &Row) -> Result<bool> {
        let handle = Rc::clone(&row.stored.conversation_handle);
        let endpoint = self.queue.connection.run(async move |broker| broker.info(&handle).await).await?;
        Ok(endpoint.is_none_or(|endpoint| endpoint.state.is_over()))
    }
}
