//! Signs of life: what a transaction holds for long is shown to be held, so that others can tell a slow holder from a dead one (D26).

use std::rc::{Rc, Weak};

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::select;

use crate::model::Loss;
use crate::runtime::core::Core;

/// From one sign of life to the next, in milliseconds, and how long a group is held without any.
pub(crate) const HEARTBEAT_INTERVAL: f64 = 30_000.0;

impl Core {
    /// A transaction may hold a group: sees to it that there are signs of life while one does.
    pub(crate) fn ensure_heartbeat(self: &Rc<Self>) {
        if self.leases.is_some() && self.locks.is_any_held() && !self.has_heartbeat.replace(true) {
            (self.host.spawn)(heartbeat(Rc::downgrade(self)).boxed_local());
        }
    }

    /// Awaited before the application hears of an outcome: it may reload the page at once, and a lease left behind would lock its group.
    pub(crate) async fn leases_given_back(&self) {
        // While the page sleeps nothing can be given back.
        if let Some(leases) = self.leases.as_ref().filter(|_| !self.gate.is_closed()) {
            leases.given_back().await;
        }
    }

    /// Another context has taken a group or a role over.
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
        let held = this.locks.held_since(leases.now() - HEARTBEAT_INTERVAL);
        if held.is_empty() {
            continue;
        }
        // One that can't be written is missed; if others take it for the last one, the commit keeps them apart.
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
