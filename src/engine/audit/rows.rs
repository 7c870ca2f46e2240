//! Audits an endpoint's rows against its record.

use std::collections::BTreeMap;

use super::{Audit, part};
use crate::base::EndpointId;
use crate::model::message::{self, count};
use crate::model::visibility::segments;
use crate::model::{Class, Conversation, Counters, EndpointRecord, Expiry, Interval, NEVER, Run, State, Status};
use crate::store::Key;

impl Audit {
    /// Checks an endpoint's record against its rows, and returns the recount.
    pub(crate) fn check_side(
        &mut self,
        conversation: &Conversation,
        id: EndpointId,
        side: &EndpointRecord,
    ) -> Counters {
        // An ended endpoint whose record remains may have runs listed for the sweep. They no longer count as its rows.
        let is_swept = side.state.is_over() && self.swept.contains(&id);
        let runs = self.runs.get(&id).filter(|_| !is_swept).cloned().unwrap_or_default();
        let mut problems = Vec::new();
        let counters = recount(side, &runs);
        for (what, said, counted) in [
            ("unread", side.unread, counters.ready),
            ("kept", side.kept, counters.kept),
            ("copies", side.copies, counters.copies),
            ("parked", side.parked, counters.parked),
            ("held", side.held_count(), counters.held),
        ] {
            if said != counted {
                problems.push(format!("{what} is {said}, and a recount gives {counted}"));
            }
        }
        for class in Class::ALL {
            let runs: Vec<&Run> = runs.iter().filter(|run| run.class == class).collect();
            check_run_order(class, &runs, &mut problems);
            for interval in needed(side, class) {
                check_interval(class, interval, &runs, &mut problems);
            }
            for run in runs.iter().filter(|run| !is_needed(side, run)) {
                problems.push(format!("nobody needs the run {:?}", run.key()));
            }
            let hidden = runs.iter().filter(|run| run.service.is_none() && !segments(side, run).is_empty());
            for run in hidden {
                problems.push(format!("the run {:?} has rows in the queue and is not in the index", run.key()))
            }
        }
        check_entries(side, &runs, &mut problems);
        check_system(side, &runs, &mut problems);
        check_ahead(side, &runs, &mut problems);
        check_summary(side, &runs, &mut problems);
        check_removals(conversation, side, &runs, &mut problems);
        // An ended endpoint has no rows in a queue, and may have outlived its service.
        if !side.state.is_over() && runs.iter().any(|run| run.service.is_some_and(|service| service != side.service)) {
            problems.push("a run is in another service's queue".to_owned());
        }
        if side.state.is_over()
            && (side.entry.is_some() || counters.ready + counters.kept + counters.copies + counters.held > 0)
        {
            problems.push("it has ended and has rows".to_owned());
        }
        let handle = conversation.handle(id.role);
        for problem in problems {
            self.found.push(format!("{:?} of conversation {} ({handle}): {problem}", id.role, id.conversation))
        }
        counters
    }

    /// Each large row has a body record, and each body record a row. Rows removed by a lane's END have none, even if
    /// their run stays.
    pub(crate) fn check_bodies(&mut self, conversations: &BTreeMap<u64, Conversation>) {
        let ended = |run: &Run| {
            let lane = conversations.get(&run.side.conversation).and_then(|conversation| conversation.lane.as_ref());
            lane.filter(|_| run.class == Class::Received).map_or(0, |lane| lane.base)
        };
        let numbers = |run: &Run| -> Vec<u64> {
            run.columns.large.iter().map(|(index, _)| run.first() + count(*index)).collect()
        };
        let is_left = |run: &Run, number: &u64| *number >= ended(run);
        let mut named = std::collections::BTreeSet::new();
        for run in self.runs.values().flatten() {
            let left = numbers(run).into_iter().filter(|number| is_left(run, number));
            named.extend(left.map(|number| message::key(run.side, run.class, number)));
        }
        let swept: Vec<Key> = self.swept.iter().map(|side| part(side.number())).collect();
        let is_swept =
            |key: &Key| matches!(key, Key::List(parts) if parts.first().is_some_and(|side| swept.contains(side)));
        // A removed row needs no body, even if its run stays for other rows.
        let is_missed = |key: &Key| {
            self.runs.values().flatten().any(|run| {
                let side = conversations.get(&run.side.conversation).and_then(|found| found.side(run.side.role));
                let is_needed = |number: u64| {
                    let is_in = |interval: &Interval| (interval.from..interval.to).contains(&number);
                    run.class == Class::System || side.is_none_or(|side| needed(side, run.class).iter().any(is_in))
                };
                run.columns
                    .large
                    .iter()
                    .any(|(index, _)| self::key(run, *index) == *key && is_needed(run.first() + count(*index)))
            })
        };
        let missing = named.difference(&self.bodies).filter(|key| is_missed(key));
        let missing = missing.map(|key| format!("body {key:?}: it is missing"));
        let extra = self
            .bodies
            .difference(&named)
            .chain(self.lost_bodies.difference(&named))
            .filter(|key| !is_swept(key))
            .map(|key| format!("body {key:?}: no row has it"));
        let found: Vec<String> = missing.chain(extra).collect();
        self.found.extend(found);
    }

