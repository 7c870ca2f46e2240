//! Reads the rows that an endpoint can receive, without changing anything.
//! This is the first half of RECEIVE; `consume` is the second.

use std::collections::VecDeque;

use crate::base::{CollectVec, EndpointId, Error, Result, sort};
use crate::model::delayed::run::read_ids;
use crate::model::message::{ABOVE_ALL_ROWS, count};
use crate::model::{Class, Conversation, Owner, Rows, Run, Status, System};
use crate::rules::consume::{Consume, ConsumedRun};
use crate::rules::reading_order::{self, Reader};
use crate::rules::run_reader::{cache_runs, missing, no_body, read_system};
use crate::store::{StoreName, Tx};
use crate::work::bodies::read_body;
use crate::work::{Expired, Interrupt, VerbResult, Work};

/// The most rows and body bytes that RECEIVE returns without `top`. A single larger row is returned alone.
pub(crate) const ROWS: u64 = 10_000;
const BYTES: f64 = 67_108_864.0;
/// The most runs that are read at once.
const RUNS: u64 = 2_048;

/// How many more rows and bytes a RECEIVE may return.
#[derive(Debug)]
pub(crate) struct Allowance {
    pub(crate) rows: u64,
    bytes: f64,
    is_untouched: bool,
}

impl Allowance {
    /// With `top`, only the row count is limited.
    pub(crate) fn new(top: Option<u64>) -> Self {
        let (rows, bytes) = top.map_or((ROWS, BYTES), |top| (top, f64::INFINITY));
        Self { rows, bytes, is_untouched: true }
    }

    /// The caller sets `rows` for each endpoint.
    pub(crate) fn of_bytes(bytes: f64) -> Self {
        Self { rows: 0, bytes, is_untouched: true }
    }

    pub(crate) fn is_used_up(&self) -> bool {
        self.rows == 0 || self.bytes <= 0.0
    }

    /// Takes one row of `size` bytes, if it fits.
    fn take(&mut self, size: f64) -> bool {
        if size > self.bytes && !self.is_untouched && self.rows > 0 {
            // A smaller row must not overtake it.
            self.bytes = 0.0;
        }
        if self.is_used_up() {
            return false;
        }
        self.rows -= 1;
        self.bytes -= size;
        self.is_untouched = false;
        true
    }
}

#[derive(Debug)]
pub(crate) struct Readable {
    /// The rows in sequence: from the cursor up to the first missing or held row.
    from: u64,
    to: u64,
    /// DialogTimer first, then Error.
    system: Vec<(System, u64)>,
}

/// The rows an endpoint can receive, if any. Excludes rows the transaction has received, endpoints it has ENDed,
/// the rows that a failed one holds up, and those from a blocked one on.
pub(crate) fn readable(
    work: &Work<'_>,
    conversation: &Conversation,
    id: EndpointId,
    reader: Reader,
) -> Option<Readable> {
    if work.changes.ended.contains(&id) {
        return None;
    }
    let side = conversation.side(id.role)?;
    let is_stopped = reader.is_stopped(side);
    let taken = work.changes.taken.get(&id);
    let system = side.system.iter().filter(|row| !row.held && taken.is_none_or(|taken| !taken.has(row)));
    let system = system.filter(|row| !is_stopped || (reader.is_handler && side.passes(row)));
    let mut system: Vec<_> = system.map(|row| (row.kind, row.number)).collect_vec();
    sort::ascending(&mut system);
    let from = taken.map_or(side.cursor, |taken| side.skip_gap(taken.cursor.max(side.cursor)));
    let to = if is_stopped {
        from
    } else {
        side.visible_end().min(side.first_blocked().unwrap_or(ABOVE_ALL_ROWS)).max(from)
    };
    (from < to || !system.is_empty()).then_some(Readable { from, to, system })
}

/// How many rows a handler can get.
pub(crate) fn ready_count(work: &Work<'_>, conversation: &Conversation, id: EndpointId) -> u64 {
    let found = readable(work, conversation, id, Reader::HANDLER).zip(conversation.side(id.role));
    found.map_or(0, |(rows, side)| side.count_between(rows.from, rows.to) + count(rows.system.len()))
}

/// The order of the oldest unread row.
pub(crate) fn first_order(work: &mut Work<'_>, conversation: &Conversation, id: EndpointId) -> VerbResult<u64> {
    find_first_order(work, conversation, id).map_err(|interrupt| interrupt.about(&conversation.handle(id.role)))
}

