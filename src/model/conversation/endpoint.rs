//! One endpoint's part of a conversation record.
//!
//! Retention copies and rewrites nothing: the endpoint lists the intervals of row numbers that are kept.

use std::fmt;
use std::rc::Rc;

use num_traits::ToPrimitive;

use super::attempted::Attempted;
use super::links::Links;
use super::reorder::Ahead;
use super::{Held, Interval, Outgoing, State, System, SystemRow, Timer, TimerWait};
use crate::base::{CollectVec, Value};
use crate::model::attempts::{AttemptCounts, Retry};
use crate::model::expiry::Expiry;
use crate::model::message::{Class, Run};

/// One end of a conversation.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct EndpointRecord {
    pub(crate) service: u32,
    pub(crate) state: State,
    pub(crate) priority: u32,
    /// The group that it was put into. `None`: its own group, whose id is computed like the handle and not stored.
    pub(crate) group: Option<Rc<str>>,
    /// The next number to send, and the next that is expected.
    pub(crate) next_send: u64,
    pub(crate) next_expected: u64,
    /// The first number that has not been received by a reader.
    pub(crate) cursor: u64,
    /// Rows of status 1, 0, 3 and 2, for the queue's counters and `count`.
    pub(crate) unread: u64,
    pub(crate) kept: u64,
    pub(crate) copies: u64,
    pub(crate) parked: u64,
    /// The retained received rows, and the retained sent rows.
    pub(crate) kept_intervals: Vec<Interval>,
    pub(crate) copied_intervals: Vec<Interval>,
    pub(crate) system: Vec<SystemRow>,
    pub(crate) next_system: u64,
    /// The order in the key of its ready entry, if it has one. At most the order of its oldest unread row, unless it
    /// [goes last](Self::goes_last).
    pub(crate) entry: Option<u64>,
    pub(crate) held: Option<Held>,
    /// The order in the key of its held entry, while messages are held back.
    pub(crate) held_entry: Option<u64>,
    /// Changes when the endpoint is rebuilt from an unreadable record, so that an earlier receive cannot commit.
    pub(crate) fence: u64,
    /// The approximate number of stored runs. If there are many, END leaves them to be swept in slices.
    pub(crate) runs: u64,
    /// The orders of its first and last row, for the walk that removes dead index entries.
    pub(crate) first_order: u64,
    pub(crate) last_order: u64,
    /// Some of its bodies have records of their own.
    pub(crate) has_bodies: bool,
    /// Its own group has a state.
    pub(crate) has_group_state: bool,
    /// Transmission state, if the peer is remote or its service is not defined here.
    pub(crate) outgoing: Option<Outgoing>,
    pub(crate) timers: Vec<Timer>,
    pub(crate) timer_wait: TimerWait,
    pub(crate) attempt_counts: AttemptCounts,
    pub(crate) retry: Option<Box<Retry>>,
    /// The retry states of DialogTimers and Errors that have failed while `retry` was another row's.
    pub(crate) passing: Vec<Retry>,
    pub(crate) attempted: Attempted,
    /// The number of its delayed messages that have not been dispatched.
    pub(crate) delayed: u64,
    pub(crate) ahead: Ahead,
    /// The numbers above the cursor whose rows were removed unread.
    pub(crate) gaps: Vec<Interval>,
    /// Set while an unread row may have a time to live.
    pub(crate) expiry: Option<Expiry>,
    pub(crate) links: Option<Links>,
    /// For error texts, also after the Error's row is gone. Builds up to 0.4.0 do not store it.
    pub(crate) error: Option<Rc<LastError>>,
    /// The option `archive` of its END, which also applies to what is dropped afterwards.
    pub(crate) archive: Option<bool>,
}

/// The body of an Error that an endpoint has got.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LastError {
    pub(crate) code: i64,
    pub(crate) description: String,
}

impl LastError {
    pub(crate) fn of(body: &Value) -> Self {
        let code = body.field("code").number().and_then(|code| code.to_i64()).unwrap_or_default();
        Self { code, description: body.field("description").text().unwrap_or_default() }
    }

