//! [`Client`], from which the other handles come.

use std::rc::Rc;
use std::time::SystemTime;

use super::connection::{Connection, in_task};
use super::delayed::DelayedMessage;
use super::error::Result;
use super::id::MessageId;
use super::platform;
use super::queue::QueueBuilder;
use super::service::ServiceBuilder;
use super::time::{instant, system_time};
use super::transaction::Transaction;
use crate::features::views::Extent;
use crate::model::DelayedFilter;

/// An open broker. All tabs and workers that open the same name share its messages, from Rust or JavaScript.
///
/// It closes when its clones, queues, services, workers and streams have all been dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Client {
    pub(super) connection: Rc<Connection>,
}

impl Client {
    /// The queue `name`, whose messages have bodies of type `T`. Awaiting this defines the queue if it is missing.
    pub fn queue<T>(&self, name: impl Into<String>) -> QueueBuilder<T> {
        QueueBuilder::new(&self.connection, name.into())
    }

    /// The service `name`, which receives bodies of type `T` on its conversations. Awaiting this defines the service and
    /// its queue if they are missing.
    pub fn service<T>(&self, name: impl Into<String>) -> ServiceBuilder<T> {
        ServiceBuilder::new(&self.connection, name.into())
    }

    /// Begins a transaction, whose changes are committed together or not at all.
    pub fn begin(&self) -> Result<Transaction> {
        Transaction::begin(&self.connection)
    }

    /// The time on the client's clock. Use it instead of `SystemTime::now`, which panics in a browser.
    pub fn now(&self) -> SystemTime {
        system_time(self.connection.core.host.clock.now())
    }

    /// The delayed messages of all queues and conversations, earliest first.
    pub async fn delayed(&self) -> Result<Vec<DelayedMessage>> {
        let all =
            self.connection.run(async |broker| broker.delayed(&DelayedFilter::default(), None, Extent::All).await);
        Ok(all.await?.rows.into_iter().map(DelayedMessage).collect())
    }

    /// Moves a delayed message to another time. Returns false if it is no longer waiting.
    pub async fn reschedule(&self, id: MessageId, to: SystemTime) -> Result<bool> {
        self.connection.run(async move |broker| broker.reschedule(&id.text(), instant(to)).await).await
    }

    /// Cancels a delayed message. Returns false if it is no longer waiting.
    pub async fn cancel_delayed(&self, id: MessageId) -> Result<bool> {
        self.connection.run(async move |broker| broker.cancel(&id.text()).await).await
    }

    /// Stops the workers and streams, rolls back open transactions and waits for running commits. Later calls on this
    /// client, its clones and its queues fail with `Closed`.
    pub async fn close(&self) {
        let connection = Rc::clone(&self.connection);
        let close = in_task(async move {
            connection.signals.close();
            connection.broker.close().await;
            Ok(())
        });
        // The task returns no error.
        let _ = close.await;
    }

    /// Deletes the database `name` with all its messages. The clients that have it open close, in every tab.
    pub async fn delete(name: impl Into<String>) -> Result<()> {
        in_task(platform::delete(name.into())).await
    }
}
