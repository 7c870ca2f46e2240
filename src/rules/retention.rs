//! Enforces a queue's retention limits (`maxRows`, `maxAge`) by removing the oldest retained rows and sent copies. A queue
//! with `archive` archives them.
//!
//! This runs at the end of the commit that exceeds a limit, and from a due row when rows get too old. Each commit scans
//! a bounded number of runs and leaves the rest to the next.
//!
//! It takes no group lock, which would cost each such commit a second storage transaction. That is safe even when it
//! removes an emptied lane: rows that a lock holder has received count as unread until it commits, and so keep the
//! lane. A holder that only adds a timer or state fails at commit, as after any END (D29), and then finds a new lane.

use std::collections::VecDeque;
use std::rc::Rc;

use uuid::Uuid;

use crate::base::ids::text;
use crate::base::{BLUR, CollectVec, EndpointId, Instant};
use crate::model::message::{self, count};
use crate::model::record::{self, float};
use crate::model::visibility::segments;
use crate::model::{Class, EndpointRecord, Queue, QueueDefinition, RUN_ROWS, Run, Status};
use crate::rules::archive::{self, Segments, Stretch, Term};
use crate::rules::sweep;
use crate::store::{Bound, Change, Key, Range, Source, StoreName};
use crate::work::{VerbResult, Work, pass_over};

const RUNS_PER_PAGE: u32 = 32;
const PAGES_PER_COMMIT: usize = 8;
/// The most age checks within one `maxAge`, so that old rows are deleted in batches.
const CHECKS_PER_MAX_AGE: f64 = 64.0;

/// Applies the limits of the queues that a commit touched, after its other writes. Returns whether anything changed.
pub(crate) fn enforce_limits(work: &mut Work<'_>) -> VerbResult<bool> {
    let numbers: Vec<u32> = work.changes.queues.keys().copied().collect_vec();
    let effects_before = work.changes.effects;
    for number in numbers {
        let Some(queue) = work.catalog.queue_by_number(number).cloned() else { continue };
        let has_limits = queue.retention && (queue.max_rows.is_some() || queue.max_age.is_some());
        let scheduled = work.changes.queues.get(&number).and_then(|cached| cached.current.as_ref()?.oldest_due);
        if !has_limits && scheduled.is_none() {
            continue;
        }
        let retained = work.queue(number)?.total(|counters| counters.kept + counters.copies);
        let needed = if has_limits { trim_queue(work, &queue, retained, scheduled)? } else { None };
        reschedule_age_check(work, number, scheduled, needed);
    }
    Ok(work.changes.effects > effects_before)
}

/// Deletes the rows that exceed the queue's limits. Returns when the next age check is needed.
fn trim_queue(
    work: &mut Work<'_>,
    queue: &QueueDefinition,
    retained: u64,
    scheduled: Option<Instant>,
) -> VerbResult<Option<Instant>> {
    let excess = queue.max_rows.map_or(0, |max| retained.saturating_sub(max));
    let max_age = queue.max_age.map(float);
    if retained == 0 || (excess == 0 && max_age.is_none()) {
        return Ok(None);
    }
    let mut trim = Trim {
        excess,
        cutoff: max_age.map(|age| work.now - age),
        is_age_check_due: max_age.is_some() && scheduled.is_none_or(|at| at <= work.now),
    };
    let effects_before = work.changes.effects;
    let remaining = trim.drop_oldest(work, queue.number)?;
    let has_dropped = work.changes.effects > effects_before;

    let Some(max_age) = max_age else { return Ok(None) };
    let earliest_check = work.now + max_age / CHECKS_PER_MAX_AGE;
    Ok(match remaining {
        Remaining::Since(oldest) => Some((oldest.min(work.now) + max_age).max(earliest_check)),
        Remaining::Unknown if has_dropped => Some(work.now),
        Remaining::Unknown => Some(earliest_check),
        Remaining::Nothing => None,
    })
}

/// Moves the due row of a queue's age check, unless it is still to come and early enough.
fn reschedule_age_check(work: &mut Work<'_>, queue: u32, scheduled: Option<Instant>, needed: Option<Instant>) {
    let is_in_time =
        scheduled.zip(needed).is_some_and(|(scheduled, needed)| work.now < scheduled && scheduled <= needed);
    if is_in_time || scheduled == needed {
        return;
    }
    if let Some(at) = scheduled {
        work.drop_due(&Queue::due(queue, at));
    }
    if let Some(at) = needed {
        work.put_due(&Queue::due(queue, at), record::empty());
    }
    work.change_queue(queue, |queue| queue.oldest_due = needed);
}

