//! Pending messages, in the model: cancel, replace, retry now, expiry and a queue's limits.

use std::rc::Rc;

use pocket_broker::engine::error::ErrorCode;

use crate::conformance::random::lane::{FailedAt, LaneKey};
use crate::conformance::random::model::{ERROR, End, Row, Side};
use crate::lanes::Enqueue;
use crate::model::Model;
use crate::running::Bodies;

/// How the error of an expired message begins.
pub(crate) const EXPIRED: &str = "The message expired";

/// A queue and a `PendingFilter`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Which {
    pub(crate) queue: usize,
    pub(crate) key: Option<&'static str>,
    /// One message: its id and its body.
    pub(crate) one: Option<(Rc<str>, String)>,
    /// No other tab is left, so nothing is running or locked, whatever marks there are.
    pub(crate) alone: bool,
}

/// A queue's `time_to_live` and `max_length`.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Limits {
    pub(crate) time_to_live: Option<f64>,
    pub(crate) max_length: Option<f64>,
}

/// When a message expires.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Expiry {
    /// When it becomes ready: at its commit, or later if it is delayed.
    pub(crate) ready: f64,
    time_to_live: f64,
}

impl Which {
    pub(crate) fn has(&self, key: Option<&str>, body: &str) -> bool {
        self.key.is_none_or(|wanted| key == Some(wanted)) && self.one.as_ref().is_none_or(|(_, one)| one == body)
    }

    /// Whether a row is an enqueued message that the filter selects, in its queue or in the error queue.
    fn has_enqueued(&self, side: &Side, row: &Row) -> bool {
        let Some(lane) = side.lane.as_ref().filter(|_| row.status == 1 && row.kind != "DialogTimer") else {
            return false;
        };
        let is_enqueued = lane.failed.as_ref().is_none_or(|failed| failed.lane.is_some());
        let is_here = side.queue == self.queue || lane.failed.as_ref().is_some_and(|failed| failed.is_of(self.queue));
        is_enqueued && is_here && self.has(key_of(side), &row.body)
    }
}

impl Enqueue {
    /// What it removes first.
    pub(crate) fn replaced(&self) -> Option<Which> {
        self.replace.then(|| Which { queue: self.queue, key: self.key, ..Which::default() })
    }
}

/// When a delayed message becomes ready. A time in the past means now, and delays are whole milliseconds.
pub(crate) fn ready_at(at: f64, now: f64) -> f64 {
    at.max(now).ceil()
}

/// The key that the rows of a side were enqueued with.
pub(crate) fn key_of(side: &Side) -> Option<&'static str> {
    let lane = side.lane.as_ref()?;
    match &lane.failed {
        Some(failed) => failed.lane.as_ref()?.0.text(),
        None => lane.key.text(),
    }
}

impl Model {
    /// A copy for a call that leaves these messages.
    pub(crate) fn with_busy(&self, busy: Bodies) -> Self {
        let mut model = self.clone();
        model.busy = busy;
        model
    }

    /// The lanes that a cancel would take rows from.
    pub(crate) fn lanes_of(&self, which: &Which) -> Vec<End> {
        let is_meant = |side: &Side| side.rows.iter().chain(&side.held).any(|row| which.has_enqueued(side, row));
        self.world.sides.iter().filter(|(_, side)| is_meant(side)).map(|(end, _)| end.clone()).collect()
    }

    /// `cancel_pending`. The rows in `self.busy` stay for their last attempt. Returns how many messages it removed.
    pub(crate) fn cancel_pending(&mut self, which: &Which) -> Result<u64, ErrorCode> {
        if !self.is_there(which.queue) {
            return Err(ErrorCode::QueueNotFound);
        }
        let mut count = 0;
        for end in self.lanes_of(which) {
            let side = &self.world.sides[&end];
            let goes = |row: &&Row| which.has_enqueued(side, row) && !self.busy.contains(&row.body);
            let gone: Vec<Row> = side.rows.iter().chain(&side.held).filter(goes).cloned().collect();
            count += gone.len() as u64;
            self.remove_with_copies(&end, &gone);
            let side = &self.world.sides[&end];
            let running = side.rows.iter().filter(|row| which.has_enqueued(side, row));
            for body in running.map(|row| row.body.clone()).collect::<Vec<_>>() {
                self.free_id(&body);
                self.replaced.insert(body);
            }
        }
        for body in self.delayed_of(which) {
            count += u64::from(self.cancel(&body));
        }
        Ok(count)
    }