fn find_first_order(work: &mut Work<'_>, conversation: &Conversation, id: EndpointId) -> VerbResult<u64> {
    let Some(readable) = readable(work, conversation, id, Reader::HANDLER) else { return Ok(ABOVE_ALL_ROWS) };
    let mut first = ABOVE_ALL_ROWS;
    // Blocked rows count too, so that the order stays a lower bound after their release.
    if conversation.side(id.role).is_some_and(|side| readable.from < side.visible_end()) {
        let run = match work.context.runs.get(id, readable.from) {
            Some(run) => run,
            None => cache_runs(work, id, readable.from, work.context.runs.read_ahead(id, readable.from))?
                .pop_front()
                .ok_or_else(|| missing((id, Class::Received), readable.from))?,
        };
        first = run.first_order + readable.from.saturating_sub(run.first());
    }
    for (_, number) in readable.system {
        first = first.min(read_system(work, id, number)?.first_order);
    }
    Ok(first)
}

/// Reads receivable rows into `rows`, until the allowance is used up, a record is unreadable or a message was skipped.
pub(crate) fn read_rows(
    work: &mut Work<'_>,
    conversation: &Conversation,
    (id, reader): (EndpointId, Reader),
    owner: &Owner,
    allowance: &mut Allowance,
    rows: &mut Vec<Rows>,
) -> VerbResult<Vec<Consume>> {
    let limit = work.context.skips.limit(id, reader.skipper);
    if limit == 0 {
        return Ok(Vec::new());
    }
    let for_others = allowance.rows.saturating_sub(limit);
    allowance.rows -= for_others;
    let consumes = read_allowed(work, conversation, (id, reader), owner, allowance, rows);
    allowance.rows += for_others;
    consumes
}

fn read_allowed(
    work: &mut Work<'_>,
    conversation: &Conversation,
    (id, reader): (EndpointId, Reader),
    owner: &Owner,
    allowance: &mut Allowance,
    rows: &mut Vec<Rows>,
) -> VerbResult<Vec<Consume>> {
    let mut consumes = Vec::new();
    let (Some(Readable { mut from, to: end, system }), Some(side)) =
        (readable(work, conversation, id, reader), conversation.side(id.role))
    else {
        return Ok(consumes);
    };
    let mut heads = system.iter().map(|(_, number)| (Class::System, *number)).chain([(Class::Received, from)]);
    // A row that was cancelled while it ran may be behind the head.
    let cancelled = side.cancelled_rows().find(|row| *row > (Class::Received, from));
    if let Some(row) = heads.find(|row| side.is_replaced(*row)).or(cancelled) {
        return Err(expired(work, owner, id, row));
    }
    let system = reading_order::place(work, (id, side), reader, &system, end);
    let mut system = system.map_err(|interrupt| interrupt.about(&owner.handle))?;
    loop {
        let first = system.extract_if(.., |placed| placed.before <= from).map(|placed| placed.row).collect_vec();
        let to = side.gaps.iter().find(|gap| gap.from >= from).map_or(end, |gap| gap.from.min(end));
        let to = system.first().map_or(to, |next| next.before.min(to));
        let stretch = Readable { from, to, system: first };
        let mut consume = Consume { from, to: from, ..Consume::at_cursor(conversation, id.role, side) };
        match fill(work, conversation, &stretch, owner, allowance, &mut consume, rows) {
            // If earlier rows were read, now or before in this transaction, succeed. The next reader meets the bad record.
            Err(Interrupt::Failed(error)) if (consume.count() > 0 || side.cursor < from) && error.is_corrupt() => {}
            outcome => outcome.map_err(|interrupt| interrupt.about(&owner.handle))?,
        }
        from = side.skip_gap(consume.to);
        consume.left = (from < end).then(|| consume.next_order());
        let is_last =
            consume.to < to || consume.system.len() < stretch.system.len() || (from >= end && system.is_empty());
        consumes.extend(Some(consume).filter(|consume| consume.count() > 0));
        if is_last {
            return Ok(consumes);
        }
    }
}

fn expired(work: &Work<'_>, owner: &Owner, side: EndpointId, row: (Class, u64)) -> Interrupt {
    Interrupt::Expired(Box::new(Expired { side, row, is_locked: work.holds(&owner.group_id) }))
}

