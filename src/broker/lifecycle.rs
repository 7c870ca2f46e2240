//! Suspending and restoring a context with its page (back/forward cache, frozen tab).
//!
//! A suspended page runs no code, so any lock or storage transaction that it kept would block the other tabs.
//! Suspending releases them and closes the gate in front of the store and the locks. New requests wait at the gate.

use super::Broker;
use crate::model::{Loss, Notification};

impl Broker {
    /// Call when the page is frozen or enters the back/forward cache. Rolls back the open transactions of all brokers
    /// on this connection, closes the connection and releases every lock. Later calls wait for [`Broker::restore`].
    /// Idempotent.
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
        for tasks in self.core.background() {
            tasks.stop();
        }
    }

    /// Call when the page runs again. Waiting calls continue, and listeners are notified that anything may have changed.
    pub fn restore(&self) {
        let core = &self.core;
        if !core.gate.set(false) {
            return;
        }
        core.locks.wake();
        core.wake.notify_all();
        // Due work may have changed meanwhile, or the database may have been replaced. A poll finds out both.
        core.poll_by(core.host.clock.now());
        core.keep_polling();
        for tasks in core.background() {
            tasks.wake(true);
            tasks.start(core);
        }
        core.ask_for_roles();
        core.sources.changed.notify();
        core.publish_locally(&Notification { restored: true, ..core.anything_changed() });
    }

    /// Call when a navigation begins, which may fail the page's requests for `duration` milliseconds. The failures of
    /// attempts that run during that time are not counted.
    pub fn note_navigation(&self, duration: f64) {
        self.core.note_navigation(duration);
    }

    /// Call when timers may have been throttled, as in a background tab. Processes whatever is due by now.
    pub fn wake(&self) {
        // Poll even if nothing is known to be due: a tab may have died between its commit and its notification.
        self.core.poll_by(self.core.host.clock.now());
        self.core.poller.wake.notify();
        for tasks in self.core.background() {
            tasks.wake(true);
        }
        self.core.ask_for_roles();
        self.core.offer_roles();
    }

    /// Whether the broker is suspended and not yet restored.
    pub fn is_suspended(&self) -> bool {
        self.core.gate.is_closed()
    }
}
