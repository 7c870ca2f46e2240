//! The server and the network. The server remembers idempotency keys, and an undo that comes before its request blocks
//! that request. Its first answer to the pivot is final, because nothing could take that back. Its ledger knows nothing of the broker.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::{Either, select};
use pocket_broker::engine::StepError;

use super::releases::PIVOT;
use super::world::{Case, World};
use crate::executor::TabId;
use crate::origin::Kind;

/// The owner of the network's tasks. It neither dies nor freezes.
pub(super) const NETWORK: TabId = 0;

#[derive(Debug)]
pub(super) struct Request {
    pub(super) id: Rc<str>,
    pub(super) step: Rc<str>,
    pub(super) key: Rc<str>,
    /// Of an undo: the key of the request that it takes back.
    pub(super) undoes: Option<Rc<str>>,
}

/// A change that the server has made.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) id: Rc<str>,
    pub(super) step: Rc<str>,
    pub(super) is_undo: bool,
    pub(super) receipt: f64,
}

#[derive(Default)]
pub(super) struct Server {
    ledger: RefCell<Vec<Entry>>,
    receipts: RefCell<BTreeMap<Rc<str>, f64>>,
    blocked: RefCell<BTreeSet<Rc<str>>>,
    pub(super) under_way: Cell<usize>,
}

impl Server {
    /// The entries of a run, oldest first.
    pub(super) fn entries(&self, id: &str) -> Vec<Entry> {
        self.ledger.borrow().iter().filter(|entry| *entry.id == *id).cloned().collect()
    }

    pub(super) fn receipt(&self, id: &str, step: &str) -> Option<f64> {
        self.entries(id).iter().find(|entry| *entry.step == *step && !entry.is_undo).map(|entry| entry.receipt)
    }

    /// `None`: it refuses.
    fn serve(&self, world: &World, Request { id, step, key, undoes }: &Request) -> Option<f64> {
        let known = self.receipts.borrow().get(key).copied();
        let is_pivot = **step == *PIVOT;
        // Few runs get as far as the step after the pivot.
        let odds = match undoes {
            Some(_) => 6,
            None if **step == *"print" => 2,
            None => 10,
        };
        // As a gateway does, before anything looks at the key.
        if !(is_pivot && known.is_some()) && world.fails(odds) {
            if is_pivot {
                self.blocked.borrow_mut().insert(Rc::clone(key));
            }
            if known.is_some() && undoes.is_none() {
                world.reach(Case::RefusedAfterApplied);
            }
            return None;
        }
        if known.is_some() {
            world.reach(Case::Repeated);
            return known;
        }
        if self.blocked.borrow().contains(key) {
            if !is_pivot {
                world.reach(Case::Blocked);
            }
            return None;
        }
        let receipt = self.receipts.borrow().len() as f64;
        self.receipts.borrow_mut().insert(Rc::clone(key), receipt);
        if let Some(undone) = undoes.as_ref().filter(|undone| !self.receipts.borrow().contains_key(*undone)) {
            self.blocked.borrow_mut().insert(Rc::clone(undone));
            return Some(receipt);
        }
        let entry = Entry { id: Rc::clone(id), step: Rc::clone(step), is_undo: undoes.is_some(), receipt };
        world.trace(|| format!("the server books {entry:?}"));
        if self.entries(id).iter().any(|old| old.step == entry.step && old.is_undo == entry.is_undo) {
            world.report(Kind::Twice, format!("{entry:?} is booked twice"));
        }
        self.ledger.borrow_mut().push(entry);
        Some(receipt)
    }
}

/// Sends a request, and waits for its receipt until the step's timeout. The request outlives that, and its tab.
pub(super) async fn fetch(world: &Rc<World>, tab: TabId, request: Request) -> Result<f64, StepError> {
    let (answer, answered) = oneshot::channel();
    let delay = if world.fails(8) { world.duration(&[3_000, 20_000, 300_000]) } else { world.duration(&[2, 30, 200]) };
    let shared = Rc::clone(world);
    let travel = async move {
        let world = shared;
        world.sleep(NETWORK, delay).await;
        if !world.fails(12) {
            let receipt = world.server.serve(&world, &request);
            world.sleep(NETWORK, world.duration(&[2, 30])).await;
            if !world.fails(8) {
                _ = answer.send(receipt);
            }
        }
        world.server.under_way.update(|count| count - 1);
    };
    world.server.under_way.update(|count| count + 1);
    world.tasks.spawn(NETWORK, travel.boxed_local());
    let timeout = if world.one_in(6) { f64::INFINITY } else { 1_000.0 };
    match select(answered, world.sleep(tab, timeout)).await {
        Either::Left((Ok(receipt), _)) => receipt.ok_or(StepError::Refused),
        _ => Err(StepError::Unanswered),
    }
}