fn fill(
    work: &mut Work<'_>,
    conversation: &Conversation,
    readable: &Readable,
    owner: &Owner,
    allowance: &mut Allowance,
    consume: &mut Consume,
    rows: &mut Vec<Rows>,
) -> VerbResult<()> {
    let id = consume.side;
    for (kind, number) in readable.system.iter().copied() {
        let run = read_system(work, id, number)?;
        if !allowance.take(run.columns.size) {
            return Ok(());
        }
        let row = Rows::of(&work.catalog, owner, &run, 0, run.count, Status::RetainedReceived);
        rows.push(put_large_bodies(work, &run, 0, run.count, row)?);
        consume.system.push((kind, number));
        if consume.is_lane && kind == System::Returned {
            consume.ids.extend(read_ids(&run.columns.ids));
        }
    }

    let Some(side) = conversation.side(id.role) else { return Ok(()) };
    let (runs, unread) = (side.runs, side.unread_in_sequence());
    let mut ahead = VecDeque::new();
    while consume.to < readable.to && !allowance.is_used_up() {
        let run = match ahead.pop_front().or_else(|| work.context.runs.get(id, consume.to)) {
            Some(run) => run,
            None => {
                let rows_in_run = (unread / runs.max(1)).max(1);
                let wanted = allowance.rows.min(readable.to - consume.to).div_ceil(rows_in_run);
                let wanted = wanted.max(work.context.runs.read_ahead(id, consume.to)).min(RUNS);
                ahead = cache_runs(work, id, consume.to, wanted)?;
                ahead.pop_front().ok_or_else(|| missing((id, Class::Received), consume.to))?
            }
        };
        let first = run.first();
        if !(first..=run.last).contains(&consume.to) {
            return Err(missing((id, Class::Received), consume.to).into());
        }
        let from = usize::try_from(consume.to - first).unwrap_or(usize::MAX);
        let mut to = from;
        while to < run.count && first + count(to) < readable.to && allowance.take(run.size_of(to)) {
            if side.expires_at(&run, to) <= work.now {
                return Err(expired(work, owner, id, (Class::Received, first + count(to))));
            }
            to += 1;
        }
        if to < run.count && work.context.runs.get(id, first).is_none() {
            work.context.runs.put(std::slice::from_ref(&run));
        }
        if to == from {
            break;
        }
        // Rows before a missing body are still returned.
        let problem = missing_body(work, &run, from, to)?;
        if let Some((index, error)) = &problem {
            if *index == from {
                return Err(error.clone().into());
            }
            to = *index;
        }
        let part = Rows::of(&work.catalog, owner, &run, from, to, Status::RetainedReceived);
        rows.push(put_large_bodies(work, &run, from, to, part)?);
        consume.to = first + count(to);
        if consume.is_lane {
            consume.ids.extend(read_ids(&run.columns.ids.byte_slice(from * 16, to * 16)));
        }
        consume.runs.push(ConsumedRun {
            first,
            last: run.last,
            first_order: run.first_order,
            last_order: run.last_order(),
        });
        if let Some((_, error)) = problem {
            return Err(error.into());
        }
    }
    Ok(())
}

/// The first of the rows `from` to `to` of a run whose body is missing.
fn missing_body(work: &mut Work<'_>, run: &Run, from: usize, to: usize) -> VerbResult<Option<(usize, Error)>> {
    let (mut problem, mut is_unread) = (None, false);
    for index in run.large_between(from, to) {
        let key = run.body_key(index);
        match work.get(StoreName::Bodies, key.clone()) {
            Ok(Some(_)) => {}
            Ok(None) => problem = problem.or_else(|| Some((index, no_body(&key)))),
            Err(Interrupt::NeedsRead) => is_unread = true,
            Err(interrupt) => return Err(interrupt),
        }
    }
    if is_unread { Err(Interrupt::NeedsRead) } else { Ok(problem) }
}

/// Fills in the large bodies of rows `from` to `to` of a run.
pub(crate) fn put_large_bodies(
    work: &mut Work<'_>,
    run: &Run,
    from: usize,
    to: usize,
    mut rows: Rows,
) -> VerbResult<Rows> {
    let mut is_missing = false;
    for index in run.large_between(from, to) {
        let key = run.body_key(index);
        match work.get(StoreName::Bodies, key.clone()) {
            Ok(Some(body)) => rows = rows.with_body(index - from, body),
            Ok(None) => return Err(no_body(&key).into()),
            Err(Interrupt::NeedsRead) => is_missing = true,
            Err(interrupt) => return Err(interrupt),
        }
    }
    if is_missing { Err(Interrupt::NeedsRead) } else { Ok(rows) }
}

/// [`put_large_bodies`] for views, which read from the storage transaction directly.
pub(crate) async fn with_large_bodies(tx: &Tx, run: &Run, from: usize, to: usize, mut rows: Rows) -> Result<Rows> {
    for index in run.large_between(from, to) {
        let key = run.body_key(index);
        let body = read_body(tx, &key).await?.ok_or_else(|| no_body(&key))?;
        rows = rows.with_body(index - from, body);
    }
    Ok(rows)
}
