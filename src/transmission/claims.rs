//! The route "*" also takes the role of each service that it transmits for. Another context may have a route of that
//! name, and only one of the two may have a conversation's messages in flight.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use super::pick::Services;
use super::route::role_of;
use crate::clock::Instant;
use crate::core::Core;
use crate::role::Role;

/// How long a service that another route transmits for is left alone, in milliseconds.
pub(super) const ASK_AGAIN: f64 = 1_000.0;

/// The services that a route has asked for.
#[derive(Default)]
pub(super) struct Claims {
    held: RefCell<Vec<(Rc<str>, Rc<Role>)>>,
    denied: RefCell<Vec<Rc<str>>>,
    denied_at: Cell<Instant>,
}

impl Claims {
    pub(super) async fn claim(&self, core: &Rc<Core>, service: Rc<str>) {
        let role = role_of(&service);
        if core.try_lead(&role).await {
            self.held.borrow_mut().push((service, role));
        } else {
            core.besiege_lock(Rc::clone(&role.lock));
            self.denied.borrow_mut().push(service);
            self.denied_at.set(core.host.pulse.clock.now());
        }
    }

    pub(super) fn services(&self) -> Vec<Rc<str>> {
        self.held.borrow().iter().map(|(service, _)| Rc::clone(service)).collect()
    }

    pub(super) fn roles(&self) -> Vec<Rc<Role>> {
        self.held.borrow().iter().map(|(_, role)| Rc::clone(role)).collect()
    }

    /// The services to leave alone for now.
    pub(super) fn denied(&self, now: Instant) -> Vec<Rc<str>> {
        if (now - self.denied_at.get()).abs() >= ASK_AGAIN {
            self.denied.take();
        }
        self.denied.borrow().clone()
    }

    pub(super) fn is_any_denied(&self) -> bool {
        !self.denied.borrow().is_empty()
    }

    /// Whether one was taken away, is to be handed on, or has got a route of its own.
    pub(super) fn is_any_stale(&self, services: &Services) -> bool {
        self.held.borrow().iter().any(|(service, role)| !role.leads() || !services.has(service))
    }

    pub(super) fn let_go(&self) {
        self.held.take().iter().for_each(|(_, role)| role.let_go());
    }

    pub(super) fn forget_denied(&self) {
        self.denied.take();
    }

    pub(super) fn denied_roles(&self) -> Vec<Rc<Role>> {
        self.denied.borrow().iter().map(|service| role_of(service)).collect()
    }
}
