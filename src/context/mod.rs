//! What one context (a tab or worker) holds for one database: ports, locks, leases, caches and the names of routes. It builds on
//! `base`, `store` and `model`, and must not use `work` or any later layer.

pub(crate) mod cache;
pub(crate) mod election;
pub(crate) mod gate;
pub(crate) mod group_locks;
pub(crate) mod host;
pub(crate) mod lease;
pub(crate) mod locks;
mod places;
pub(crate) mod routes;
pub(crate) mod skips;
pub(crate) mod stamp_ages;
#[cfg(test)]
pub(crate) mod test_host;
pub(crate) mod warnings;

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;

use crate::base::{Error, Instant, ids};
use crate::context::cache::{DeadEntries, EndpointQueues, Heads, Lanes, Parts, Runs};
use crate::context::gate::Gate;
use crate::context::group_locks::{GroupLocks, Locking};
use crate::context::host::Host;
use crate::context::lease::Leases;
use crate::context::locks::Sharing;
use crate::context::places::Places;
use crate::context::routes::Routes;
use crate::context::skips::Skips;
use crate::context::stamp_ages::StampAges;
use crate::context::warnings::Warnings;
use crate::model::Catalog;

/// The state of one database in one tab or worker. Verbs read it through their unit of work.
pub(crate) struct Context {
    /// Its store and locks are behind `gate`.
    pub(crate) host: Host,
    pub(crate) gate: Rc<Gate>,
    pub(crate) instance_id: Rc<str>,
    pub(crate) locks: GroupLocks,
    /// `None` when no other context shares the database.
    pub(crate) leases: Option<Rc<Leases>>,
    pub(crate) runs: Runs,
    pub(crate) heads: Heads,
    pub(crate) parts: Parts,
    pub(crate) skips: Skips,
    pub(crate) endpoint_queues: EndpointQueues,
    pub(crate) lanes: Lanes,
    pub(crate) places: Places,
    pub(crate) dead: DeadEntries,
    pub(crate) stamp_ages: StampAges,
    /// The clock that dates staged records, if that is not the host's. It dates cancels too.
    pub(crate) staging_clock: OnceCell<Box<dyn Fn() -> Instant>>,
    /// The calls of `cancel` that a relay has found in the future, each with the staging clock when it last did.
    pub(crate) future_cancels: RefCell<Vec<((u64, Instant), Instant)>>,
    pub(crate) routes: Routes,
    pub(crate) warnings: Warnings,
    /// An unreadable record that a verb skipped. The runtime repairs it after the call.
    pub(crate) passed_over: RefCell<Option<Error>>,
    catalog: RefCell<Rc<Catalog>>,
    /// The next conversation number, and the end of its block.
    pub(crate) conversations: Cell<(u64, u64)>,
    counter: Cell<u64>,
    /// 48 random bits. Added to a number that is unique in this context, they make it unique in the origin.
    pub(crate) salt: u64,
}

impl Context {
    pub(crate) fn new(host: Host, gate: Rc<Gate>, instance_id: Rc<str>, catalog: Catalog) -> Self {
        let is_shared = !matches!(host.sharing, Sharing::Alone);
        let id = if is_shared { host.ids.uuid() } else { uuid::Uuid::nil() };
        let leases = is_shared.then(|| Rc::new(Leases::new(&host, ids::text(id))));
        Self {
            locks: GroupLocks::new(host.sharing.clone(), leases.clone()),
            host,
            gate,
            instance_id,
            leases,
            runs: Runs::default(),
            heads: Heads::default(),
            parts: Parts::default(),
            skips: Skips::default(),
            endpoint_queues: EndpointQueues::default(),
            lanes: Lanes::default(),
            places: Places::default(),
            dead: DeadEntries::default(),
            stamp_ages: StampAges::default(),
            staging_clock: OnceCell::new(),
            future_cancels: RefCell::default(),
            routes: Routes::default(),
            warnings: Warnings::default(),
            passed_over: RefCell::default(),
            catalog: RefCell::new(Rc::new(catalog)),
            conversations: Cell::new((0, 0)),
            counter: Cell::new(0),
            salt: id.as_u64_pair().1 & ((1 << 48) - 1),
        }
    }

    pub(crate) fn catalog(&self) -> Rc<Catalog> {
        Rc::clone(&self.catalog.borrow())
    }

    /// Caches a catalogue unless a later one is known. The stamp in each queue's record shows whether it is current.
    pub(crate) fn keep_catalog(&self, catalog: Rc<Catalog>) {
        let mut known = self.catalog.borrow_mut();
        if catalog.stamp >= known.stamp {
            *known = catalog;
        }
    }

    /// The next conversation number of this context's block, if one is left. Unused numbers are never given out again.
    pub(crate) fn next_number(&self) -> Option<u64> {
        let (next, end) = self.conversations.get();
        self.conversations.set((next + u64::from(next < end), end));
        (next < end).then_some(next)
    }

    /// Adopts the rest of a block that a commit claimed, if it is larger than the current one.
    pub(crate) fn keep_block(&self, block: (u64, u64)) {
        let (next, end) = self.conversations.get();
        if end - next < block.1 - block.0 {
            self.conversations.set(block);
        }
    }

    /// Clears the caches after a storage transaction was rolled back. They may hold uncommitted data, and bodies that
    /// were already handed out must be read again.
    pub(crate) fn forget_uncommitted(&self) {
        self.runs.clear();
        self.heads.clear();
    }

    /// A number that is unique in this context.
    pub(crate) fn unique(&self) -> u64 {
        self.counter.set(self.counter.get() + 1);
        self.counter.get()
    }

    /// Starts a call that may lock groups.
    pub(crate) fn locking(&self) -> Locking<'_> {
        Locking { locks: &self.locks, call: self.unique() }
    }
}
