//! Routes: the transport that carries this context's messages for each remote service. Routes are not stored. After a
//! reload, messages wait until the application adds the route again.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use futures_channel::oneshot;

use crate::base::{EndpointId, Notifier};
use crate::context::election::Election;
use crate::model::{Services, Tally};
use crate::remote::claims::Claims;
use crate::remote::transport::Transport;
use crate::verbs::reset_backoff::{offer_again, resume};
use crate::work::{VerbResult, Work};

/// The most entries of [`Route::probed`]. Each makes a pick read one more record.
const PROBED: usize = 256;

/// The leader role that transmits for a service, or for "*".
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
    /// That of the broker that has added it.
    pub(crate) tally: Rc<Tally>,
    /// The remote service, or "*".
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

impl Route {
    pub(crate) fn new(number: u64, tally: Rc<Tally>, name: Rc<str>, transport: Rc<dyn Transport>, batch: u64) -> Self {
        Self {
            number,
            tally,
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

    /// Leaves its roles to other contexts, and abandons the calls in flight.
    pub(crate) fn close(&self) {
        self.release();
        self.closing.notify();
        self.notify();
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

/// The resets that come during a transport call, before there is a wait to end.
#[derive(Debug)]
pub(crate) struct MissedWakeUps {
    before: WakeUps,
    now: Rc<WakeUps>,
}

impl MissedWakeUps {
    pub(crate) fn from_now(route: &Route) -> Self {
        Self { before: WakeUps::clone(&route.wake_ups), now: Rc::clone(&route.wake_ups) }
    }

    /// Applies them to the waits that the call has begun. `is_firm`: a server has asked for the back-off.
    pub(super) fn catch_up(&self, work: &mut Work<'_>, id: EndpointId, is_firm: bool) -> VerbResult<()> {
        if self.now.resumes != self.before.resumes && !is_firm {
            resume(work, id)?;
        }
        if self.now.offers != self.before.offers {
            offer_again(work, id, &Services::AllBut(Vec::new()))?;
        }
        Ok(())
    }
}
