//! TODO

use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;

use futures_channel::oneshot;

use crate::context::lease::{Leases, ROLE};
use crate::context::locks::Guard;

/// Whether this context has a role.
pub(crate) struct Election {
    pub(crate) name: Rc<str>,
    /// The name of its lock. No group is called that.
    pub(crate) lock: Rc<str>,
    pub(crate) term: RefCell<Option<Term>>,
    pub(crate) is_waiting: Cell<bool>,
    /// Another context is to have it once what is under way is done.
    is_leaving: Cell<bool>,
}

/// What the holder of a role has.
pub(crate) struct Term {
    pub(crate) _guard: Option<Guard>,
    /// Dropping it ends the signs of life.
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
    /// The one that polls a store of the application's own.
    fn default() -> Self {
        Self::new("poller")
    }
}

impl Election {
    pub(crate) fn new(name: &str) -> Self {
        Self {
            name: name.into(),
            lock: format!("role:{name}").into(),
            term: RefCell::default(),
            is_waiting: Cell::new(false),
            is_leaving: Cell::new(false),
        }
    }

    pub(crate) fn is_held(&self) -> bool {
        self.term.borrow().is_some()
    }

    /// Whether it is held, and something more may be begun by it.
    pub(crate) fn leads(&self) -> bool {
        self.is_held() && !self.is_leaving.get()
    }

    /// Nothing more is to be begun by it: whoever does something by it lets go when that is done.
    pub(crate) fn leave(&self) {
        self.is_leaving.set(self.is_held());
    }

    /// Whether it waits in line.
    pub(crate) fn is_waiting(&self) -> bool {
        self.is_waiting.get()
    }

    /// Lets go of it.
    pub(crate) fn release(&self) {
        self.is_leaving.set(false);
        if let Some(leases) = self.term.take().and_then(|term| term.leases) {
            leases.give_back(vec![(Rc::clone(&self.lock), ROLE)], false);
        }
    }
}
