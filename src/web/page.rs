//! Forwards the page's lifecycle events to a connection, and remembers a suspension that comes while it is opening.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

use super::lifecycle::Lifecycle;
use super::registry::Connection;

#[derive(Debug, Default)]
pub(super) struct Page {
    is_suspended: Cell<bool>,
    /// Empty until the connection is open.
    connection: RefCell<Weak<Connection>>,
}

impl Page {
    /// Listens to the page's events until the result is dropped.
    pub(super) fn listen(self: &Rc<Self>) -> Option<Lifecycle> {
        let (suspended, restored, awake) = (Rc::clone(self), Rc::clone(self), Rc::clone(self));
        let left = Rc::clone(self);
        Lifecycle::new(
            move || suspended.set(true),
            move || if restored.is_suspended() { restored.set(false) } else { restored.wake() },
            move || awake.wake(),
            move |duration| left.leave(duration),
        )
    }

    /// Whether the page is frozen or in the back/forward cache.
    pub(super) fn is_suspended(&self) -> bool {
        self.is_suspended.get()
    }

    /// Forwards events to this connection from now on.
    pub(super) fn attach(&self, connection: &Rc<Connection>) {
        self.connection.replace(Rc::downgrade(connection));
    }

    fn wake(&self) {
        let connection = self.connection.borrow().upgrade();
        if let Some(connection) = connection {
            connection.wake_up();
        }
    }

    fn leave(&self, duration: f64) {
        let connection = self.connection.borrow().upgrade();
        if let Some(connection) = connection {
            connection.root.note_navigation(duration);
        }
    }

    fn set(&self, is_suspended: bool) {
        self.is_suspended.set(is_suspended);
        let connection = self.connection.borrow().upgrade();
        if let Some(connection) = &connection {
            if is_suspended { connection.suspend() } else { connection.restore() }
        }
    }
}
