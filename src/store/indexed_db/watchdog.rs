//! Aborts transactions that IndexedDB never answers, and has their connection replaced. A frozen tab may block them, or
//! the connection may have died silently.
//!
//! It counts ticks instead of reading a clock, so a suspended page or machine loses one tick, not the whole time limit.

use std::cell::RefCell;
use std::rc::Rc;

use gloo_timers::callback::Timeout;

use super::connection::{Connection, Fate};
use super::transaction::Running;

/// In milliseconds.
const TICK: u32 = 5_000;
/// Ticks without an answer to any request: 30 seconds.
const PATIENCE: u32 = 6;
/// A large commit is silent until it is on disk, and giving up leaves its outcome unknown: two minutes.
const COMMIT_PATIENCE: u32 = 24;

/// One timer serves all transactions of a connection.
#[derive(Default)]
pub(super) struct Watchdog {
    /// Oldest first.
    watched: RefCell<Vec<Rc<Running>>>,
    timer: RefCell<Option<Timeout>>,
}

impl Connection {
    pub(super) fn watch(self: &Rc<Self>, running: &Rc<Running>) {
        self.watchdog.watched.borrow_mut().push(Rc::clone(running));
        if self.watchdog.timer.borrow().is_none() {
            self.wind();
        }
    }

    pub(super) fn unwatch(&self, running: &Rc<Running>) {
        let position = self.watchdog.watched.borrow().iter().position(|other| Rc::ptr_eq(other, running));
        if let Some(position) = position {
            self.watchdog.watched.borrow_mut().remove(position);
        }
        self.rest();
    }

    /// A closed connection leaves no timer behind. An open one keeps it for its next transaction.
    pub(super) fn rest(&self) {
        if self.fate() != Fate::Open && self.watchdog.watched.borrow().is_empty() {
            self.watchdog.timer.take();
        }
    }

    fn wind(self: &Rc<Self>) {
        let connection = Rc::downgrade(self);
        let timer = Timeout::new(TICK, move || {
            if let Some(connection) = &connection.upgrade() {
                Self::tick(connection);
            }
        });
        self.watchdog.timer.replace(Some(timer));
    }

    fn tick(self: &Rc<Self>) {
        self.watchdog.timer.take();
        if self.watchdog.watched.borrow().is_empty() {
            self.losses.repeats.set(0);
        }
        self.check_doubtful();
        // Time spent queued behind an active transaction of this connection does not count.
        let mut is_queued = false;
        for running in self.watchdog.watched.take() {
            let silence = running.silence.get();
            if silence >= if running.is_committing() { COMMIT_PATIENCE } else { PATIENCE } {
                self.give_up(&running);
                continue;
            }
            running.silence.set(if is_queued { 1 } else { silence + 1 });
            is_queued |= silence == 0 || running.is_committing();
            self.watch(&running);
        }
    }
}