    /// No order number is used twice, and no run uses one that its queue has yet to give out.
    pub(crate) fn check_orders(&mut self) {
        let mut orders: BTreeMap<u64, &Run> = BTreeMap::new();
        let mut found = Vec::new();
        for run in self.runs.values().flatten() {
            if orders.insert(run.first_order, run).is_some() {
                found.push(format!("order {} is given twice", run.first_order));
            }
            let queue = run
                .service
                .and_then(|service| self.catalog.queue_of(service))
                .and_then(|queue| self.queues.get(&queue.number));
            if queue.is_some_and(|queue| (queue.next_order..queue.end_of_orders).contains(&run.last_order())) {
                found.push(format!("run {:?}: its order is still to be given", run.key()));
            }
        }
        for ((_, run), (next, _)) in orders.iter().zip(orders.iter().skip(1)) {
            if run.last_order() >= *next {
                found.push(format!("run {:?}: its orders reach into the next run's", run.key()));
            }
        }
        self.found.extend(found);
    }
}

fn key(run: &Run, index: usize) -> Key {
    message::key(run.side, run.class, run.first() + count(index))
}

fn recount(side: &EndpointRecord, runs: &[Run]) -> Counters {
    let mut counters = Counters::default();
    for run in runs {
        for (from, to, status) in segments(side, run) {
            let rows = count(to - from);
            match status {
                Status::RetainedReceived => counters.kept += rows,
                Status::Ready => counters.ready += rows,
                Status::NotYetComplete => counters.parked += rows,
                Status::RetainedSent => counters.copies += rows,
                // Only the archive has such rows.
                Status::Undelivered => {}
            }
        }
        counters.held += match run.class {
            Class::Received => {
                side.count_between(side.visible_end().max(run.first()), side.next_expected.min(run.last + 1))
            }
            Class::System => count(side.system.iter().filter(|row| row.held && row.number == run.last).count()),
            Class::Parked | Class::Sent => 0,
        };
    }
    if let Some(outgoing) = side.outgoing.as_ref().filter(|outgoing| outgoing.entry.is_some()) {
        counters.outgoing = side.next_send.saturating_sub(outgoing.acknowledged);
    }
    counters
}

fn rows_in(run: &Run, interval: Interval) -> u64 {
    interval.to.min(run.last + 1).saturating_sub(interval.from.max(run.first()))
}

/// The stretches of numbers that must be stored.
fn needed(side: &EndpointRecord, class: Class) -> Vec<Interval> {
    match class {
        Class::System => side.system.iter().map(|row| Interval { from: row.number, to: row.number + 1 }).collect(),
        Class::Received => {
            let mut needed = side.kept_intervals.clone();
            needed.extend(side.stretches(side.cursor, side.next_expected));
            needed
        }
        Class::Parked => side.ahead.parked.clone(),
        Class::Sent => {
            let mut needed = side.copied_intervals.clone();
            needed.extend(
                side.outgoing.as_ref().map(|outgoing| Interval { from: outgoing.acknowledged, to: side.next_send }),
            );
            needed
        }
    }
}

fn is_needed(side: &EndpointRecord, run: &Run) -> bool {
    match run.class {
        // Received ones stay if the queue retained them.
        Class::System => !segments(side, run).is_empty() || side.system.iter().any(|row| row.number == run.last),
        class => needed(side, class).into_iter().any(|interval| rows_in(run, interval) > 0),
    }
}

/// Runs of a class do not overlap, and their orders rise with their numbers.
fn check_run_order(class: Class, runs: &[&Run], problems: &mut Vec<String>) {
    for (run, next) in runs.iter().zip(runs.iter().skip(1)) {
        if next.first() <= run.last {
            problems.push(format!("{class:?}: the number {} is stored twice", next.first()));
        }
        if class != Class::Parked && next.first_order <= run.last_order() {
            problems.push(format!("{class:?}: the order falls at number {}", next.first()));
        }
        if class != Class::System && next.sequence != next.first() {
            problems.push(format!("{class:?}: number {} shows sequence number {}", next.first(), next.sequence));
        }
    }
}

fn check_interval(class: Class, interval: Interval, runs: &[&Run], problems: &mut Vec<String>) {
    let stored: u64 = runs.iter().map(|run| rows_in(run, interval)).sum();
    let wanted = interval.to.saturating_sub(interval.from);
    if stored != wanted {
        problems.push(format!(
            "{class:?}: of the numbers {} to {} (excluded), {stored} are stored",
            interval.from, interval.to
        ));
    }
}

