//! The route "*" also takes the role of each service that it transmits for. Another context may have a route of that
//! name, and only one of the two may have a conversation's messages in flight.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use crate::base::{CollectVec, Instant};
use crate::context::election::Election;
use crate::model::Services;
use crate::remote::route::role_of;

/// How long a service that another route transmits for is left alone, in milliseconds.
pub(crate) const ASK_AGAIN: f64 = 1_000.0;

/// The services whose roles the route "*" holds, or was denied.
#[derive(Default)]
pub(crate) struct Claims {
    held: RefCell<Vec<(Rc<str>, Rc<Election>)>>,
    denied: RefCell<Vec<Rc<str>>>,
    denied_at: Cell<Instant>,
}

impl Claims {
    pub(crate) fn hold(&self, service: Rc<str>, role: Rc<Election>) {
        self.held.borrow_mut().push((service, role));
    }

    pub(crate) fn deny(&self, service: Rc<str>, now: Instant) {
        self.denied.borrow_mut().push(service);
        self.denied_at.set(now);
    }

    pub(crate) fn services(&self) -> Vec<Rc<str>> {
        self.held.borrow().iter().map(|(service, _)| Rc::clone(service)).collect_vec()
    }

    pub(crate) fn roles(&self) -> Vec<Rc<Election>> {
        self.held.borrow().iter().map(|(_, role)| Rc::clone(role)).collect_vec()
    }

    /// The services to leave alone for now.
    pub(crate) fn denied(&self, now: Instant) -> Vec<Rc<str>> {
        if (now - self.denied_at.get()).abs() >= ASK_AGAIN {
            self.denied.take();
        }
        self.denied.borrow().clone()
    }

    pub(crate) fn is_any_denied(&self) -> bool {
        !self.denied.borrow().is_empty()
    }

    /// Whether a held role was stolen or is being handed over, or its service now has a named route.
    pub(crate) fn is_any_stale(&self, services: &Services) -> bool {
        self.held.borrow().iter().any(|(service, role)| !role.leads() || !services.has(service))
    }

    pub(crate) fn release(&self) {
        for (_, role) in &self.held.take() {
            role.release();
        }
    }

    pub(crate) fn forget_denied(&self) {
        self.denied.take();
    }

    pub(crate) fn denied_roles(&self) -> Vec<Rc<Election>> {
        self.denied.borrow().iter().map(|service| role_of(service)).collect_vec()
    }
}
