//! In-memory caches of one context. Each is immutable data, is validated against a stored record before use, or is only
//! a prediction of what to prefetch.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use crate::base::{EndpointId, Map};
use crate::model::message::count;
use crate::model::{Lane, ReadyEntry, Run};

/// Runs that a reader is partway through, or about to read. A run never changes and an endpoint never reuses a row
/// number, so a cached run stays valid as long as its endpoint exists.
///
/// A body must not be handed out twice, so a rollback clears the cache.
#[derive(Debug, Default)]
pub(crate) struct Runs {
    begun: RefCell<Map<EndpointId, Rc<Run>>>,
    /// The last consecutive runs of one endpoint that RECEIVE read from the store.
    stretch: RefCell<Vec<Rc<Run>>>,
}

/// The most runs kept in each of the two fields. A run has at most 64 KiB.
const RUNS: usize = 16;

impl Runs {
    /// The cached run of `side` that contains row `number`.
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

    /// How many runs to read, starting at row `number`. A sequential reader gets twice as many as last time, like a
    /// file system's read-ahead, which saves its next calls a read phase. Interleaved readers would only discard them.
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

/// Per queue: the first ready-index entries, valid while the version in the queue's record is unchanged, and a
/// prediction of the next entry.
#[derive(Debug, Default)]
pub(crate) struct Heads {
    first: RefCell<Map<u32, Head>>,
    next: RefCell<Map<u32, Expected>>,
}

/// What the next reader of a queue will probably meet.
#[derive(Debug, Default)]
pub(crate) struct Expected {
    /// Groups ahead of the next entry that were held.
    pub(crate) held: Vec<Rc<str>>,
    /// The next entry, and those after it.
    pub(crate) entries: VecDeque<ReadyEntry>,
}

/// A version of a queue's ready index, and its first entries at that version.
type Head = (u64, Rc<Vec<ReadyEntry>>);

impl Heads {
    pub(crate) fn get(&self, queue: u32, version: u64) -> Option<Rc<Vec<ReadyEntry>>> {
        self.first.borrow().get(&queue).filter(|(known, _)| *known == version).map(|(_, entries)| Rc::clone(entries))
    }

    pub(crate) fn put(&self, queue: u32, version: u64, entries: Rc<Vec<ReadyEntry>>) {
        self.first.borrow_mut().insert(queue, (version, entries));
    }

    pub(crate) fn clear(&self) {
        self.first.borrow_mut().clear();
    }

    /// The entry that the next receive will probably pick, for prefetching.
    pub(crate) fn predict(&self, queue: u32) -> Option<ReadyEntry> {
        self.next.borrow().get(&queue).and_then(|expected| expected.entries.front().cloned())
    }

    /// Moves the prediction on to the following entry, because the group of `side` is held.
    pub(crate) fn pass(&self, queue: u32, side: EndpointId) {
        if let Some(expected) = self.next.borrow_mut().get_mut(&queue) {
            expected.entries.pop_front_if(|entry| entry.side == side);
        }
    }

    /// The groups whose locks are worth requesting before the storage transaction begins.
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

/// The queue of each endpoint, so that it can be prefetched together with the conversation.
#[derive(Debug, Default)]
pub(crate) struct EndpointQueues(RefCell<Map<EndpointId, u32>>);

/// The most entries kept.
const ENDPOINTS: usize = 2_048;

impl EndpointQueues {
    pub(crate) fn get(&self, side: EndpointId) -> Option<u32> {
        self.0.borrow().get(&side).copied()
    }

    pub(crate) fn put(&self, side: EndpointId, queue: u32) {
        let mut queues = self.0.borrow_mut();
        if queues.len() >= ENDPOINTS && !queues.contains_key(&side) {
            queues.pop_first();
        }
        queues.insert(side, queue);
    }
}

/// The conversation number of each lane, for prefetching. The conversation's record confirms or refutes it.
#[derive(Debug, Default)]
pub(crate) struct Lanes(RefCell<Map<Lane, u64>>);

/// The most entries kept.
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

/// The number of deleted runs that starts a sweep.
pub(crate) const DEAD: u64 = 64;

/// Index entries of deleted runs: spans of their order numbers, and their total.
///
/// Chromium keeps the index entries of deleted records until a read-write walk meets them. Until then, every read from
/// the front of the index pays for all of them.
#[derive(Debug, Default)]
pub(crate) struct DeadEntries {
    /// Service, first order and last order.
    pub(crate) spans: RefCell<Vec<(u32, u64, u64)>>,
    pub(crate) count: Cell<u64>,
    pub(crate) sweeping: Cell<bool>,
}

/// Spans that are further apart than this stay separate, up to `SPANS` of them. A walk costs as much as the live entries
/// that it passes, and cancelled keys may be anywhere in a long queue.
const NEAR: u64 = 256;
const SPANS: usize = 256;

impl DeadEntries {
    pub(crate) fn add(&self, service: u32, first: u64, last: u64, runs: u64) {
        self.count.set(self.count.get().saturating_add(runs));
        let mut spans = self.spans.borrow_mut();
        let is_full = spans.len() >= SPANS;
        let is_near = |(other, from, to): &&mut (u32, u64, u64)| {
            *other == service && (is_full || (first <= to + NEAR && *from <= last + NEAR))
        };
        match spans.iter_mut().rfind(is_near) {
            Some((_, from, to)) => (*from, *to) = (first.min(*from), last.max(*to)),
            None => spans.push((service, first, last)),
        }
    }
}