fn check_entries(side: &EndpointRecord, runs: &[Run], problems: &mut Vec<String>) {
    if side.entry.is_some() != side.is_ready() {
        problems.push(format!(
            "{} rows are unread, and its turn is {:?}; retry: {:?}",
            side.unread, side.entry, side.retry
        ));
    }
    if side.held_entry.is_some() != (side.held_count() > 0) {
        problems.push(format!("{} rows wait outside, and their turn is {:?}", side.held_count(), side.held_entry));
    }
    let oldest = |status: Status| {
        let segments = runs.iter().flat_map(|run| segments(side, run).into_iter().map(move |segment| (run, segment)));
        segments
            .filter(|(_, (.., found))| *found == status)
            .map(|(run, (from, ..))| run.first_order + count(from))
            .min()
    };
    if let (Some(entry), Some(oldest)) = (side.entry, oldest(Status::Ready))
        && entry > oldest
        && !side.goes_last()
    {
        problems.push(format!("its turn is {entry}, and the oldest unread row has the order {oldest}"));
    }
    let transmits = side.outgoing.as_ref().is_some_and(|outgoing| outgoing.acknowledged < side.next_send);
    let may_go = side.state.may_send() || side.state == State::DisconnectedOutbound || side.has_last_word();
    let entry = side.outgoing.as_ref().and_then(|outgoing| outgoing.entry);
    if entry.is_some() != (transmits && may_go) {
        problems.push(format!("whether something is to be transmitted: {transmits}, in a state that allows it: {may_go}, and its turn is {entry:?}"));
    }
}

fn check_system(side: &EndpointRecord, runs: &[Run], problems: &mut Vec<String>) {
    let stored = |number: u64| runs.iter().any(|run| run.class == Class::System && run.last == number);
    let missing = side.system.iter().filter(|row| !stored(row.number));
    for row in missing {
        problems.push(format!("the unread system row {} is missing", row.number));
    }
    if side.next_system <= side.system.iter().map(|row| row.number).max().unwrap_or(0) && !side.system.is_empty() {
        problems.push("the next number of class system is given already".to_owned());
    }
}

/// Parked rows (status 2) match the endpoint's record, and a gap precedes the first.
fn check_ahead(side: &EndpointRecord, runs: &[Run], problems: &mut Vec<String>) {
    let ahead = &side.ahead;
    let parked = runs.iter().filter(|run| run.class == Class::Parked);
    let bytes = parked.map(|run| run.columns.size).sum::<f64>();
    if side.parked != ahead.count() || (bytes - ahead.bytes).abs() > 0.0 {
        problems.push(format!("{} rows of {bytes} bytes are parked, and it knows of {ahead:?}", side.parked));
    }
    if ahead.parked.first().is_some_and(|first| first.from <= side.next_expected) {
        problems.push(format!("number {} is expected, and {ahead:?} waits", side.next_expected));
    }
}

/// What cancelling and expiry rely on.
fn check_removals(conversation: &Conversation, side: &EndpointRecord, runs: &[Run], problems: &mut Vec<String>) {
    if conversation.local == Some(false) && (!side.gaps.is_empty() || side.expiry.is_some()) {
        problems.push("its peer is remote, and it has gaps or rows that expire".to_owned());
    }
    let is_beyond = side.gaps.last().is_some_and(|gap| gap.to > side.next_expected);
    if is_beyond || side.skip_gap(side.visible_end()) != side.visible_end() {
        problems.push(format!("its gaps {:?} cover a row that is expected or held", side.gaps));
    }
    let is_unread = |(class, number): (Class, u64)| match class {
        Class::System => side.system.iter().any(|row| row.number == number),
        _ => (side.cursor..side.next_expected).contains(&number) && side.skip_gap(number) == number,
    };
    if side.retry.as_ref().is_some_and(|retry| conversation.lane.is_some() && !is_unread(retry.row)) {
        problems.push(format!("the row of its retry {:?} is gone", side.retry));
    }
    let rows = runs.iter().filter(|run| run.class == Class::Received);
    let rows =
        rows.flat_map(|run| (0..run.count).map(|index| (run.first() + count(index), side.expires_at(run, index))));
    let mut before = f64::NEG_INFINITY;
    for (number, at) in rows.filter(|(number, at)| *at < NEVER && is_unread((Class::Received, *number))) {
        let is_in_order = (std::mem::replace(&mut before, at)..).contains(&at);
        let covers =
            |expiry: Expiry| expiry.from <= number && at <= expiry.latest && (is_in_order || !expiry.is_sorted());
        if !side.expiry.is_some_and(covers) {
            problems.push(format!("row {number} expires at {at}, which {:?} does not cover", side.expiry));
        }
    }
}

/// What END relies on to delete everything.
fn check_summary(side: &EndpointRecord, runs: &[Run], problems: &mut Vec<String>) {
    if side.runs < count(runs.len()) {
        problems.push(format!("it says that it has {} runs, and there are {}", side.runs, runs.len()));
    }
    if !side.has_bodies && runs.iter().any(|run| !run.columns.large.is_empty()) {
        problems.push("it has large bodies and does not know it".to_owned());
    }
    let visible = || runs.iter().filter(|run| run.service.is_some());
    let first = visible().map(|run| run.first_order).min();
    let last = visible().map(Run::last_order).max();
    if !side.state.is_over()
        && (first.is_some_and(|first| first < side.first_order) || last.is_some_and(|last| last > side.last_order))
    {
        problems.push(format!(
            "its orders are said to go from {} to {}, and go from {first:?} to {last:?}",
            side.first_order, side.last_order
        ));
    }
}
