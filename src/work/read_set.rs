//! The reads of a unit of work. Requests are collected and fetched together, in as few phases as possible.

use std::rc::{Rc, Weak};

use litemap::LiteMap;
use num_traits::ToPrimitive;

use super::bodies::{read_bodies, read_body};
use super::first_runs;
use super::pipeline::pipeline;
use crate::base::{CollectVec, EndpointId, Map, Result, Role, Value};
use crate::context::Context;
use crate::model::message::count;
use crate::model::record::{float, value};
use crate::model::{Conversation, Counters, EndpointRecord, Numbers, Queue, Run};
use crate::store::{Bound, Direction, Key, Range, Source, StoreName, Tx};
use crate::work::change_set::{Cached, ChangeSet};
use crate::work::interrupt::{Interrupt, VerbResult};

/// From this many conversations on, one ranged read is tried first.
const MANY: usize = 8;
/// The conversations per page of a scan.
const PAGE: u32 = 256;
/// The most runs per request, 4 MiB at most. The browser blocks the page while it deserializes a result.
const RUNS: u32 = 64;

/// The most runs that [`ReadSet::runs`] decodes between two reads.
const DECODED: u32 = 256;

/// The most keys that [`ReadSet::read_keys`] reads.
const KEYS: u32 = 512;

/// A read request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Request {
    Range(Source, Range, Option<u32>, Direction),
    /// Primary keys, as values.
    Keys(StoreName, Range, Option<u32>),
    /// The numbers of a service's endpoints. There is no index, so all conversations are scanned.
    Sides(u32),
    /// Each service's counters, recomputed from its endpoints.
    Recount,
    /// The large bodies of a range of rows.
    Bodies(Range),
    Get(StoreName, Key),
}

impl Request {
    /// Its range, if it asks for the first run in that.
    fn first_run(&self) -> Option<&Range> {
        match self {
            Self::Range(Source::Store(StoreName::Messages), range, Some(1), Direction::Forward) => Some(range),
            _ => None,
        }
    }

    /// Whether it asks only for a part of this range of `members` that has none of the range's `keys`.
    fn finds_none_of(&self, range: &Range, keys: &[Key]) -> bool {
        match self {
            Self::Get(StoreName::Members, key) => range.contains(key) && keys.binary_search(key).is_err(),
            Self::Range(Source::Store(StoreName::Members), part, ..) | Self::Keys(StoreName::Members, part, _) => {
                let is_inside = part.ends().is_some_and(|(first, last)| range.contains(first) && range.contains(last));
                is_inside && part.positions_in(keys).is_empty()
            }
            _ => false,
        }
    }
}

/// The runs of a range, as far as they are read.
#[derive(Debug)]
struct Decoded {
    range: Range,
    runs: Vec<Option<Rc<Run>>>,
    rest: Option<Range>,
}

/// Fetched results, and requests still to be fetched.
#[derive(Debug, Default)]
pub(crate) struct ReadSet {
    /// Maps, because a batch may ask for thousands.
    answers: Map<Request, Vec<Value>>,
    requests: Map<Request, ()>,
    /// Ranges of `members`, each with all its keys: see [`Self::read_keys`].
    known_keys: Vec<(Range, Vec<Key>)>,
    /// See [`Self::remember`].
    body_rows: Vec<Rc<Key>>,
    /// The ranges of [`Self::runs`] that have more than a page.
    decoded: Vec<Decoded>,

    /// Sorted.
    conversations: Vec<u64>,
    /// A ranged read has not found the queued conversations.
    has_tried_span: bool,
    queues: Vec<u32>,
    /// See [`Work::for_all_verbs`](super::Work::for_all_verbs).
    pub(super) is_collecting: bool,
}

impl ReadSet {
    /// The result of a request. If it is not fetched yet, queues it and returns [`Interrupt::NeedsRead`].
    pub(crate) fn answer(&mut self, request: Request) -> VerbResult<&[Value]> {
        if self.known_keys.iter().any(|(range, keys)| request.finds_none_of(range, keys)) {
            return Ok(&[]);
        }
        match self.answers.get(&request) {
            Some(answer) => Ok(answer),
            None => {
                self.requests.insert(request, ());
                Err(Interrupt::NeedsRead)
            }
        }
    }

