//! How `request` keeps its reply from other readers: it locks the dialog's group before the question is committed.
//! The lock ends with its tab, so a reply is never kept for a caller that has gone.

use std::rc::Rc;

use super::Transaction;
use crate::base::Result;
use crate::context::group_locks::{Caller, Claim};
use crate::runtime::call::with_groups;
use crate::work::Interrupt;

impl Transaction {
    /// Locks a group, which need not exist yet. The transaction must receive from no other group.
    pub(crate) async fn hold(&self, group: Rc<str>) -> Result<()> {
        let state = self.borrow_state().await?;
        self.awaits_own_group.set(true);
        let (core, locking) = (&self.core, self.core.locking());
        let caller = Caller { call: locking.call, transaction: Some(self.number) };
        let claim = async || match core.locks.claim(&group, caller, core.host.clock.now()) {
            Claim::Granted => Ok(()),
            Claim::Held => Err(Interrupt::GroupHeld(Rc::clone(&group).into())),
            Claim::NeedsLock => Err(Interrupt::NeedsLock(Rc::clone(&group).into())),
        };
        let held = with_groups(core, self.lock_timeout, caller.call, Vec::new(), claim).await;
        core.ensure_heartbeat();
        drop(locking);
        self.end_call(state).and(held)
    }
}
