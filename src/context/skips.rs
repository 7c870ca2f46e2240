//! The messages that this context's readers have *skipped*, because their release of the application can't take them.
//!
//! A skip is never stored, so the message stays ready for the readers of other releases. `runtime::skipper` notes a skip,
//! and `rules::skips` compares it with the stored endpoint.

use std::cell::RefCell;
use std::rc::Rc;

use crate::base::{CollectVec, Decoded, EndpointId, Instant, Map};
use crate::model::rows::Arrivals;
use crate::model::{Class, EndpointRecord, Notification};

/// A skip is compared with its endpoint again after so many milliseconds, because a notification can be lost.
const TRUSTED: f64 = 10_000.0;

/// A skipped message without a key holds up its queue for so many milliseconds, as long as a failing one does by default.
const PATIENCE: f64 = 60_000.0;

/// An endpoint with a message that some readers can't take.
#[derive(Clone, Debug)]
pub(crate) struct Skip {
    pub(crate) queue: u32,
    /// The first row that a reader has got from it.
    pub(crate) row: (Class, u64),
    /// The message is `row` itself, and not a later one.
    pub(crate) is_first: bool,
    pub(crate) reason: Rc<str>,
    pub(crate) at: Instant,
    /// Later skips have higher ones.
    pub(crate) number: u64,
    /// From then on, its readers look at it again.
    pub(crate) until: Instant,
    pub(crate) arrivals: Arrivals,
    /// The mark of the transaction that has skipped it. On a full disk, that stays on the row.
    pub(crate) mark: u64,
    /// The readers that heed it, each with the number of rows that it can take. Views show it also when none is left.
    pub(crate) skippers: Vec<(u64, u64)>,
    pub(crate) checked_at: Option<Instant>,
}

impl Skip {
    /// Whether the message is first in its endpoint, and no other reader has it or has made it wait.
    pub(crate) fn holds_up(&self, side: &EndpointRecord) -> bool {
        let is_taken = ![0, self.mark].contains(&side.attempt_counts.in_flight.reader);
        self.is_first && side.is_unread(self.row) && !is_taken && !side.waits()
    }

    fn is_trusted(&self, now: Instant) -> bool {
        let is_due = self.until <= now && !self.skippers.is_empty();
        !is_due && self.checked_at.is_some_and(|at| (0.0..TRUSTED).contains(&(now - at)))
    }

    fn stops(&self, skipper: u64) -> bool {
        self.skippers.contains(&(skipper, 0))
    }
}

#[derive(Debug, Default)]
pub(crate) struct Skips {
    by_endpoint: RefCell<Map<EndpointId, Skip>>,
    /// The queue and reason of each kind of message that no release has come for in time.
    unclaimed: RefCell<Vec<(u32, Rc<str>)>>,
}

impl Skips {
    pub(crate) fn add(&self, id: EndpointId, mut skip: Skip, is_keyless: bool) {
        let now = skip.at;
        let mut skips = self.by_endpoint.borrow_mut();
        if let Some(mut known) = skips.remove(&id).filter(|known| known.row == skip.row) {
            if known.is_first {
                (skip.at, skip.number) = (known.at, known.number);
                if !skip.is_first {
                    (skip.is_first, skip.reason) = (true, known.reason);
                }
            }
            if known.arrivals == skip.arrivals {
                known.skippers.retain(|(other, _)| skip.skippers.iter().all(|(own, _)| own != other));
                skip.skippers.extend(known.skippers);
            }
        }
        if is_keyless && now < skip.at + PATIENCE {
            skip.until = skip.until.min(skip.at + PATIENCE);
        }
        skips.insert(id, skip);
    }

    /// Whether a message without a key has held up its queue long enough. Further ones of its kind then don't wait again.
    pub(crate) fn is_unclaimed(&self, skip: &Skip, now: Instant) -> bool {
        let kind = (skip.queue, Rc::clone(&skip.reason));
        let mut unclaimed = self.unclaimed.borrow_mut();
        if skip.at + PATIENCE <= now && !unclaimed.contains(&kind) {
            unclaimed.push(kind.clone());
        }
        unclaimed.contains(&kind)
    }