    /// Like [`Self::answer`], for the value of one key.
    pub(crate) fn value(&mut self, store: StoreName, key: Key) -> VerbResult<Option<Value>> {
        Ok(self.answer(Request::Get(store, key))?.first().cloned())
    }

    /// Reads the first keys of a range of `members`. Afterwards a request for a part of it without keys needs no read.
    pub(crate) fn read_keys(&mut self, range: Range) -> VerbResult<()> {
        if self.known_keys.iter().any(|(known, _)| known.lower == range.lower) {
            return Ok(());
        }
        let stored = self.answer(Request::Keys(StoreName::Members, range.clone(), Some(KEYS)))?;
        let keys: Vec<Key> = stored.iter().filter_map(Key::from_value).collect_vec();
        let last = keys.last().filter(|_| count(stored.len()) == u64::from(KEYS)).cloned();
        self.known_keys.push((Range { upper: last.map_or(range.upper, Bound::Including), lower: range.lower }, keys));
        Ok(())
    }

    /// All runs of a range, with `None` for an unreadable one. Each run of the verb decodes one more page, so that a long
    /// range does not block the page.
    pub(crate) fn runs(&mut self, range: &Range) -> VerbResult<Vec<Option<Rc<Run>>>> {
        let mut known = match self.decoded.iter().position(|known| known.range == *range) {
            Some(index) => self.decoded.swap_remove(index),
            None => Decoded { range: range.clone(), runs: Vec::new(), rest: Some(range.clone()) },
        };
        let runs = self.decode_rest(&mut known).map(|()| known.runs.clone());
        if count(known.runs.len()) >= u64::from(DECODED) {
            self.decoded.push(known);
        }
        runs
    }

    fn decode_rest(&mut self, known: &mut Decoded) -> VerbResult<()> {
        while let Some(rest) = known.rest.clone() {
            let page = self
                .answer(Request::Range(StoreName::Messages.into(), rest.clone(), Some(DECODED), Direction::Forward))?
                .to_vec();
            let mut last = None;
            if count(page.len()) == u64::from(DECODED) {
                // From the store, since a damaged run may be wrong about its own key.
                last = self
                    .answer(Request::Keys(StoreName::Messages, rest.clone(), Some(DECODED)))?
                    .last()
                    .and_then(Key::from_value);
            }
            known.rest = last.map(|last| rest.behind(last));
            for record in &page {
                known.runs.push(Run::read(record).ok().map(Rc::new));
            }
        }
        Ok(())
    }

    /// The records of a range, if it has been read as a whole.
    pub(crate) fn whole_range(&self, store: StoreName, range: Range) -> Option<&[Value]> {
        self.answers.get(&Request::Range(store.into(), range, None, Direction::Forward)).map(Vec::as_slice)
    }

    /// Queues the read of a key.
    pub(crate) fn want(&mut self, store: StoreName, key: Key) {
        drop(self.answer(Request::Get(store, key)));
    }

    /// Queues the read of a range.
    pub(crate) fn want_range(&mut self, store: StoreName, range: Range, limit: Option<u32>) {
        drop(self.answer(Request::Range(Source::Store(store), range, limit, Direction::Forward)));
    }

    pub(crate) fn want_conversation(&mut self, number: u64) {
        if let Err(index) = self.conversations.binary_search(&number) {
            self.conversations.insert(index, number);
        }
    }

    /// Queues the read of a conversation's stored record, whatever a transaction has changed in its own copy.
    pub(crate) fn want_stored(&mut self, number: u64) {
        self.want(StoreName::Conversations, Key::from(float(number)));
    }

    /// The record that [`Self::want_stored`] asked for, if it was fetched and exists.
    pub(crate) fn stored(&self, number: u64) -> Option<&Value> {
        self.answers.get(&Request::Get(StoreName::Conversations, Key::from(float(number))))?.first()
    }

    pub(crate) fn want_numbers(&mut self) {
        self.want(StoreName::Meta, Numbers::key());
    }

