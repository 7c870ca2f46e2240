//! The archive: rows that outlive their queue, because the application asked for that or the broker dropped them.
//!
//! A large body is neither read nor copied: the archived row refers to it.

use std::rc::Rc;

use num_traits::ToPrimitive;

use crate::base::{CollectVec, EndpointId, Error, Instant, Result, Role};
use crate::model::archive::{
    Archived, BODIES, DropCause, Origin, ROW_COUNT_IN_KEY, body_key, body_keys, listed, lists, lookups_of_undelivered,
    target,
};
use crate::model::columns::Column;
use crate::model::message::{self, LargeBody, count};
use crate::model::record::{self, float};
use crate::model::time_units::check_instant;
use crate::model::{Catalog, Class, Columns, Conversation, Due, DueKind, NEVER, Number, Owner, Row, Rows, Run, Status};
use crate::rules::consume::Consume;
use crate::rules::repair::rows::read_or_quarantine;
use crate::store::{Bound, Change, Key, Range, StoreName};
use crate::work::change_set::ArchiveCopy;
use crate::work::{Needs, Pending, ReserveShare, Stores, Verb, VerbResult, Work};

/// How long rows stay that the broker has archived on its own: 30 days.
const KEPT: f64 = 30.0 * 86_400_000.0;

/// For how long rows are archived.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Term {
    /// The application asked for them.
    UntilPurged,
    /// The broker archives them on its own: for [`KEPT`], unless their endpoint [is kept](Origin::is_kept).
    Limited,
}

/// The rows `from..to` of a run.
#[derive(Clone)]
pub(crate) struct Stretch {
    pub(crate) run: Rc<Run>,
    /// The large bodies of a run that is not stored.
    large: Rc<[LargeBody]>,
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) status: Status,
    pub(crate) cause: Option<DropCause>,
}

/// Ranges of a run's rows, each with its status.
pub(crate) type Segments = Vec<(usize, usize, Status)>;

impl Stretch {
    pub(crate) fn stored(run: Rc<Run>, (from, to, status): (usize, usize, Status)) -> Self {
        Self { run, large: Rc::new([]), from, to, status, cause: None }
    }

    fn whole((run, large): (Run, Vec<LargeBody>), status: Status) -> Self {
        Self { to: run.count, run: Rc::new(run), large: large.into(), from: 0, status, cause: None }
    }
}

/// The endpoint as the archive shows it. It may be gone, or in another broker.
pub(crate) fn origin(work: &Work<'_>, conversation: &Conversation, role: Role) -> Origin {
    let service = match conversation.side(role) {
        Some(side) => Some(side.service),
        None => work.catalog.services.get(conversation.service(role)).map(|service| service.number),
    };
    let queue = service.and_then(|service| work.catalog.queue_of(service));
    let is_asked = conversation.side(role).and_then(|side| side.archive);
    Origin {
        is_kept: is_asked.or(queue.map(|queue| queue.archive)).unwrap_or(false),
        queue: queue.map(|queue| Rc::clone(&queue.name)).unwrap_or_default(),
        owner: Owner::of(conversation, role),
    }
}

/// The rows that `pick` chooses from an endpoint's runs in these ranges, stored or not, in queue order.
pub(crate) fn collect(
    work: &mut Work<'_>,
    conversation: &Conversation,
    role: Role,
    ranges: &[Range],
    pick: &dyn Fn(&Run) -> Segments,
) -> VerbResult<Vec<Stretch>> {
    want(work, ranges);
    let mut runs = Vec::new();
    for range in ranges {
        let mut stored = read_or_quarantine(work, conversation, range.clone())?;
        stored.retain(|run| !work.changes.deletes_system_row(run));
        runs.extend(stored.into_iter().map(|run| Stretch::stored(Rc::clone(&run), (0, run.count, Status::Ready))));
    }
    crate::base::sort::by_key(&mut runs, |whole| whole.run.first_order);
    // By index, because `orders` borrows all of `work`.
    for index in 0..work.changes.pending.len() {
        let is_its = |pending: &&Pending| pending.side == conversation.id_of(role) && !pending.rows.is_empty();
        let Some(pending) = work.changes.pending.get(index).filter(is_its) else { continue };
        let (service, rows) = (pending.service, count(pending.rows.len()));
        let first_order = orders(work, service, rows)?;
        let pending = work.changes.pending.get(index);
        let pending = pending.ok_or_else(|| Error::internal("pending rows stay until the flush"))?;
        runs.extend(pending.runs(first_order).into_iter().map(|run| Stretch::whole(run, Status::Ready)));
    }
    let mut stretches = Vec::new();
    for whole in runs {
        for (from, to, status) in pick(&whole.run) {
            stretches.push(Stretch { from, to, status, ..whole.clone() });
        }
    }
    Ok(stretches)
}

