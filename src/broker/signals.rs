//! What a broker is told from outside: by other contexts, and by whoever holds its connection.

use std::rc::Rc;

use super::Broker;
use crate::model::{ElectionMessage, Thrown};

impl Broker {
    /// Another context has committed something that touches these queues.
    pub fn on_commit(&self, queues: &[Rc<str>]) {
        self.core.wake.notify(queues);
    }

    /// Another context has given a group back.
    pub fn on_release(&self) {
        self.core.locks.wake();
        self.core.wake.notify_all();
    }

    /// Lets whoever waits look whether it is still wanted.
    pub fn nudge(&self) {
        self.core.wake.notify_all();
    }

    /// The connection is gone, or nobody needs it any more: whatever is asked of any broker over it is refused from now on.
    pub fn abandon(&self) {
        self.core.closed.set(true);
        self.core.gate.unlock();
        self.core.locks.takeovers.clear();
        self.core.poller.wake.notify();
        self.core.stored.close();
        self.core.transmission.close();
    }

    /// Another context has committed something that is due at a time.
    pub fn on_due(&self, at: f64) {
        self.core.poll_by(at);
    }

    /// Another context has committed something for a store of the application's own.
    pub fn on_handoff(&self) {
        self.core.wake_store_poller();
    }

    /// Another context has committed something that is to be transmitted.
    pub fn on_outgoing(&self) {
        self.core.transmit_by();
    }

    /// What another context says about who does a thing for all.
    pub fn on_election_message(&self, notification: &ElectionMessage) {
        self.core.on_election_message(notification);
    }

    /// Something goes wrong that is no message's fault: whoever is open hears of it.
    pub fn warn(&self, source: &str, error: Thrown) {
        self.core.warn(source, error);
    }

    /// Calls `lost` when the database is gone: with `true` if it may have been deleted while the page slept, with `false` if the browser has thrown
    /// it away.
    pub fn on_lost(&self, lost: Rc<dyn Fn(bool)>) {
        self.core.on_lost(lost);
    }
}
