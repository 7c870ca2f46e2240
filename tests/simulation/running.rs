//! Which messages have a running handler, as far as the applications can tell. Cancel, replace and expiry leave those alone.
//!
//! A message is certainly running while a transaction that received it is open in a tab that has its locks. It may count as running
//! from the start of that receive until its mark is known to be cleared: the mark outlives a dead tab or a failed withdrawal.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Range;

use crate::executor::{TabId, TaskId};
use crate::journal::Event;

/// Messages, by their bodies.
pub(crate) type Bodies = BTreeSet<String>;

/// One receive of a transaction. Ranges are of commit numbers.
#[derive(Clone, Debug)]
struct Reading {
    tab: TabId,
    task: TaskId,
    transaction: u64,
    queue: usize,
    /// It stores its mark in a group commit of its tab.
    is_successor: bool,
    /// What the transaction has received so far. `None`: this receive has no answer, and may have marked any rows.
    bodies: Option<Bodies>,
    /// What this receive alone has returned. Its mark says nothing of an earlier receive that went without one.
    own: Bodies,
    /// While the receive was under way.
    call: Range<usize>,
    certain: Range<usize>,
    /// From here on its mark is gone.
    cleared: usize,
}

/// All receives of transactions.
#[derive(Default)]
pub(crate) struct Readings(RefCell<Vec<Reading>>);

/// What is running during one commit.
#[derive(Debug, Default)]
pub(crate) struct Running {
    pub(crate) certain: Bodies,
    /// Each of these may be marked.
    pub(crate) possible: Vec<Bodies>,
    /// The queues of unanswered receives that may have stored a mark.
    pub(crate) unanswered: Vec<usize>,
}

impl Readings {
    /// A receive begins. Returns its number.
    pub(crate) fn begin(
        &self,
        (tab, task): (TabId, TaskId),
        transaction: u64,
        queue: usize,
        commits: usize,
        is_successor: bool,
    ) -> usize {
        let mut readings = self.0.borrow_mut();
        let (call, certain) = (commits..usize::MAX, 0..0);
        readings.push(Reading {
            tab,
            task,
            transaction,
            queue,
            is_successor,
            bodies: None,
            own: Bodies::new(),
            call,
            certain,
            cleared: usize::MAX,
        });
        readings.len() - 1
    }

    /// A receive returns these bodies, or fails.
    pub(crate) fn answer(&self, number: usize, bodies: Option<Bodies>, commits: usize) {
        let mut readings = self.0.borrow_mut();
        let transaction = readings[number].transaction;
        let earlier = readings.iter().filter(|reading| reading.transaction == transaction);
        let earlier: Bodies = earlier.filter_map(|reading| reading.bodies.clone()).flatten().collect();
        let reading = &mut readings[number];
        reading.call.end = commits;
        if bodies.is_some() {
            reading.certain = commits..usize::MAX;
        }
        reading.own = bodies.clone().unwrap_or_default();
        reading.bodies = bodies.map(|bodies| &bodies | &earlier);
    }

    /// A transaction may no longer have its marks or its locks.
    pub(crate) fn release(&self, transaction: u64, commits: usize) {
        self.change(|reading| reading.transaction == transaction, |reading| reading.release(commits));
    }

    /// The same for all transactions of a tab.
    pub(crate) fn release_tab(&self, tab: TabId, commits: usize) {
        self.change(|reading| reading.tab == tab, |reading| reading.release(commits));
    }

    /// A tab lost its locks at an unknown time, or never had any.
    pub(crate) fn doubt(&self, tab: TabId) {
        let is_open = |reading: &Reading| reading.tab == tab && reading.certain.end == usize::MAX;
        self.change(is_open, |reading| reading.certain = 0..0);
    }

    /// A transaction's attempt has ended in a commit.
    pub(crate) fn clear(&self, transaction: u64, commits: usize) {
        let is_answered = |reading: &Reading| reading.transaction == transaction && reading.bodies.is_some();
        self.change(is_answered, |reading| reading.cleared = commits);
    }

    fn change(&self, is_meant: impl Fn(&Reading) -> bool, change: impl Fn(&mut Reading)) {
        self.0.borrow_mut().iter_mut().filter(|reading| is_meant(reading)).for_each(change);
    }

    /// What is running during the commit with this number. `events`: the whole journal. `has_faults`: the disk may be too
    /// full for a mark, and the receive then goes without.
    pub(crate) fn at(&self, number: usize, events: &[Event], has_faults: bool) -> Running {
        let mut running = Running::default();
        for reading in self.0.borrow().iter().filter(|reading| (reading.call.start..reading.cleared).contains(&number))
        {
            let during = &events[reading.call.start..reading.call.end.min(number)];
            let is_shared = |event: &Event| reading.is_successor && event.tab == reading.tab && event.wrote;
            let has_marked = during.iter().any(|event| event.marked_by == Some(reading.task) || is_shared(event));
            let Some(bodies) = &reading.bodies else {
                running.unanswered.extend(has_marked.then_some(reading.queue));
                continue;
            };
            if reading.certain.contains(&number) && (has_marked || !has_faults) {
                running.certain.extend(reading.own.iter().cloned());
            } else if !bodies.is_empty() {
                running.possible.push(bodies.clone());
            }
        }
        running
    }
}

impl Reading {
    fn release(&mut self, commits: usize) {
        self.certain.end = self.certain.end.min(commits);
    }
}

impl Running {
    /// Every set of rows that may count as running in these lanes. A lane is its queue and its unread bodies, in order.
    pub(crate) fn choices(&self, lanes: &[(usize, Vec<String>)]) -> Vec<Bodies> {
        let mut choices = vec![Bodies::new()];
        for (_, rows) in lanes {
            let marks = self.marks(&rows.iter().cloned().collect());
            choices = choices.iter().flat_map(|choice| marks.iter().map(move |mark| choice | mark)).collect();
        }
        // An unanswered receive has marked consecutive rows of one lane. Redriven rows may have come before them since.
        for queue in &self.unanswered {
            let lanes = lanes.iter().filter(|(of, _)| of == queue);
            let spans: Vec<Bodies> = lanes.flat_map(|(_, rows)| spans(rows)).collect();
            let more = choices.iter().flat_map(|choice| spans.iter().map(move |span| choice | span));
            let more: BTreeSet<Bodies> = more.filter(|choice| !choices.contains(choice)).take(MOST).collect();
            choices.extend(more);
        }
        choices
    }

    /// The possible marks of one lane, the smallest first.
    fn marks(&self, rows: &Bodies) -> Vec<Bodies> {
        let certain = &self.certain & rows;
        let mut marks = vec![certain.clone()];
        for mark in self.possible.iter().map(|possible| &(possible & rows) | &certain) {
            if !marks.contains(&mark) {
                marks.push(mark);
            }
        }
        marks
    }

    /// Whether a message of this queue may be running.
    pub(crate) fn may_have(&self, queue: usize, body: &str) -> bool {
        self.unanswered.contains(&queue) || self.possible.iter().chain([&self.certain]).any(|rows| rows.contains(body))
    }
}

/// An unanswered receive adds at most this many choices.
const MOST: usize = 400;

fn spans(rows: &[String]) -> impl Iterator<Item = Bodies> {
    let from = move |first: usize| (first..rows.len()).map(move |last| rows[first..=last].iter().cloned().collect());
    (0..rows.len().min(3)).flat_map(from)
}
