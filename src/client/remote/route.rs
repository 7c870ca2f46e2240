//! A route, and its handle.

use std::fmt;
use std::rc::Rc;

use futures_util::future::select;
use futures_util::{FutureExt, StreamExt};

use super::transport::{Adapter, Transport};
use crate::base::Error;
use crate::client::connection::{Connection, in_task};
use crate::client::error::Result;
use crate::client::handle::Client;
use crate::client::platform;
use crate::client::signals::{Latch, unless};
use crate::remote;

impl Client {
    /// Sends the messages for the remote `service` through `transport`. The service "*" stands for all that have no
    /// route of their own. Routes are not stored, so add them after each `open`.
    pub fn route(&self, service: impl Into<String>, transport: impl Transport) -> RouteBuilder {
        let adapter = Adapter { transport: Rc::new(transport), connection: Rc::downgrade(&self.connection) };
        let connection = Rc::clone(&self.connection);
        RouteBuilder { connection, service: service.into(), transport: Rc::new(adapter), batch: 50 }
    }

    /// The id by which other brokers know this one. It lasts as long as the database.
    pub fn instance_id(&self) -> &str {
        &self.connection.core.instance_id
    }
}

/// The options of a [`Route`].
///
/// # Errors
/// `AlreadyExists` if this client has a route for the service; `InvalidArgument`.
#[must_use = "it does nothing until it is awaited"]
pub struct RouteBuilder {
    connection: Rc<Connection>,
    service: String,
    transport: Rc<dyn remote::Transport>,
    batch: u32,
}

awaitable!(RouteBuilder => Route);

impl RouteBuilder {
    /// The most messages in one call of the transport, from 1 to 10 000. The default is 50.
    pub fn batch(mut self, messages: u32) -> Self {
        self.batch = messages;
        self
    }

    async fn run(self) -> Result<Route> {
        let Self { connection, service, transport, batch } = self;
        if !(1..=10_000).contains(&batch) {
            return Err(Error::invalid_argument("batch", "is not a number from 1 to 10 000").into());
        }
        // The task makes the handle, so that the route is removed if this future is dropped.
        in_task(async move {
            let number = connection.route(&service, transport, batch.into())?;
            let removed = Rc::default();
            platform::spawn(resume_when_online(Rc::clone(&connection), Rc::clone(&removed)).boxed_local());
            Ok(Route(Rc::new(RemoveOnDrop { connection, number, removed })))
        })
        .await
    }
}

impl fmt::Debug for RouteBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RouteBuilder").field("service", &self.service).finish_non_exhaustive()
    }
}

async fn resume_when_online(connection: Rc<Connection>, removed: Rc<Latch>) {
    let resumes = platform::resumes().for_each(async |_| {
        // If this fails, the messages are retried at their own times.
        let _ = connection.run(async |broker| broker.reset_backoffs().await).await;
    });
    unless(select(removed.wait().boxed_local(), connection.signals.closed.wait().boxed_local()), resumes).await;
}

/// Keeps a route. Dropping it and its clones removes the route, and unsent messages wait for the next one.
///
/// A failed message is retried after a second, then up to a minute, and at once when the browser comes online or the
/// page becomes visible. If several tabs have the same route, one of them sends at a time.
///
/// ```ignore-wasm32
/// # use pocket_broker::prelude::*;
/// use pocket_broker::client::{MessageEnvelope, SendResult};
/// # pocket_broker::testing::block_on(async {
/// let shop = Client::builder("shop").in_memory().open().await?;
/// let restaurant = Client::builder("restaurant").in_memory().open().await?;
/// let kitchen = restaurant.service::<String>("Kitchen").await?;
///
/// let transport = async move |envelopes: Vec<MessageEnvelope>| {
///     Ok(restaurant.deliver(envelopes).await?.into_iter().map(SendResult::from).collect())
/// };
/// let _route = shop.route("Kitchen", transport).await?;
///
/// shop.service::<String>("Counter").await?.begin_dialog("Kitchen").await?.send("soup").await?;
/// let order = kitchen.receive().timeout(Duration::from_secs(5)).await?;
/// assert_eq!(order.map(|order| order.body), Some(DialogEvent::Message("soup".into())));
/// # Ok::<_, ClientError>(()) }).unwrap();
/// ```
#[derive(Clone, Debug)]
#[must_use = "dropping a route removes it: keep it, or call `detach`"]
pub struct Route(Rc<RemoveOnDrop>);

impl Route {
    /// Keeps the route until the page or the [client closes](Client::close).
    pub fn detach(self) {
        platform::spawn(async move { self.0.connection.signals.closed.wait().await }.boxed_local());
    }
}

#[derive(Debug)]
struct RemoveOnDrop {
    connection: Rc<Connection>,
    number: u64,
    removed: Rc<Latch>,
}

impl Drop for RemoveOnDrop {
    fn drop(&mut self) {
        self.removed.set();
        self.connection.remove_route(self.number);
    }
}
