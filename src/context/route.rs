//! Routes: where messages for far services go, in this context. None of it is stored: a route is given again after a reload, and rows wait until then.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;

use futures_channel::oneshot;

use crate::base::{EndpointId, Instant, Notifier};
use crate::context::election::Election;
use crate::context::route_claims::Claims;
use crate::model::{Services, Transport};

/// The name of a route for every service that has none of its own.
pub(crate) const ANY: &str = "*";

/// At most so many conversations are passed over because they were probed. Each makes a pick read one more record.
const PROBED: usize = 256;

/// The role of transmitting for a service, or for [`ANY`].
pub(crate) fn role_of(name: &str) -> Rc<Election> {
    Rc::new(Election::new(&format!("route:{name}")))
}

/// A route, and how it stands.
pub(crate) struct Route {
    /// No two of a context have the same.
    pub(crate) number: u64,
    /// The far service, or [`ANY`].
    pub(crate) name: Rc<str>,
    pub(crate) transport: Rc<dyn Transport>,
    /// At most so many messages are handed over at once.
    pub(crate) batch: u64,
    pub(crate) role: Rc<Election>,
    pub(crate) claims: Claims,
    pub(crate) is_removed: Cell<bool>,
    pub(crate) is_running: Cell<bool>,
    /// Something has come since it last looked.
    pub(crate) is_wanted: Cell<bool>,
    /// What the transmitter is woken by.
    pub(crate) wake: Notifier,
    /// Of the calls that are under way: told when nobody waits for their answers any more.
    pub(crate) closing: Notifier,
    /// Who waits until there is nothing to do.
    pub(crate) idle: Notifier,
    /// How many messages have left by it, or were accepted.
    pub(crate) sent: Cell<u64>,
    /// The service looked at last.
    pub(crate) after: RefCell<Option<Rc<str>>>,
    /// Conversations that can't be read, and can't be mended.
    pub(crate) unreadable: RefCell<Vec<EndpointId>>,
    /// Conversations that were tried one at a time while the transport was slow. Others go before they are tried again.
    pub(crate) probed: RefCell<Vec<EndpointId>>,
}

impl fmt::Debug for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Route").field("name", &self.name).field("role", &self.role).finish_non_exhaustive()
    }
}

impl Route {
    pub(crate) fn new(number: u64, name: Rc<str>, transport: Rc<dyn Transport>, batch: u64) -> Self {
        Self {
            number,
            role: role_of(&name),
            claims: Claims::default(),
            name,
            transport,
            batch,
            is_removed: Cell::new(false),
            is_running: Cell::new(false),
            is_wanted: Cell::new(false),
            wake: Notifier::default(),
            closing: Notifier::default(),
            idle: Notifier::default(),
            sent: Cell::new(0),
            after: RefCell::default(),
            unreadable: RefCell::default(),
            probed: RefCell::default(),
        }
    }

    /// Notes which conversations a pick has given. Returns whether to pick again, because it gave none while some were
    /// passed over.
    pub(crate) fn rotate(&self, picked: &[EndpointId], is_slow: bool) -> bool {
        let mut probed = self.probed.borrow_mut();
        let was_limited = !probed.is_empty();
        if !is_slow || picked.is_empty() || probed.len() >= PROBED {
            probed.clear();
        }
        probed.extend(picked.iter().filter(|_| is_slow));
        was_limited && picked.is_empty()
    }

    /// Lets go of its roles.
    pub(crate) fn release(&self) {
        self.claims.release();
        self.role.release();
    }

    /// Wakes it, whatever it waits for.
    pub(crate) fn notify(&self) {
        self.is_wanted.set(true);
        self.wake.notify();
    }

    /// Something is to be transmitted. Who waits for the role keeps its place in the line.
    pub(crate) fn want(&self) {
        self.is_wanted.set(true);
        if !self.role.is_waiting() {
            self.notify();
        }
    }

    /// How many messages have left by it, or were accepted.
    pub(crate) fn sent(&self) -> u64 {
        self.sent.get()
    }

    /// The roles that it needs and somebody else holds.
    pub(crate) fn awaited(&self) -> Vec<Rc<Election>> {
        if self.role.is_waiting() { vec![Rc::clone(&self.role)] } else { self.claims.denied_roles() }
    }

    /// Looks now. Resolves when there is nothing to do.
    pub(crate) fn wake(&self) -> oneshot::Receiver<()> {
        let idle = self.idle.listen();
        self.want();
        idle
    }
}

/// The routes of a context.
#[derive(Debug, Default)]
pub(crate) struct Transmission {
    routes: RefCell<Vec<Rc<Route>>>,
    /// The roles whose holders were pinged and have not answered, and since when.
    pub(crate) silent: RefCell<Vec<(Rc<str>, Instant)>>,
}

impl Transmission {
    pub(crate) fn add(&self, route: &Rc<Route>) {
        self.routes.borrow_mut().push(Rc::clone(route));
        // Another one may not be for this service any more.
        self.notify();
    }

    pub(crate) fn remove(&self, number: u64) {
        let removed = self.routes.borrow().iter().position(|route| route.number == number);
        let Some(route) = removed.map(|index| self.routes.borrow_mut().remove(index)) else { return };
        route.is_removed.set(true);
        route.release();
        route.closing.notify();
        route.notify();
        // "*" may be for its service from now on.
        self.notify();
    }

    pub(crate) fn routes(&self) -> Vec<Rc<Route>> {
        self.routes.borrow().clone()
    }

    pub(crate) fn roles(&self) -> Vec<Rc<Election>> {
        let mut roles = Vec::new();
        for route in self.routes() {
            roles.push(Rc::clone(&route.role));
            roles.append(&mut route.claims.roles());
        }
        roles
    }

    /// Whether there is a route of this name.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.routes.borrow().iter().any(|route| *route.name == *name)
    }

    /// Whether there is a route to a service.
    pub(crate) fn leads_to(&self, service: &str) -> bool {
        self.routes.borrow().iter().any(|route| *route.name == *service || *route.name == *ANY)
    }

    /// The services that a route is for: names win.
    pub(crate) fn services(&self, route: &Route) -> Services {
        if *route.name != *ANY {
            return Services::One(Rc::clone(&route.name));
        }
        let routes = self.routes.borrow();
        let named = routes.iter().map(|route| &route.name).filter(|name| ***name != *ANY);
        Services::AllBut(named.cloned().collect())
    }

    /// Wakes all.
    pub(crate) fn notify(&self) {
        self.routes().iter().for_each(|route| route.notify());
    }

    /// Something is to be transmitted.
    pub(crate) fn want(&self) {
        self.routes().iter().for_each(|route| route.want());
    }

    /// The page sleeps, or the last broker is closed: another context is to transmit, and no answer is waited for.
    pub(crate) fn close(&self) {
        for route in self.routes() {
            route.release();
            route.closing.notify();
            route.notify();
        }
    }
}
