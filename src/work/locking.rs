//! How a verb takes the locks of conversation groups.

use std::rc::Rc;

use crate::base::{CollectVec, Decoded, EndpointId};
use crate::context::group_locks::cover::cover_of;
use crate::context::group_locks::{Caller, Claim};
use crate::context::lease;
use crate::model::{Conversation, Loss};
use crate::store::{Change, StoreName};
use crate::work::interrupt::{Interrupt, VerbResult};
use crate::work::{Purpose, Work};

impl Work<'_> {
    /// Refuses with [`Interrupt::GroupHeld`] when another transaction holds the group; takes it for this one otherwise.
    pub(crate) fn lock(&self, group: &Rc<str>) -> VerbResult<()> {
        if self.try_lock(group)? { Ok(()) } else { Err(Interrupt::GroupHeld(Rc::clone(group).into())) }
    }

    /// Locks all the groups or none, so that a caller never blocks some groups while it waits for another.
    pub(crate) fn lock_all(&self, groups: &[&Rc<str>]) -> VerbResult<()> {
        if let Some(held) = groups.iter().find(|group| !self.is_free(group)) {
            return Err(Interrupt::GroupHeld(Rc::clone(held).into()));
        }
        let is_commit = matches!(self.purpose, Purpose::CommitOf(_));
        let wanted = |group: &&&Rc<str>| !is_commit && self.context.locks.needs_request(group, self.caller());
        if let Some(wanted) = groups.iter().find(wanted) {
            return Err(Interrupt::NeedsLock(Rc::clone(wanted).into()));
        }
        for group in groups {
            self.lock(group)?;
        }
        Ok(())
    }

    /// Interrupts until the origin-wide locks of these groups have been requested.
    pub(crate) fn request_locks<'g>(&self, groups: impl Iterator<Item = &'g Rc<str>>) -> VerbResult<()> {
        let wanted: Vec<_> =
            groups.filter(|group| self.context.locks.needs_request(group, self.caller())).cloned().collect_vec();
        if wanted.is_empty() { Ok(()) } else { Err(Interrupt::NeedsLocks(wanted.into())) }
    }

    /// [`Self::is_free`], after the transaction has borrowed the group if `reservation` holds it.
    pub(crate) fn borrow(&self, group: &Rc<str>, reservation: u64) -> bool {
        if let Some(part) = self.caller().transaction {
            self.context.locks.lend(group, reservation, part);
        }
        self.is_free(group)
    }

    /// Whether the group is free, or ours already. A transaction takes it.
    pub(crate) fn try_lock(&self, group: &Rc<str>) -> VerbResult<bool> {
        if let Purpose::CommitOf(transaction) = self.purpose {
            return Ok(self.context.locks.claim_for_commit(group, transaction));
        }
        let locks = &self.context.locks;
        if let Some(cover) = self.cover(group)
            && !granted(locks.claim(&cover, Caller { call: self.call, transaction: None }, self.now), &cover)?
        {
            return Ok(false);
        }
        let claim = match self.purpose {
            Purpose::Successor(transaction) if self.may_inherit(group) => locks.inherit(group, transaction, self.now),
            _ => locks.claim(group, self.caller(), self.now),
        };
        granted(claim, group)
    }

    /// The cover that the mark of a lane names, unless the caller has its group. The verb has read the lane already.
    fn cover(&self, group: &str) -> Option<Rc<str>> {
        let EndpointId { conversation: number, role } = Decoded::parse(group).filter(|_| !self.holds(group))?.side;
        let cover = |lane: &Conversation| cover_of(lane.side(role)?.attempt_counts.in_flight.reader);
        match self.reads.stored(number).filter(|_| self.is_dry_run()) {
            Some(record) => cover(&*Conversation::from_record(number, record).ok()?),
            None => cover(self.changes.conversations.get(&number)?.current.as_ref()?),
        }
    }

    /// Whether it is certain that no transaction holds the group. A transaction's commit can't ask for a lock, and a
    /// call asks only once: a group that it had no reason to ask for then has got a reader since. A covered one
    /// is worth asking for, because its message is given back.
    pub(crate) fn is_abandoned(&self, group: &Rc<str>) -> VerbResult<bool> {
        let locks = &self.context.locks;
        let may_ask = || locks.is_held_here(group) || !locks.has_requested(self.call) || self.cover(group).is_some();
        Ok(self.purpose == Purpose::Commit && may_ask() && self.try_lock(group)?)
    }

    /// In a transaction's commit: deletes its leases, and refuses the commit if one is missing or was taken over.
    pub(crate) fn check_leases(&mut self) -> VerbResult<()> {
        let (Purpose::CommitOf(transaction), Some(_)) = (self.purpose, &self.context.leases) else { return Ok(()) };
        if !self.has_leases(transaction)? {
            return self.reject(Loss::LockStolen.error());
        }
        for (group, _) in self.context.locks.leases_of(transaction) {
            self.write(Change::Delete(StoreName::Meta, lease::key(&group)));
        }
        Ok(())
    }

    /// Whether each lease that a transaction has written is still its own.
    pub(crate) fn has_leases(&mut self, transaction: u64) -> VerbResult<bool> {
        let Some(leases) = &self.context.leases else { return Ok(true) };
        for (group, number) in self.context.locks.leases_of(transaction) {
            if !self.get(StoreName::Meta, lease::key(&group))?.is_some_and(|record| leases.is_ours(&record, number)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether the group is free, or ours already, as far as is known.
    pub(crate) fn is_free(&self, group: &Rc<str>) -> bool {
        self.may_inherit(group) || self.context.locks.is_free(group, self.caller())
    }

    /// Whether the group's holder commits in this storage transaction, and the caller is a successor.
    pub(crate) fn may_inherit(&self, group: &str) -> bool {
        matches!(self.purpose, Purpose::Successor(_)) && self.context.locks.is_inheritable(group)
    }

    /// Whether the transaction holds the group already.
    pub(crate) fn holds(&self, group: &str) -> bool {
        self.caller().transaction.is_some_and(|transaction| self.context.locks.is_held_by(group, transaction))
    }

    fn caller(&self) -> Caller {
        let transaction = match self.purpose {
            Purpose::Commit | Purpose::Relay => None,
            Purpose::CommitOf(transaction) | Purpose::DryRun(transaction) | Purpose::Successor(transaction) => {
                Some(transaction)
            }
        };
        Caller { call: self.call, transaction }
    }
}

fn granted(claim: Claim, lock: &Rc<str>) -> VerbResult<bool> {
    match claim {
        Claim::Granted => Ok(true),
        Claim::Held => Ok(false),
        Claim::NeedsLock => Err(Interrupt::NeedsLock(Rc::clone(lock).into())),
    }
}