/// Requests what [`collect`] reads, so that several endpoints share a read phase.
pub(crate) fn want(work: &mut Work<'_>, ranges: &[Range]) {
    for range in ranges {
        drop(work.reads.runs(range));
    }
}

/// Rows that are in no run. The first has the number `sequence`.
pub(crate) fn of_rows(
    work: &mut Work<'_>,
    origin: &Origin,
    rows: Vec<Row>,
    sequence: u64,
    status: Status,
) -> VerbResult<Vec<Stretch>> {
    // The queue's own service has the queue's name.
    let service = work.catalog.services.get(&origin.queue).map(|service| service.number);
    let first_order = match service {
        Some(service) => orders(work, service, count(rows.len()))?,
        None => 0,
    };
    let side = EndpointId { conversation: 0, role: Role::Initiator };
    let pending = Pending { side, class: Class::Sent, service: 0, is_visible: false, first: sequence, sequence, rows };
    Ok(pending.runs(first_order).into_iter().map(|run| Stretch::whole(run, status)).collect_vec())
}

fn orders(work: &mut Work<'_>, service: u32, rows: u64) -> VerbResult<u64> {
    let queue = work.queue_of(service)?.number;
    work.reserve_orders(queue, rows)?;
    work.orders(service, rows)
}

/// Archives rows of one endpoint. Returns their count.
pub(crate) fn put(work: &mut Work<'_>, origin: &Origin, stretches: &[Stretch], term: Term) -> VerbResult<u64> {
    if stretches.is_empty() {
        return Ok(0);
    }
    // A whole number, so that `expire` finds it again from the due time.
    let at = work.now.floor();
    let stamp = work.claim(Number::Stamp, 1)?;
    let origin = Rc::new(origin.clone());
    let mut total = 0;
    for (part, stretch) in (0..).zip(stretches) {
        let Stretch { run, from, to, .. } = stretch;
        let rows = count(to.saturating_sub(*from));
        let key = [at, float(stamp), float(part), float(rows)];
        for index in run.large_between(*from, *to) {
            let number = run.first() + count(index);
            let body = match stretch.large.iter().find(|(other, _)| *other == number) {
                Some((_, body)) => body.clone(),
                None => work.unread_body(run.body_key(index)),
            };
            work.put_body(body_key(&key, index - from), &body);
        }
        // The lookups come first, because with a full quota each of these is a commit of its own.
        for lookup in if part == 0 { archived(&work.catalog, &origin, stretch, key).lookups() } else { Vec::new() } {
            match term {
                Term::UntilPurged => work.write(Change::Put(StoreName::Archive, lookup, record::empty())),
                Term::Limited => work.changes.dropped_rows.push((lookup, record::empty())),
            }
        }
        if !work.is_dry_run() {
            let catalog = Rc::clone(&work.catalog);
            let origin = Rc::clone(&origin);
            let stretch = stretch.clone();
            let record = Box::new(move || {
                (Key::list(key.map(Key::Number)), archived(&catalog, &origin, &stretch, key).record())
            });
            work.changes.copies.push(ArchiveCopy { rows, is_dropped: term == Term::Limited, record });
        }
        total += rows;
    }
    if term == Term::Limited && !origin.is_kept {
        work.put_due(&end_of_term(at, stamp), record::empty());
    }
    work.changes.notification.archive = true;
    Ok(total)
}

fn archived(catalog: &Catalog, origin: &Origin, stretch: &Stretch, key: [f64; 4]) -> Archived {
    let Stretch { run, from, to, status, cause, .. } = stretch;
    let mut copy = as_run(&Rows::of(catalog, &origin.owner, run, *from, *to, *status), run, *from);
    for index in run.large_between(*from, *to) {
        copy.columns.large.push((index - from, run.size_of(index)));
    }
    Archived { key, origin: origin.clone(), status: *status, run: copy, cause: *cause }
}

fn end_of_term(archived_at: Instant, stamp: u64) -> Due {
    Due { at: archived_at + KEPT, stamp, kind: DueKind::Archive, number: 0 }
}

