//! The groups of a queue by the destination of their messages, so that a backlog can receive them by name.

use std::collections::VecDeque;
use std::rc::Rc;

use super::phase::Activity;
use crate::base::Map;
use crate::model::Rows;
use crate::model::message::count;

/// With more unavailable groups than this to check again, reading the whole queue is cheaper.
const MOST_UNAVAILABLE: usize = 16;

/// The groups that have messages for one destination. A keyed lane counts by its first message, which the others can't overtake.
#[derive(Default)]
pub(super) struct Groups {
    pub(super) destination: Rc<str>,
    /// In the order in which they are to be asked.
    pub(super) ready: VecDeque<Rc<str>>,
    known: Map<Rc<str>, Known>,
    /// Locked or waiting when they were last seen.
    pub(super) busy: Vec<Rc<str>>,
    /// Keyed lanes whose first message, for another destination, blocks the rest. It may be cancelled, replaced or expire.
    pub(super) head_blocked: Vec<Rc<str>>,
    /// The group of the newest message that has come since the last probe.
    pub(super) arrival: Option<Rc<str>>,
    /// The group of the oldest message that is neither on hold nor blocked.
    pub(super) oldest: Option<Rc<str>>,
}

#[derive(Default)]
struct Known {
    is_ready: bool,
    /// Without a key: the queuing order of its last message for the destination. Unordered ones before it can step aside.
    last: u64,
}

/// Adds a group to `busy` or `head_blocked`, the lists of unavailable groups.
pub(super) fn add_unavailable(list: &mut Vec<Rc<str>>, group: &Rc<str>) {
    if list.len() <= MOST_UNAVAILABLE && !list.contains(group) {
        list.push(Rc::clone(group));
    }
}

fn is_stuck(rows: &Rows) -> bool {
    rows.is_on_hold() || rows.is_blocked()
}

/// Whether a reader could get the first of these rows.
pub(super) fn is_receivable(rows: &Rows) -> bool {
    rows.retry_at().is_none() && !is_stuck(rows)
}

impl Groups {
    pub(super) fn add_ready(&mut self, group: &Rc<str>) {
        self.known.change(Rc::clone(group), |known| {
            if !std::mem::replace(&mut known.is_ready, true) {
                self.ready.push_back(Rc::clone(group));
            }
        });
    }

    pub(super) fn take_ready(&mut self, position: usize) -> Option<Rc<str>> {
        let group = self.ready.remove(position)?;
        self.known.get_mut(&group)?.is_ready = false;
        Some(group)
    }

    /// Whether a group without a key has a message for the destination after this queuing order.
    pub(super) fn has_later(&self, group: &str, order: u64) -> bool {
        self.known.get(group).is_some_and(|known| known.last > order)
    }

    pub(super) fn has_unavailable(&self) -> bool {
        !self.busy.is_empty() || !self.head_blocked.is_empty()
    }

    pub(super) fn has_many_unavailable(&self) -> bool {
        self.busy.len() + self.head_blocked.len() > MOST_UNAVAILABLE
    }
}

#[derive(Default)]
pub(super) struct Index {
    /// When the last reading began. `None`: the queue has not been read.
    pub(super) read_at: Option<f64>,
    /// What has happened since.
    pub(super) activity: Activity,
    /// The destinations that were blocked when it was made. Their lists are not kept up to date.
    pub(super) blocked: Vec<Rc<str>>,
    /// The destinations whose probe is due and found no message.
    pub(super) exhausted: Vec<Rc<str>>,
    /// The queuing order of the last message that was added.
    pub(super) last_order: Option<u64>,
    pub(super) all: Vec<Groups>,
    /// The destination of each group's first message.
    pub(super) first: Map<Rc<str>, Rc<str>>,
}

impl Index {
    pub(super) fn of(&mut self, destination: &str) -> Option<&mut Groups> {
        self.all.iter_mut().find(|groups| *groups.destination == *destination)
    }

    /// The groups of the destinations that are not blocked.
    pub(super) fn unblocked(&mut self) -> impl Iterator<Item = &mut Groups> {
        self.all.iter_mut().filter(|groups| !self.blocked.contains(&groups.destination))
    }

    /// [`of`](Self::of), which adds the destination if it is missing.
    pub(super) fn add_destination(&mut self, destination: &Rc<str>) -> Option<&mut Groups> {
        if self.of(destination).is_none() {
            self.all.push(Groups { destination: Rc::clone(destination), ..Groups::default() });
        }
        self.of(destination)
    }

    /// Adds one of these rows. `is_new`: it has come since the queue was first read.
    pub(super) fn add(&mut self, rows: &Rows, row: usize, destination: &Rc<str>, is_new: bool) {
        let group = &rows.group_id;
        let order = rows.order + count(row);
        self.last_order = Some(order);
        let first = self.first.get(group).cloned();
        if first.is_none() {
            self.first.insert(Rc::clone(group), Rc::clone(destination));
        }
        let Some(groups) = self.add_destination(destination) else { return };
        if is_new && (row > 0 || rows.last_error().is_none()) {
            groups.arrival = Some(Rc::clone(group));
        }
        if first.is_none() && !is_stuck(rows) && groups.oldest.is_none() {
            groups.oldest = Some(Rc::clone(group));
        }
        if rows.key.is_none() {
            groups.known.change(Rc::clone(group), |known| known.last = order);
        }
        match first {
            Some(first) if rows.key.is_some() && first == *destination => {}
            Some(_) if rows.key.is_some() => add_unavailable(&mut groups.head_blocked, group),
            _ if row > 0 || is_receivable(rows) => groups.add_ready(group),
            _ => add_unavailable(&mut groups.busy, group),
        }
    }
}
