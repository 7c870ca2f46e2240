//! Enforces a queue's retention limits (`maxRows`, `maxAge`) by deleting the oldest retained rows and sent copies.
//!
//! This runs at the end of the commit that exceeds a limit, and from a due row when rows get too old. Each commit scans
//! a bounded number of runs and leaves the rest to the next.
//!
//! It takes no group lock, which would cost each such commit a second storage transaction. That is safe even when it
//! removes an emptied lane: rows that a lock holder has received count as unread until it commits, and so keep the
//! lane. A holder that only adds a timer or state fails at commit, as after any END (D29), and then finds a new lane.

use std::collections::VecDeque;

use uuid::Uuid;

use crate::base::ids::text;
use crate::base::{BLUR, EndpointId, Instant};
use crate::model::message::{self, count};
use crate::model::record::float;
use crate::model::visibility::segments;
use crate::model::{Class, EndpointRecord, Queue, QueueDefinition, RUN_ROWS, Run, Status};
use crate::rules::sweep;
use crate::store::{Bound, Change, Key, Range, Source, StoreName};
use crate::work::{VerbResult, Work, pass_over};

/// Runs per page, and pages per commit.
const RUNS: u32 = 32;
const PAGES: usize = 8;
/// Age checks are at least `maxAge / PART` apart, so that old rows are deleted in batches.
const PART: f64 = 64.0;

/// Applies the limits of the queues that a commit touched, after its other writes. Returns whether anything changed.
pub(crate) fn bound(work: &mut Work<'_>) -> VerbResult<bool> {
    let numbers: Vec<u32> = work.changes.queues.keys().copied().collect();
    let effects = work.changes.effects;
    for number in numbers {
        let Some(queue) = work.catalog.queue_by_number(number).cloned() else { continue };
        let is_bound = queue.retention && (queue.max_rows.is_some() || queue.max_age.is_some());
        let due = work.changes.queues.get(&number).and_then(|cached| cached.current.as_ref()?.oldest_due);
        if is_bound || due.is_some() {
            bound_queue(work, &queue, is_bound, due)?;
        }
    }
    Ok(work.changes.effects > effects)
}

fn bound_queue(work: &mut Work<'_>, queue: &QueueDefinition, is_bound: bool, due: Option<Instant>) -> VerbResult<()> {
    let retained = |queue: &Queue| queue.total(|counters| counters.kept + counters.copies);
    let retained = retained(work.queue(queue.number)?);
    let max_age = queue.max_age.filter(|_| is_bound).map(float);
    let excess = queue.max_rows.filter(|_| is_bound).map_or(0, |max| retained.saturating_sub(max));
    let mut next = None;
    if retained > 0 && (excess > 0 || max_age.is_some()) {
        let effects = work.changes.effects;
        let is_due = max_age.is_some() && due.is_none_or(|due| due <= work.now);
        let left = drop_oldest(work, queue, excess, max_age.map(|age| work.now - age), is_due)?;
        next = max_age.and_then(|age| match left {
            Left::Row(oldest) => Some((oldest.min(work.now) + age).max(work.now + age / PART)),
            // Continue at once while there is progress.
            Left::Unseen if work.changes.effects > effects => Some(work.now),
            Left::Unseen => Some(work.now + age / PART),
            Left::Nothing => None,
        });
    }
    // Keep an existing due row that fires no later than needed.
    if next.is_some() && due.is_some_and(|due| due > work.now && next.is_some_and(|next| due <= next)) {
        return Ok(());
    }
    if next != due {
        if let Some(due) = due {
            work.drop_due(&Queue::due(queue.number, due));
        }
        if let Some(at) = next {
            work.put_due(&Queue::due(queue.number, at), crate::base::Value::list(vec![crate::base::Value::from(1u32)]));
        }
        work.change_queue(queue.number, |queue| queue.oldest_due = next);
    }
    Ok(())
}

/// A scan over one service's runs, oldest first.
struct OldestRuns {
    service: u32,
    range: Range,
    runs: VecDeque<Run>,
    is_complete: bool,
}

impl OldestRuns {
    fn new(service: u32) -> Self {
        Self { service, range: Range::prefix(vec![service.into()]), runs: VecDeque::new(), is_complete: false }
    }

    /// The order of the next run.
    fn peek(&mut self, work: &mut Work<'_>, pages: &mut usize) -> VerbResult<Option<u64>> {
        if self.runs.is_empty() && !self.is_complete && *pages > 0 {
            *pages -= 1;
            let records = work.get_page(Source::Order, self.range.clone(), RUNS)?;
            self.is_complete = count(records.len()) < u64::from(RUNS);
            // Skip unreadable runs. They fail the call that asks for them.
            self.runs = records.iter().filter_map(|record| Run::read(record).ok()).collect();
            match self.runs.back() {
                Some(last) => {
                    let key = Key::list([self.service.into(), float(last.first_order).into()]);
                    self.range.lower = Bound::Excluding(key);
                }
                None => self.is_complete = true,
            }
        }
        Ok(self.runs.front().map(|run| run.first_order))
    }
}

