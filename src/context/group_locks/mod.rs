//! Locks on conversation groups. A transaction holds a group from its first call on it until it ends; a call outside a
//! transaction holds it while it commits. Meanwhile readers skip the group, and verbs such as END wait for up to
//! `lockTimeout`. SEND needs no lock.
//!
//! A table records the holders within this context. The context takes the group's origin-wide lock (a Web Lock, or else a
//! lease) for the first holder and releases it after the last. A verb cannot await that lock inside a storage transaction: it
//! returns `Interrupt::NeedsLock`, and the runtime requests the lock and runs it again. Usually the group is predicted and
//! locked beforehand, which saves that storage transaction; a wrong prediction is released after the call.
//!
//! A commit must not rely on these locks, because a frozen tab may have lost them. See `rules::consume`.

pub(crate) mod cover;
pub(crate) mod origin;
mod reservation;
mod succession;
pub(crate) mod takeovers;
mod waiting;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use futures_channel::oneshot;

use crate::base::{CollectVec, Instant, Map};
use crate::context::group_locks::takeovers::Takeovers;
use crate::context::group_locks::waiting::{Contention, Waiter};
use crate::context::lease::Leases;
use crate::context::locks::{Guard, Sharing};

/// The call that claims a group, and its transaction, if any.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Caller {
    pub(crate) call: u64,
    pub(crate) transaction: Option<u64>,
}

/// The result of [`GroupLocks::claim`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Claim {
    /// The caller may go on.
    Granted,
    /// Another transaction holds it, here or elsewhere.
    Held,
    /// It is not held in this context: the origin-wide lock must be requested first.
    NeedsLock,
}

/// The transaction and calls in this context that hold a group. The lock is released when the last one finishes.
#[derive(Default)]
struct Holders {
    transaction: Option<u64>,
    /// The call in which the transaction claimed it.
    claimed_in: Option<u64>,
    /// Calls that requested the lock or share it. They are short-lived.
    calls: Vec<u64>,
    guard: Option<Guard>,
    /// Identifies this holding (one period of holding a group) within the context.
    number: u64,
    since: Instant,
    /// A lease for it is stored.
    has_lease: bool,
    /// Only a [`cover`] keeps other contexts out.
    is_covered: bool,
    /// Who gets the group when `transaction` is released: the committing transaction that it follows, or a reservation.
    predecessor: Option<u64>,
    /// When the first transaction claimed the group, by the broker's clock, and how many have inherited it since.
    claimed_at: Instant,
    successors: u32,
}

/// A group and the call that claimed it before its lock was requested.
pub(crate) type Assumed = (Rc<str>, u64);

/// The lock table of one context.
#[derive(Default)]
pub(crate) struct GroupLocks {
    sharing: Sharing,
    /// `None`: this context is alone.
    leases: Option<Rc<Leases>>,
    groups: RefCell<Map<Rc<str>, Holders>>,
    /// Lock requests in flight, each with the other calls that await its result.
    requests: RefCell<Map<Rc<str>, Vec<oneshot::Sender<()>>>>,
    calls: RefCell<Map<u64, Contention>>,
    /// What the running batch has claimed without a lock: see [`GroupLocks::assume`].
    assumed: RefCell<Option<Vec<Assumed>>>,
    /// The transactions whose commits have succeeded in the running storage transaction.
    committing: RefCell<Vec<u64>>,
    waiting: RefCell<Vec<Waiter>>,
    pub(crate) takeovers: Takeovers,
    wakes: Cell<u64>,
    holdings: Cell<u64>,
}

impl GroupLocks {
    pub(crate) fn new(sharing: Sharing, leases: Option<Rc<Leases>>) -> Self {
        Self { sharing, leases, ..Self::default() }
    }

