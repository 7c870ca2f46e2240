//! Forwards the page's lifecycle events to a connection, and handles a suspension that comes while it is opening.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

use super::lifecycle::Lifecycle;
use super::registry::Connection;
use crate::base::{Notifier, Result};
use crate::store::Store;

#[derive(Default)]
pub(super) struct Page {
    is_suspended: Cell<bool>,
    /// Notified when the page is suspended or restored.
    changed: Notifier,
    /// The store, while the broker is being opened on it.
    opening: RefCell<Option<Rc<dyn Store>>>,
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

    /// Runs `open`, whose storage transactions a suspension rolls back. It then runs again once the page is restored.
    pub(super) async fn open_on<T>(&self, store: &Rc<dyn Store>, open: impl AsyncFn() -> Result<T>) -> Result<T> {
        loop {
            let mut changed = self.changed.listen();
            self.opening.replace(Some(Rc::clone(store)));
            let opened = open().await;
            self.opening.take();
            match opened {
                Err(error) if error.is_rolled_back() && changed.try_recv() != Ok(None) => {}
                opened => return opened,
            }
            while self.is_suspended() {
                // The loop checks the state again, so the result does not matter.
                let _ = self.changed.listen().await;
            }
        }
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
        self.changed.notify();
        if let Some(store) = self.opening.borrow().as_ref().filter(|_| is_suspended) {
            store.let_go();
        }
        let connection = self.connection.borrow().upgrade();
        if let Some(connection) = &connection {
            if is_suspended { connection.suspend() } else { connection.restore() }
        }
    }
}
