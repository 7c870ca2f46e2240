//! Conversations with services of other brokers and of servers. spec/wire.md has the protocol.

mod deliver;
mod devalue;
mod envelope;
mod millis;
mod results;
mod route;
mod transport;
pub(super) mod validation;
mod wire_body;

pub use deliver::Deliver;
pub use envelope::{Acknowledgement, Envelope, MessageEnvelope};
pub use results::{AfterRefusal, Delivery, Reply, SendResult};
pub use route::{Route, RouteBuilder};
pub use transport::{Transport, TransportError};
