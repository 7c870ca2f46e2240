//! In-memory caches of one context. Each is immutable data, is validated against a stored record before use, or is only
//! a prediction of what to prefetch.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use litemap::LiteMap;

use crate::base::{CollectVec, EndpointId, Map};
use crate::model::message::{RUN_BYTES, count};
use crate::model::{Class, Lane, ReadyEntry, Run};
use crate::store::Key;

/// For each of the endpoints that were read last, consecutive runs that a reader is partway through or about to read. A run
/// never changes and an endpoint never reuses a row number, so a cached run stays valid as long as its endpoint exists.
///
/// A body must not be handed out twice, so a rollback clears the cache.
#[derive(Debug, Default)]
pub(crate) struct Runs(RefCell<Vec<Stretch>>);

#[derive(Debug)]
struct Stretch {
    side: EndpointId,
    runs: Vec<Rc<Run>>,
    bytes: f64,
}

/// The most runs of one endpoint, the most endpoints, and the most bytes in all.
const RUNS: usize = 16;
const STRETCHES: usize = 64;
const BYTES: f64 = 2_097_152.0;

impl Runs {
    /// The cached run of `side` that contains row `number`.
    pub(crate) fn get(&self, side: EndpointId, number: u64) -> Option<Rc<Run>> {
        let stretches = self.0.borrow();
        let stretch = stretches.iter().rfind(|stretch| stretch.side == side)?;
        stretch.runs.iter().find(|run| (run.first()..=run.last).contains(&number)).cloned()
    }

    /// The runs of an endpoint's rows `0..end`, if all are cached.
    pub(crate) fn whole(&self, side: EndpointId, end: u64) -> Option<Vec<Rc<Run>>> {
        let stretches = self.0.borrow();
        let runs = &stretches.iter().rfind(|stretch| stretch.side == side)?.runs;
        let rows: u64 = runs.iter().map(|run| count(run.count)).sum();
        (rows == end && runs.last()?.last + 1 == end).then(|| runs.clone())
    }

    /// Adds a new run of an endpoint, if all earlier ones are cached.
    pub(crate) fn extend(&self, run: Run) {
        if let Some(mut runs) = self.whole(run.side, run.first()) {
            runs.push(Rc::new(run));
            self.put(&runs);
        }
    }

    pub(crate) fn has(&self, side: EndpointId) -> bool {
        self.0.borrow().iter().any(|stretch| stretch.side == side)
    }

    /// Replaces the cached runs of an endpoint with the last of `runs`.
    pub(crate) fn put(&self, runs: &[Rc<Run>]) {
        let runs = runs.get(runs.len().saturating_sub(RUNS)..).unwrap_or_default().to_vec();
        let Some(side) = runs.first().map(|run| run.side) else { return };
        let bytes = runs.iter().map(|run| run.columns.size.min(RUN_BYTES)).sum();
        let mut stretches = self.0.borrow_mut();
        stretches.retain(|stretch| stretch.side != side);
        stretches.push(Stretch { side, runs, bytes });
        while stretches.len() > STRETCHES || stretches.iter().map(|stretch| stretch.bytes).sum::<f64>() > BYTES {
            stretches.remove(0);
        }
    }

    /// How many runs to read, starting at row `number`. A sequential reader gets twice as many as last time, like a
    /// file system's read-ahead, which saves its next calls a read phase. Interleaved readers would only discard them.
    pub(crate) fn read_ahead(&self, side: EndpointId, number: u64) -> u64 {
        let goes_on =
            |stretch: &&Stretch| stretch.side == side && stretch.runs.last().is_some_and(|run| run.last + 1 == number);
        self.0.borrow().iter().find(goes_on).map_or(1, |stretch| count(RUNS.min(2 * stretch.runs.len())))
    }

    pub(crate) fn clear(&self) {
        self.0.borrow_mut().clear();
    }
}

/// Per queue: the first ready-index entries, and a prediction of the next entry.
#[derive(Debug, Default)]
pub(crate) struct Heads {
    first: RefCell<LiteMap<u32, Head>>,
    next: RefCell<LiteMap<u32, Expected>>,
}

/// What the next reader of a queue will probably meet.
#[derive(Debug, Default)]
pub(crate) struct Expected {
    /// Groups ahead of the next entry that were held.
    pub(crate) held: Vec<Rc<str>>,
    /// The next entry, and those after it.
    pub(crate) entries: VecDeque<ReadyEntry>,
    /// How many of them it will take.
    pub(crate) groups: usize,
}

/// The first entries of a queue's ready index. They are valid while the queue's record has this version.
#[derive(Clone, Debug)]
pub(crate) struct Head {
    pub(crate) version: u64,
    pub(crate) entries: Rc<Vec<ReadyEntry>>,
    /// There are no others.
    pub(crate) is_complete: bool,
}

