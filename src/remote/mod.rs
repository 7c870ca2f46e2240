//! Conversations with services of other brokers. [`transmitter`] sends, and [`deliver`] receives.
//!
//! A row for a remote service stays with its sender until it is acknowledged. The same record serves as the retained
//! copy. The endpoint records how far its messages are acknowledged, and an outgoing entry says that some still wait.
//! Every build keeps those records consistent, in `rules::remote`.

mod backoff;
pub(crate) mod broker;
mod claims;
pub(crate) mod deliver;
pub(crate) mod envelope;
pub(crate) mod inbound;
mod pick;
mod route;
mod router;
mod settle;
mod transmittable;
pub(crate) mod transmitter;
pub(crate) mod transport;

pub(crate) use self::deliver::delivery::Delivery;
pub(crate) use self::envelope::{Acknowledgement, MessageEnvelope};
pub(crate) use self::transport::{Reply, SendResult, Sending, Transport};
