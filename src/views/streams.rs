//! The streams of runs that `select` merges, and where each continues on the next page.

use std::collections::VecDeque;
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::{self, LocalBoxFuture, join};
use num_traits::ToPrimitive;

use super::PAGE_BYTES;
use super::endpoints::of_group;
use super::select::Selection;
use crate::base::{CollectVec, EndpointId, Error, Result, Role, Value, sort};
use crate::model::change_log::Changed;
use crate::model::lane::ROLE;
use crate::model::message::{self, count};
use crate::model::record::float;
use crate::model::{Class, Conversation, EndpointRecord, RUN_ROWS, ReadyEntry, RowAddress, RowQuery, Run, Unreadable};
use crate::rules::failures::{self, Kept};
use crate::rules::repair::place_of;
use crate::rules::{by_key, error_queue};
use crate::runtime::driver::Driver;
use crate::store::{Bound, Direction, Key, Range, Source, StoreName, Tx};
use crate::work::{VerbResult, Work};

/// Runs in the order of their rows: those of a service, or those of one class of a side.
pub(super) struct Stream<'a> {
    source: Source,
    /// For one class of a side: a number that names the stream in a position.
    id: Option<f64>,
    /// What is left to be read.
    range: Range,
    pub(super) runs: VecDeque<Run>,
    /// How many runs the latest read has asked for.
    batch: u32,
    /// The mean number of rows in the runs of the latest read, if those were many and small.
    small_runs: Option<u64>,
    is_complete: bool,
    /// All runs are wanted, so storage reads the next ones while these are turned into rows.
    reads_all: bool,
    /// The keys of runs that are not wanted, in the middle of the range.
    skipped: Option<Range>,
    /// The next read, if it has begun.
    ahead: Option<LocalBoxFuture<'a, Result<Vec<Value>>>>,
}

/// The runs in the first read (few, since one may fill a page), and in each later read.
const FIRST_RUNS: u32 = 4;
const RUNS: u32 = 32;
/// The most runs in one read, if they are small: enough for a page and the row after it.
const SMALL_RUNS: u32 = 257;
/// The most members of a group that get streams of their own. A larger group's rows are found by a scan.
const MEMBERS: usize = 256;

impl<'a> Stream<'a> {
    fn new(source: Source, id: Option<f64>, range: Range) -> Self {
        Self {
            source,
            id,
            range,
            runs: VecDeque::new(),
            batch: 0,
            small_runs: None,
            is_complete: false,
            reads_all: false,
            skipped: None,
            ahead: None,
        }
    }

    /// Begins the first read. `reads_all`: all runs are wanted, except the skipped ones. `runs` is from
    /// [`Self::runs_for`] of the previous page, or 0.
    pub(super) fn start(&mut self, tx: &'a Tx, direction: Direction, reads_all: bool, runs: u64) {
        self.reads_all = reads_all;
        let fewest = if reads_all && self.skipped.is_none() { RUNS } else { FIRST_RUNS };
        self.ahead = Some(self.read(tx, direction, runs.max(fewest.into())));
    }

    /// About how many runs have so many rows. 0 unless the runs are known to be small.
    pub(super) fn runs_for(&self, rows: u64) -> u64 {
        self.small_runs.and_then(|mean| rows.checked_div(mean)).unwrap_or(0)
    }