    pub(crate) fn want_queue(&mut self, number: u32) {
        if !self.queues.contains(&number) {
            self.queues.push(number);
        }
    }

    /// Requests the conversation of an endpoint, and its queue if that is known.
    pub(crate) fn want_endpoint(&mut self, context: &Context, side: EndpointId) {
        self.want_conversation(side.conversation);
        if let Some(queue) = context.endpoint_queues.get(side) {
            self.want_queue(queue);
        }
    }

    /// The key of a row whose large body was read. It is valid as long as the results are.
    pub(super) fn remember(&mut self, row: Key) -> Weak<Key> {
        self.body_rows.push(Rc::new(row));
        self.body_rows.last().map(Rc::downgrade).unwrap_or_default()
    }

    /// Forgets the results, which a flush makes stale.
    pub(crate) fn clear(&mut self) {
        self.answers.clear();
        self.known_keys.clear();
        self.body_rows.clear();
        self.decoded.clear();
    }

    /// Whether no request is queued.
    pub(crate) fn is_complete(&self) -> bool {
        self.requests.is_empty() && self.conversations.is_empty() && self.queues.is_empty()
    }

    /// Fetches all queued requests concurrently.
    pub(crate) async fn fetch(&mut self, tx: &Tx, changes: &mut ChangeSet) -> Result<()> {
        while !self.is_complete() {
            self.fetch_once(tx, changes).await?;
        }
        Ok(())
    }

    /// One read phase. It leaves conversations queued that a ranged read has not found.
    async fn fetch_once(&mut self, tx: &Tx, changes: &mut ChangeSet) -> Result<()> {
        let mut conversations = std::mem::take(&mut self.conversations);
        let span = if std::mem::take(&mut self.has_tried_span) { None } else { dense_span(&conversations) };
        if span.is_some() {
            self.conversations = std::mem::take(&mut conversations);
        }
        let queues = std::mem::take(&mut self.queues);
        let mut all: Vec<Request> = std::mem::take(&mut self.requests).into_keys().collect_vec();
        let others = all.len();
        all.extend(span.map(|span| Request::Range(StoreName::Conversations.into(), span, None, Direction::Forward)));
        let spans = all.len() - others;
        for number in &conversations {
            all.push(Request::Get(StoreName::Conversations, float(*number).into()));
        }
        for number in &queues {
            all.push(Request::Get(StoreName::Queues, Key::from(*number)));
        }

        let groups = all.chunk_by(are_neighbours).flat_map(|neighbours| neighbours.chunks(first_runs::MOST));
        let mut answers = pipeline(groups.map(|group| ask_together(tx, group))).await?.into_iter().flatten();
        let mut next = || answers.next().unwrap_or_default();
        for request in all.into_iter().take(others) {
            self.answers.insert(request, next());
        }
        if spans > 0 {
            // From the end, where removing a number moves no others.
            for record in next().into_iter().rev() {
                // A record without a readable number is read again by key, so that the error can name it.
                let number = record.item(1).number().and_then(|number| number.to_u64());
                if let Some(index) = number.and_then(|number| self.conversations.binary_search(&number).ok()) {
                    changes.read_conversation(self.conversations.remove(index), Some(&record));
                }
            }
            self.has_tried_span = !self.conversations.is_empty();
        }
        for number in &conversations {
            changes.read_conversation(*number, next().first());
        }
        for number in queues {
            let queue = next().first().map(|record| Queue::from_record(number, record)).transpose()?;
            changes.queues.insert(number, Cached::read(queue));
        }
        Ok(())
    }
}

/// Whether both ask for the first run of an endpoint, in consecutive conversations.
fn are_neighbours(one: &Request, next: &Request) -> bool {
    one.first_run().zip(next.first_run()).is_some_and(|(one, next)| first_runs::are_neighbours(one, next))
}