    /// A queue may have retained copies when the messages failed. Those go too.
    pub(crate) fn remove_with_copies(&mut self, end: &End, gone: &[Row]) {
        gone.iter().for_each(|row| self.remove_row(end, row));
        gone.iter().for_each(|row| self.free_id(&row.body));
        for side in self.world.sides.values_mut() {
            side.rows.retain(|copy| copy.status != 0 || gone.iter().all(|row| row.body != copy.body));
        }
    }

    /// The unread rows of a lane that were replaced while they ran.
    pub(crate) fn replaced_in(&self, end: &End) -> Vec<Row> {
        let rows = self.world.sides[end].rows.iter();
        rows.filter(|row| row.status == 1 && self.replaced.contains(&row.body)).cloned().collect()
    }

    pub(crate) fn end_replaced(&mut self, end: &End) {
        self.remove_with_copies(end, &self.replaced_in(end));
    }

    /// Removes an unread row without retaining it. A head takes its retry state and its attempt counts along.
    fn remove_row(&mut self, end: &End, row: &Row) {
        let Some(side) = self.world.sides.get_mut(end) else { return };
        if side.unread().iter().find(|first| first.kind != "DialogTimer") == Some(row) {
            self.failures.remove(end);
        }
        side.forget(|other| other == row);
        side.rows.retain(|other| other != row);
        side.held.retain(|other| other != row);
        self.removed.entry(end.clone()).or_default().insert(row.body.clone());
        self.expiries.remove(&row.body);
    }

    /// The lanes of the error queue whose messages `retry_now` returns, unless a reader has locked them.
    pub(crate) fn failed_of(&self, which: &Which) -> Vec<End> {
        let is_meant = |side: &Side| {
            let Some(failed) = side.lane.as_ref().and_then(|lane| lane.failed.as_ref()) else { return false };
            let first = side.unread().into_iter().find(|row| !row.is_system());
            failed.is_of(which.queue)
                && self.has_source(failed)
                && first.is_some_and(|row| which.has(key_of(side), &row.body))
        };
        self.world.sides.iter().filter(|(_, side)| is_meant(side)).map(|(end, _)| end.clone()).collect()
    }

    /// `retry_now`. It leaves the failed messages in `self.busy`. Returns how many messages it made ready.
    pub(crate) fn retry_now(&mut self, which: &Which) -> Result<u64, ErrorCode> {
        if !self.is_there(which.queue) {
            return Err(ErrorCode::QueueNotFound);
        }
        let mut count = 0;
        for side in self.world.sides.values_mut().filter(|side| side.queue == which.queue && side.waits()) {
            let key = key_of(side);
            let waiting = side.retries_mut().filter(|retry| retry.until.is_some() || retry.held_since.is_some());
            for retry in waiting.filter(|retry| which.has(key, &retry.row.body)) {
                count += 1;
                retry.end_wait();
            }
        }
        let mut failed = self.failed_of(which);
        failed.retain(|end| !self.world.sides[end].rows.iter().any(|row| self.busy.contains(&row.body)));
        self.unbury(&failed, false);
        Ok(count + failed.len() as u64)
    }

