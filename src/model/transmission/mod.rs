//! Transmission: messages for services of other brokers go out, theirs come in, each once and in order.
//!
//! A row that is sent to a far service stays with the endpoint that sent it until it is acknowledged: the copy that retention keeps and the row to
//! be transmitted are one record. The endpoint says up to where everything is acknowledged, and a turn, that something waits.

pub(crate) mod envelope;
pub(crate) mod inbound;
pub(crate) mod transport;

use std::rc::Rc;

/// The far services that a route is for.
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