/// Lets the undelivered rows that an endpoint already has in the archive stay until they are purged.
pub(crate) fn keep_undelivered(work: &mut Work<'_>, handle: &str) -> VerbResult<()> {
    if work.is_dry_run() {
        return Ok(());
    }
    let range = lookups_of_undelivered(Some(handle));
    let stored = work.get_keys(StoreName::Archive, range.clone(), None)?;
    let mut lookups: Vec<Key> = stored.iter().filter_map(Key::from_value).collect_vec();
    lookups.extend(work.changes.dropped_rows.iter().map(|(key, _)| key).filter(|key| range.contains(key)).cloned());
    for (at, stamp) in lookups.iter().filter_map(target) {
        work.drop_due(&end_of_term(at, stamp.to_u64().unwrap_or_default()));
    }
    Ok(())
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

/// Whether a service's queue archives each row at once, because it retains none for END to archive.
pub(crate) fn is_immediate(work: &Work<'_>, service: u32) -> bool {
    !work.is_dry_run() && work.catalog.queue_of(service).is_some_and(|queue| queue.archive && !queue.retention)
}

/// Archives rows that are about to be consumed, if their queue [does that at once](is_immediate).
pub(crate) fn received(work: &mut Work<'_>, consume: &Consume) -> VerbResult<()> {
    if !work.catalog.queues.values().any(|queue| queue.archive) {
        return Ok(());
    }
    let (id, conversation) = (consume.side, consume.unchanged(work)?);
    if !is_immediate(work, conversation.require_side(id.role)?.service) {
        return Ok(());
    }
    let key = |number: u64| Range::only(&message::key(id, Class::System, number));
    let mut ranges: Vec<Range> = consume.system.iter().map(|(_, number)| key(*number)).collect_vec();
    if let Some(last) = consume.runs.last() {
        ranges.push(message::keys_between(id, Class::Received, consume.from, last.last));
    }
    let pick = |run: &Run| match run.class {
        Class::System if consume.has((Class::System, run.last)) => vec![(0, run.count, Status::RetainedReceived)],
        Class::Received => run.between(consume.from, consume.to, Status::RetainedReceived).into_iter().collect_vec(),
        _ => Vec::new(),
    };
    let stretches = collect(work, &conversation, id.role, &ranges, &pick)?;
    put(work, &origin(work, &conversation, id.role), &stretches, Term::UntilPurged).map(drop)
}

/// Deletes the rows whose [limited term](Term::Limited) ends with this due row.
pub(crate) fn expire(work: &mut Work<'_>, due: &Due) -> VerbResult<()> {
    let [prefix, next] = [due.stamp, due.stamp + 1].map(|stamp| prefix_of(due.at, stamp));
    delete_lookups(work, lists(&prefix, &next))?;
    work.write(Change::DeleteRange(StoreName::Bodies, expiring_bodies(due)));
    work.write(Change::DeleteRange(StoreName::Archive, Range::prefix(prefix)));
    work.changes.notification.archive = true;
    Ok(())
}

/// The large bodies that [`expire`] deletes for this due row.
pub(crate) fn expiring_bodies(due: &Due) -> Range {
    body_keys(&Key::List(prefix_of(due.at, due.stamp)))
}

/// How the keys of the rows begin that were archived with this stamp, until `end`.
fn prefix_of(end: Instant, stamp: u64) -> Vec<Key> {
    vec![Key::Number(end - KEPT), float(stamp).into()]
}

fn delete_lookups(work: &mut Work<'_>, lists: Range) -> VerbResult<()> {
    let keys = work.get_keys(StoreName::Archive, lists.clone(), None)?;
    let lookups: Vec<Key> = keys.iter().filter_map(Key::from_value).flat_map(|list| listed(&list)).collect_vec();
    for lookup in &lookups {
        work.write(Change::Delete(StoreName::Archive, lookup.clone()));
    }
    if !lookups.is_empty() {
        work.write(Change::DeleteRange(StoreName::Archive, lists));
    }
    Ok(())
}

/// Deletes what was archived before `before`. Returns the row count, which the keys hold.
pub(crate) struct PurgeArchive {
    pub(crate) before: Instant,
}

impl Verb for PurgeArchive {
    type Output = u64;

    fn check(&self, now: Instant) -> Result<()> {
        check_instant("before", Some(self.before), now)
    }

    fn needs(&self) -> Needs {
        Needs { stores: Stores::All, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<u64> {
        let before = self.before;
        // Earlier verbs of this storage transaction may have archived rows.
        work.after_others()?;
        let range = Range { lower: Bound::Open, upper: Bound::Excluding(Key::List(vec![before.into()])) };
        delete_lookups(work, lists(&[], &[before.into()]))?;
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
}
