//! The context and the result of delivering an envelope.

use std::rc::Rc;

use crate::model::archive::DropCause;
use crate::model::{Dropped, Notification};
use crate::remote::envelope::{Acknowledgement, MessageEnvelope};
use crate::remote::inbound::{GivenEnvelope, Refusal};

/// The result of delivering an envelope, after the commit.
#[derive(Clone, Debug)]
pub enum Delivery {
    /// It is stored. Send the acknowledgement back. There is none while number 0 is missing, or for an acknowledgement.
    Stored(Option<Acknowledgement>),
    /// It is a duplicate, or its conversation no longer takes it.
    Repeated(Option<Acknowledgement>),
    /// It is to be delivered again.
    Later {
        /// The least wait, in milliseconds.
        after: Option<f64>,
        /// Why it was not stored now.
        reason: Rc<str>,
    },
    /// It must not be delivered again.
    Refused {
        /// The name of the refusal, followed by the details.
        reason: Rc<str>,
        /// The Error to send back.
        reply: Option<Box<MessageEnvelope>>,
    },
}

/// Where an envelope comes from.
#[derive(Clone, Debug, Default)]
pub struct DeliverContext {
    /// The sending broker, if the transport has authenticated it.
    pub from: Option<Rc<str>>,
    /// The names of the transport's routes. `None` if the application delivers the envelope itself.
    pub via: Option<Vec<Rc<str>>>,
}

/// Refuses an envelope before anything is read, and adds it to the notification as dropped.
pub(crate) fn refuse_given(given: &GivenEnvelope, refusal: &Refusal, notification: &mut Notification) -> Delivery {
    let reason = Rc::clone(&refusal.0);
    notification.dropped.push(Dropped {
        cause: DropCause::Refused,
        reason: Rc::clone(&reason),
        message: Vec::new(),
        envelope: Some(given.shown()),
    });
    Delivery::Refused { reason, reply: None }
}

pub(crate) fn later(after: Option<f64>, reason: impl Into<Rc<str>>) -> Delivery {
    Delivery::Later { after, reason: reason.into() }
}