    /// Claims a group for the caller. A transaction that gets it holds it until it ends.
    pub(crate) fn claim(&self, group: &Rc<str>, caller: Caller, now: Instant) -> Claim {
        let mut groups = self.groups.borrow_mut();
        if let Some(holders) = groups.get_mut(&**group) {
            if holders.transaction.is_some() && holders.transaction != caller.transaction {
                drop(groups);
                self.note_contended(group, caller.call);
                return Claim::Held;
            }
            if caller.transaction.is_some() {
                if holders.transaction.is_none() {
                    (holders.transaction, holders.claimed_at, holders.successors) = (caller.transaction, now, 0);
                    holders.claimed_in = Some(caller.call);
                }
            } else if !holders.calls.contains(&caller.call) {
                holders.calls.push(caller.call);
            }
            return Claim::Granted;
        }
        if self.is_elsewhere(group, caller.call) {
            self.note_contended(group, caller.call);
            return Claim::Held;
        }
        if self.is_shared() {
            return match &mut *self.assumed.borrow_mut() {
                Some(assumed) if caller.transaction.is_none() => {
                    if !assumed.iter().any(|(other, _)| other == group) {
                        assumed.push((Rc::clone(group), caller.call));
                    }
                    Claim::Granted
                }
                _ => Claim::NeedsLock,
            };
        }
        if caller.transaction.is_some() {
            let (transaction, claimed_in) = (caller.transaction, Some(caller.call));
            groups.insert(Rc::clone(group), Holders { transaction, claimed_in, claimed_at: now, ..Holders::default() });
        }
        Claim::Granted
    }

    /// Keeps a group that only calls of this context hold from being released before `call` ends.
    pub(crate) fn share(&self, group: &str, call: u64) {
        let mut groups = self.groups.borrow_mut();
        let holders =
            groups.get_mut(group).filter(|holders| holders.transaction.is_none() && !holders.calls.contains(&call));
        if let Some(holders) = holders {
            holders.calls.push(call);
        }
    }

    /// Claims a group for a committing transaction, without the origin-wide lock. Either it held the group all along,
    /// or the commit's own checks find out that it did not.
    pub(crate) fn claim_for_commit(&self, group: &Rc<str>, transaction: u64) -> bool {
        let mut groups = self.groups.borrow_mut();
        match groups.get_mut(&**group) {
            Some(holders) => *holders.transaction.get_or_insert(transaction) == transaction,
            None => {
                groups.insert(Rc::clone(group), Holders { transaction: Some(transaction), ..self.holding() });
                true
            }
        }
    }

    /// Whether another transaction or context is known to hold the group.
    pub(crate) fn is_held_by_another(&self, group: &Rc<str>, caller: Caller) -> bool {
        let holder = self.groups.borrow().get(&**group).and_then(|holders| holders.transaction);
        match holder {
            Some(_) => holder != caller.transaction,
            None => self.is_elsewhere(group, caller.call),
        }
    }

    /// The negation of [`Self::is_held_by_another`]. Also records a held group as contended for the call.
    pub(crate) fn is_free(&self, group: &Rc<str>, caller: Caller) -> bool {
        let is_free = !self.is_held_by_another(group, caller);
        if !is_free {
            self.note_contended(group, caller.call);
        }
        is_free
    }

    /// Whether the origin-wide lock must be requested before the caller can have the group.
    pub(crate) fn needs_request(&self, group: &Rc<str>, caller: Caller) -> bool {
        let is_assumed = caller.transaction.is_none() && self.assumed.borrow().is_some();
        self.is_shared() && !is_assumed && !self.groups.borrow().contains_key(&**group)
    }

    pub(crate) fn is_held_by(&self, group: &str, transaction: u64) -> bool {
        self.groups.borrow().get(group).is_some_and(|holders| holders.transaction == Some(transaction))
    }

    pub(crate) fn holds_any(&self, transaction: u64) -> bool {
        self.groups.borrow().values().any(|holders| holders.transaction == Some(transaction))
    }

    /// Whether a transaction or call of this context holds the group.
    pub(crate) fn is_held_here(&self, group: &str) -> bool {
        self.groups.borrow().contains_key(group)
    }

