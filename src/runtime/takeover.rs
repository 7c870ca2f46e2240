//! Takeovers: a Web Lock is stolen from a holder that sends no heartbeat (D26).
//!
//! A call that finds a group held by another context starts a watch. After [`HEARTBEAT_INTERVAL`] the watch queues for
//! the lock, so any release ends it, and a holder that outlasts it has held the lock throughout. After [`LIFE`] with
//! the same holder and no live lease, this context writes its own lease, steals the lock and releases both. The old
//! holder learns of it from Web Locks, at its next heartbeat, or when its commit is refused.

use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::{Either, select};

use crate::context::lease::{LIFE, Leases};
use crate::context::locks::{Locks, Sharing};
use crate::runtime::core::Core;
use crate::runtime::heartbeat::HEARTBEAT_INTERVAL;

/// One watch. It does not keep the database open.
struct Takeover {
    origin: Rc<dyn Locks>,
    leases: Rc<Leases>,
    group: Rc<str>,
    /// The holding number for the lease that is written before stealing.
    number: u64,
}

impl Core {
    /// Watches the groups that a call found held by other contexts.
    pub(crate) fn watch_holders(self: &Rc<Self>, call: u64) {
        // Another call of this context may have got the group since.
        let elsewhere = self.locks.elsewhere(call).into_iter().filter(|group| !self.locks.is_held_here(group));
        for group in elsewhere {
            self.watch_holder(group);
        }
    }

    /// Watches the holder of a group's or a role's lock, unless that is done already.
    pub(crate) fn watch_holder(self: &Rc<Self>, group: Rc<str>) {
        let (Sharing::Locks(origin), Some(leases)) = (&self.host.sharing, &self.leases) else { return };
        let takeovers = &self.locks.takeovers.0;
        if !self.is_open() || self.holds_role(&group) || takeovers.borrow().contains_key(&*group) {
            return;
        }
        let (takeover, over) = oneshot::channel();
        takeovers.borrow_mut().insert(Rc::clone(&group), takeover);
        let (origin, leases, number) = (Rc::clone(origin), Rc::clone(leases), self.locks.next_number());
        let takeover = Takeover { origin, leases, group, number };
        let core = Rc::downgrade(self);
        let watch = async move {
            let group = Rc::clone(&takeover.group);
            // A cancelled watch may have a successor under the same name, which must not be removed.
            let Either::Right((was_stolen, _)) = select(over, takeover.watch().boxed_local()).await else { return };
            let Some(core) = core.upgrade() else { return };
            core.locks.takeovers.cancel(&group);
            if was_stolen {
                core.locks.wake();
            }
        };
        (self.host.spawn)(watch.boxed_local());
    }
}

impl Takeover {
    /// Ends when the group is free. Returns whether it was stolen.
    async fn watch(&self) -> bool {
        // Most groups are released long before this.
        self.leases.sleep(HEARTBEAT_INTERVAL).await;
        loop {
            let Some(holder) = self.holder().await else { return false };
            let mut granted_lock = self.origin.lock(&self.group);
            let mut patience = LIFE;
            loop {
                match select(granted_lock, self.leases.sleep(patience)).await {
                    Either::Left(_) => return false,
                    Either::Right(((), waiting)) => granted_lock = waiting,
                }
                if self.holder().await.as_ref() != Some(&holder) {
                    break;
                }
                patience = match self.leases.take(&self.group, self.number).await {
                    Ok(None) => return self.steal(&holder).await,
                    Ok(Some(until)) => until - self.leases.now(),
                    Err(_) => HEARTBEAT_INTERVAL,
                };
            }
        }
    }

    async fn holder(&self) -> Option<String> {
        let held = self.origin.held().await;
        held.into_iter().find(|(name, _)| **name == *self.group).map(|(_, owner)| owner)
    }

    /// Steals the lock and releases it at once. Callers that want the group request it as usual.
    async fn steal(&self, holder: &str) -> bool {
        // The holder may have changed while the lease was written.
        let is_same = self.holder().await.as_deref() == Some(holder);
        let guard = if is_same { self.origin.steal(&self.group).await } else { None };
        self.leases.give_back(vec![(Rc::clone(&self.group), self.number)], true);
        guard.is_some()
    }
}