/// What remains after [`drop_oldest`].
enum Left {
    /// The time of the oldest row that stays.
    Row(Instant),
    /// Unknown: the scan reached the limit for one commit.
    Unseen,
    Nothing,
}

/// Drops the `excess` oldest rows, and all rows up to the time `before`. Rows that were stored while the clock was ahead
/// are passed only if the age check `is_due`, so that not every commit reads them.
fn drop_oldest(
    work: &mut Work<'_>,
    queue: &QueueDefinition,
    mut excess: u64,
    before: Option<Instant>,
    is_due: bool,
) -> VerbResult<Left> {
    let services: Vec<u32> = work.catalog.services_on(queue.number).map(|service| service.number).collect();
    let mut scans: Vec<OldestRuns> = services.into_iter().map(OldestRuns::new).collect();
    let (mut pages, mut left) = (PAGES, Left::Nothing);
    loop {
        let mut next: Option<(usize, u64)> = None;
        for (index, scan) in scans.iter_mut().enumerate() {
            if let Some(order) = scan.peek(work, &mut pages)? {
                next = if next.is_none_or(|(_, other)| order < other) { Some((index, order)) } else { next };
            }
        }
        // A service whose next page could not be read within the limit may have the oldest run.
        if scans.iter().any(|scan| scan.runs.is_empty() && !scan.is_complete) {
            return Ok(Left::Unseen);
        }
        let run = next.and_then(|(index, _)| scans.get_mut(index)?.runs.pop_front());
        let Some(run) = run else { return Ok(left) };
        match drop_of_run(work, &run, &mut excess, before)? {
            Some(stays) if is_due && stays > work.now + BLUR => left = Left::Row(stays),
            Some(stays) => return Ok(Left::Row(stays)),
            None => {}
        }
    }
}

/// Applies [`drop_oldest`] to one run. Returns the time of the first retained row that stays.
fn drop_of_run(
    work: &mut Work<'_>,
    run: &Run,
    excess: &mut u64,
    before: Option<Instant>,
) -> VerbResult<Option<Instant>> {
    let conversation = pass_over(work.conversation(run.side.conversation), &mut None)?.flatten();
    let Some(mut conversation) = conversation else { return Ok(None) };
    let Some(side) = conversation.side_mut(run.side.role).as_mut() else { return Ok(None) };
    let (mut kept, mut copies, mut stays) = (0, 0, None);
    for (from, to, status) in segments(side, run) {
        let gone = match status {
            Status::RetainedReceived => &mut kept,
            Status::RetainedSent => &mut copies,
            Status::Ready | Status::NotYetComplete => continue,
        };
        for index in from..to {
            let time = run.times.get(index).copied().unwrap_or_default();
            if *excess == 0 && before.is_none_or(|before| time > before) {
                stays = Some(time);
                break;
            }
            *excess = excess.saturating_sub(1);
            *gone += 1;
            side.forget(run, run.first() + count(index) + 1);
        }
        if stays.is_some() {
            break;
        }
    }
    if kept + copies > 0 {
        side.kept = side.kept.saturating_sub(kept);
        side.copies = side.copies.saturating_sub(copies);
        if !side.needs(run) {
            side.runs = side.runs.saturating_sub(1);
            delete(work, run, side);
        }
        let service = side.service;
        work.count(service, |counters| {
            counters.kept = counters.kept.saturating_sub(kept);
            counters.copies = counters.copies.saturating_sub(copies);
        })?;
        work.save(conversation);
    }
    Ok(stays)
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

/// Deletes the retained copies of a message that is cancelled or moves to another lane. A lane retains one each time that
/// the message has left it: the row with this sequence number, and the redriven ones.
pub(crate) fn forget_message(work: &mut Work<'_>, id: EndpointId, message: Uuid, sequence: u64) -> VerbResult<()> {
    let Some(mut lane) = work.conversation(id.conversation)? else { return Ok(()) };
    let Some(side) = lane.side_mut(id.role).as_mut().filter(|side| side.kept > 0) else { return Ok(()) };
    let redriven = message::keys_between(id, Class::System, 0, side.next_system);
    let mut runs = work.read_range(StoreName::Messages, redriven, None, Run::read)?;
    let original = message::keys_between(id, Class::Received, sequence, sequence + count(RUN_ROWS));
    runs.extend(work.read_range(StoreName::Messages, original, Some(1), Run::read)?);
    let (message, mut gone) = (text(message), 0);
    for run in runs {
        let retained = segments(side, &run).into_iter().filter(|(.., status)| *status == Status::RetainedReceived);
        let Some(index) = retained.flat_map(|(from, to, _)| from..to).find(|index| run.id_of(*index) == message) else {
            continue;
        };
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