    /// The groups held by any context, according to the origin's locks or the leases.
    pub(crate) async fn held_in_origin(&self) -> Vec<String> {
        match (&self.sharing, &self.leases) {
            (Sharing::Locks(origin), _) => origin.held().await.into_iter().map(|(name, _)| name).collect_vec(),
            (Sharing::Leases, Some(leases)) => leases.held().await.unwrap_or_default(),
            _ => Vec::new(),
        }
    }

    fn is_shared(&self) -> bool {
        !matches!(self.sharing, Sharing::Alone)
    }

    fn is_elsewhere(&self, group: &Rc<str>, call: u64) -> bool {
        self.calls.borrow().get(&call).is_some_and(|contention| contention.elsewhere.contains(group))
    }

    /// The groups that a call found held by other contexts.
    pub(crate) fn elsewhere(&self, call: u64) -> Vec<Rc<str>> {
        self.calls.borrow().get(&call).map(|contention| contention.elsewhere.clone()).unwrap_or_default()
    }

    /// Tells `calls` which groups `call` found held by other contexts.
    pub(crate) fn share_contention(&self, call: u64, calls: &[u64]) {
        let elsewhere = self.elsewhere(call);
        for other in calls.iter().filter(|other| **other != call && !elsewhere.is_empty()) {
            self.calls.borrow_mut().change(*other, |contention| contention.elsewhere.extend_from_slice(&elsewhere));
        }
    }

    /// Forgets which groups a call found held.
    pub(crate) fn forget_contention(&self, call: u64) {
        self.calls.borrow_mut().remove(&call);
    }

    // ── releasing ──

    /// Ends a call, and releases the groups that only this call held.
    pub(crate) fn finish(&self, call: u64) {
        self.calls.borrow_mut().remove(&call);
        self.release_where(&|holders| holders.calls.retain(|other| *other != call));
    }

    /// Releases the groups that a transaction got in a call that has failed.
    pub(crate) fn undo_claims(&self, transaction: u64, call: u64) {
        self.release_where(&|holders| {
            if holders.claimed_in == Some(call) {
                holders.transaction.take_if(|holder| *holder == transaction);
            }
        });
    }

    /// Releases the groups of a transaction and wakes the waiters. A predecessor that has not ended gets its group back.
    pub(crate) fn release(&self, transaction: u64) {
        self.release_where(&|holders| {
            holders.predecessor.take_if(|holder| *holder == transaction);
            if holders.transaction == Some(transaction) {
                holders.transaction = holders.predecessor.take();
            }
        });
    }

    fn release_where(&self, change: &dyn Fn(&mut Holders)) {
        let (mut free, mut leased, mut is_waited_for) = (Vec::new(), Vec::new(), false);
        let mut released = Vec::new();
        let mut groups = self.groups.borrow_mut();
        groups.retain(|group, holders| {
            let had = holders.transaction.is_some();
            change(holders);
            if had && holders.transaction.is_none() {
                released.push(Rc::clone(group));
            }
            let is_held = holders.transaction.is_some() || !holders.calls.is_empty();
            if !is_held {
                free.push(holders.guard.take());
                leased.extend(holders.has_lease.then(|| (Rc::clone(group), holders.number)));
                is_waited_for |= had && holders.has_lease;
            }
            is_held
        });
        drop(groups);
        // After the borrow has ended: dropping a guard may run other code.
        drop(free);
        if !released.is_empty() {
            self.wake_for(&released);
        }
        if let Some(leases) = self.leases.as_ref().filter(|_| !leased.is_empty()) {
            leases.give_back(leased, is_waited_for);
        }
    }

    /// Releases every group and wakes the waiters.
    pub(crate) fn release_all(&self) {
        self.release_where(&|holders| {
            holders.transaction = None;
            holders.calls.clear();
        });
        self.wake();
    }
}

/// Calls [`GroupLocks::finish`] when a call that may lock groups is dropped.
pub(crate) struct Locking<'a> {
    pub(crate) locks: &'a GroupLocks,
    pub(crate) call: u64,
}

impl Drop for Locking<'_> {
    fn drop(&mut self) {
        self.locks.finish(self.call);
    }
}