/// The result of each request. Those that a shared read does not answer are made one by one.
async fn ask_together(tx: &Tx, requests: &[Request]) -> Result<Vec<Vec<Value>>> {
    let ranges: Vec<&Range> = requests.iter().filter_map(Request::first_run).collect_vec();
    let mut answers: Vec<_> = first_runs::read(tx, &ranges).await?.into_iter().map(|run| vec![run]).collect_vec();
    answers.extend(pipeline(requests.iter().skip(answers.len()).map(|request| ask(tx, request))).await?);
    Ok(answers)
}

async fn ask(tx: &Tx, request: &Request) -> Result<Vec<Value>> {
    match request {
        Request::Get(StoreName::Bodies, row) => Ok(read_body(tx, row).await?.into_iter().collect_vec()),
        Request::Bodies(rows) => read_bodies(tx, rows).await,
        Request::Get(store, key) => Ok(tx.get(*store, key).await?.into_iter().collect_vec()),
        Request::Range(Source::Store(StoreName::Messages), range, Some(limit), Direction::Forward) => {
            read_in_pages(tx, range.clone(), *limit).await
        }
        Request::Range(source, range, limit, direction) => tx.get_range(*source, range, *limit, *direction).await,
        Request::Keys(store, range, limit) => {
            Ok(tx.get_keys(*store, range, *limit).await?.iter().map(Key::to_value).collect_vec())
        }
        Request::Sides(service) => {
            let mut sides = Vec::new();
            walk(tx, false, &mut |conversation, role, side| {
                sides.extend((side.service == *service).then(|| value(conversation.id_of(role).number())));
            })
            .await?;
            Ok(sides)
        }
        Request::Recount => {
            let mut services: LiteMap<u32, Counters> = LiteMap::new();
            walk(tx, true, &mut |conversation, role, side| {
                services.entry(side.service).or_default().add_side(conversation, role, side);
            })
            .await?;
            Ok(services.iter().map(|(service, counters)| counters.record(*service)).collect_vec())
        }
    }
}

/// Up to `limit` runs.
async fn read_in_pages(tx: &Tx, mut range: Range, mut limit: u32) -> Result<Vec<Value>> {
    let mut runs = Vec::new();
    loop {
        let page = tx.get_range(StoreName::Messages, &range, Some(limit.min(RUNS)), Direction::Forward).await?;
        let is_last = limit <= RUNS || count(page.len()) < u64::from(RUNS);
        runs.extend(page);
        if is_last {
            return Ok(runs);
        }
        // From the store, since a damaged run may be wrong about its own key.
        let Some(last) = tx.get_keys(StoreName::Messages, &range, Some(RUNS)).await?.pop() else { return Ok(runs) };
        range.lower = Bound::Excluding(last);
        limit -= RUNS;
    }
}

/// Visits all endpoints, with one page of conversations in memory at a time. `passes`: skip unreadable conversations.
async fn walk(tx: &Tx, passes: bool, see: &mut dyn FnMut(&Conversation, Role, &EndpointRecord)) -> Result<()> {
    let mut range = Range::all();
    loop {
        let keys = tx.get_keys(StoreName::Conversations, &range, Some(PAGE)).await?;
        let records = tx.get_range(StoreName::Conversations, &range, Some(PAGE), Direction::Forward).await?;
        for (key, record) in keys.iter().zip(&records) {
            let number = if let Key::Number(number) = key { number.to_u64().unwrap_or(0) } else { 0 };
            let conversation = match Conversation::from_record(number, record) {
                Err(error) if passes && error.is_corrupt() => continue,
                conversation => conversation?,
            };
            for role in [Role::Initiator, Role::Target] {
                if let Some(side) = conversation.side(role) {
                    see(&conversation, role, side);
                }
            }
        }
        match keys.last() {
            Some(last) => range.lower = Bound::Excluding(last.clone()),
            None => return Ok(()),
        }
    }
}

/// The range of these conversations, if one ranged read is cheaper than a read each, as when they were begun in a row.
fn dense_span(numbers: &[u64]) -> Option<Range> {
    let (first, last) = (numbers.iter().min()?, numbers.iter().max()?);
    let is_dense = numbers.len() >= MANY && last - first < count(numbers.len()) * 4;
    is_dense.then(|| Range::between(float(*first).into(), float(*last).into()))
}