    /// What precedes the storing of an `enqueue` that is due at `ready`. Returns false for a duplicate.
    pub(crate) fn admit(&mut self, enqueue: &Enqueue, now: f64, ready: Option<f64>) -> Result<bool, ErrorCode> {
        if !self.is_there(enqueue.queue) {
            return Err(ErrorCode::QueueNotFound);
        }
        if self.is_seen(enqueue, now) {
            return Ok(false);
        }
        let (limits, mut freed) = (self.limits[enqueue.queue], 0);
        if let Some(which) = enqueue.replaced() {
            let delayed = if ready.is_some() { 0 } else { self.delayed_of(&which).len() };
            freed = self.cancel_pending(&which)? as usize - delayed;
        }
        let (after, added) = (self.length(enqueue.queue), enqueue.messages.len());
        // A delayed enqueue needs room for one. One that replaces as many as it adds needs none.
        let (grows, needed) = (added > freed, if ready.is_some() { 1 } else { added });
        if grows && limits.max_length.is_some_and(|most| (after + needed) as f64 > most) {
            return Err(ErrorCode::QueueFull);
        }
        if let Some(time_to_live) = enqueue.time_to_live.or(limits.time_to_live) {
            let expiry = Expiry { ready: ready.map_or(now, |at| ready_at(at, now)), time_to_live };
            self.expiries.extend(enqueue.messages.iter().map(|(_, body)| (body.clone(), expiry)));
        }
        Ok(true)
    }

    /// What `max_length` limits.
    fn length(&self, queue: usize) -> usize {
        let sides = self.world.sides.values().filter(|side| side.queue == queue);
        sides.flat_map(|side| &side.rows).filter(|row| row.status == 1).count()
    }

    /// `limit_queue`. Infinity removes a limit.
    pub(crate) fn limit(&mut self, queue: usize, change: Limits) -> Result<(), ErrorCode> {
        if !self.is_there(queue) {
            return Err(ErrorCode::QueueNotFound);
        }
        let changed = |new: Option<f64>, old| new.or(old).filter(|limit| limit.is_finite());
        let limits = &mut self.limits[queue];
        limits.time_to_live = changed(change.time_to_live, limits.time_to_live);
        limits.max_length = changed(change.max_length, limits.max_length);
        Ok(())
    }

    // ── expiry ──

    pub(crate) fn is_expired(&self, body: &str, now: f64) -> bool {
        self.expiries.get(body).is_some_and(|expiry| expiry.ready + expiry.time_to_live <= now)
    }

    /// The rows of queues whose time is over: their queue and their body.
    pub(crate) fn expired(&self, now: f64) -> Vec<(usize, String)> {
        let rows = self.world.sides.values().flat_map(|side| side.rows.iter().map(|row| (side.queue, row)));
        let expired = rows.filter(|(_, row)| row.status == 1 && self.is_expired(&row.body, now));
        expired.map(|(queue, row)| (queue, row.body.clone())).collect()
    }

    /// Moves a message to the error queue. Returns false if it is in no lane, was replaced, or has time left.
    pub(crate) fn expire(&mut self, body: &str, now: f64) -> bool {
        let find = |(end, side): (&End, &Side)| {
            let row = side.rows.iter().chain(&side.held).find(|row| row.status == 1 && row.body == body)?;
            Some((end.clone(), row.clone()))
        };
        let found = self
            .world
            .sides
            .iter()
            .find_map(find)
            .filter(|_| self.is_expired(body, now) && !self.replaced.contains(body));
        let Some((end, row)) = found else { return false };
        let side = &self.world.sides[&end];
        let attempts = side.retry.as_ref().filter(|retry| retry.row == row).map_or(0, |retry| retry.attempts);
        let earlier = side.rows.iter().filter(|other| other.status == 1 && other.number < row.number);
        let behind = earlier.map(|other| other.body.clone()).collect();
        let failed = FailedAt { behind, ..self.failed_at(&end, &row, side.queue, (attempts, Some(EXPIRED.into()))) };
        self.remove_row(&end, &row);
        self.put_failed(failed, row.kind, body);
        true
    }

    /// Adds a message to the error queue, in a lane of its own.
    pub(crate) fn put_failed(&mut self, failed: FailedAt, kind: &'static str, body: &str) {
        let end = self.open_lane(ERROR, &LaneKey::Own, 5);
        if let Some(lane) = self.world.sides.get_mut(&end).and_then(|side| side.lane.as_mut()) {
            lane.failed = Some(Rc::new(failed));
        }
        self.expiries.remove(body);
        self.world.arrive(&end, vec![Row::new(kind, 0, body)]);
    }
}