/// The most entries of a [`Head`].
pub(crate) const HEAD: usize = 256;

/// An entry that was added to or removed from the ready index, which raised its version from `version` by one.
#[derive(Debug)]
pub(crate) struct IndexChange {
    pub(crate) version: u64,
    pub(crate) entry: ReadyEntry,
    pub(crate) is_added: bool,
}

impl Heads {
    pub(crate) fn get(&self, queue: u32, version: u64) -> Option<Head> {
        self.first.borrow().get(&queue).filter(|head| head.version == version).cloned()
    }

    /// The cached entries of whatever version, for predictions.
    pub(crate) fn latest(&self, queue: u32) -> Rc<Vec<ReadyEntry>> {
        self.first.borrow().get(&queue).map(|head| Rc::clone(&head.entries)).unwrap_or_default()
    }

    pub(crate) fn put(&self, queue: u32, head: Head) {
        self.first.borrow_mut().insert(queue, head);
    }

    /// Applies this context's committed changes, so that it need not read the index again after each.
    pub(crate) fn apply(&self, changes: Vec<IndexChange>) {
        let mut heads = self.first.borrow_mut();
        for IndexChange { version, entry, is_added } in changes {
            let Some(head) = heads.get_mut(&entry.queue).filter(|head| head.version == version) else { continue };
            head.version += 1;
            let entries = Rc::make_mut(&mut head.entries);
            let position = entries.partition_point(|other| other.place() < entry.place());
            if !is_added {
                entries.retain(|other| other.place() != entry.place());
            } else if position < entries.len() || head.is_complete {
                entries.insert(position, entry);
                head.is_complete &= entries.len() <= HEAD;
                entries.truncate(HEAD);
            }
        }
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
        let Some(Expected { held, entries, groups }) = next.get(&queue) else { return Vec::new() };
        held.iter().chain(entries.iter().take(*groups).map(|entry| &entry.group)).cloned().collect_vec()
    }

    pub(crate) fn expect(&self, queue: u32, expected: Expected) {
        self.next.borrow_mut().insert(queue, expected);
    }
}

/// The sizes of the latest parts of failed batches, by their first rows. If a part is postponed or interrupted, the batch
/// that begins with that row is no larger, so that a link which drops every few requests does not restart the halving.
#[derive(Debug, Default)]
pub(crate) struct Parts(RefCell<Vec<(FirstRow, u64)>>);

type FirstRow = (EndpointId, (Class, u64));

/// The most entries kept.
const PARTS: usize = 64;

impl Parts {
    pub(crate) fn size(&self, first: FirstRow) -> Option<u64> {
        self.0.borrow().iter().find(|(other, _)| *other == first).map(|(_, size)| *size)
    }

    pub(crate) fn put(&self, first: FirstRow, size: u64) {
        let mut parts = self.0.borrow_mut();
        parts.retain(|(other, _)| other.0 != first.0);
        parts.insert(0, (first, size));
        parts.truncate(PARTS);
    }
}

/// The queue of each endpoint, so that it can be prefetched together with the conversation.
#[derive(Debug, Default)]
pub(crate) struct EndpointQueues(RefCell<Map<u64, u32>>);

/// The most entries kept.
const ENDPOINTS: usize = 2_048;

impl EndpointQueues {
    pub(crate) fn get(&self, side: EndpointId) -> Option<u32> {
        self.0.borrow().get(&side.number()).copied()
    }

    pub(crate) fn put(&self, side: EndpointId, queue: u32) {
        let mut queues = self.0.borrow_mut();
        if queues.len() >= ENDPOINTS && !queues.contains_key(&side.number()) {
            queues.remove_first();
        }
        queues.insert(side.number(), queue);
    }
}

/// The conversation number of each lane, for prefetching. The conversation's record confirms or refutes it.
#[derive(Debug, Default)]
pub(crate) struct Lanes(RefCell<Map<Key, u64>>);

/// The most entries kept.
const LANES: usize = 2_048;

impl Lanes {
    pub(crate) fn get(&self, lane: &Lane) -> Option<u64> {
        self.0.borrow().get(&lane.name()).copied()
    }

    pub(crate) fn put(&self, lane: &Lane, number: u64) {
        let mut lanes = self.0.borrow_mut();
        let name = lane.name();
        if lanes.len() >= LANES && !lanes.contains_key(&name) {
            lanes.remove_first();
        }
        lanes.insert(name, number);
    }

    pub(crate) fn forget(&self, lane: &Lane) {
        self.0.borrow_mut().remove(&lane.name());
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
