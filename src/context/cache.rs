//! What was read once and can be known to be still so.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use crate::base::{EndpointId, Map};
use crate::model::message::count;
use crate::model::{Lane, ReadyEntry, Run};

/// Runs that somebody is in the middle of, or about to read. A run never changes and a side's number is never given again, so what the cursor points into is
/// right as long as the side is there.
///
/// A body that was handed out must not be handed out again: after a rollback the runs are forgotten and read anew.
#[derive(Debug, Default)]
pub(crate) struct Runs {
    begun: RefCell<Map<EndpointId, Rc<Run>>>,
    /// The end of what RECEIVE has read from the store last: runs of one side that follow each other.
    stretch: RefCell<Vec<Rc<Run>>>,
}

/// How many are kept of each kind. A run has at most 64 KiB.
const RUNS: usize = 16;

impl Runs {
    /// The run of a side in which the row with this number is.
    pub(crate) fn get(&self, side: EndpointId, number: u64) -> Option<Rc<Run>> {
        let (begun, stretch) = (self.begun.borrow(), self.stretch.borrow());
        let mut runs = begun.get(&side).into_iter().chain(&*stretch);
        runs.find(|run| run.side == side && (run.first()..=run.last).contains(&number)).cloned()
    }

    pub(crate) fn put(&self, run: Rc<Run>) {
        let mut runs = self.begun.borrow_mut();
        if runs.len() >= RUNS && !runs.contains_key(&run.side) {
            runs.pop_first();
        }
        runs.insert(run.side, run);
    }

    /// How many runs are worth reading from a row on. A reader that goes on where it has stopped gets twice as many as last time, as from a
    /// file system: the calls that follow save a phase of reads. Readers that take turns would only throw them away.
    pub(crate) fn read_ahead(&self, side: EndpointId, number: u64) -> u64 {
        let stretch = self.stretch.borrow();
        let goes_on = stretch.last().is_some_and(|run| run.side == side && run.last + 1 == number);
        if goes_on { count(RUNS.min(2 * stretch.len())) } else { 1 }
    }

    pub(crate) fn put_stretch(&self, runs: &VecDeque<Rc<Run>>) {
        self.stretch.replace(runs.iter().skip(runs.len().saturating_sub(RUNS)).cloned().collect());
    }

    pub(crate) fn clear(&self) {
        self.begun.borrow_mut().clear();
        self.stretch.borrow_mut().clear();
    }
}

/// The first turns of each queue. The queue's record says with a number whether they are still the first. And whose turn it probably is.
#[derive(Debug, Default)]
pub(crate) struct Heads {
    first: RefCell<Map<u32, Head>>,
    next: RefCell<Map<u32, Expected>>,
}

/// What the next reader of a queue will probably meet.
#[derive(Debug, Default)]
pub(crate) struct Expected {
    /// Groups before it that somebody held.
    pub(crate) held: Vec<Rc<str>>,
    /// Whose turn it is, and who follows.
    pub(crate) entries: VecDeque<ReadyEntry>,
}

/// The first turns of one queue, and as of which number.
type Head = (u64, Rc<Vec<ReadyEntry>>);

impl Heads {
    /// The turns of a queue as of `version`.
    pub(crate) fn get(&self, queue: u32, version: u64) -> Option<Rc<Vec<ReadyEntry>>> {
        self.first.borrow().get(&queue).filter(|(known, _)| *known == version).map(|(_, entries)| Rc::clone(entries))
    }

    pub(crate) fn put(&self, queue: u32, version: u64, entries: Rc<Vec<ReadyEntry>>) {
        self.first.borrow_mut().insert(queue, (version, entries));
    }

    pub(crate) fn clear(&self) {
        self.first.borrow_mut().clear();
    }

    /// Whose turn it probably is: worth reading ahead.
    pub(crate) fn predict(&self, queue: u32) -> Option<ReadyEntry> {
        self.next.borrow().get(&queue).and_then(|expected| expected.entries.front().cloned())
    }

    /// The guess is held by somebody else: the one behind it is the better guess.
    pub(crate) fn pass(&self, queue: u32, side: EndpointId) {
        if let Some(expected) = self.next.borrow_mut().get_mut(&queue) {
            expected.entries.pop_front_if(|entry| entry.side == side);
        }
    }

    /// Which locks are worth asking for before a storage transaction.
    pub(crate) fn predict_groups(&self, queue: u32) -> Vec<Rc<str>> {
        let next = self.next.borrow();
        let expected = next.get(&queue);
        let entry = expected.and_then(|expected| expected.entries.front()).map(|entry| Rc::clone(&entry.group));
        expected.into_iter().flat_map(|expected| expected.held.iter().cloned()).chain(entry).collect()
    }

    pub(crate) fn expect(&self, queue: u32, expected: Expected) {
        self.next.borrow_mut().insert(queue, expected);
    }
}

/// Which queue each side is on: worth reading ahead, together with its conversation.
#[derive(Debug, Default)]
pub(crate) struct Routes(RefCell<Map<EndpointId, u32>>);

/// How many are kept.
const ROUTES: usize = 2_048;

impl Routes {
    pub(crate) fn get(&self, side: EndpointId) -> Option<u32> {
        self.0.borrow().get(&side).copied()
    }

    pub(crate) fn put(&self, side: EndpointId, queue: u32) {
        let mut routes = self.0.borrow_mut();
        if routes.len() >= ROUTES && !routes.contains_key(&side) {
            routes.pop_first();
        }
        routes.insert(side, queue);
    }
}

/// Which conversation a lane is: worth reading ahead. The conversation's record says whether it still is.
#[derive(Debug, Default)]
pub(crate) struct Lanes(RefCell<Map<Lane, u64>>);

/// How many are kept.
const LANES: usize = 2_048;

impl Lanes {
    pub(crate) fn get(&self, lane: &Lane) -> Option<u64> {
        self.0.borrow().get(lane).copied()
    }

    pub(crate) fn put(&self, lane: Lane, number: u64) {
        let mut lanes = self.0.borrow_mut();
        if lanes.len() >= LANES && !lanes.contains_key(&lane) {
            lanes.pop_first();
        }
        lanes.insert(lane, number);
    }

    pub(crate) fn forget(&self, lane: &Lane) {
        self.0.borrow_mut().remove(lane);
    }
}

/// So many deleted runs are worth a walk over their index entries.
pub(crate) const DEAD: u64 = 64;

/// Index entries of deleted runs, by service: the orders that they span, and how many.
///
/// Chromium keeps the index entries of deleted records until a read-write walk meets them; readers from the front of the index would pay for
/// all of them every time.
#[derive(Debug, Default)]
pub(crate) struct DeadEntries {
    pub(crate) spans: std::cell::RefCell<Map<u32, (u64, u64)>>,
    pub(crate) count: Cell<u64>,
    pub(crate) sweeping: Cell<bool>,
}
