//! The data that is exchanged with other brokers: envelopes, their validation, and the transport interface.
//!
//! A row for a remote service stays with its sender until it is acknowledged. The same record serves as the retained
//! copy. The endpoint records how far its messages are acknowledged, and an outgoing entry says that some still wait.
//!
//! This module must not call a transport: `features::transmitter` does.

pub(crate) mod envelope;
pub(crate) mod inbound;
pub(crate) mod transport;

use std::rc::Rc;

/// The remote services that a route is for.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Services {
    One(Rc<str>),
    /// All that have no route of their own here.
    AllBut(Vec<Rc<str>>),
}

impl Services {
    pub(crate) fn has(&self, service: &str) -> bool {
        match self {
            Self::One(one) => **one == *service,
            Self::AllBut(others) => others.iter().all(|other| **other != *service),
        }
    }
}