    /// Makes the request at once, and not when the result is awaited.
    fn read(&mut self, tx: &'a Tx, direction: Direction, runs: u64) -> LocalBoxFuture<'a, Result<Vec<Value>>> {
        let batch = runs.to_u32().unwrap_or(SMALL_RUNS).min(SMALL_RUNS);
        self.batch = batch;
        let source = self.source;
        let range = self.range.clone();
        let mut read = async move { tx.get_range(source, &range, Some(batch), direction).await }.boxed_local();
        read.as_mut().now_or_never().map_or(read, |records| future::ready(records).boxed_local())
    }

    pub(super) fn is_over(&self) -> bool {
        self.is_complete && self.runs.is_empty()
    }

    /// The first order of the next run, which stays in the stream. `wanted`: about how many more rows will be taken.
    pub(super) async fn peek(
        &mut self,
        driver: &mut Driver<'a>,
        direction: Direction,
        wanted: u64,
    ) -> VerbResult<Option<u64>> {
        while self.runs.is_empty() && !self.is_complete {
            let tx = driver.tx;
            let runs = self.runs_for(wanted).max(RUNS.into());
            let records = self.ahead.take().unwrap_or_else(|| self.read(tx, direction, runs)).await?;
            self.is_complete = count(records.len()) < u64::from(self.batch);
            // Storage reads the conversations while the runs are decoded.
            let numbers: Vec<u64> = records.iter().filter_map(Run::conversation_of).collect_vec();
            let conversations = driver.look(|work| work.need(numbers.iter().copied(), []));
            let (conversations, problem) = join(conversations, async { self.decode(tx, &records, direction) }).await;
            conversations?;
            if let Some(problem) = problem {
                let error = self.unreadable(driver, direction, self.runs.len(), problem).await?;
                // In the index, a primary key does not say where to go on.
                let place = place_of(&error).filter(|_| driver.omits_unreadable && self.source != Source::Order);
                self.continue_after(place.ok_or(error)?.1, direction);
                self.is_complete = false;
            }
            let unreadable = &driver.changes.unreadable;
            if let Some(error) = self.runs.iter().find_map(|run| unreadable.get(&run.side.conversation)) {
                return Err(error.clone().into());
            }
        }
        Ok(self.runs.front().map(|run| run.first_order))
    }

    /// Decodes the records, and prepares the next read. It stops at an unreadable record, and returns its problem.
    fn decode(&mut self, tx: &'a Tx, records: &[Value], direction: Direction) -> Option<Unreadable> {
        for record in records {
            match Run::read(record) {
                Ok(run) => self.runs.push_back(run),
                Err(problem) => return Some(problem),
            }
        }
        if let Some(last) = self.runs.back() {
            let key = match self.source {
                Source::Order => order_key(last.service.unwrap_or_default(), last.first_order),
                Source::Store(_) => last.key(),
            };
            self.continue_after(key, direction);
        }
        let are_small = self.runs.iter().all(|run| run.columns.size * f64::from(SMALL_RUNS) <= PAGE_BYTES);
        let rows: u64 = self.runs.iter().map(|run| count(run.count)).sum();
        self.small_runs = if are_small && self.batch >= RUNS { rows.checked_div(count(records.len())) } else { None };
        if self.reads_all && self.small_runs.is_some() && !self.is_complete {
            self.ahead = Some(self.read(tx, direction, u64::MAX));
        }
        None
    }

    fn continue_after(&mut self, key: Key, direction: Direction) {
        let end = self.skipped.as_ref().filter(|skipped| skipped.contains(&key)).and_then(Range::ends);
        let key = end.map_or(key, |(_, end)| end.clone());
        match direction {
            Direction::Forward => self.range.lower = Bound::Excluding(key),
            Direction::Backward => self.range.upper = Bound::Excluding(key),
        }
    }

    /// The error for unreadable record `index` of the remaining range. Its key is read from the store.
    async fn unreadable(
        &self,
        driver: &mut Driver<'_>,
        direction: Direction,
        index: usize,
        problem: Unreadable,
    ) -> Result<Error> {
        let mut keys = driver.tx.get_keys(self.source, &self.range, None).await?;
        if direction == Direction::Backward {
            keys.reverse();
        }
        let key = keys.into_iter().nth(index).unwrap_or(Key::Number(-1.0));
        let error = problem.at(self.source.store(), &key);
        let Some(side) = message::side_of(&key) else { return Ok(error) };
        let conversation = driver.look(|work| work.conversation(side.conversation)).await;
        Ok(match conversation {
            Ok(Some(conversation)) => error.with("handle", &*conversation.handle(side.role)),
            _ => error,
        })
    }
}

fn order_key(service: u32, order: u64) -> Key {
    Key::list([service.into(), float(order).into()])
}

/// The streams that have the selected rows. `places` comes from [`places`]. `resumed` is the order at which the runs of
/// a service continue: the first that is wanted, or in reverse the last that is not.
pub(super) fn streams<'a>(
    work: &mut Work<'_>,
    selection: Selection<'_>,
    filter: &RowQuery,
    places: &[f64],
    resumed: Option<u64>,
) -> VerbResult<Vec<Stream<'a>>> {
    let queue = selection.queue.map(|name| work.look_up(|catalog| catalog.queue(name))).transpose()?;
    let service = selection.queue.and_then(|name| work.catalog.service(name).ok()).map(|service| service.number);
    let number = queue.map(|queue| queue.number);
    if let Some(number) = number {
        _ = work.need([], [number]);
    }
    let members = match &filter.group {
        Some(group) if number.is_some() => Some(of_group(work, group)?).filter(|members| members.len() <= MEMBERS),
        _ => None,
    };
    let endpoints = match (&filter.conversation, &filter.key) {
        (Some(handle), _) if number.is_some() => {
            work.find(handle)?.map(|(conversation, role)| (*conversation, role)).into_iter().collect_vec()
        }
        _ if selection.only.is_some() => changed_endpoints(work, selection)?,
        (_, Some(key)) => by_key::lanes(work, service, key)?.into_iter().map(|lane| (lane, ROLE)).collect_vec(),
        _ if members.is_some() => {
            let numbers = members.iter().flatten().map(|side| side.conversation).collect_vec();
            both_ends(by_key::read_all(work, &sort::distinct(numbers))?)
        }
        _ => {
            // Orders are unique over all queues, too.
            let mut streams = Vec::new();
            for queue in number.map_or_else(|| error_queue::queues(work), |number| Ok(vec![number]))? {
                streams.append(&mut queue_streams(work, queue, filter, resumed, selection.shows_held)?);
            }
            return Ok(streams);
        }
    };
    if let Some(number) = number {
        work.queue(number)?;
    }
    let mut streams = Vec::new();
    for (conversation, role) in endpoints {
        let Some(side) = conversation.side(role) else { continue };
        if number.is_none() || work.catalog.queue_of(side.service).map(|queue| queue.number) == number {
            streams.extend(side_streams(conversation.id_of(role), side, filter, places, selection.only));
        }
    }
    Ok(streams)
}

