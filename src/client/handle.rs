//! [`Client`], from which the other handles come.

use std::rc::Rc;
use std::time::SystemTime;

use super::connection::{Connection, in_task};
use super::error::Result;
use super::id::MessageId;
use super::platform;
use super::queue::QueueBuilder;
use super::service::ServiceBuilder;
use super::time::{instant, system_time};
use super::transaction::Transaction;
use crate::base::ErrorCode;
use crate::broker::delayed::reschedule;
use crate::runtime::call::Execute;
use crate::verbs::drop::{DropQueue, DropService};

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

    /// Removes an empty queue. To empty it, [`cancel`](super::Queue::cancel) its messages.
    ///
    /// Its delayed messages and those in the error queue don't count, and are kept. A delayed one fails if the queue is
    /// still missing when it is due. [`failed`](Self::failed) lists both, and they can be retried once the queue is back.
    ///
    /// # Errors
    /// `QueueNotFound`; `InUse` while it has messages, [`conversations`](Self::conversations), keys with a
    /// [state](Self::set_group_state) or another service; `InvalidArgument` for the error queue.
    pub async fn drop_queue(&self, name: impl Into<String>) -> Result<()> {
        let name = name.into();
        self.connection.run(async move |broker| broker.call(DropQueue(name.into())).await).await
    }

    /// Removes a service. If it has a queue of its own name, as one from [`service`](Self::service) does, this is
    /// [`drop_queue`](Self::drop_queue), so end its [`conversations`](Self::conversations) first.
    ///
    /// JavaScript can define a service on a queue of another name. That queue stays, and the service's conversations
    /// end: their unread and unsent messages go to the archive, and the other ends get the error −8470.
    ///
    /// # Errors
    /// `ServiceNotFound`, `InUse`, `GroupLocked`.
    pub async fn drop_service(&self, name: impl Into<String>) -> Result<()> {
        let name = name.into();
        let removed =
            self.connection.run(async move |broker| match broker.call(DropService(name.as_str().into())).await {
                // A queue's own service goes only with its queue.
                Err(error) if error.code() == ErrorCode::InvalidArgument => {
                    // If the error names another service, that one comes first.
                    broker.call(DropQueue(name.as_str().into())).await.map_err(|error| error.with("service", &*name))
                }
                result => result,
            });
        removed.await
    }

    /// Begins a transaction, whose changes are committed together or not at all.
    pub fn begin(&self) -> Result<Transaction> {
        Transaction::begin(&self.connection)
    }

    /// The time on the client's clock. Use it instead of `SystemTime::now`, which panics in a browser.
    pub fn now(&self) -> SystemTime {
        system_time(self.connection.core.host.clock.now())
    }

    /// Moves a delayed message to another time. Returns false if it is no longer waiting.
    pub async fn reschedule(&self, id: MessageId, to: SystemTime) -> Result<bool> {
        self.connection.run(async move |broker| reschedule(broker, &id.text(), instant(to)).await).await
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

    /// The untyped broker, for the tests of this crate.
    #[cfg(feature = "engine")]
    pub fn engine(&self) -> &crate::broker::Broker {
        &self.connection
    }

    /// Deletes the database `name` with all its messages. The clients that have it open close, in every tab.
    ///
    /// A browser can't take back a deletion. So while another tab is frozen or hangs with the database open, this waits
    /// until that tab runs or closes. Dropping the future does not stop the deletion.
    ///
    /// # Errors
    /// `StorageUnavailable` if IndexedDB refuses, or does not answer at all; `NotSupported` outside a browser.
    pub async fn delete(name: impl Into<String>) -> Result<()> {
        in_task(platform::delete(name.into())).await
    }
}
