//! Passes a group from a committing transaction to its reader's next one, without releasing the origin-wide lock.
//!
//! The commit and the next receive share a storage transaction. If that is rolled back, the successor is released, which
//! returns the group to the first transaction.

use std::rc::Rc;

use super::{Claim, GroupLocks};
use crate::base::Instant;

/// After so many milliseconds or successors the lock is released, so that other contexts and waiting calls get their turn.
const LONGEST: f64 = 250.0;
const MOST: u32 = 256;

impl GroupLocks {
    /// Records that the commit of a transaction has succeeded in the running storage transaction.
    pub(crate) fn set_committing(&self, transaction: u64) {
        self.committing.borrow_mut().push(transaction);
    }

    pub(crate) fn is_committing(&self, transaction: u64) -> bool {
        self.committing.borrow().contains(&transaction)
    }

    /// The storage transaction has ended.
    pub(crate) fn forget_committing(&self) {
        self.committing.borrow_mut().clear();
    }

    /// Whether the group's holder is committing.
    pub(crate) fn is_inheritable(&self, group: &str) -> bool {
        self.groups.borrow().get(group).and_then(|holders| holders.transaction).is_some_and(|of| self.is_committing(of))
    }

    /// Gives the group of a committing transaction to `successor`. `NeedsLock`: it has to be released and requested again.
    pub(crate) fn inherit(&self, group: &Rc<str>, successor: u64, now: Instant) -> Claim {
        if self.is_covered(group) { Claim::NeedsLock } else { self.pass_on(group, successor, now) }
    }

    /// [`Self::inherit`], also if the group is covered.
    pub(super) fn pass_on(&self, group: &Rc<str>, successor: u64, now: Instant) -> Claim {
        let mut groups = self.groups.borrow_mut();
        // The commit deletes a lease.
        let holders = groups.get_mut(&**group).filter(|holders| !holders.has_lease);
        let Some(holders) = holders.filter(|holders| holders.successors < MOST && now - holders.claimed_at < LONGEST)
        else {
            return Claim::NeedsLock;
        };
        holders.predecessor = holders.transaction.replace(successor);
        holders.successors += 1;
        Claim::Granted
    }
}
