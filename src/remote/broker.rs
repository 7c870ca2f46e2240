//! The broker's calls for routes, and for the envelopes of other brokers.

use std::rc::Rc;

use serde::Serialize;

use super::deliver::Deliver;
use super::deliver::delivery::{DeliverContext, Delivery, refuse_given};
use super::router::Transmitters;
use crate::base::{CollectVec, Error, ErrorCode, Result, join_all};
use crate::broker::Broker;
use crate::model::definitions::check_name;
use crate::model::{Counts, Notification};
use crate::remote::inbound::GivenEnvelope;
use crate::remote::route::Route;
use crate::remote::transmittable::Transmittable;
use crate::remote::transport::Transport;
use crate::runtime::call::Execute;
use crate::runtime::view::Query;
use crate::views::stats::TransmissionQueued;

/// The default limit, per queue, on unfinished conversations that remote brokers began.
pub const MAX_INBOUND_CONVERSATIONS: u64 = 10_000;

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
        let transmitters = Transmitters::of(&self.core);
        if transmitters.routes().iter().any(|route| *route.name == *service && Rc::ptr_eq(&route.tally, &self.tally)) {
            let text = format!("The broker has a route for \"{service}\". Remove it before you give another one.");
            return Err(Error::new(ErrorCode::AlreadyExists, text).with("service", service));
        }
        let number = self.core.unique();
        transmitters.add(&self.core, Route::new(number, Rc::clone(&self.tally), service.into(), transport, batch));
        Ok(number)
    }

    /// Removes a route without waiting for its running transport calls. Another route sends their messages again.
    pub fn remove_route(&self, number: u64) {
        Transmitters::of(&self.core).remove(&self.core, &|route| route.number == number);
    }

    /// Tries once to transmit every waiting message, including those in a back-off. If another context leads a route,
    /// waits for it, and takes the role away after 5 s of unanswered pings.
    pub async fn transmit(&self) -> Result<Transmitted> {
        self.check_open()?;
        let before = self.transmission_queued().await?;
        self.core.reset_backoffs().await?;
        let sent = Transmitters::of(&self.core).transmit_due(&self.core).await;
        self.check_open()?;
        let remaining = self.transmission_queued().await?;
        Ok(Transmitted { sent: sent.max(before.saturating_sub(remaining)), remaining })
    }

    /// Whether a route of this context has a message to send, now or after a back-off. Messages that only wait for an
    /// acknowledgement, or have no route here, do not count.
    pub async fn is_transmittable(&self) -> Result<bool> {
        let routes = self.core.routes.names.borrow().iter().map(|name| self.core.routes.services(name)).collect_vec();
        self.see(Transmittable(routes)).await
    }

    /// Makes a route resend the messages that were accepted but not acknowledged, in case the carrier lost them.
    pub async fn offer_again(&self, number: u64) -> Result<()> {
        self.check_open()?;
        let routes = Transmitters::of(&self.core).routes();
        let Some(route) = routes.iter().find(|route| route.number == number) else { return Ok(()) };
        route.wake_ups.offers.update(|count| count + 1);
        self.core.reset_backoffs_of(Some(self.core.routes.services(&route.name))).await
    }

    /// The services known in this context that remote brokers can send to. Queues' own services are not included.
    pub fn targets(&self) -> Vec<Rc<str>> {
        let catalog = self.core.catalog();
        let services = catalog.services.iter().filter(|(_, service)| !service.contracts.is_empty());
        services.map(|(name, _)| Rc::clone(name)).filter(|name| !catalog.queues.contains_key(name)).collect_vec()
    }

    async fn transmission_queued(&self) -> Result<u64> {
        self.see(TransmissionQueued).await
    }

    /// Accepts envelopes from remote brokers. Returns one [`Delivery`] per envelope, in order, after the commit. A
    /// malformed or forbidden envelope is refused with a reason. One that can't be stored now gets [`Delivery::Later`]
    /// and must be delivered again.
    pub async fn deliver(&self, envelopes: Vec<GivenEnvelope>, context: DeliverContext) -> Result<Vec<Delivery>> {
        self.check_open()?;
        let context = Rc::new(context);
        let mut notification = Notification::default();
        let read: Vec<_> = envelopes
            .into_iter()
            .map(|given| match given.read() {
                Ok(envelope) => {
                    let shown = given.shown();
                    let context = Rc::clone(&context);
                    let is_early = given.has_flag("early");
                    Ok(Deliver {
                        envelope,
                        is_early,
                        shown,
                        context,
                        max: self.max_inbound.unwrap_or(MAX_INBOUND_CONVERSATIONS),
                    })
                }
                Err(refusal) => Err(refuse_given(&given, &refusal, &mut notification)),
            })
            .collect_vec();
        let dropped = crate::model::message::count(notification.dropped.len());
        self.tally.add(&Counts { dropped, ..Counts::default() });
        self.core.announce(&notification);
        // Each envelope is a verb of its own: they share a storage transaction, but fail independently.
        let all = join_all(read.into_iter().map(|read| self.deliver_one(read))).await;
        all.into_iter().collect()
    }

    async fn deliver_one(&self, read: std::result::Result<Deliver, Delivery>) -> Result<Delivery> {
        let deliver = match read {
            Ok(deliver) => deliver,
            Err(refused) => return Ok(refused),
        };
        match self.call(deliver).await {
            Ok(delivery) => Ok(delivery),
            Err(error) if error.code() == ErrorCode::Closed => Err(error),
            Err(error) => Ok(Delivery::Later { after: None, reason: error.to_string().into() }),
        }
    }
}
