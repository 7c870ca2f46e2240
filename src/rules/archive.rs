//! The archive: copies of an endpoint's rows that outlive its END.

use std::rc::Rc;

use num_traits::ToPrimitive;

use crate::base::{EndpointId, Error, Instant, Part, Role, Value, sort};
use crate::model::columns::Column;
use crate::model::lane::LaneRecord;
use crate::model::message::{self, ABOVE_ALL_ROWS, count};
use crate::model::record::float;
use crate::model::visibility::segments;
use crate::model::{
    Class, Columns, Conversation, EndpointRecord, Fields, LaneKey, NEVER, Number, Owner, Read, Rows, Run, Status,
};
use crate::rules::repair::rows::read_or_quarantine;
use crate::store::{Bound, Change, Key, Range, StoreName};
use crate::work::{Interrupt, VerbResult, Work};

/// The first part of the keys of archived large bodies. Before format 4, they were inside the archive record.
const BODIES: &str = "archive";
/// The first field of an archive record.
const RECORD_VERSION: u32 = 1;
/// Where an archive record's key has the part and the row count. Before them are the time and the stamp.
pub(crate) const PART_IN_KEY: usize = 2;
const ROW_COUNT_IN_KEY: usize = 3;
/// The packing of a body that needs no decoding.
const NOT_PACKED: u32 = 0;

/// Which rows of an endpoint are archived.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    All,
    /// Those that were received and retained.
    Received,
}

/// A body that has its own record, with the class and number of its row.
struct LargeBody {
    class: Class,
    number: u64,
    body: Part,
}

/// Runs, and their large bodies.
struct Contents {
    runs: Vec<Run>,
    bodies: Vec<LargeBody>,
}

/// Archives the rows of an endpoint. Returns their count.
pub(crate) fn copy(
    work: &mut Work<'_>,
    conversation: &Conversation,
    role: Role,
    queue: &str,
    scope: Scope,
) -> VerbResult<u64> {
    let side = conversation.require_side(role)?;
    let id = conversation.id_of(role);
    let expected = count_rows(work, id, side, scope);
    if work.is_dry_run() || expected == 0 {
        return Ok(expected);
    }
    let runs = match scope {
        Scope::All => read_or_quarantine(work, conversation, message::keys_of(id))?,
        Scope::Received => read_received(work, conversation, id, side.cursor)?,
    };
    let mut contents = Contents::with_bodies(work, runs)?;
    let stamp = work.claim(Number::Stamp, 1)?;
    work.claim_orders()?;
    if scope == Scope::All {
        contents.add_unflushed(work, id, side.service)?;
    }
    // Queue order, which interleaves sent and received rows.
    sort::by_key(&mut contents.runs, |run| run.first_order);

    let owner = Owner::of(conversation, role);
    let mut writer = Writer { owner, queue, bodies: &contents.bodies, stamp, parts: 0, rows: 0 };
    for run in &contents.runs {
        for (from, to, status) in segments(side, run) {
            if scope == Scope::All || status == Status::RetainedReceived {
                writer.write(work, run, from, to, status);
            }
        }
    }
    work.changes.notification.archive = true;
    Ok(writer.rows)
}

/// How many rows [`copy`] will archive, by the endpoint's counters.
fn count_rows(work: &Work<'_>, id: EndpointId, side: &EndpointRecord, scope: Scope) -> u64 {
    // The transaction's commit deletes the rows it has received, unless the queue retains them.
    let retains = work.catalog.queue_of(side.service).is_some_and(|queue| queue.retention);
    let taken = work.changes.taken.get(&id).map_or(0, |taken| taken.rows);
    let all = side.unread + side.kept + side.copies + side.parked;
    match scope {
        Scope::All if retains => all,
        Scope::All => all.saturating_sub(taken),
        Scope::Received if retains => side.kept + taken,
        Scope::Received => side.kept,
    }
}

/// Reads the runs with received rows: those below the cursor, and the one that contains it.
fn read_received(
    work: &mut Work<'_>,
    conversation: &Conversation,
    id: EndpointId,
    cursor: u64,
) -> VerbResult<Vec<Run>> {
    let from_cursor = message::keys_between(id, Class::Received, cursor, ABOVE_ALL_ROWS);
    let mut at_cursor = work
        .read_range(StoreName::Messages, from_cursor, Some(1), Run::read)
        .map_err(|interrupt| interrupt.about(&conversation.handle(id.role)))?;
    let mut below_cursor = message::keys_of(id);
    below_cursor.upper = Bound::Excluding(message::key(id, Class::Received, cursor));
    let mut runs = read_or_quarantine(work, conversation, below_cursor)?;
    runs.append(&mut at_cursor);
    Ok(runs)
}

