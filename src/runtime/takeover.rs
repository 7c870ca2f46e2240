//! Sieges: a group that another context holds for long is watched, and taken away from a holder who shows no sign of life (D26).
//!
//! A siege waits in line for the group's lock. Whoever lets go of it ends the siege, so a holder that is still the same at its end has held the
//! group all the time, however often others have taken turns before.

use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::{Either, select};

use crate::context::lease::{LIFE, Leases};
use crate::context::locks::{Locks, Sharing};
use crate::runtime::core::Core;
use crate::runtime::heartbeat::HEARTBEAT_INTERVAL;

/// What a siege needs. It does not keep the database open.
struct Takeover {
    origin: Rc<dyn Locks>,
    leases: Rc<Leases>,
    group: Rc<str>,
    /// That of the holding that ends it.
    number: u64,
}

impl Core {
    /// A call has met groups that other contexts hold: sees to it that they are watched.
    pub(crate) fn watch_holders(self: &Rc<Self>, call: u64) {
        // Another call may have got it since.
        let elsewhere = self.locks.elsewhere(call).into_iter().filter(|group| !self.locks.is_held_here(group));
        elsewhere.for_each(|group| self.watch_holder(group));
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
            // One that was given up may have a successor, which is left alone.
            let Either::Right((was_stolen, _)) = select(over, takeover.watch().boxed_local()).await else { return };
            let Some(core) = core.upgrade() else { return };
            core.locks.takeovers.cancel(&group);
            if was_stolen {
                core.locks.wake();
                core.wake.notify_all();
            }
        };
        (self.host.spawn)(watch.boxed_local());
    }
}

impl Takeover {
    /// Ends when the group is free; `true`: it was taken away from its holder.
    async fn watch(&self) -> bool {
        // Most are free long before that.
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

    /// Takes the lock away, and lets go of it at once: who wants the group asks for it as always.
    async fn steal(&self, holder: &str) -> bool {
        // The lease was written meanwhile.
        let is_same = self.holder().await.as_deref() == Some(holder);
        let guard = if is_same { self.origin.steal(&self.group).await } else { None };
        self.leases.give_back(vec![(Rc::clone(&self.group), self.number)], true);
        guard.is_some()
    }
}
