//! Routes: the transport that carries this context's messages for each remote service. Routes are not stored. After a
//! reload, messages wait until the application adds the route again.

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

/// The most entries of [`Route::probed`]. Each makes a pick read one more record.
const PROBED: usize = 256;

/// The leader role that transmits for a service, or for [`ANY`].
pub(crate) fn role_of(name: &str) -> Rc<Election> {
    Rc::new(Election::new(&format!("route:{name}")))
}

/// Counts the wake-ups of a route. One that comes during a transport call applies to the wait that follows the call.
#[derive(Clone, Debug, Default)]
pub(crate) struct WakeUps {
    /// Each ends the back-offs.
    pub(crate) resumes: Cell<u64>,
    /// Each offers accepted messages again.
    pub(crate) offers: Cell<u64>,
}

/// A route and the state of its transmitter.
pub(crate) struct Route {
    /// Unique within the context.
    pub(crate) number: u64,
    /// The remote service, or [`ANY`].
    pub(crate) name: Rc<str>,
    pub(crate) transport: Rc<dyn Transport>,
    /// The most messages in one call of the transport.
    pub(crate) batch: u64,
    pub(crate) role: Rc<Election>,
    pub(crate) claims: Claims,
    pub(crate) is_removed: Cell<bool>,
    pub(crate) is_running: Cell<bool>,
    /// There may be new work since the transmitter last checked.
    pub(crate) is_wanted: Cell<bool>,
    /// Wakes the transmitter.
    pub(crate) wake: Notifier,
    pub(crate) wake_ups: Rc<WakeUps>,
    /// Abandons the transport calls in flight.
    pub(crate) closing: Notifier,
    /// Notified when the transmitter has nothing to do.
    pub(crate) idle: Notifier,
    /// How many messages the transport has delivered or accepted.
    pub(crate) sent: Cell<u64>,
    /// The service looked at last.
    pub(crate) after: RefCell<Option<Rc<str>>>,
    /// Endpoints whose conversations can be neither read nor repaired.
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
            wake_ups: Rc::default(),
            closing: Notifier::default(),
            idle: Notifier::default(),
            sent: Cell::new(0),
            after: RefCell::default(),
            unreadable: RefCell::default(),
            probed: RefCell::default(),
        }
    }

    /// Records which conversations a pick returned. Returns whether to pick again, because it found none while some
    /// were excluded as probed.
    pub(crate) fn rotate(&self, picked: &[EndpointId], is_slow: bool) -> bool {
        let mut probed = self.probed.borrow_mut();
        let was_limited = !probed.is_empty();
        if !is_slow || picked.is_empty() || probed.len() >= PROBED {
            probed.clear();
        }
        probed.extend(picked.iter().filter(|_| is_slow));
        was_limited && picked.is_empty()
    }

    /// Releases all its roles.
    pub(crate) fn release(&self) {
        self.claims.release();
        self.role.release();
    }

    /// Wakes the transmitter, whatever it is waiting for.
    pub(crate) fn notify(&self) {
        self.is_wanted.set(true);
        self.wake.notify();
    }

    /// Signals new work. A transmitter that waits for its role is not woken, so it keeps its place in the lock's queue.
    pub(crate) fn want(&self) {
        self.is_wanted.set(true);
        if !self.role.is_waiting() {
            self.notify();
        }
    }

    pub(crate) fn sent(&self) -> u64 {
        self.sent.get()
    }

    /// The roles that the route needs and another holder has.
    pub(crate) fn awaited(&self) -> Vec<Rc<Election>> {
        if self.role.is_waiting() { vec![Rc::clone(&self.role)] } else { self.claims.denied_roles() }
    }

    /// Signals new work, and resolves when the transmitter is idle.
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
    /// The roles whose leaders have not answered a ping, with the time of the first unanswered one.
    pub(crate) silent: RefCell<Vec<(Rc<str>, Instant)>>,
    /// The services for which another context has said that it has a route: see `runtime::unrouted`.
    pub(crate) elsewhere: RefCell<Vec<Rc<str>>>,
}

impl Transmission {
    pub(crate) fn add(&self, route: &Rc<Route>) {
        self.routes.borrow_mut().push(Rc::clone(route));
        // The route "*" may no longer cover this service.
        self.notify();
    }

    pub(crate) fn remove(&self, number: u64) {
        let removed = self.routes.borrow().iter().position(|route| route.number == number);
        let Some(route) = removed.map(|index| self.routes.borrow_mut().remove(index)) else { return };
        route.is_removed.set(true);
        route.release();
        route.closing.notify();
        route.notify();
        // The route "*" may cover this service now.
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

    pub(crate) fn has(&self, name: &str) -> bool {
        self.routes.borrow().iter().any(|route| *route.name == *name)
    }

    /// Whether there is a route to a service.
    pub(crate) fn leads_to(&self, service: &str) -> bool {
        self.routes.borrow().iter().any(|route| *route.name == *service || *route.name == *ANY)
    }

    /// The services that a route covers. A named route takes precedence over [`ANY`].
    pub(crate) fn services(&self, route: &Route) -> Services {
        if *route.name != *ANY {
            return Services::One(Rc::clone(&route.name));
        }
        let routes = self.routes.borrow();
        let named = routes.iter().map(|route| &route.name).filter(|name| ***name != *ANY);
        Services::AllBut(named.cloned().collect())
    }

    pub(crate) fn notify(&self) {
        for route in &self.routes() {
            route.notify();
        }
    }

    /// The calls in flight skip their back-off if they fail.
    pub(crate) fn resume_running(&self) {
        for route in &self.routes() {
            route.wake_ups.resumes.update(|count| count + 1);
        }
    }

    /// Signals new work to every route.
    pub(crate) fn want(&self) {
        for route in &self.routes() {
            route.want();
        }
    }

    /// On suspension, or when the last broker closes: leaves the roles to other contexts and abandons the calls in flight.
    pub(crate) fn close(&self) {
        for route in self.routes() {
            route.release();
            route.closing.notify();
            route.notify();
        }
    }
}