impl Contents {
    /// Reads the large bodies of the runs, all in one round trip.
    fn with_bodies(work: &mut Work<'_>, runs: Vec<Run>) -> VerbResult<Self> {
        let mut bodies = Vec::new();
        let mut needs_read = false;
        for run in &runs {
            for index in run.large_between(0, run.count) {
                let number = run.first() + count(index);
                match work.body(message::key(run.side, run.class, number)) {
                    Ok(Some(body)) => bodies.push(LargeBody { class: run.class, number, body }),
                    Ok(None) => {}
                    Err(Interrupt::NeedsRead) => needs_read = true,
                    Err(interrupt) => return Err(interrupt),
                }
            }
        }
        if needs_read { Err(Interrupt::NeedsRead) } else { Ok(Self { runs, bodies }) }
    }

    /// Adds the endpoint's rows from this unit of work, which are not in a stored run yet.
    fn add_unflushed(&mut self, work: &mut Work<'_>, id: EndpointId, service: u32) -> VerbResult<()> {
        // By index, because `orders` borrows all of `work`.
        for index in 0..work.changes.pending.len() {
            let rows = match work.changes.pending.get(index) {
                Some(pending) if pending.side == id && !pending.rows.is_empty() => count(pending.rows.len()),
                _ => continue,
            };
            let first_order = work.orders(service, rows)?;
            let pending =
                work.changes.pending.get(index).ok_or_else(|| Error::internal("pending rows stay until the flush"))?;
            for (run, large) in pending.runs(first_order) {
                for (number, body) in large {
                    self.bodies.push(LargeBody { class: run.class, number, body });
                }
                self.runs.push(run);
            }
        }
        Ok(())
    }
}

/// Writes the archive records of one endpoint, and counts them and their rows.
struct Writer<'a> {
    owner: Owner,
    queue: &'a str,
    bodies: &'a [LargeBody],
    stamp: u64,
    parts: u64,
    rows: u64,
}

impl Writer<'_> {
    /// Writes the rows `from..to` of a run as one record, and copies their large bodies.
    fn write(&mut self, work: &mut Work<'_>, run: &Run, from: usize, to: usize, status: Status) {
        let rows = Rows::of(&work.catalog, &self.owner, run, from, to, status);
        let key = [work.now, float(self.stamp), float(self.parts), float(count(rows.count))];
        let mut copy = as_run(&rows, run, from);
        for index in run.large_between(from, to) {
            let number = run.first() + count(index);
            let index_in_copy = index - from;
            match self.bodies.iter().find(|large| large.class == run.class && large.number == number) {
                Some(large) => {
                    work.put_body(body_key(&key, index_in_copy), &large.body);
                    copy.columns.large.push((index_in_copy, run.size_of(index)));
                }
                // A lost body is undefined, with nothing to decode.
                None => copy.columns.packings = copy.columns.packings.with_item(index_in_copy, NOT_PACKED.into()),
            }
        }
        let record = self.record(key, rows.status, &copy);
        work.write(Change::Put(StoreName::Archive, Key::list(key.map(Key::Number)), record));
        self.parts += 1;
        self.rows += count(rows.count);
    }

    /// The record that [`Archived::read`] reads.
    fn record(&self, key: [f64; 4], status: Status, run: &Run) -> Value {
        let owner = &self.owner;
        let texts = [
            self.queue,
            &*owner.group_id,
            &*owner.handle,
            &*owner.conversation_id,
            &*owner.service,
            &*owner.far_service,
            &*owner.contract,
        ];
        let lane = match &owner.lane {
            Some(lane) => lane.enqueue_key().map_or_else(|| lane.key.record(), |key| Value::from(&**key)),
            None => Value::null(),
        };
        let mut record = vec![Value::from(RECORD_VERSION)];
        record.extend(key.map(Value::from));
        record.extend([Value::from(status.number()), Value::from(owner.priority)]);
        record.extend(texts.map(Value::from));
        record.extend([run.record(), lane]);
        Value::list(record)
    }
}

/// The rows, which begin at the index `from` of `source`, as a run of their own without large bodies.
fn as_run(rows: &Rows, source: &Run, from: usize) -> Run {
    Run {
        service: None,
        first_order: rows.order,
        last: source.first() + count(from + rows.count.saturating_sub(1)),
        count: rows.count,
        sequence: rows.sequence,
        times: rows.times.clone(),
        columns: Columns {
            types: rows.types.clone(),
            ids: rows.ids.clone(),
            headers: rows.headers.clone(),
            bodies: rows.bodies.clone(),
            packings: rows.packings.clone(),
            large: Vec::new(),
            size: source.columns.size,
        },
        expires: Column::Same(NEVER),
        ..source.clone()
    }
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

/// An archive record: rows of one run that have the same status.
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
        let run = Run::read(&fields.any())?;
        let lane = fields.any();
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
    let purged = keys.iter().filter_map(|key| key.item(ROW_COUNT_IN_KEY).number()?.to_u64()).sum();
    if !keys.is_empty() {
        work.changes.notification.archive = true;
        work.write(Change::DeleteRange(StoreName::Archive, range));
        let bodies = Range::up_to(Key::list([BODIES.into()]), Key::list([BODIES.into(), before.into()]));
        work.write(Change::DeleteRange(StoreName::Bodies, bodies));
    }
    Ok(purged)
}
