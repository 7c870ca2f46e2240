//! A *cover* is one origin-wide lock that stands in for those of many lanes, because a Web Lock costs more than a quick
//! handler's message. The in-flight mark of each such lane names the cover.
//!
//! The two sides exclude each other without a handshake. The owner stores its marks, and then asks which locks others
//! hold. Any other context takes a group's own lock, and then reads its mark. So at least one of them sees the other.

use std::rc::Rc;

use futures_util::future::{Either, select};

use super::{Claim, GroupLocks, Holders};
use crate::base::Instant;
use crate::context::locks::{Guard, Locks, Sharing};

const PREFIX: &str = "ahead:";
/// A context holds this lock while it wants a covered lane, so that the owner takes no more messages ahead.
const WANTED: &str = "ahead-wanted";
/// How many milliseconds a call waits for a cover. After that its owner hangs, and its lanes count as held.
const PATIENCE: f64 = 250.0;
/// Added to the number in a mark that has a cover. Other numbers have at most 49 bits.
pub(crate) const COVERED: u64 = 1 << 50;

/// The lock that a mark names, if any.
pub(crate) fn cover_of(reader: u64) -> Option<Rc<str>> {
    (reader >= COVERED).then(|| format!("{PREFIX}{reader}").into())
}

pub(crate) fn is_cover(name: &str) -> bool {
    name.starts_with(PREFIX)
}

impl GroupLocks {
    /// Gives `holder` a group that no transaction of this context keeps, without its origin-wide lock.
    pub(crate) fn claim_covered(&self, group: &Rc<str>, holder: u64, now: Instant) -> bool {
        if self.is_inheritable(group) {
            return self.pass_on(group, holder, now) == Claim::Granted;
        }
        if self.is_held_here(group) {
            let mut groups = self.groups.borrow_mut();
            return groups.get_mut(group).is_some_and(|holders| *holders.transaction.get_or_insert(holder) == holder);
        }
        let holders = Holders { transaction: Some(holder), claimed_at: now, is_covered: true, ..self.holding() };
        self.groups.borrow_mut().insert(Rc::clone(group), holders);
        true
    }

    /// Passes a group to a transaction. False: `holder` has lost it.
    pub(crate) fn hand_out(&self, group: &str, holder: u64, transaction: u64) -> bool {
        let mut groups = self.groups.borrow_mut();
        let holders = groups.get_mut(group).filter(|holders| holders.transaction == Some(holder));
        holders.map(|holders| holders.transaction = Some(transaction)).is_some()
    }

    /// Whether this context holds the group by a cover alone.
    pub(crate) fn is_covered(&self, group: &str) -> bool {
        self.groups.borrow().get(group).is_some_and(|holders| holders.is_covered)
    }

    /// Gets the lock of a covered group. Another context holds that only until it has seen the mark.
    pub(crate) async fn uncover(&self, group: &Rc<str>, call: u64) {
        if self.is_shared() && self.is_covered(group) {
            self.wait(group, call).await;
        }
        if let Some(holders) = self.groups.borrow_mut().get_mut(group) {
            holders.is_covered = false;
        }
    }

    /// Once the marks are stored: how many of their groups, from the first on, no other context has or wants.
    pub(crate) async fn count_uncontested(&self, cover: &str, groups: &[Rc<str>]) -> usize {
        if !self.is_shared() {
            return groups.len();
        }
        let held = self.held_in_origin().await;
        let is_held = |name: &str| held.iter().any(|other| other == name);
        // A query that fails lists nothing.
        if !is_held(cover) || !self.is_held_here(cover) || is_held(WANTED) {
            return 0;
        }
        groups.iter().take_while(|group| !self.is_covered(group) || !is_held(group)).count()
    }

    /// Waits for another context's cover. The guard also has [`WANTED`], or the owner would cover the next lanes.
    pub(super) async fn wait_for_cover(&self, origin: &dyn Locks, cover: &str) -> Option<Guard> {
        let wanted = origin.try_lock(WANTED).await;
        match select(origin.lock(cover), self.leases.as_ref()?.sleep(PATIENCE)).await {
            Either::Left((guard, _)) => Some(Box::new((guard, wanted))),
            Either::Right(_) => None,
        }
    }

    /// Takes a new cover. False: covers are not possible. A dead tab's lease would hold up all of its lanes for minutes.
    pub(crate) async fn take_cover(&self, cover: &Rc<str>, call: u64) -> bool {
        let Sharing::Locks(origin) = &self.sharing else { return !self.is_shared() };
        let guard = origin.try_lock(cover).await;
        self.note_granted(cover, call, Holders { guard, ..self.holding() });
        true
    }
}
