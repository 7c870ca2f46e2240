//! Keeps the groups of a failed batch in this context while it is split. A *reservation* is a transaction that only holds
//! them, and lends them to the transaction of each part.

use super::GroupLocks;

impl GroupLocks {
    /// Passes the groups of `failed` to `reservation` when `failed` is released.
    pub(crate) fn reserve(&self, failed: u64, reservation: u64) {
        for holders in self.groups.borrow_mut().values_mut().filter(|holders| holders.transaction == Some(failed)) {
            holders.predecessor = Some(reservation);
        }
    }

    /// Gives a group to `part` until that is released, if `reservation` holds it.
    pub(crate) fn lend(&self, group: &str, reservation: u64, part: u64) {
        let mut groups = self.groups.borrow_mut();
        if let Some(holders) = groups.get_mut(group).filter(|holders| holders.transaction == Some(reservation)) {
            holders.predecessor = holders.transaction.replace(part);
        }
    }
}