    pub(crate) fn body(&self) -> Value {
        let code = Value::from(self.code.to_f64().unwrap_or_default());
        Value::object(vec![("code", code), ("description", Value::from(&*self.description))])
    }
}

/// It ends a sentence.
impl fmt::Display for LastError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stop = if self.description.ends_with(['.', '!', '?']) { "" } else { "." };
        write!(f, "the Error {}: {}{stop}", self.code, self.description)
    }
}

impl EndpointRecord {
    pub(crate) fn new(service: u32, state: State, priority: u32, group: Option<Rc<str>>) -> Self {
        Self {
            service,
            state,
            priority,
            group,
            next_send: 0,
            next_expected: 0,
            cursor: 0,
            unread: 0,
            kept: 0,
            copies: 0,
            parked: 0,
            kept_intervals: Vec::new(),
            copied_intervals: Vec::new(),
            system: Vec::new(),
            next_system: 0,
            entry: None,
            held: None,
            held_entry: None,
            fence: 0,
            runs: 0,
            first_order: 0,
            last_order: 0,
            has_bodies: false,
            has_group_state: false,
            outgoing: None,
            timers: Vec::new(),
            timer_wait: TimerWait::default(),
            attempt_counts: AttemptCounts::default(),
            retry: None,
            passing: Vec::new(),
            attempted: Attempted::default(),
            delayed: 0,
            ahead: Ahead::default(),
            gaps: Vec::new(),
            expiry: None,
            links: None,
            error: None,
            archive: None,
        }
    }

    /// The first sequence number that is held back, or else the next expected one.
    pub(crate) fn visible_end(&self) -> u64 {
        self.held.map_or(self.next_expected, |held| held.from)
    }

    /// Unread rows in sequence: everything unread but system rows.
    pub(crate) fn unread_in_sequence(&self) -> u64 {
        self.count_between(self.cursor, self.visible_end())
    }

    /// Rows that are held back because the queue is off.
    pub(crate) fn held_count(&self) -> u64 {
        self.held_rows(|_| true)
    }

    /// The held rows that the peer sent.
    pub(crate) fn held_from_far(&self) -> u64 {
        self.held_rows(|row| !row.own)
    }

    fn held_rows(&self, counts: impl Fn(&SystemRow) -> bool) -> u64 {
        let system = self.system.iter().filter(|row| row.held && counts(row)).count();
        self.count_between(self.visible_end(), self.next_expected) + u64::try_from(system).unwrap_or_default()
    }

    /// Appends `from..to`, and merges it with the last interval if they are adjacent.
    pub(crate) fn add_interval(intervals: &mut Vec<Interval>, from: u64, to: u64) {
        match intervals.last_mut().filter(|last| last.to == from) {
            _ if from >= to => {}
            Some(last) => last.to = to,
            None => intervals.push(Interval { from, to }),
        }
    }

    /// Removes `from..to` from the intervals. Returns how many numbers were removed.
    pub(crate) fn cut_interval(intervals: &mut Vec<Interval>, from: u64, to: u64) -> u64 {
        let parts = intervals.iter().flat_map(|interval| {
            let before = Interval { from: interval.from, to: interval.to.min(from) };
            let behind = Interval { from: interval.from.max(to), to: interval.to };
            [before, behind]
        });
        let left: Vec<Interval> = parts.filter(|part| part.from < part.to).collect_vec();
        let length = |intervals: &[Interval]| intervals.iter().map(|interval| interval.to - interval.from).sum::<u64>();
        let gone = length(intervals).saturating_sub(length(&left));
        *intervals = left;
        gone
    }

    /// The retry states that may have a wait.
    pub(crate) fn active_retries(&self) -> impl Iterator<Item = &Retry> {
        self.retry.as_deref().into_iter().chain(&self.passing)
    }

    pub(crate) fn active_retries_mut(&mut self) -> impl Iterator<Item = &mut Retry> {
        self.retry.as_deref_mut().into_iter().chain(&mut self.passing)
    }

    /// Whether a handler gets this row while the endpoint [waits](Self::waits).
    pub(crate) fn passes(&self, row: &SystemRow) -> bool {
        let is_its_wait = |retry: &Retry| retry.row == (Class::System, row.number) && retry.until.is_some();
        row.kind != System::Returned && !row.held && !self.active_retries().any(is_its_wait)
    }