/// Both endpoints of the conversations in [`Selection::only`].
fn changed_endpoints(work: &mut Work<'_>, selection: Selection<'_>) -> VerbResult<Vec<(Conversation, Role)>> {
    let number = |changed: &Changed| if let Changed::Conversation(number, _) = changed { Some(*number) } else { None };
    let numbers: Vec<u64> = selection.only.unwrap_or_default().iter().filter_map(number).collect_vec();
    let mut found = by_key::read_all(work, &numbers)?;
    found.retain(|conversation| selection.queue.is_some() || conversation.has_failed());
    Ok(both_ends(found))
}

fn both_ends(conversations: Vec<Conversation>) -> Vec<(Conversation, Role)> {
    conversations.into_iter().flat_map(|one| [(one.clone(), Role::Initiator), (one, Role::Target)]).collect_vec()
}

/// For each stream of an endpoint, its id and the row number at which the next page continues.
pub(super) fn places(streams: &[Stream<'_>], filter: &RowQuery) -> Vec<f64> {
    let place = |run: &Run| float(if filter.reverse { run.last } else { run.first() });
    streams
        .iter()
        .filter_map(|stream| Some([stream.id?, stream.runs.front().map_or(NOTHING_LEFT, place)]))
        .flatten()
        .collect_vec()
}

/// The position from which one row is read.
pub(super) fn position_of((id, (class, number)): RowAddress, order: u64) -> Vec<f64> {
    vec![float(order) - 1.0, 1.0, float(order), 0.0, stream_name(id, class), float(number)]
}

fn stream_name(id: EndpointId, class: Class) -> f64 {
    float(id.number() * 4 + u64::from(class.number()))
}

/// In a position: a stream has no more rows.
const NOTHING_LEFT: f64 = -1.0;

/// A stream per service of the queue.
fn queue_streams<'a>(
    work: &mut Work<'_>,
    queue: u32,
    filter: &RowQuery,
    resumed: Option<u64>,
    shows_held: bool,
) -> VerbResult<Vec<Stream<'a>>> {
    let record = work.queue(queue)?;
    let held = if shows_held { record.total(|counters| counters.held) } else { 0 };
    let (ready, retained) = (record.total(|of| of.ready), record.total(|of| of.kept + of.copies + of.parked));
    // A run that begins up to so many orders before may have rows that are wanted.
    let reach = count(RUN_ROWS) - 1;
    let mut from = filter.after.and_then(|after| after.to_u64()).map_or(0, |after| after.saturating_sub(reach));
    let mut to = u64::MAX;
    match resumed {
        Some(order) if filter.reverse => to = order,
        Some(order) => from = from.max(order),
        None => {}
    }
    if filter.status.as_deref() == Some(&[1.0]) && held == 0 {
        if ready == 0 {
            return Ok(Vec::new());
        }
        if retained > 0 && (filter.reverse || (resumed.is_none() && filter.after.is_none())) {
            from = from.max(oldest_ready(work, queue)?.saturating_sub(reach));
        }
    }
    let end = |service| Key::list([Key::from(service), Key::from(to.to_f64().unwrap_or(f64::MAX))]);
    let stream = |service: u32| {
        Stream::new(
            Source::Order,
            None,
            Range { lower: Bound::Including(order_key(service, from)), upper: Bound::Excluding(end(service)) },
        )
    };
    Ok(work.catalog.services_on(queue).map(|service| stream(service.number)).collect_vec())
}

