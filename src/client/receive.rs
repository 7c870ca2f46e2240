//! Taking one message without a worker.

use std::rc::Rc;
use std::time::Duration;

use serde::de::DeserializeOwned;

use super::connection::in_task;
use super::error::Result;
use super::handler::HandlerError;
use super::id::ConversationHandle;
use super::message::{DialogEvent, Message, read_event};
use super::queue::Queue;
use super::time::millis;
use super::transaction::Transaction;
use crate::model::{Recoverability, rows};
use crate::verbs::ReceiveOptions;

/// Awaiting this takes the next message out of the queue, or gives `None` if there is none. A message whose body is no `T`
/// moves to the error queue, and the next one is taken.
///
/// The message is removed before the caller sees it, so it is lost if the tab closes or the future is dropped during that
/// commit. A [`Worker`](super::Worker) removes a message only after its handler has succeeded.
///
/// # Errors
/// `ConversationNotFound`, `QueueDisabled`.
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct Receive<T> {
    queue: Queue<T>,
    conversation: Option<ConversationHandle>,
    timeout: Duration,
    read: fn(&rows::Message) -> Result<DialogEvent<T>>,
}

awaitable!(Receive<T> => Option<Message<DialogEvent<T>>>);

impl<T> Receive<T> {
    pub(super) fn new(queue: &Queue<T>, conversation: Option<ConversationHandle>) -> Self
    where
        T: DeserializeOwned,
    {
        Self { queue: queue.clone(), conversation, timeout: Duration::ZERO, read: read_event }
    }

    /// Waits so long for a message. `Duration::MAX` has no limit.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    async fn run(self) -> Result<Option<Message<DialogEvent<T>>>> {
        let (connection, host) = (&self.queue.connection, &self.queue.connection.core.host);
        let deadline = host.clock.now() + millis(self.timeout);
        loop {
            let options = ReceiveOptions {
                top: Some(1.0),
                conversation: self.conversation.map(ConversationHandle::text),
                timeout: Some((deadline - host.clock.now()).max(0.0)),
                ..ReceiveOptions::default()
            };
            // If this future is dropped, the rollback ends the wait.
            let tx = Transaction::begin(connection)?;
            let (engine, queue) = (Rc::clone(&tx.engine), Rc::clone(&self.queue.name));
            let rows = match in_task(async move { engine.receive(&queue, options).await }).await {
                // The page was suspended during the wait.
                Err(_) if tx.engine.is_lost() => continue,
                rows => rows?,
            };
            let Some(row) = rows.first().map(|rows| rows.message(0)) else { return Ok(None) };
            let error = match (self.read)(&row) {
                Ok(event) => return tx.commit().await.map(|()| Some(Message::new(&row, event))),
                Err(error) => HandlerError::unreadable(error),
            };
            let (engine, failure) =
                (Rc::clone(&tx.engine), error.failure(row.message_id, &self.queue.name, &host.name));
            in_task(async move { engine.recover(failure, Recoverability::default()).await }).await?;
        }
    }
}
