//! Which message an activation takes next while a destination is down or has asked for a pause.
//!
//! Messages for that destination stay untouched, except for one probe at a time, so an outage costs no write per message.
//! To reach the others, the queue is read once into an [`Index`], and their groups are received by name.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use num_traits::ToPrimitive;

use super::Activation;
use super::backoff::{EVERYWHERE, GOLDEN_RATIO, NOWHERE};
use super::index::{Index, add_unavailable, is_receivable};
use super::phase::Activity;
use crate::base::{ErrorCode, Map, Result};
use crate::model::message::count;
use crate::model::record::float;
use crate::model::{RowFilter, Rows};
use crate::runtime::transaction::Transaction;
use crate::verbs::ReceiveOptions;

/// The queue is read again after so many milliseconds without an event, because a hint from another tab can be lost.
const REFRESH: f64 = 30_000.0;
/// So many groups are asked for a probe before their list counts as outdated.
const MISSES: u32 = 3;
/// Another tab may finish a message, which leaves its entry behind.
const MOST_FAILURES: usize = 100_000;

#[derive(Default)]
pub(super) struct Backlog {
    pub(super) index: RefCell<Index>,
    /// When reading the queue has failed. For a while no message is held back, so that a plain receive reports why.
    pub(super) unreadable_at: Cell<Option<f64>>,
    /// What the last failure of a message counted against, by its id.
    pub(super) failures: RefCell<Map<Rc<str>, Rc<str>>>,
}

impl Backlog {
    pub(super) fn note(&self, activity: Activity) {
        let mut index = self.index.borrow_mut();
        index.activity = index.activity.max(activity);
    }

    pub(super) fn invalidate(&self) {
        self.index.take();
    }

    pub(super) fn note_failure(&self, message_id: Rc<str>, destination: Rc<str>) {
        let mut failures = self.failures.borrow_mut();
        if failures.len() >= MOST_FAILURES {
            failures.clear();
        }
        failures.insert(message_id, destination);
    }

    pub(super) fn forget_failure(&self, message_id: &str) {
        self.failures.borrow_mut().remove(message_id);
    }

    /// The group of the oldest message for a destination, if the queue is indexed.
    pub(super) fn oldest(&self, destination: &str) -> Option<Rc<str>> {
        self.index.borrow_mut().of(destination)?.oldest.clone()
    }

    pub(super) fn is_indexed(&self) -> bool {
        self.index.borrow().read_at.is_some()
    }
}

impl Activation {
    pub(super) fn is_recent(&self, at: Option<f64>) -> bool {
        at.is_some_and(|at| self.backoffs.now() - at < REFRESH)
    }

    pub(super) fn blocked(&self) -> Vec<Rc<str>> {
        if self.is_recent(self.backlog.unreadable_at.get()) && !self.is_paused() {
            return Vec::new();
        }
        self.backoffs.blocked()
    }

    /// Whether some messages must be held back.
    pub(super) fn is_restricted(&self) -> bool {
        !self.blocked().is_empty()
    }

    /// Whether the handler has paused the whole queue.
    pub(super) fn is_paused(&self) -> bool {
        self.backoffs.pause_left(EVERYWHERE) > 0.0
    }

    /// Whether it is restricted, and [`take`](Self::take) may find more than last time.
    pub(super) fn may_find_more(&self) -> bool {
        let blocked = self.blocked();
        if blocked.is_empty() || self.is_paused() {
            return false;
        }
        let mut index = self.backlog.index.borrow_mut();
        if index.blocked != blocked || index.activity == Activity::Work {
            return true;
        }
        // A change counts only when there is nothing else to take, so that handling many messages does not read the queue after each.
        index.activity == Activity::Change
            && index.unblocked().all(|groups| groups.ready.is_empty())
            && (!index.exhausted.is_empty() || index.unblocked().any(|groups| groups.has_unavailable()))
    }

    /// In how many milliseconds a probe is due or a pause ends. Infinite if only an event can change anything.
    pub(crate) fn due_in(&self) -> f64 {
        if self.is_paused() {
            return self.wait_for(EVERYWHERE);
        }
        self.blocked().iter().map(|destination| self.wait_for(destination)).fold(f64::INFINITY, f64::min)
    }

    /// How long a blocked destination gets no message.
    fn wait_for(&self, destination: &str) -> f64 {
        let pause = self.backoffs.pause_left(destination);
        let health = self.backoffs.health(destination);
        let now = self.backoffs.now();
        let mut index = self.backlog.index.borrow_mut();
        if pause > 0.0 {
            return pause;
        }
        if health.prober.is_some() || index.exhausted.iter().any(|other| **other == *destination) {
            return f64::INFINITY;
        }
        let has_arrival = index.of(destination).is_some_and(|groups| groups.arrival.is_some());
        let early = if has_arrival { self.backoffs.next_early_probe(destination) } else { f64::INFINITY };
        (health.next_probe.min(early) - now).max(0.0)
    }

    fn is_due(&self, destination: &str) -> bool {
        self.backoffs.health(destination).is_down && self.wait_for(destination) == 0.0
    }

    /// Ends the waits of the messages whose destination answers again.
    pub(super) async fn end_waits(&self) {
        let handles = self.backoffs.recovered.take();
        if !handles.is_empty() {
            self.backlog.invalidate();
            // If this fails, they are retried at their own times.
            let _ = self.broker.resume_conversations(handles).await;
        }
    }

