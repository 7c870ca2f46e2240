//! The archive: copies of an endpoint's rows that outlive its END.

use std::rc::Rc;

use num_traits::ToPrimitive;

use crate::base::{Instant, Part, Role, Value, sort};
use crate::model::columns::Column;
use crate::model::lane::LaneRecord;
use crate::model::message::{self, count};
use crate::model::record::float;
use crate::model::visibility::segments;
use crate::model::{Class, Columns, Conversation, Fields, LaneKey, NEVER, Number, Owner, Read, Rows, Run, Status};
use crate::rules::repair::rows::read_or_quarantine;
use crate::store::{Bound, Change, Key, Range, StoreName};
use crate::work::{Interrupt, VerbResult, Work};

/// The first part of the keys of archived large bodies. Before format 4, they were inside the archive record.
const BODIES: &str = "archive";

/// Archives all rows of an endpoint, or only the received ones. Returns their count.
pub(crate) fn copy(
    work: &mut Work<'_>,
    conversation: &Conversation,
    role: Role,
    queue: &Rc<str>,
    only_received: bool,
) -> VerbResult<u64> {
    let Some(side) = conversation.side(role) else { return Ok(0) };
    let id = conversation.id_of(role);
    // The transaction's commit deletes the rows it has received, unless the queue retains them.
    let retains = work.catalog.queue_of(side.service).is_some_and(|queue| queue.retention);
    let taken = work.changes.taken.get(&id).map_or(0, |taken| taken.rows);
    let rows = match (only_received, retains) {
        (true, true) => side.kept + taken,
        (true, false) => side.kept,
        (false, true) => side.unread + side.kept + side.copies + side.parked,
        (false, false) => (side.unread + side.kept + side.copies + side.parked).saturating_sub(taken),
    };
    if work.is_dry_run() || rows == 0 {
        return Ok(rows);
    }
    let mut range = message::keys_of(id);
    let mut partly = Vec::new();
    if only_received {
        // Received rows are in the runs below the cursor and in the run that contains it.
        partly = read_runs(
            work,
            conversation,
            role,
            message::keys_between(id, Class::Received, side.cursor, u64::MAX >> 11),
            Some(1),
        )?;
        range.upper = Bound::Excluding(message::key(id, Class::Received, side.cursor));
    }
    let mut runs = read_or_quarantine(work, conversation, range)?;
    runs.append(&mut partly);
    let bodies = large_bodies(work, &runs)?;
    let stamp = work.claim(Number::Stamp, 1)?;
    // Rows added by this unit of work are not in a stored run yet.
    let mut fresh = Vec::new();
    work.claim_orders()?;
    for index in 0..if only_received { 0 } else { work.changes.pending.len() } {
        let rows = work
            .changes
            .pending
            .get(index)
            .filter(|pending| pending.side == id)
            .map_or(0, |pending| count(pending.rows.len()));
        let order = if rows > 0 { work.orders(side.service, rows)? } else { continue };
        for (run, large) in work.changes.pending.get(index).map(|pending| pending.runs(order)).unwrap_or_default() {
            fresh.extend(large.into_iter().map(|(number, body)| ((run.class, number), body)));
            runs.push(run);
        }
    }
    // Queue order, which interleaves sent and received rows.
    sort::by_key(&mut runs, |run| run.first_order);
    let owner = Owner::of(conversation, role);
    let (mut part, mut copied) = (0u64, 0);
    for run in &runs {
        let received = |status| !only_received || status == Status::RetainedReceived;
        for (from, to, status) in segments(side, run).into_iter().filter(|(.., status)| received(*status)) {
            let mut rows = Rows::of(&work.catalog, &owner, run, from, to, status);
            let key = [work.now, float(stamp), float(part), float(count(rows.count))];
            let mut large = Vec::new();
            for index in run.large_between(from, to) {
                let place = (run.class, run.first() + count(index));
                match bodies.iter().chain(&fresh).find(|(other, _)| *other == place) {
                    Some((_, body)) => {
                        work.put_body(body_key(&key, index - from), body);
                        large.push((index - from, run.size_of(index)));
                    }
                    // A lost body is undefined, with nothing to decode.
                    None => rows.packings = rows.packings.with_item(index - from, Value::from(0u32)),
                }
            }
            let record = archived(&owner, queue, key, run, from, &rows, large);
            work.write(Change::Put(StoreName::Archive, Key::list(key.map(Key::Number)), record));
            part += 1;
            copied += count(rows.count);
        }
    }
    work.changes.notification.archive = true;
    Ok(copied)
}

/// The key of a large body in the archive record with this key.
pub(crate) fn body_key(record: &[f64], index: usize) -> Key {
    let numbers = record.iter().copied().chain([float(count(index))]).map(Key::Number);
    Key::List([BODIES.into()].into_iter().chain(numbers).collect())
}

/// The keys of all large bodies in the archive record with this key.
pub(crate) fn body_keys(record: &Key) -> Range {
    let parts = if let Key::List(parts) = record { parts } else { std::slice::from_ref(record) };
    Range::prefix([&[BODIES.into()], parts].concat())
}

