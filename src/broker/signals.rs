//! Events that the host reports to a broker: notifications from other contexts, and the state of the connection.

use std::rc::Rc;

use super::Broker;
use crate::model::{Notification, Resumed, Thrown};

impl Broker {
    /// Wakes whatever a notification of another context concerns.
    pub fn on_notification(&self, notification: &Notification) {
        let core = &self.core;
        if notification.released {
            core.locks.wake();
        }
        if let Some(message) = &notification.role {
            core.on_election_message(message);
        }
        if let Some(Resumed { queue: None, .. }) = notification.resumed {
            core.resume_running(&[]);
            core.resume_transmissions();
        }
        if notification.cancelled || !notification.enqueued.is_empty() {
            core.end_lookaheads();
        }
        if notification.is_of_commit() {
            core.note_other_context(&notification.queues);
            core.wake.notify(&notification.queues, notification.subjects.names());
        }
        core.tell_observers(notification);
        core.wake_tasks(notification);
    }

    /// Wakes waiting calls, so that they check whether they were cancelled.
    pub fn nudge(&self) {
        self.core.wake.notify_cancelled();
    }

    /// Reports that the connection is lost or no longer needed. Every broker on it refuses calls from now on.
    pub fn abandon(&self) {
        self.core.closed.set(true);
        self.core.gate.unlock();
        self.core.locks.takeovers.clear();
        self.core.poller.wake.notify();
        for tasks in self.core.background() {
            tasks.stop();
        }
        self.core.unrouted.closing.notify();
    }

    /// Publishes a critical error, one that no message caused, to the open brokers of all contexts.
    pub fn warn(&self, source: &str, error: Thrown) {
        self.core.warn(source, error);
    }

    /// Calls `log` with the first warning of each kind about a mistake that fails no call. It must not call the broker.
    /// Only the first call for a database in this context has an effect.
    pub fn on_warning(&self, log: impl Fn(&str) + 'static) {
        self.core.warnings.log.get_or_init(|| Box::new(log));
    }

    /// Calls `lost` when the database is gone: with `true` if it may have been deleted while the page was suspended,
    /// with `false` if the browser evicted it.
    pub fn on_lost(&self, lost: Rc<dyn Fn(bool)>) {
        self.core.on_lost(lost);
    }
}