/// A lower bound for the order of a queue's ready rows, to skip the retained ones before them.
fn oldest_ready(work: &mut Work<'_>, queue: u32) -> VerbResult<u64> {
    // An endpoint that waits for a retry has ready rows, but no ready-index entry.
    let name = work.catalog.queue_by_number(queue).map(|queue| Rc::clone(&queue.name));
    if failures::conversations(work, (None, name.as_ref()), Kept::InPlace, 0)?.is_none() {
        return Ok(0);
    }
    let mut orders = Vec::new();
    for priority in 1..=10 {
        let range = ReadyEntry::of_priority(queue, priority);
        orders.extend(
            work.read_range(StoreName::Turns, range, Some(1), ReadyEntry::read)?.pop().map(|first| first.order),
        );
    }
    Ok(orders.into_iter().min().unwrap_or(0))
}

/// A stream per class of one side.
fn side_streams<'a>(
    id: EndpointId,
    side: &EndpointRecord,
    filter: &RowQuery,
    places: &[f64],
    only: Option<&[Changed]>,
) -> Vec<Stream<'a>> {
    let shows_kept = filter.has_status(0.0) && side.kept > 0;
    let is_wanted = |class: &Class| match class {
        Class::System => shows_kept || !side.system.is_empty(),
        Class::Received => shows_kept || filter.has_status(1.0),
        Class::Parked => filter.has_status(2.0) && side.parked > 0,
        Class::Sent => filter.has_status(3.0) && side.copies > 0,
    };
    let mut streams = Vec::new();
    for class in Class::ALL.into_iter().filter(is_wanted) {
        let name = stream_name(id, class);
        let place = places.chunks(2).find(|pair| pair.first() == Some(&name)).and_then(|pair| pair.last()).copied();
        let mut range = Range::prefix(vec![float(id.number()).into(), class.number().into()]);
        if class == Class::Received && !shows_kept {
            range.lower = Bound::Including(message::key(id, class, side.cursor));
        }
        match place.map(|place| (place, place.to_u64())) {
            Some((NOTHING_LEFT, _)) => continue,
            Some((_, Some(number))) if filter.reverse => {
                range.upper = Bound::Including(message::key(id, class, number))
            }
            Some((_, Some(number))) => range.lower = Bound::Including(message::key(id, class, number)),
            _ => {}
        }
        let skipped = only.unwrap_or_default().iter().find_map(|changed| match *changed {
            Changed::Conversation(number, same) if number == id.conversation && class == Class::Received => {
                // A run's key has its last number, so the runs after this range begin after the changed front rows.
                Some(message::keys_between(id, class, same.from, same.to.checked_sub(1)?))
            }
            _ => None,
        });
        streams.push(Stream { skipped, ..Stream::new(StoreName::Messages.into(), Some(name), range) });
    }
    streams
}
