//! Reads a batch of due messages from the built-in store, deletes them and dispatches them.

use super::dispatch::{body_lost, dispatch, fail, lane_of, leave, nodes_of, put_back};
use super::runs::{count_by_queue, delete_marked, marked_bodies};
use crate::base::{CollectVec, EndpointId, Error, Instant, Map, Value};
use crate::model::delayed::run::{Mark, Run, read_ids};
use crate::model::delayed::{due_at, marks_of};
use crate::model::message::count;
use crate::model::pending::delayed_lookups;
use crate::model::{Delayed, Lane, RunKey, Shift, Unreadable};
use crate::rules::change_log::note_delayed;
use crate::rules::{lane, repair};
use crate::store::{Bound, Change, Key, Range, StoreName};
use crate::work::{Interrupt, VerbResult, Work, for_all, pass_over};

/// The most messages, and bytes of bodies, in one storage transaction.
const MESSAGES: u64 = 4_096;
const BYTES: f64 = 16_777_216.0;
/// Runs in the first read; that many full runs fill a batch. Each further read asks for four times as many.
const RUNS: u32 = 16;

/// Fires the next timer.
type Fire<'a> = &'a mut dyn FnMut(&mut Work<'_>) -> VerbResult<()>;

/// A batch of due messages, and the time at which the next one is due.
#[derive(Default)]
pub(crate) struct DueMessages {
    messages: Vec<Delayed>,
    /// Messages whose large body is missing.
    bodiless: Vec<Delayed>,
    unreadable: Vec<Remains>,
    /// The size of the batch so far.
    runs: usize,
    count: u64,
    bytes: f64,
    /// The last run of each sending endpoint.
    sides: Map<EndpointId, RunKey>,
    /// The lookups of the runs whose messages were enqueued.
    lookups: Vec<Key>,
    /// The first and the last key.
    span: Option<(Key, Key)>,
    pub(crate) next: Option<Instant>,
}

/// Reads the earliest due messages, from at most `max` runs.
pub(crate) fn read_due(work: &mut Work<'_>, max: u32) -> VerbResult<DueMessages> {
    let mut due = read_runs(work, max)?;
    let bodies = due.read_bodies(work);
    let remains = for_all(due.unreadable.iter_mut(), &mut |remains| remains.read(work));
    bodies?;
    remains?;
    Ok(due)
}

/// Reads ever larger pages of runs, until the batch is full or no more are due.
fn read_runs(work: &mut Work<'_>, max: u32) -> VerbResult<DueMessages> {
    let (range, later) = due_at(work.now);
    let mut size = RUNS.min(max);
    // Request all three in one read phase.
    let keys = work.get_keys(StoreName::Delayed, range.clone(), Some(max + 1)).map(<[Value]>::to_vec);
    let records = work.get_range(StoreName::Delayed, range.clone(), Some(size)).map(<[Value]>::to_vec);
    let later = work.get_keys(StoreName::Delayed, later, Some(1)).map(|keys| keys.first().cloned());
    let (keys, mut records, later) = (keys?, records?, later?);
    let mut due = DueMessages::default();
    let key = |index: Option<usize>| keys.get(index?).and_then(Key::from_value);
    loop {
        let is_full = !due.take_page(&keys, &records);
        let last = key(due.runs.checked_sub(1));
        let left = max.saturating_sub(u32::try_from(due.runs).unwrap_or(u32::MAX));
        due.span = key(Some(0)).zip(last.clone());
        let Some(last) = last.filter(|_| !is_full && left > 0 && due.runs < keys.len()) else { break };
        size = size.saturating_mul(4).min(left);
        let behind = Range { lower: Bound::Excluding(last), ..range.clone() };
        records = work.get_range(StoreName::Delayed, behind, Some(size))?.to_vec();
    }
    due.next = keys.get(due.runs).or(later.as_ref()).and_then(|key| key.item(0).number());
    Ok(due)
}

/// An unreadable run and the records that belong to it.
struct Remains {
    key: Key,
    run: Option<RunKey>,
    record: Value,
    problem: Unreadable,
    mark: Option<Mark>,
    lookup: Option<Key>,
    bodies: Vec<Value>,
}

impl Remains {
    /// Moves the raw run to the error queue, and deletes its messages' name records and large bodies.
    fn quarantine(self, work: &mut Work<'_>) -> VerbResult<()> {
        if let Some(run) = self.run {
            match &self.mark {
                Some(mark) => delete_marked(mark, work),
                // Without a mark, use the ids that can still be read from the record.
                None => {
                    delete_marked(&Mark { names: read_ids(&self.record.item(4)), large: Vec::new() }, work);
                    work.write(Change::DeleteRange(StoreName::Bodies, run.bodies()));
                }
            }
            if let Some(lookup) = self.lookup {
                work.write(Change::Delete(StoreName::Members, lookup));
            }
            leave(work, run.side, run.count)?;
        }
        let count = self.run.map_or(1, |run| run.count);
        repair::quarantine_record(
            work,
            (StoreName::Delayed, &self.key),
            (self.record, count),
            self.bodies,
            self.problem,
        )
    }

    /// Reads the run's mark or lookup, and its large bodies.
    fn read(&mut self, work: &mut Work<'_>) -> VerbResult<()> {
        let Some(run) = self.run else { return Ok(()) };
        if let Some(key) = run.mark() {
            self.mark = work.get(StoreName::Members, key)?.and_then(|mark| Mark::read(&mark).ok());
        }
        if run.side.is_none() {
            // Only the unreadable record says which key the run has.
            let lookups = work.get_keys(StoreName::Members, delayed_lookups(&[]), None)?;
            self.lookup =
                lookups.iter().find(|lookup| RunKey::of_lookup(lookup) == Some(run)).and_then(Key::from_value);
        }
        self.bodies = match &self.mark {
            Some(mark) => marked_bodies(mark, work)?,
            None => work.bodies(run.bodies())?.map(|(_, body)| body).collect_vec(),
        };
        Ok(())
    }
}

impl DueMessages {
    /// Adds runs to the batch. Returns false at the first that does not fit.
    fn take_page(&mut self, keys: &[Value], records: &[Value]) -> bool {
        for record in records {
            let Some(key) = keys.get(self.runs) else { return false };
            if !self.take(key, record) {
                return false;
            }
        }
        true
    }

    /// Adds a run to the batch. Returns false if it does not fit.
    fn take(&mut self, key: &Value, record: &Value) -> bool {
        let run_key = RunKey::read(key).ok();
        let count = run_key.map_or(0, |run| run.count);
        match Run::read(key, record) {
            Ok(mut run) => {
                let bytes = run.messages.iter().map(|delayed| delayed.body.size).sum::<f64>();
                if self.runs > 0 && (self.count + count > MESSAGES || self.bytes + bytes > BYTES) {
                    return false;
                }
                self.bytes += bytes;
                self.lookups.extend(run.lookup());
                self.messages.append(&mut run.messages);
            }
            Err(problem) => self.unreadable.push(Remains {
                key: Key::from_value(key).unwrap_or(Key::Number(-1.0)),
                run: run_key,
                record: record.clone(),
                problem,
                mark: None,
                lookup: None,
                bodies: Vec::new(),
            }),
        }
        if let Some((side, run)) = run_key.and_then(|run| Some((run.side?, run))) {
            self.sides.insert(side, run);
        }
        self.runs += 1;
        self.count += count;
        true
    }

    /// Reads the large bodies in one read phase, and moves messages that lack theirs to `bodiless`.
    fn read_bodies(&mut self, work: &mut Work<'_>) -> VerbResult<()> {
        let (mut is_missing, mut lost) = (false, Vec::new());
        for delayed in self.messages.iter_mut().filter(|delayed| delayed.is_large()) {
            match work.body(delayed.body_key()) {
                Ok(Some(body)) => delayed.body.value = body,
                Ok(None) => lost.push(delayed.place),
                Err(Interrupt::NeedsRead) => is_missing = true,
                Err(interrupt) => return Err(interrupt),
            }
        }
        if is_missing {
            return Err(Interrupt::NeedsRead);
        }
        self.bodiless = self.messages.extract_if(.., |delayed| lost.contains(&delayed.place)).collect_vec();
        Ok(())
    }

    /// Dispatches the batch in order and deletes it. Returns how many messages were delivered.
    ///
    /// `timers` are the times of the timers that are due too, in order. Those that were due before a message fire
    /// ahead of it.
    pub(crate) fn dispatch(self, work: &mut Work<'_>, timers: &[Instant], fire: Fire<'_>) -> VerbResult<u64> {
        self.read_destinations(work)?;
        let earlier = |delayed: &Delayed| timers.partition_point(|at| *at < delayed.place.at);
        let mut fired = 0;
        self.drain(work, &mut |work, together| {
            let mut moved = 0;
            for part in together.chunk_by(|one, other| earlier(one) == earlier(other)) {
                while fired < part.first().map_or(0, earlier) {
                    fire(work)?;
                    fired += 1;
                }
                moved += dispatch(work, part)?;
            }
            Ok(moved)
        })
    }

    /// Dead-letters the whole batch. An unreadable conversation does not prevent that.
    pub(crate) fn refuse(self, work: &mut Work<'_>, error: &Error) -> VerbResult<u64> {
        self.drain(work, &mut |work, together| {
            let side = together.first().and_then(|delayed| delayed.side());
            pass_over(leave(work, side, count(together.len())), &mut None)?;
            fail(work, together, error)
        })
    }

    /// Reads the lanes, conversations and queues in one phase.
    fn read_destinations(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let lanes = self.first_per_destination().filter_map(|first| lane_of(work, &first.to)).map(|(lane, _)| lane);
        let lanes: Vec<Lane> = lanes.collect_vec();
        // Prefetch the queues of the lanes, and the cached queues of each sender and its peer.
        let of_lanes = lanes.iter().filter_map(|lane| work.catalog.queue_of(lane.service)).map(|queue| queue.number);
        let of_sides = self.sides.keys().flat_map(|side| [*side, side.peer()]);
        let of_sides = of_sides.filter_map(|side| work.context.endpoint_queues.get(side));
        let queues: Vec<u32> = of_lanes.chain(of_sides).collect_vec();
        let lanes = lane::read_ahead(work, lanes.iter());
        self.need_conversations(work, queues)?;
        lanes
    }

    fn need_conversations(&self, work: &mut Work<'_>, queues: Vec<u32>) -> VerbResult<()> {
        work.need(self.sides.keys().map(|side| side.conversation), queues)
    }

    /// The first message of each consecutive group with one destination.
    fn first_per_destination(&self) -> impl Iterator<Item = &Delayed> {
        self.messages.chunk_by(|one, other| one.to == other.to).filter_map(|together| together.first())
    }

    /// Deletes the batch, and passes each stretch of messages with one destination to `send`.
    fn drain(
        self,
        work: &mut Work<'_>,
        send: &mut dyn FnMut(&mut Work<'_>, &[Delayed]) -> VerbResult<u64>,
    ) -> VerbResult<u64> {
        let Some((first, last)) = self.span.clone() else { return Ok(0) };
        self.need_conversations(work, Vec::new())?;
        let has_lost = !self.unreadable.is_empty();
        work.change_numbers(|numbers| {
            numbers.delayed = numbers.delayed.saturating_sub(self.count);
            // An unreadable run does not say which queue it was for.
            numbers.delayed_by_queue.take_if(|_| has_lost);
        })?;
        count_by_queue(work, &mut self.messages.iter().chain(&self.bodiless), -1)?;
        // Reads them in one phase.
        nodes_of(work, &self.messages)?;
        self.delete_records(work, Range::between(first, last));
        for remains in self.unreadable {
            remains.quarantine(work)?;
        }
        fail_bodiless(work, &self.bodiless)?;
        let due = put_back_early(work, self.messages)?;
        let mut moved = 0;
        for together in due.chunk_by(|one, other| one.to == other.to) {
            moved += send(work, together)?;
        }
        if has_lost {
            repair::dependencies::hold_dependents_of_lost(work, true)?;
        }
        Ok(moved)
    }

    /// Deletes the runs, and every record that belongs to their messages.
    fn delete_records(&self, work: &mut Work<'_>, runs: Range) {
        work.changes.notification.delayed = true;
        work.write(Change::DeleteRange(StoreName::Delayed, runs));
        // All of an endpoint's runs up to its last one here are in the batch, so one range covers their marks.
        for (side, mark) in self.sides.iter().filter_map(|(side, run)| Some((*side, run.mark()?))) {
            let range = Range { upper: Bound::Including(mark), ..marks_of(side) };
            work.write(Change::DeleteRange(StoreName::Members, range));
        }
        for lookup in &self.lookups {
            work.write(Change::Delete(StoreName::Members, lookup.clone()));
        }
        for delayed in self.messages.iter().chain(&self.bodiless) {
            forget(work, delayed);
            note_delayed(work, delayed);
        }
    }
}

fn fail_bodiless(work: &mut Work<'_>, messages: &[Delayed]) -> VerbResult<()> {
    for delayed in messages {
        leave(work, delayed.side(), 1)?;
        fail(work, std::slice::from_ref(delayed), &body_lost())?;
    }
    Ok(())
}

/// Reschedules the messages that are due only because the clock was set back and then corrected. Returns the others.
fn put_back_early(work: &mut Work<'_>, messages: Vec<Delayed>) -> VerbResult<Vec<Delayed>> {
    let mut due = Vec::with_capacity(messages.len());
    for delayed in messages {
        match delayed.countdown.and_then(|countdown| countdown.restored(delayed.place.at, work.now)) {
            Some((time, countdown)) => {
                put_back(work, Delayed { time, countdown: Some(countdown), ..delayed }, time)?;
            }
            None => due.push(delayed),
        }
    }
    Ok(due)
}

/// Deletes a message's name record and large body.
pub(crate) fn forget(work: &mut Work<'_>, delayed: &Delayed) {
    if delayed.is_named {
        work.write(Change::Delete(StoreName::Members, Delayed::name(delayed.id)));
    }
    if delayed.is_large() {
        work.write(Change::Delete(StoreName::Bodies, delayed.body_key()));
    }
    work.changes.note_delayed(delayed.id, Shift::gone());
}
