//! Heartbeats, by which other contexts tell a slow holder of a group from a dead one (D26). A group that a transaction
//! has held for [`HEARTBEAT_INTERVAL`] gets a lease, with Web Locks too, and each heartbeat renews it.

use std::rc::{Rc, Weak};

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::select;

use crate::model::Loss;
use crate::runtime::core::Core;

/// The time between heartbeats, in milliseconds. A shorter holding writes none.
pub(crate) const HEARTBEAT_INTERVAL: f64 = 30_000.0;

impl Core {
    /// Starts the heartbeat task if a transaction holds a group.
    pub(crate) fn ensure_heartbeat(self: &Rc<Self>) {
        if self.leases.is_some() && self.locks.is_any_held() && !self.has_heartbeat.replace(true) {
            (self.host.spawn)(heartbeat(Rc::downgrade(self)).boxed_local());
        }
    }

    /// Awaited before a call, a transaction or `close` resolves. The application may reload the page at once, and a
    /// lease left behind would lock its group.
    pub(crate) async fn leases_given_back(&self) {
        // A suspended page cannot delete leases.
        if let Some(leases) = self.leases.as_ref().filter(|_| !self.gate.is_closed()) {
            leases.given_back().await;
        }
    }

    /// Handles a group or role that another context has stolen.
    pub(crate) fn lost(&self, group: &str, number: Option<u64>) {
        self.lose_role(group);
        let Some(holder) = self.locks.lost(group, number) else { return };
        self.lose(Loss::LockStolen, |transaction| transaction.is_number(holder));
    }
}

/// Lives as long as any transaction holds a group. It does not keep the database open.
async fn heartbeat(core: Weak<Core>) {
    loop {
        let Some(this) = core.upgrade() else { return };
        let Some(leases) = this.leases.clone().filter(|_| this.locks.is_any_held() && this.is_open()) else {
            this.has_heartbeat.set(false);
            return;
        };
        let heartbeat = this.host.pulse.timer.sleep(HEARTBEAT_INTERVAL);
        let (wanted, cancelled) = oneshot::channel();
        this.next_heartbeat.set(Some(wanted));
        drop(this);
        select(heartbeat, cancelled).await;

        let Some(this) = core.upgrade() else { return };
        let now = leases.now();
        this.locks.backdate(now, now - HEARTBEAT_INTERVAL);
        let held = this.locks.held_since(now - HEARTBEAT_INTERVAL);
        if held.is_empty() {
            continue;
        }
        // A failed write is a missed heartbeat. If that leads to a takeover, the commit detects the conflict.
        let Ok(lost) = leases.renew(&held).await else { continue };
        for (holding, _) in held {
            if lost.contains(&holding) {
                this.lost(&holding.0, Some(holding.1));
            } else if !this.locks.leased(&holding) {
                leases.give_back(vec![holding], true);
            }
        }
    }
}