    /// Whether it is in a back-off after a failure, or on hold. RECEIVE skips it until that ends.
    pub(crate) fn waits(&self) -> bool {
        self.active_retries().any(|retry| retry.until.is_some())
    }

    /// See [`Retry::goes_last`].
    pub(crate) fn goes_last(&self) -> bool {
        self.retry.as_ref().is_some_and(|retry| retry.goes_last())
    }

    /// Whether it needs an entry in the ready index.
    pub(crate) fn is_ready(&self) -> bool {
        self.unread > 0 && !self.is_blocked() && (!self.waits() || self.system.iter().any(|row| self.passes(row)))
    }

    /// Whether a row is an unread DialogTimer or Error.
    pub(crate) fn is_timer_or_error(&self, (class, number): (Class, u64)) -> bool {
        class == Class::System && self.system.iter().any(|row| row.number == number && row.kind != System::Returned)
    }

    /// Whether it has any unread message, in the queue or held.
    pub(crate) fn has_pending(&self) -> bool {
        self.cursor < self.next_expected || self.system.iter().any(|row| row.kind == System::Returned)
    }

    pub(crate) fn is_unread(&self, (class, number): (Class, u64)) -> bool {
        match class {
            Class::System => self.system.iter().any(|row| row.number == number),
            _ => (self.cursor..self.next_expected).contains(&number) && self.skip_gap(number) == number,
        }
    }

    /// Whether a row is the next of its class to be received.
    pub(crate) fn has_unread(&self, (class, number): (Class, u64)) -> bool {
        match class {
            Class::System => self.system.iter().any(|row| row.number == number && !row.held),
            _ => self.cursor == number && number < self.visible_end(),
        }
    }

    /// Stops retaining the rows of the run below `end`.
    pub(crate) fn forget(&mut self, run: &Run, end: u64) {
        let intervals = match run.class {
            Class::Received => &mut self.kept_intervals,
            Class::Sent => &mut self.copied_intervals,
            // A system row that is not listed as unread is retained as long as it is stored.
            Class::System | Class::Parked => return,
        };
        Self::cut_interval(intervals, run.first(), end);
    }

    /// Whether any row of a run is retained, unread, or awaiting transmission.
    pub(crate) fn needs(&self, run: &Run) -> bool {
        let overlaps = |intervals: &[Interval]| {
            intervals.iter().any(|interval| interval.from <= run.last && run.first() < interval.to)
        };
        match run.class {
            Class::System => self.system.iter().any(|row| row.number == run.last),
            Class::Received => self.needs_received(run.first(), run.last + 1),
            Class::Parked => true,
            Class::Sent => {
                overlaps(&self.copied_intervals)
                    || self.outgoing.as_ref().is_some_and(|outgoing| run.last >= outgoing.acknowledged)
            }
        }
    }

    /// Whether any received row of `from..to` is retained or unread.
    pub(crate) fn needs_received(&self, from: u64, to: u64) -> bool {
        self.count_between(from.max(self.cursor), to.min(self.next_expected)) > 0
            || self.kept_intervals.iter().any(|kept| kept.from < to && from < kept.to)
    }

    /// Whether a sequence number has already arrived, or is no longer expected.
    pub(crate) fn is_here(&self, number: u64) -> bool {
        number < self.next_expected
            || self.ahead.has(number)
            || (self.is_failed() && self.ahead.last.is_some_and(|last| number <= last))
    }

    /// The highest sequence number up to which nothing is missing.
    pub(crate) fn arrived(&self) -> Option<u64> {
        let last = self.ahead.last.filter(|_| self.is_failed());
        last.or(self.next_expected.checked_sub(1))
    }

    /// In state ER, messages that are missing before the peer's Error will never arrive.
    fn is_failed(&self) -> bool {
        self.state == State::Error
    }

    /// Whether its final Error still awaits transmission.
    pub(crate) fn has_last_word(&self) -> bool {
        self.outgoing.as_ref().is_some_and(|outgoing| outgoing.is_last_word && outgoing.acknowledged < self.next_send)
    }
}
