//! TODO

use super::Broker;
use crate::features::custom_store::poller::keep_polling_store;
use crate::features::transmitter::keep_transmitting;
use crate::model::Loss;

impl Broker {
    /// The page is put away or frozen: rolls back the open transactions of all brokers over this connection, and lets go of the connection and of
    /// every lock. What is asked for from now on waits. Idempotent.
    pub fn suspend(&self) {
        let core = &self.core;
        if !core.gate.set(true) {
            return;
        }
        core.lose(Loss::Suspended, |_| true);
        core.locks.takeovers.clear();
        core.locks.release_all();
        core.host.store.let_go();
        core.poller.wake.notify();
        core.stored.close();
        core.transmission.close();
    }

    /// The page is back: what was asked for goes on, whoever waits looks again, and listeners hear that everything may have changed.
    pub fn restore(&self) {
        let core = &self.core;
        if !core.gate.set(false) {
            return;
        }
        core.locks.wake();
        core.wake.notify_all();
        // What is due may be another thing by now, or in another database.
        core.poll_by(core.host.clock.now());
        core.keep_polling();
        core.wake_store_poller_eagerly();
        keep_polling_store(core);
        core.transmit_by();
        keep_transmitting(core);
        core.ask_for_roles();
        core.publish_locally(&core.anything_changed());
    }

    /// The page may have been in the background, where timers are late: what is due by now is done, if anything is.
    pub fn wake(&self) {
        // Not by what is known alone: a tab that died between its commit and its hint told nobody.
        self.core.poll_by(self.core.host.clock.now());
        self.core.poller.wake.notify();
        self.core.wake_store_poller_eagerly();
        self.core.transmit_by();
        self.core.ask_for_roles();
        self.core.offer_roles();
    }

    /// Whether [`Broker::suspend`] was called last.
    pub fn is_suspended(&self) -> bool {
        self.core.gate.is_closed()
    }
}
