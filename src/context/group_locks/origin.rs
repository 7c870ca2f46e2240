//! The origin-wide side of group locks: requesting a Web Lock or lease, waiting for it, and losing it.

use std::rc::Rc;

use futures_channel::oneshot;

use super::cover::is_cover;
use super::{Assumed, GroupLocks, Holders};
use crate::base::{CollectVec, Instant, Result, join_all};
use crate::context::lease::{Holding, LIFE};
use crate::context::locks::{NoLock, Sharing};
use crate::store::Tx;

impl GroupLocks {
    /// Requests the lock of a group that is not held here, without queueing. [`GroupLocks::claim`] then gives the result.
    pub(crate) async fn request(&self, group: &Rc<str>, call: u64) {
        if !self.is_shared() || self.groups.borrow().contains_key(&**group) {
            return;
        }
        let answered = self.requests.borrow_mut().get_mut(&**group).map(|others| {
            let (sender, receiver) = oneshot::channel();
            others.push(sender);
            receiver
        });
        if let Some(answered) = answered {
            // Whatever the other call's result was, this one claims the group for itself afterwards.
            let _ = answered.await;
            return;
        }
        self.requests.borrow_mut().insert(Rc::clone(group), Vec::new());
        let pending = PendingRequest { locks: self, group };
        let holders = self.try_acquire(group).await;
        drop(pending);
        match holders {
            Some(holders) => self.note_granted(group, call, holders),
            None if self.is_held_here(group) => {}
            None => self.calls.borrow_mut().change(call, |contention| contention.elsewhere.push(Rc::clone(group))),
        }
    }

    /// Whether a request for an origin-wide lock has been answered.
    pub(crate) fn has_requested(&self, call: u64) -> bool {
        let is_granted = |holders: &Holders| holders.calls.contains(&call);
        self.is_shared() && (self.groups.borrow().values().any(is_granted) || !self.elsewhere(call).is_empty())
    }

    /// Whether requesting a lock needs no storage transaction.
    pub(crate) fn are_cheap(&self) -> bool {
        !matches!(self.sharing, Sharing::Leases)
    }

    async fn try_acquire(&self, group: &Rc<str>) -> Option<Holders> {
        let (mut guard, mut has_lease, number) = (None, false, self.next_number());
        if let Sharing::Locks(origin) = &self.sharing {
            let granted = if is_cover(group) {
                self.wait_for_cover(&**origin, group).await
            } else {
                origin.try_lock(group).await
            };
            guard = Some(granted?).filter(|guard| !guard.is::<NoLock>());
        }
        if let (None, Some(leases)) = (&guard, &self.leases) {
            match leases.take(group, number).await {
                Ok(None) => has_lease = true,
                Ok(Some(_)) => return None,
                // Go on without a lease: on a full disk, receiving is what frees space. The commit still detects conflicts.
                Err(_) => {}
            }
        }
        // The holding starts now and not at the request, because the page may have been suspended in between.
        Some(Holders { guard, has_lease, number, ..self.holding() })
    }

    /// A new holding number.
    pub(crate) fn next_number(&self) -> u64 {
        self.holdings.set(self.holdings.get() + 1);
        self.holdings.get()
    }

    /// A holding that starts now.
    pub(super) fn holding(&self) -> Holders {
        let since = self.leases.as_ref().map_or(0.0, |leases| leases.now());
        Holders { number: self.next_number(), since, ..Holders::default() }
    }

    /// Lets a batch discover the groups that it needs: until [`GroupLocks::assumed`], claims outside a transaction
    /// succeed without the lock and are recorded. [`GroupLocks::check_assumed`] decides whether the batch may commit.
    pub(crate) fn assume(&self) {
        self.assumed.replace(Some(Vec::new()));
    }

    /// The first assumed group, if the batch must request its locks and run again. Where leases are the locks, it is
    /// enough that `tx` sees no other context's lease. Taking one would cost two more storage transactions, and it
    /// would outlive a page that is reloaded between them.
    pub(crate) async fn check_assumed(&self, tx: &Tx) -> Result<Option<Rc<str>>> {
        let groups: Vec<_> = self.assumed.borrow().iter().flatten().map(|(group, _)| Rc::clone(group)).collect_vec();
        let Some(first) = groups.first() else { return Ok(None) };
        match &self.leases {
            Some(leases) if leases.is_lock() && leases.are_free(tx, &groups).await? => Ok(None),
            _ => Ok(Some(Rc::clone(first))),
        }
    }

    /// Ends [`GroupLocks::assume`] and returns the assumed groups.
    pub(crate) fn assumed(&self) -> Vec<Assumed> {
        self.assumed.take().unwrap_or_default()
    }

    /// Requests several locks concurrently.
    pub(crate) async fn request_all(&self, wanted: Vec<Assumed>) {
        if self.is_shared() {
            join_all(wanted.iter().map(|(group, call)| self.request(group, *call))).await;
        }
    }

