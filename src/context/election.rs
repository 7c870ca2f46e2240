//! This context's state in the election for one leader role. `runtime::election` runs the election.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;

use futures_channel::oneshot;

use crate::context::lease::{LEADER, Leases};
use crate::context::locks::Guard;

pub(crate) struct Election {
    pub(crate) name: Rc<str>,
    /// The name of the role's lock. It cannot collide with a group id.
    pub(crate) lock: Rc<str>,
    pub(crate) term: RefCell<Option<Term>>,
    pub(crate) is_waiting: Cell<bool>,
    /// Such a role has no lease, and is handed over at once.
    pub(crate) is_never_idle: bool,
    /// The role is to be handed over once the work in flight has finished.
    is_leaving: Cell<bool>,
}

/// What the leader holds during its term.
pub(crate) struct Term {
    pub(crate) _guard: Option<Guard>,
    /// Dropping it stops the heartbeat.
    pub(crate) _heartbeat: oneshot::Sender<()>,
    /// Set once there is a lease to give back.
    pub(crate) leases: Option<Rc<Leases>>,
}

impl fmt::Debug for Election {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Role").field("name", &self.name).field("is_held", &self.is_held()).finish_non_exhaustive()
    }
}

impl Default for Election {
    /// The role that polls the custom store.
    fn default() -> Self {
        Self { is_never_idle: true, ..Self::new("poller") }
    }
}

impl Election {
    pub(crate) fn new(name: &str) -> Self {
        Self {
            name: name.into(),
            lock: format!("role:{name}").into(),
            term: RefCell::default(),
            is_waiting: Cell::new(false),
            is_never_idle: false,
            is_leaving: Cell::new(false),
        }
    }

    pub(crate) fn is_held(&self) -> bool {
        self.term.borrow().is_some()
    }

    /// Whether the role is held and new work may start under it.
    pub(crate) fn leads(&self) -> bool {
        self.is_held() && !self.is_leaving.get()
    }

    /// Stops new work. The task that uses the role releases it when the work in flight has finished.
    pub(crate) fn leave(&self) {
        self.is_leaving.set(self.is_held());
    }

    /// Whether this context is waiting for the role's lock or lease.
    pub(crate) fn is_waiting(&self) -> bool {
        self.is_waiting.get()
    }

    pub(crate) fn release(&self) {
        self.is_leaving.set(false);
        if let Some(leases) = self.term.take().and_then(|term| term.leases) {
            leases.give_back(vec![(Rc::clone(&self.lock), LEADER)], false);
        }
    }
}
