//! Routes to remote services, transmitting on demand, and ending back-offs early.

use std::rc::Rc;

use futures_util::future::{Either, select};
use serde::Serialize;

use super::Broker;
use crate::base::{Error, ErrorCode, Instant, Result, join_all};
use crate::context::route::Route;
use crate::features::transmitter::keep_transmitting;
use crate::features::views::transmittable::Transmittable;
use crate::model::definitions::check_name;
use crate::model::{Pause, Resumed, Transport};
use crate::rules::pauses::BeginPause;
use crate::rules::resume::Resume;
use crate::runtime::call::Execute;
use crate::runtime::view::Query;

/// How often the leader of a route in another context is pinged, in milliseconds.
const PING_INTERVAL: f64 = 1_000.0;

/// The result of [`Broker::transmit`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Transmitted {
    /// Messages that left the transmission queue or were accepted by a transport.
    pub sent: u64,
    /// Messages that are still in the transmission queue.
    pub remaining: u64,
}

impl Broker {
    /// Adds a route for a remote service or, with "*", for every service without a route of its own. Routes are not
    /// stored: one lasts until it is removed or the broker is closed. Returns its number, for [`Broker::remove_route`].
    ///
    /// # Errors
    /// `InvalidArgument` for a name; `AlreadyExists` when the broker has a route for the service; `Closed`.
    pub fn route(&self, service: &str, transport: Rc<dyn Transport>, batch: u64) -> Result<u64> {
        self.check_open()?;
        check_name("service", service)?;
        let own = self.routes.borrow().clone();
        let routes = self.core.transmission.routes();
        if routes.iter().any(|route| *route.name == *service && own.contains(&route.number)) {
            let text = format!("The broker has a route for \"{service}\". Remove it before you give another one.");
            return Err(Error::new(ErrorCode::AlreadyExists, text).with("service", service));
        }
        let number = self.core.unique();
        self.core.transmission.add(&Rc::new(Route::new(number, service.into(), transport, batch)));
        self.routes.borrow_mut().push(number);
        keep_transmitting(&self.core);
        Ok(number)
    }

    /// Removes a route without waiting for its running transport calls. Another route sends their messages again.
    pub fn remove_route(&self, number: u64) {
        self.routes.borrow_mut().retain(|other| *other != number);
        self.core.transmission.remove(number);
    }

    pub(super) fn remove_routes(&self) {
        for number in self.routes.take() {
            self.core.transmission.remove(number);
        }
    }

    /// Tries once to transmit every waiting message, including those in a back-off. If another context leads a route,
    /// waits for it, and takes the role away after 5 s of unanswered pings.
    ///
    /// # Errors
    /// Storage errors; `Closed`.
    pub async fn transmit(&self) -> Result<Transmitted> {
        self.check_open()?;
        let before = self.transmission_queued().await?;
        self.core.reset_backoffs().await?;
        let sent = self.transmit_due().await;
        self.check_open()?;
        let remaining = self.transmission_queued().await?;
        Ok(Transmitted { sent: sent.max(before.saturating_sub(remaining)), remaining })
    }

    /// Whether a route of this context has a message to send, now or after a back-off. Messages that only wait for an
    /// acknowledgement, or have no route here, do not count.
    ///
    /// # Errors
    /// Storage errors; `Closed`.
    pub async fn is_transmittable(&self) -> Result<bool> {
        let transmission = &self.core.transmission;
        let routes = transmission.routes().iter().map(|route| transmission.services(route)).collect();
        self.see(Transmittable(routes)).await
    }

    /// [`resume`](Self::resume) for the conversations with these handles. A handle that names none is ignored.
    ///
    /// # Errors
    /// Storage errors.
    pub async fn resume_conversations(&self, handles: Vec<Rc<str>>) -> Result<()> {
        self.end_waits(Resume::Conversations(handles)).await
    }

    /// Ends an [`Outage`](crate::model::history::Outage) of a queue, because its destination has answered.
    ///
    /// # Errors
    /// `QueueNotFound`; storage errors.
    pub async fn end_outage(&self, queue: &str, destination: &str) -> Result<()> {
        self.core.announce_resumed(Resumed { queue: Some(queue.into()), destination: Some(destination.into()) });
        self.end_waits(Resume::Destination { queue: queue.into(), destination: destination.into() }).await
    }

    /// Stores a [`Pause`] that a destination of a queue has asked for, whatever becomes of the message that met it.
    ///
    /// # Errors
    /// `InvalidArgument`, `QueueNotFound`; storage errors.
    pub async fn pause_destination(&self, queue: &str, destination: &str, until: Instant) -> Result<()> {
        if !until.is_finite() {
            return Err(Error::invalid_instant("until"));
        }
        let pause = Pause { destination: destination.into(), since: self.core.host.clock.now(), until };
        self.call(BeginPause { queue: queue.into(), pause }).await
    }

    pub(crate) async fn end_waits(&self, which: Resume) -> Result<()> {
        if let Resume::All { failed_in } = &which {
            self.core.resume_running(failed_in);
            self.core.announce_resumed(Resumed::default());
        }
        self.call(which).await
    }

    /// Resets the back-off of every failed transmission, so that it is retried at once in whichever context transmits.
    /// So is one that is running in this context, if it fails.
    ///
    /// # Errors
    /// Storage errors; `Closed`.
    pub async fn reset_backoffs(&self) -> Result<()> {
        self.check_open()?;
        self.core.transmission.resume_running();
        self.core.reset_backoffs().await
    }

    /// Makes a route resend the messages that were accepted but not acknowledged, in case the carrier lost them.
    ///
    /// # Errors
    /// Storage errors; `Closed`.
    pub async fn offer_again(&self, number: u64) -> Result<()> {
        self.check_open()?;
        self.core.offer_again(number).await
    }

    /// The services known in this context that remote brokers can send to. Queues' own services are not included.
    pub fn targets(&self) -> Vec<Rc<str>> {
        let catalog = self.core.catalog();
        let services = catalog.services.iter().filter(|(_, service)| !service.contracts.is_empty());
        services.map(|(name, _)| Rc::clone(name)).filter(|name| !catalog.queues.contains_key(name)).collect()
    }

    async fn transmission_queued(&self) -> Result<u64> {
        Ok(self.stats().await?.gauges.transmission_queued)
    }

    /// Resolves when no route of this context has anything to send now. Returns how many messages were sent.
    pub(super) async fn transmit_due(&self) -> u64 {
        let routes = self.core.transmission.routes();
        let attempts = routes.iter().map(async |route| {
            let before = route.sent();
            let mut idle = route.wake();
            // The route's leader may be another context, and may be frozen.
            while let Either::Right((_, waiting)) = select(idle, self.core.host.pulse.timer.sleep(PING_INTERVAL)).await
            {
                for role in route.awaited() {
                    self.core.ping(&role).await;
                }
                idle = waiting;
            }
            route.sent() - before
        });
        let sent = join_all(attempts).await.into_iter().sum();
        self.core.transmission.silent.take();
        sent
    }
}