    /// Waits for the lock of a group that another context holds. A lease is polled, though its release is usually published.
    pub(crate) async fn wait(&self, group: &Rc<str>, call: u64) {
        if let Sharing::Locks(origin) = &self.sharing {
            let guard = origin.lock(group).await;
            if !guard.is::<NoLock>() {
                self.forget_contention(call);
                return self.note_granted(group, call, Holders { guard: Some(guard), ..self.holding() });
            }
        }
        match &self.leases {
            Some(leases) => leases.wait(group).await,
            None => std::future::pending().await,
        }
    }

    pub(super) fn note_granted(&self, group: &Rc<str>, call: u64, new: Holders) {
        self.takeovers.cancel(group);
        let mut groups = self.groups.borrow_mut();
        groups.change(Rc::clone(group), |holders| {
            // A commit may have claimed the group meanwhile, through `claim_for_commit`.
            let (transaction, mut calls) = (holders.transaction, std::mem::take(&mut holders.calls));
            calls.push(call);
            *holders = Holders { transaction, calls, ..new };
        });
    }

    // ── heartbeats ──

    /// What transactions have held since `time` or longer, each with whether it has a lease or is overdue for one.
    pub(crate) fn held_since(&self, time: Instant) -> Vec<(Holding, bool)> {
        let groups = self.groups.borrow();
        let long = groups.iter().filter(|(_, holders)| holders.transaction.is_some() && holders.since <= time);
        let is_late = |holders: &Holders| holders.since <= time - LIFE;
        long.map(|(group, holders)| ((Rc::clone(group), holders.number), holders.has_lease || is_late(holders)))
            .collect_vec()
    }

    /// Dates the holdings that began after `now` back to `since`. The clock was set back, and they would get no heartbeat.
    pub(crate) fn backdate(&self, now: Instant, since: Instant) {
        let mut groups = self.groups.borrow_mut();
        for holders in groups.values_mut().filter(|holders| holders.since > now) {
            holders.since = since;
        }
    }

    pub(crate) fn is_any_held(&self) -> bool {
        self.groups.borrow().values().any(|holders| holders.transaction.is_some())
    }

    /// Records that a holding has a lease. Returns `false` if the holding has ended.
    pub(crate) fn leased(&self, (group, number): &Holding) -> bool {
        let mut groups = self.groups.borrow_mut();
        let holders = groups.get_mut(&**group).filter(|holders| holders.number == *number);
        holders.map(|holders| holders.has_lease = true).is_some()
    }

    /// The holdings of a transaction that may have been taken over: those with a lease, and those overdue for one.
    pub(crate) fn leases_of(&self, transaction: u64) -> Vec<Holding> {
        let Some(leases) = &self.leases else { return Vec::new() };
        let (groups, time) = (self.groups.borrow(), leases.now() - LIFE);
        let is_leased = |holders: &Holders| {
            holders.transaction == Some(transaction) && (holders.has_lease || holders.since <= time)
        };
        let leased = groups.iter().filter(|(_, holders)| is_leased(holders));
        leased.map(|(group, holders)| (Rc::clone(group), holders.number)).collect_vec()
    }

    /// Records that the commit of a transaction deleted its leases.
    pub(crate) fn leases_deleted(&self, transaction: u64) {
        let mut had_lease = false;
        for holders in self.groups.borrow_mut().values_mut() {
            if holders.transaction == Some(transaction) && std::mem::take(&mut holders.has_lease) {
                had_lease = true;
                // A reservation must not get the group back without its lease.
                holders.predecessor = None;
                // Where the lease was the lock, calls that shared it have lost it too, and must request it again.
                if holders.guard.is_none() {
                    holders.calls.clear();
                }
            }
        }
        if had_lease && let Some(leases) = &self.leases {
            leases.publish_release();
        }
    }

    /// Records that a group was stolen; with `number`, only from that holding. Returns the transaction that held the
    /// group, which stays in the table until it ends.
    pub(crate) fn lost(&self, group: &str, number: Option<u64>) -> Option<u64> {
        let mut groups = self.groups.borrow_mut();
        let holders = groups.get_mut(group).filter(|holders| number.is_none_or(|number| holders.number == number))?;
        // Its commit will look for the lease, miss it and be refused.
        holders.has_lease = true;
        // Calls that shared the lock lose it too.
        holders.calls.clear();
        let (transaction, guard) = (holders.transaction, holders.guard.take());
        if transaction.is_none() {
            groups.remove(group);
        }
        drop(groups);
        // After the borrow has ended: dropping a guard may run other code.
        drop(guard);
        transaction
    }
}

/// On drop, wakes the calls that await the same lock request, even if the requesting call was cancelled.
struct PendingRequest<'a> {
    locks: &'a GroupLocks,
    group: &'a Rc<str>,
}

impl Drop for PendingRequest<'_> {
    fn drop(&mut self) {
        let others = self.locks.requests.borrow_mut().remove(&**self.group);
        for other in others.into_iter().flatten() {
            _ = other.send(());
        }
    }
}