    pub(crate) fn holding_up(&self, id: EndpointId, side: &EndpointRecord) -> Option<Skip> {
        self.by_endpoint.borrow().get(&id).filter(|skip| skip.holds_up(side)).cloned()
    }

    /// Those of all queues whose message is first in its endpoint.
    pub(crate) fn all(&self) -> Vec<(EndpointId, Skip)> {
        self.by_endpoint
            .borrow()
            .iter()
            .filter(|(_, skip)| skip.is_first)
            .map(|(id, skip)| (*id, skip.clone()))
            .collect_vec()
    }

    /// Whether a reader passes over an endpoint.
    pub(crate) fn stops(&self, id: EndpointId, skipper: u64) -> bool {
        self.by_endpoint.borrow().get(&id).is_some_and(|skip| skip.stops(skipper))
    }

    /// Whether any reader does.
    pub(crate) fn stops_any(&self, id: EndpointId) -> bool {
        self.by_endpoint.borrow().get(&id).is_some_and(|skip| skip.skippers.iter().any(|(_, rows)| *rows == 0))
    }

    /// How many endpoints a reader passes over.
    pub(crate) fn count(&self, skipper: u64) -> u32 {
        self.by_endpoint.borrow().values().filter(|skip| skip.stops(skipper)).count().try_into().unwrap_or(u32::MAX)
    }

    /// The most rows that a reader takes from an endpoint.
    pub(crate) fn limit(&self, id: EndpointId, skipper: u64) -> u64 {
        let skips = self.by_endpoint.borrow();
        let own = skips.get(&id).and_then(|skip| skip.skippers.iter().find(|(other, _)| *other == skipper));
        own.map_or(u64::MAX, |(_, rows)| *rows)
    }

    /// When the first skip of a reader ends by itself.
    pub(crate) fn next_end(&self, skipper: u64) -> Instant {
        let skips = self.by_endpoint.borrow();
        skips.values().filter(|skip| skip.stops(skipper)).map(|skip| skip.until).fold(f64::INFINITY, f64::min)
    }

    /// The endpoints of a queue that may have changed since their skips were checked.
    pub(crate) fn unchecked(&self, queue: u32, now: Instant) -> Vec<EndpointId> {
        let skips = self.by_endpoint.borrow();
        skips.iter().filter(|(_, skip)| skip.queue == queue && !skip.is_trusted(now)).map(|(id, _)| *id).collect_vec()
    }

    /// Compares a skip with its endpoint. Of the rows that can arrive, a system row may pass the message, and any event
    /// changes what a saga's run does next.
    pub(crate) fn check(&self, id: EndpointId, side: Option<&EndpointRecord>, is_saga: bool, now: Instant) {
        let mut skips = self.by_endpoint.borrow_mut();
        let Some(skip) = skips.get_mut(&id) else { return };
        let Some(arrivals) = side.filter(|side| side.is_unread(skip.row)).map(Arrivals::of) else {
            skips.remove(&id);
            return;
        };
        if arrivals.system != skip.arrivals.system || (is_saga && arrivals != skip.arrivals) || skip.until <= now {
            skip.skippers.clear();
        }
        skip.checked_at = Some(now);
    }

    /// Has the skips that a commit concerns checked again. Returns whether it names one.
    pub(crate) fn note(&self, notification: &Notification) -> bool {
        let mut skips = self.by_endpoint.borrow_mut();
        if skips.is_empty() || notification.queues.is_empty() {
            return false;
        }
        let Some(names) = notification.subjects.names() else {
            for skip in skips.values_mut() {
                skip.checked_at = None;
            }
            return true;
        };
        let mut is_named = false;
        for handle in names.iter().filter_map(|name| Decoded::parse(name)) {
            if let Some(skip) = skips.get_mut(&handle.side) {
                skip.checked_at = None;
                is_named = true;
            }
        }
        is_named
    }

    /// Makes the readers that are meant look at their skipped messages again. Returns whether they had any.
    pub(crate) fn forget(&self, is_meant: impl Fn(u64) -> bool) -> bool {
        let mut had_any = false;
        for skip in self.by_endpoint.borrow_mut().values_mut() {
            had_any |= skip.skippers.extract_if(.., |(skipper, _)| is_meant(*skipper)).count() > 0;
        }
        had_any
    }
}