fn read_runs(
    work: &mut Work<'_>,
    conversation: &Conversation,
    role: Role,
    range: Range,
    limit: Option<u32>,
) -> VerbResult<Vec<Run>> {
    let runs = work.read_range(StoreName::Messages, range, limit, Run::read);
    runs.map_err(|interrupt| interrupt.about(&conversation.handle(role)))
}

/// Reads the bodies that have their own records, and returns them with their class and number.
fn large_bodies(work: &mut Work<'_>, runs: &[Run]) -> VerbResult<Vec<((Class, u64), Part)>> {
    let places =
        runs.iter().flat_map(|run| run.large_between(0, run.count).map(move |index| (run, run.first() + count(index))));
    let mut bodies = Vec::new();
    let mut is_missing = false;
    for (run, number) in places {
        match work.body(message::key(run.side, run.class, number)) {
            Ok(body) => bodies.extend(body.map(|body| ((run.class, number), body))),
            Err(Interrupt::NeedsRead) => is_missing = true,
            Err(interrupt) => return Err(interrupt),
        }
    }
    if is_missing { Err(Interrupt::NeedsRead) } else { Ok(bodies) }
}

fn archived(
    owner: &Owner,
    queue: &str,
    key: [f64; 4],
    run: &Run,
    from: usize,
    rows: &Rows,
    large: Vec<(usize, f64)>,
) -> Value {
    let copy = Run {
        service: None,
        first_order: rows.order,
        last: run.first() + count(from + rows.count.saturating_sub(1)),
        count: rows.count,
        sequence: rows.sequence,
        times: rows.times.clone(),
        columns: Columns {
            types: rows.types.clone(),
            ids: rows.ids.clone(),
            headers: rows.headers.clone(),
            bodies: rows.bodies.clone(),
            packings: rows.packings.clone(),
            large,
            size: run.columns.size,
        },
        expires: Column::Same(NEVER),
        ..run.clone()
    };
    let mut record = vec![Value::from(1u32)];
    record.extend(key.map(Value::from));
    record.extend([Value::from(rows.status.number()), Value::from(owner.priority)]);
    let texts = [
        queue,
        &*owner.group_id,
        &*owner.handle,
        &*owner.conversation_id,
        &*owner.service,
        &*owner.far_service,
        &*owner.contract,
    ];
    record.extend(texts.map(Value::from));
    record.push(copy.record());
    record.push(owner.lane.as_ref().map_or_else(Value::null, |lane| {
        lane.enqueue_key().map_or_else(|| lane.key.record(), |key| Value::from(&**key))
    }));
    Value::list(record)
}

pub(crate) struct Archived {
    pub(crate) at: Instant,
    /// Time, stamp, part, row count.
    pub(crate) key: Vec<f64>,
    pub(crate) queue: Rc<str>,
    pub(crate) status: Status,
    pub(crate) owner: Owner,
    pub(crate) run: Run,
}

impl Archived {
    pub(crate) fn read(record: &Value) -> Read<Self> {
        let mut fields = Fields::open(record)?;
        let key = vec![fields.float()?, fields.float()?, fields.float()?, fields.float()?];
        let at = key.first().copied().unwrap_or_default();
        let status = match fields.number()? {
            0 => Status::RetainedReceived,
            1 => Status::Ready,
            2 => Status::NotYetComplete,
            _ => Status::RetainedSent,
        };
        let priority = fields.small()?;
        let queue = fields.text()?;
        let mut owner = Owner {
            priority,
            group_id: fields.text()?,
            handle: fields.text()?,
            conversation_id: fields.text()?,
            service: fields.text()?,
            far_service: fields.text()?,
            contract: fields.text()?,
            lane: None,
            retries: Vec::new(),
            is_blocked: false,
        };
        let (run, lane) = (Run::read(&fields.any())?, fields.any());
        if !lane.is_null() && !lane.is_undefined() {
            owner.lane = Some(LaneRecord { key: LaneKey::read(&lane)?, base: 0, failed: None });
        }
        Ok(Self { at, key, queue, status, owner, run })
    }
}

/// Deletes what was archived before `before`. Returns the row count, which the keys hold.
pub(crate) fn purge(work: &mut Work<'_>, before: Instant) -> VerbResult<u64> {
    // Earlier verbs of this storage transaction may have archived rows.
    work.after_others()?;
    let range = Range { lower: Bound::Open, upper: Bound::Excluding(Key::List(vec![before.into()])) };
    let keys = work.get_keys(StoreName::Archive, range.clone(), None)?;
    let purged = keys.iter().filter_map(|key| key.item(3).number()).filter_map(|rows| rows.to_u64()).sum();
    if !keys.is_empty() {
        work.changes.notification.archive = true;
        work.write(Change::DeleteRange(StoreName::Archive, range));
        let bodies = Range::up_to(Key::list([BODIES.into()]), Key::list([BODIES.into(), before.into()]));
        work.write(Change::DeleteRange(StoreName::Bodies, bodies));
    }
    Ok(purged)
}
