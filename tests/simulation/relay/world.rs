//! What all tabs of a run share: randomness, time, tasks and the staging store.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use pocket_broker::engine::clock::Clock;

use super::staging::Staging;
use crate::conformance::support::chance::Chance;
use crate::executor::Tasks;
use crate::sabotage::{Sabotage, Saboteur};
use crate::time::{START, Time};

/// A situation that the runs must reach for their check to mean anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Case {
    /// A tab died after its relay had committed a batch, and before the delete.
    KilledBeforeDelete,
    /// A relay deleted records that another had committed.
    DeletedForAnother,
    /// The same, at least a month after the last commit that was answered.
    DeletedMonthsLater,
    /// A relay sent a batch after at least two others had been committed.
    OldBatch,
    /// A receipt's key belonged to a record of a recreated store.
    ReusedKey,
    /// A batch failed, possibly after its commit.
    OutcomeUnknown,
    Aborted,
}

impl Case {
    pub(super) const COUNT: usize = Self::Aborted as usize + 1;
}

/// How often each case was reached.
pub(super) type Coverage = BTreeMap<Case, u64>;

pub(super) struct World {
    pub(super) chance: RefCell<Chance>,
    pub(super) time: Rc<Time>,
    pub(super) tasks: Tasks,
    pub(super) staging: RefCell<Staging>,
    pub(super) saboteur: Option<Rc<Saboteur>>,
    pub(super) coverage: RefCell<Coverage>,
    /// When a relay was last told that its batch was committed.
    pub(super) committed_at: Cell<f64>,
    /// Nothing more is staged, and nothing fails.
    pub(super) is_calm: Cell<bool>,
    is_traced: bool,
}

impl World {
    pub(super) fn new(seed: u64, sabotage: Option<Sabotage>, is_traced: bool) -> Self {
        Self {
            chance: RefCell::new(Chance::new(seed)),
            time: Time::new(),
            tasks: Tasks::default(),
            staging: RefCell::default(),
            saboteur: sabotage.map(|sabotage| Rc::new(Saboteur::new(sabotage, seed))),
            coverage: RefCell::default(),
            committed_at: Cell::new(START),
            is_calm: Cell::new(false),
            is_traced,
        }
    }

    pub(super) fn trace(&self, text: impl FnOnce() -> String) {
        if self.is_traced {
            println!("{:>12} {}", self.now() - START, text());
        }
    }

    pub(super) fn reach(&self, case: Case) {
        *self.coverage.borrow_mut().entry(case).or_default() += 1;
    }

    pub(super) fn now(&self) -> f64 {
        self.time.now()
    }

    pub(super) fn below(&self, limit: usize) -> usize {
        self.chance.borrow_mut().below(limit)
    }

    pub(super) fn one_in(&self, count: usize) -> bool {
        self.chance.borrow_mut().one_in(count)
    }

    pub(super) fn breaks(&self, sabotage: Sabotage) -> bool {
        self.saboteur.as_ref().is_some_and(|saboteur| saboteur.strikes(sabotage))
    }
}