/// What is still to be dropped from a queue.
struct Trim {
    /// The number of rows above `maxRows`.
    excess: u64,
    /// Rows up to this time are too old.
    cutoff: Option<Instant>,
    is_age_check_due: bool,
}

/// The retained rows that a [`Trim`] leaves.
enum Remaining {
    /// The oldest has this time.
    Since(Instant),
    /// The scan reached the limit for one commit.
    Unknown,
    Nothing,
}

/// What a [`Trim`] has dropped from one run.
#[derive(Default)]
struct Dropped {
    received: u64,
    sent: u64,
    segments: Segments,
    /// The time of the first retained row that stays.
    first_remaining: Option<Instant>,
}

impl Trim {
    fn drop_oldest(&mut self, work: &mut Work<'_>, queue: u32) -> VerbResult<Remaining> {
        let mut scan = QueueScan::new(work, queue);
        let mut remaining = Remaining::Nothing;
        while let Some(run) = scan.next(work)? {
            let Some(time) = self.drop_from_run(work, &run)? else { continue };
            remaining = Remaining::Since(time);
            // Old rows can follow one that was stored while the clock was ahead. Only an age check looks for them, so
            // that not every commit does.
            let looks_further = self.is_age_check_due && time > work.now + BLUR;
            if !looks_further {
                return Ok(remaining);
            }
        }
        Ok(if scan.needs_page() { Remaining::Unknown } else { remaining })
    }

    /// Returns the time of the run's first retained row that stays.
    fn drop_from_run(&mut self, work: &mut Work<'_>, run: &Run) -> VerbResult<Option<Instant>> {
        let conversation = pass_over(work.conversation(run.side.conversation), &mut None)?.flatten();
        // The runs of an ended endpoint may still wait for the sweep.
        let Some(mut conversation) = conversation else { return Ok(None) };
        let Some(side) = conversation.side_mut(run.side.role).as_mut() else { return Ok(None) };
        let dropped = self.forget_rows(side, run);
        if dropped.received + dropped.sent > 0 {
            side.kept = side.kept.saturating_sub(dropped.received);
            side.copies = side.copies.saturating_sub(dropped.sent);
            if !side.needs(run) {
                side.runs = side.runs.saturating_sub(1);
                delete(work, run, side);
            }
            work.count(side.service, |counters| {
                counters.kept = counters.kept.saturating_sub(dropped.received);
                counters.copies = counters.copies.saturating_sub(dropped.sent);
            })?;
            if work.queue_of(side.service)?.archive {
                let shared = Rc::new(run.clone());
                let rows: Vec<_> =
                    dropped.segments.iter().map(|rows| Stretch::stored(Rc::clone(&shared), *rows)).collect_vec();
                archive::put(work, &archive::origin(work, &conversation, run.side.role), &rows, Term::UntilPurged)?;
            }
            work.save(conversation);
        }
        Ok(dropped.first_remaining)
    }

    /// Has the endpoint forget the run's retained rows, up to the first that is within both limits.
    fn forget_rows(&mut self, side: &mut EndpointRecord, run: &Run) -> Dropped {
        let mut dropped = Dropped::default();
        for (from, to, status) in segments(side, run) {
            let counter = match status {
                Status::RetainedReceived => &mut dropped.received,
                Status::RetainedSent => &mut dropped.sent,
                Status::Ready | Status::NotYetComplete | Status::Undelivered => continue,
            };
            for index in from..to {
                let time = run.times.get(index).copied().unwrap_or_default();
                if self.excess == 0 && self.cutoff.is_none_or(|cutoff| time > cutoff) {
                    dropped.first_remaining = Some(time);
                    return dropped;
                }
                self.excess = self.excess.saturating_sub(1);
                *counter += 1;
                match dropped.segments.last_mut() {
                    Some((_, end, _)) if index > from => *end += 1,
                    _ => dropped.segments.push((index, index + 1, status)),
                }
                side.forget(run, run.first() + count(index) + 1);
            }
        }
        dropped
    }
}

/// A scan over the runs of all services on a queue, oldest first.
struct QueueScan {
    services: Vec<ServiceScan>,
    pages_left: usize,
}

impl QueueScan {
    fn new(work: &Work<'_>, queue: u32) -> Self {
        let services = work.catalog.services_on(queue).map(|service| ServiceScan::new(service.number)).collect_vec();
        Self { services, pages_left: PAGES_PER_COMMIT }
    }

