//! What all tabs of a seed share: randomness, time, tasks, the server and the notes.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use pocket_broker::engine::Notification;
use pocket_broker::engine::clock::{Clock, Timer};

use super::notes::Notes;
use super::server::Server;
use crate::conformance::support::chance::Chance;
use crate::executor::{TabId, Tasks};
use crate::origin::{Kind, Violation};
use crate::sabotage::{Sabotage, Saboteur};
use crate::time::{START, TabTimer, Time};

/// A situation that the seeds must reach for their check to mean anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Case {
    /// The server has got a request again that it had applied.
    Repeated,
    /// A request has arrived after its undo.
    Blocked,
    /// An attempt was refused after an earlier one had been applied.
    RefusedAfterApplied,
    /// A tab has heard of its step's refusal after another tab had taken the run over.
    RefusedAfterTakeover,
    AddedUndo,
    SecondStart,
    StartedInTransaction,
    /// A signal was accepted before the run had reached its step.
    EarlySignal,
    LateSignal,
    SecondSignal,
    SignalInTransaction,
    SignalRolledBack,
    Otherwise,
    /// A timeout has turned a run to compensating.
    WaitExpired,
    WaitExpiredAfterPivot,
    /// A run is done because its pivot was in doubt at a cancel or the deadline.
    PivotOverruled,
    RefusedAfterPivot,
    /// One call had attempts under two names.
    RenamedBetweenAttempts,
    /// A call has seen a result under another name than the run's.
    RenamedResult,
    OnEndRepeated,
    /// A run was stuck because no tab had its next function.
    UnknownStep,
    Cancelled,
    Expired,
    Done,
    Stuck,
    Abandoned,
}

impl Case {
    pub(super) const COUNT: usize = Self::Abandoned as usize + 1;
}

/// How often each case was reached.
pub(super) type Coverage = BTreeMap<Case, u64>;

pub(super) struct World {
    pub(super) chance: RefCell<Chance>,
    pub(super) time: Rc<Time>,
    pub(super) tasks: Tasks,
    pub(super) server: Server,
    pub(super) notes: RefCell<Notes>,
    /// Notifications that have not arrived, each with its sender.
    pub(super) mail: RefCell<Vec<(TabId, Notification)>>,
    /// How many more calls the operators make.
    pub(super) calls_left: Cell<usize>,
    pub(super) signals_left: Cell<usize>,
    /// They stand in for Web Locks.
    pub(super) has_leases: bool,
    /// A tab without `onEnd` has been open.
    pub(super) has_lacked_on_end: Cell<bool>,
    /// A tab whose run another has just gone on with.
    pub(super) overtaken: Cell<Option<TabId>>,
    /// The last time at which a tab has died, was frozen or had a failing storage.
    pub(super) disturbed_at: Cell<f64>,
    /// Nothing fails or is refused any more.
    pub(super) is_calm: Cell<bool>,
    pub(super) coverage: RefCell<Coverage>,
    pub(super) violation: RefCell<Option<Violation>>,
    sabotage: Option<Sabotage>,
    saboteur: Option<Saboteur>,
    is_traced: bool,
}

impl World {
    pub(super) fn new(seed: u64, sabotage: Option<Sabotage>, is_traced: bool) -> Self {
        Self {
            chance: RefCell::new(Chance::new(seed)),
            time: Time::new(),
            tasks: Tasks::default(),
            server: Server::default(),
            notes: RefCell::default(),
            mail: RefCell::default(),
            calls_left: Cell::new(24),
            signals_left: Cell::new(16),
            has_leases: seed.is_multiple_of(3),
            has_lacked_on_end: Cell::new(false),
            overtaken: Cell::new(None),
            disturbed_at: Cell::new(0.0),
            is_calm: Cell::new(false),
            coverage: RefCell::default(),
            violation: RefCell::default(),
            sabotage,
            saboteur: sabotage.map(|sabotage| Saboteur::new(sabotage, seed)),
            is_traced,
        }
    }

    pub(super) fn trace(&self, text: impl FnOnce() -> String) {
        if self.is_traced {
            println!("{:>9} {}", self.now() - START, text());
        }
    }

    pub(super) fn report(&self, kind: Kind, text: String) {
        self.violation.borrow_mut().get_or_insert(Violation { kind, text });
    }

    pub(super) fn reach(&self, case: Case) {
        *self.coverage.borrow_mut().entry(case).or_default() += 1;
    }

    pub(super) fn now(&self) -> f64 {
        self.time.now()
    }

    pub(super) fn sleep(&self, tab: TabId, ms: f64) -> LocalBoxFuture<'static, ()> {
        TabTimer { time: Rc::clone(&self.time), tab }.sleep(ms)
    }

    pub(super) fn below(&self, limit: usize) -> usize {
        self.chance.borrow_mut().below(limit)
    }

    pub(super) fn one_in(&self, count: usize) -> bool {
        self.chance.borrow_mut().one_in(count)
    }

    /// A duration below one of these limits.
    pub(super) fn duration(&self, limits: &[usize]) -> f64 {
        self.below(limits[self.below(limits.len())]) as f64
    }

    /// Whether something goes wrong that does so once in `count` times.
    pub(super) fn fails(&self, count: usize) -> bool {
        !self.is_calm.get() && self.one_in(count)
    }

    pub(super) fn has(&self, sabotage: Sabotage) -> bool {
        self.sabotage == Some(sabotage)
    }

    pub(super) fn breaks(&self, sabotage: Sabotage) -> bool {
        self.saboteur.as_ref().is_some_and(|saboteur| saboteur.strikes(sabotage))
    }
}