    /// Receives the next messages that may be tried now. Does not wait for any.
    pub(super) async fn take(self: &Rc<Self>, tx: &Transaction) -> Result<Vec<Rows>> {
        self.end_waits().await;
        self.backoffs.wake_probes().await;
        let blocked = self.blocked();
        if self.backlog.index.borrow().blocked != blocked {
            self.backlog.invalidate();
        }
        if self.is_paused() {
            return Ok(Vec::new());
        }
        // The first probe is the newest message. If only the oldest few are at fault, it succeeds, and the queue need not be read.
        for destination in &blocked {
            if self.backoffs.health(destination).probes == 0
                && !self.backlog.is_indexed()
                && self.is_due(destination)
                && let Some((newest, its)) = self.first_of(RowFilter { reverse: true, ..RowFilter::default() }).await
                && is_receivable(&newest)
                && its == *destination
                && let Some(rows) = self.receive_from(tx, Some(newest.group_id)).await?
            {
                return Ok(rows);
            }
        }
        if !blocked.is_empty() {
            self.refresh_index().await;
        }
        for destination in &blocked {
            if self.is_due(destination)
                && let Some(rows) = self.take_probe(tx, destination).await?
            {
                return Ok(rows);
            }
        }
        if !self.is_restricted() {
            return self.receive(tx, ReceiveOptions::default()).await;
        }
        while let Some((destination, group)) = self.next_unblocked_group() {
            if let Some(rows) = self.receive_from(tx, Some(Rc::clone(&group))).await? {
                return Ok(rows);
            }
            let mut index = self.backlog.index.borrow_mut();
            if index.first.contains_key(&group)
                && let Some(groups) = index.of(&destination)
            {
                add_unavailable(&mut groups.busy, &group);
            }
        }
        Ok(Vec::new())
    }

    /// Takes the next ready group of a destination that is not blocked.
    fn next_unblocked_group(&self) -> Option<(Rc<str>, Rc<str>)> {
        let blocked = self.blocked();
        let mut index = self.backlog.index.borrow_mut();
        let mut unblocked = index.all.iter_mut().filter(|groups| !blocked.contains(&groups.destination));
        unblocked.find_map(|groups| Some((Rc::clone(&groups.destination), groups.take_ready(0)?)))
    }

    /// Each probe takes another group, so that messages which always fail can't keep a destination down.
    async fn take_probe(self: &Rc<Self>, tx: &Transaction, destination: &Rc<str>) -> Result<Option<Vec<Rows>>> {
        let index = &self.backlog.index;
        let arrival = index.borrow_mut().of(destination).and_then(|groups| groups.arrival.take());
        if let Some(rows) = self.receive_from(tx, arrival).await? {
            self.backoffs.probe_early(destination);
            return Ok(Some(rows));
        }
        for is_outdated in [false, true] {
            if !self.backlog.is_indexed() || !self.is_due(destination) {
                return Ok(None);
            }
            if is_outdated {
                // Two exhausted destinations would otherwise make each other read the queue without end.
                let Index { exhausted, activity, .. } = index.take();
                self.read_queue().await;
                if activity == Activity::None {
                    index.borrow_mut().exhausted = exhausted;
                }
            }
            for miss in 0..=MISSES {
                if let Some(rows) = self.receive_from(tx, self.sample(destination, miss == 0)).await? {
                    return Ok(Some(rows));
                }
            }
        }
        let mut index = index.borrow_mut();
        // Without a message for it there is nothing to hold back.
        if index.read_at.is_some() && index.of(destination).is_none() {
            self.backoffs.reset(destination);
        }
        index.exhausted.push(Rc::clone(destination));
        Ok(None)
    }

    /// A group to probe with. If the others wait for the oldest message, no other probe can succeed.
    fn sample(&self, destination: &str, wants_oldest: bool) -> Option<Rc<str>> {
        let health = self.backoffs.health(destination);
        let mut index = self.backlog.index.borrow_mut();
        let groups = index.of(destination)?;
        if wants_oldest {
            return if health.may_await_earlier && health.probes % 2 == 1 { groups.oldest.clone() } else { None };
        }
        let position = float(count(groups.ready.len())) * (f64::from(health.probes) * GOLDEN_RATIO).fract();
        groups.take_ready(position.to_usize()?)
    }

    /// `None`: there is no such group, or it is locked or waits.
    async fn receive_from(self: &Rc<Self>, tx: &Transaction, group: Option<Rc<str>>) -> Result<Option<Vec<Rows>>> {
        let Some(group) = group else { return Ok(None) };
        match self.receive(tx, ReceiveOptions { group: Some(Rc::clone(&group)), ..ReceiveOptions::default() }).await {
            Ok(rows) => Ok(Some(rows).filter(|rows| !rows.is_empty())),
            Err(error) if error.code() == ErrorCode::GroupNotFound => {
                self.backlog.index.borrow_mut().first.remove(&group);
                Ok(None)
            }
            Err(error) => {
                // The group is in no list any more.
                self.backlog.invalidate();
                Err(error)
            }
        }
    }

    /// Returns the attempt's number. If the destination of its messages is down and a probe is due, it is the probe.
    pub(super) async fn begin_attempt(&self, rows: &[Rows]) -> u64 {
        let attempt = self.backoffs.begin();
        if self.is_restricted()
            && let Some(destination) = self.first_destination(rows).await
        {
            self.backoffs.claim(&destination, attempt);
        }
        attempt
    }

    /// A reader has released the group of these messages, which may have more.
    pub(super) async fn release_group(&self, rows: &[Rows]) {
        let Some(first) = rows.first() else { return };
        if !self.backlog.is_indexed() {
            return;
        }
        let own = self.first_destination(rows).await.unwrap_or_else(|| NOWHERE.into());
        let mut index = self.backlog.index.borrow_mut();
        // The attempt may have shown a destination that the index lacks.
        index.add_destination(&own);
        for groups in index.unblocked() {
            if groups.destination == own || groups.has_later(&first.group_id, first.order) {
                groups.add_ready(&first.group_id);
            }
        }
    }
}