    /// `None` at the end, or if the next run may be in a page beyond the limit for one commit.
    fn next(&mut self, work: &mut Work<'_>) -> VerbResult<Option<Run>> {
        for service in &mut self.services {
            if service.needs_page() && self.pages_left > 0 {
                self.pages_left -= 1;
                service.read_page(work)?;
            }
        }
        if self.needs_page() {
            return Ok(None);
        }
        let next_order = |service: &ServiceScan| service.runs.front().map_or(u64::MAX, |run| run.first_order);
        let Some(oldest) = self.services.iter_mut().min_by_key(|service| next_order(service)) else { return Ok(None) };
        Ok(oldest.runs.pop_front())
    }

    fn needs_page(&self) -> bool {
        self.services.iter().any(ServiceScan::needs_page)
    }
}

/// A scan over one service's runs, oldest first.
struct ServiceScan {
    service: u32,
    range: Range,
    runs: VecDeque<Run>,
    is_complete: bool,
}

impl ServiceScan {
    fn new(service: u32) -> Self {
        Self { service, range: Range::prefix(vec![service.into()]), runs: VecDeque::new(), is_complete: false }
    }

    fn needs_page(&self) -> bool {
        self.runs.is_empty() && !self.is_complete
    }

    fn read_page(&mut self, work: &mut Work<'_>) -> VerbResult<()> {
        let records = work.get_page(Source::Order, self.range.clone(), RUNS_PER_PAGE)?;
        // Skip unreadable runs. They fail the call that asks for them.
        self.runs = records.iter().filter_map(|record| Run::read(record).ok()).collect();
        self.is_complete = count(records.len()) < u64::from(RUNS_PER_PAGE) || self.runs.is_empty();
        if let Some(last) = self.runs.back() {
            self.range.lower = Bound::Excluding(Key::list([self.service.into(), float(last.first_order).into()]));
        }
        Ok(())
    }
}

/// Deletes a run and its large bodies.
pub(crate) fn delete(work: &mut Work<'_>, run: &Run, side: &EndpointRecord) {
    work.write(Change::Delete(StoreName::Messages, run.key()));
    if side.has_bodies {
        let range = message::keys_between(run.side, run.class, run.first(), run.last);
        work.write(Change::DeleteRange(StoreName::Bodies, range));
    }
    if let Some(service) = run.service {
        sweep::note(work, service, run.first_order, run.last_order(), 1);
    }
}

/// Deletes the retained copies of a message that is cancelled, returns to its dialog or moves to another lane. In a lane,
/// a message can have several copies: the row with this sequence number, and one for each redrive.
pub(crate) fn forget_message(work: &mut Work<'_>, id: EndpointId, message: Uuid, sequence: u64) -> VerbResult<()> {
    let mut lane = work.require_conversation(id.conversation)?;
    let side = lane.require_side_mut(id.role)?;
    if side.kept == 0 {
        return Ok(());
    }
    let mut runs = Vec::new();
    // Unless a system row is retained, this would read each unread one for each message of a large redrive.
    if side.kept > side.kept_intervals.iter().map(|kept| kept.to.saturating_sub(kept.from)).sum() {
        let redriven = message::keys_between(id, Class::System, 0, side.next_system);
        runs = work.read_range(StoreName::Messages, redriven, None, Run::read)?;
        runs.retain(|run| !work.changes.deletes_system_row(run));
    }
    let original = message::keys_between(id, Class::Received, sequence, sequence + count(RUN_ROWS));
    runs.extend(work.read_range(StoreName::Messages, original, Some(1), Run::read)?);
    let message = text(message);
    let mut gone = 0;
    for run in runs {
        let Some(index) = find_retained(side, &run, &message) else { continue };
        gone += 1;
        if run.class == Class::Received {
            let number = run.first() + count(index);
            EndpointRecord::cut_interval(&mut side.kept_intervals, number, number + 1);
            if side.has_bodies {
                work.write(Change::Delete(StoreName::Bodies, run.body_key(index)));
            }
        }
        if !side.needs(&run) {
            delete(work, &run, side);
        }
    }
    side.kept = side.kept.saturating_sub(gone);
    work.count(side.service, |counters| counters.kept = counters.kept.saturating_sub(gone))?;
    work.save(lane);
    Ok(())
}

/// The index of the message among the run's received and retained rows.
fn find_retained(side: &EndpointRecord, run: &Run, message_id: &str) -> Option<usize> {
    let retained = segments(side, run).into_iter().filter(|(.., status)| *status == Status::RetainedReceived);
    retained.flat_map(|(from, to, _)| from..to).find(|index| *run.id_of(*index) == *message_id)
}
