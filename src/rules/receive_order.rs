//! Chooses the next endpoint to receive from: by priority, then oldest unread row, skipping groups that others hold.
//!
//! The order in a ready-index key is only a lower bound for the oldest unread row. It is corrected when it could change
//! the choice: by RECEIVE or, in a transaction, by the write that begins its attempt. A corrected entry is compared
//! with all entries that may now precede it, including those on unread pages.

use std::collections::VecDeque;
use std::rc::Rc;

use crate::base::{EndpointId, Error};
use crate::context::cache::{Expected, HEAD, Head};
use crate::model::ReadyEntry;
use crate::model::message::count;
use crate::model::ready_index::Place;
use crate::rules::message_reader::{first_order, readable, ready_count};
use crate::rules::reading_order::Reader;
use crate::store::{Bound, Key, Range, StoreName};
use crate::work::{VerbResult, Work, pass_over};

/// Ready-index entries per page.
const PAGE: u32 = 16;
/// The same for readers that work through a backlog.
const LONG_PAGE: u32 = 64;

/// How many groups held by others are cached. The next receive asks for their locks in advance, because finding each
/// one held would cost a storage transaction.
const HELD: usize = 8;

/// Endpoints whose rows are received together, and the first error of any that were skipped as unreadable.
#[derive(Debug, Default)]
pub(crate) struct Sides {
    pub(crate) sides: Vec<EndpointId>,
    pub(crate) problem: Option<Error>,
}

impl From<EndpointId> for Sides {
    fn from(side: EndpointId) -> Self {
        Self { sides: vec![side], problem: None }
    }
}

/// The members of a group that have rows to receive, highest priority first.
pub(crate) fn ready_members(work: &mut Work<'_>, queue: u32, group: &str) -> VerbResult<Sides> {
    let Page { entries, mut problem, .. } = read_entries(work, ReadyEntry::of_group(queue, group), None)?;
    let mut entries = VecDeque::from(entries);
    // Endpoints that this transaction has moved are still stored under their old group.
    let moved = if work.is_dry_run() { work.changes.moved() } else { Vec::new() };
    for id in moved {
        entries.retain(|entry| entry.side != id);
        let conversation = pass_over(work.stored(id.conversation), &mut problem)?.flatten();
        let entry = conversation.and_then(|conversation| ReadyEntry::of(&conversation, id, queue));
        if let Some(entry) = entry.filter(|entry| *entry.group == *group) {
            put(&mut entries, entry);
        }
    }
    work.need(entries.iter().map(|entry| entry.side.conversation), [])?;
    Ok(Sides { sides: entries.iter().map(|entry| entry.side).collect(), problem })
}

/// Inserts an entry in sort order.
fn put(entries: &mut VecDeque<ReadyEntry>, entry: ReadyEntry) {
    let position = entries.partition_point(|other| other.place() <= entry.place());
    entries.insert(position, entry);
}

/// Sets the order of an endpoint's entry to `order`, that of its oldest unread row.
pub(crate) fn correct(work: &mut Work<'_>, id: EndpointId, order: u64) -> VerbResult<()> {
    let mut conversation = work.require_conversation(id.conversation)?;
    let side = conversation.require_side_mut(id.role)?;
    side.entry = Some(order);
    let service = side.service;
    work.count(service, |_| {})?;
    work.save(conversation);
    Ok(())
}

/// Iterates over a queue's ready-index entries, page by page, skipping unreadable ones.
#[derive(Debug)]
pub(crate) struct ReceiveOrder {
    queue: u32,
    entries: VecDeque<ReadyEntry>,
    /// The key of the last entry read.
    last: Option<Key>,
    is_complete: bool,
    /// The place of the last entry read. No unread entry precedes it.
    end: Option<Place>,
    /// Skip groups that the transaction already holds.
    only_new: bool,
    reader: Reader,
    /// The first groups that others hold.
    held: Vec<Rc<str>>,
    /// The error of the first unreadable record that was skipped.
    pub(crate) problem: Option<Error>,
}

impl ReceiveOrder {
    pub(crate) fn of(queue: u32) -> Self {
        Self {
            queue,
            entries: VecDeque::new(),
            last: None,
            is_complete: false,
            end: None,
            only_new: false,
            reader: Reader::default(),
            held: Vec::new(),
            problem: None,
        }
    }

    pub(crate) fn for_reader(queue: u32, reader: Reader) -> Self {
        Self { reader, ..Self::of(queue) }
    }

    pub(crate) fn of_others(mut self) -> Self {
        self.only_new = true;
        self
    }

    /// The next entry whose group is available and whose endpoint has rows to receive.
    pub(crate) fn next(&mut self, work: &mut Work<'_>) -> VerbResult<Option<ReadyEntry>> {
        loop {
            self.read_on(work)?;
            let Some(entry) = self.entries.pop_front() else { return Ok(None) };
            if !work.is_free(&entry.group) {
                if self.held.len() < HELD && work.context.locks.are_asked_for_cheaply() {
                    self.held.push(entry.group);
                }
                continue;
            }
            if self.only_new && work.holds(&entry.group) {
                continue;
            }
            let conversation = pass_over(work.stored(entry.side.conversation), &mut self.problem)?.flatten();
            let Some(conversation) = conversation else { continue };
            // The transaction itself may have moved it.
            let Some(side) = conversation.side(entry.side.role) else { continue };
            let entry =
                ReadyEntry { group: conversation.group(entry.side.role), is_shared: side.group.is_some(), ..entry };
            if readable(work, &conversation, entry.side, self.reader).is_none() {
                continue;
            }
            self.read_on(work)?;
            // The key's order is a lower bound. The exact order matters only if the next entry has the same priority.
            let rival = self.entries.front().filter(|rival| rival.priority == entry.priority).map(|rival| rival.order);
            // A reader stays with an unordered lane while it may keep the lock. Moving on costs a lock and three writes.
            let stays = conversation.is_unordered() && work.may_inherit(&entry.group);
            if let Some(rival) = rival.filter(|_| !stays) {
                let order = first_order(work, &conversation, entry.side);
                let Some(order) = pass_over(order, &mut self.problem)? else { continue };
                if order > rival {
                    self.step_back(work, entry, order)?;
                    continue;
                }
            }
            return Ok(Some(entry));
        }
    }

    /// Moves an entry to its exact order. A dry run cannot write, so it records the correction for the start of the attempt.
    fn step_back(&mut self, work: &mut Work<'_>, entry: ReadyEntry, order: u64) -> VerbResult<()> {
        if !work.is_dry_run() {
            correct(work, entry.side, order)?;
        } else if !work.changes.taken.contains_key(&entry.side) {
            work.changes.late.push((entry.side, order));
        }
        put(&mut self.entries, ReadyEntry { order, ..entry });
        Ok(())
    }

    /// Predicts the entries for the next reader once `entry` is consumed. `left` is a lower bound for its remaining rows.
    pub(crate) fn after(mut self, entry: ReadyEntry, left: Option<u64>) -> Expected {
        if let Some(order) = left {
            // Orders are unique, so a rival with exactly this order comes first.
            let is_before = |rival: &&ReadyEntry| (entry.priority, rival.order) <= (rival.priority, order);
            self.entries.insert(self.entries.iter().take_while(is_before).count(), ReadyEntry { order, ..entry });
        }
        self.after_all().0
    }

    /// The prediction when the lock of `entry` must be acquired first.
    pub(crate) fn before(mut self, entry: ReadyEntry) -> Expected {
        self.entries.push_front(entry);
        self.after_all().0
    }

    /// The prediction from the entries that are left, and the first read error.
    pub(crate) fn after_all(self) -> (Expected, Option<Error>) {
        (Expected { held: self.held, entries: self.entries, groups: 1 }, self.problem)
    }

    /// Reads pages until the first entry is certain. A corrected entry may belong after entries not read yet.
    fn read_on(&mut self, work: &mut Work<'_>) -> VerbResult<()> {
        while !self.is_complete
            && self.entries.front().is_none_or(|front| self.end.is_none_or(|end| front.place() > end))
        {
            self.read_page(work, PAGE)?;
        }
        Ok(())
    }

    /// Makes sure that the cache has the first `entries` entries.
    pub(crate) fn read_ahead(mut self, work: &mut Work<'_>, entries: usize) -> VerbResult<()> {
        while !self.is_complete && self.entries.len() <= entries.min(HEAD / 2) {
            // If the cache is outdated, another context is changing the index and would outdate a long page too.
            let limit = if self.last.is_none() { PAGE } else { LONG_PAGE };
            self.read_page(work, limit)?;
        }
        Ok(())
    }

    /// Reads pages until it has more than `wanted` entries of free groups.
    pub(crate) fn read_free(&mut self, work: &mut Work<'_>, wanted: u64) -> VerbResult<()> {
        loop {
            let free = count(self.entries.iter().filter(|entry| work.is_free(&entry.group)).count());
            if self.is_complete || free > wanted {
                return Ok(());
            }
            // No more than is missing, so that the cache can hold it all.
            self.read_page(work, u32::try_from(wanted + 1 - free).unwrap_or(u32::MAX).max(PAGE))?;
        }
    }

    /// Requests what [`Self::next`] needs for the entries that have the next `rows` rows, so that they share read phases.
    pub(crate) fn prefetch(&self, work: &mut Work<'_>, mut rows: u64) {
        for ReadyEntry { side, group, .. } in &self.entries {
            if rows == 0 {
                break;
            }
            if !work.is_free(group) {
                continue;
            }
            // `next` meets any error again.
            if !work.changes.has_read(side.conversation) {
                work.reads.want_conversation(side.conversation);
                rows -= 1;
            } else if let Ok(Some(conversation)) = work.stored(side.conversation) {
                rows = rows.saturating_sub(ready_count(work, &conversation, *side));
                drop(first_order(work, &conversation, *side));
            }
        }
    }

    /// Reads the next page. The first entries are cached while the queue's `index_version` is unchanged.
    fn read_page(&mut self, work: &mut Work<'_>, limit: u32) -> VerbResult<()> {
        let version = work.queue(self.queue)?.index_version;
        let head = work.context.heads.get(self.queue, version);
        let is_usable = |head: &&Head| self.last.is_none() && (head.is_complete || !head.entries.is_empty());
        let entries = match head.as_ref().filter(is_usable) {
            Some(head) => {
                (self.is_complete, self.last) = (head.is_complete, head.entries.last().map(ReadyEntry::key));
                head.entries.to_vec()
            }
            None => {
                let mut range = ReadyEntry::of_queue(self.queue);
                if let Some(last) = &self.last {
                    range.lower = Bound::Excluding(last.clone());
                }
                let page = read_entries(work, range, Some(limit))?;
                self.is_complete = page.count < u64::from(limit);
                let mut entries = head.map(|head| head.entries).unwrap_or_default();
                let continues = entries.last().map(ReadyEntry::key) == self.last;
                if continues && page.problem.is_none() && entries.len() + page.entries.len() <= HEAD {
                    Rc::make_mut(&mut entries).extend_from_slice(&page.entries);
                    work.context.heads.put(self.queue, Head { version, entries, is_complete: self.is_complete });
                }
                self.last = page.last;
                self.problem = self.problem.take().or(page.problem);
                page.entries
            }
        };
        self.end = entries.last().map(ReadyEntry::place).or(self.end);
        if self.entries.is_empty() {
            self.entries = entries.into();
        } else {
            for entry in entries {
                put(&mut self.entries, entry);
            }
        }
        Ok(())
    }
}

#[derive(Debug)]
struct Page {
    entries: Vec<ReadyEntry>,
    /// The number of records, readable or not, and the key of the last.
    count: u64,
    last: Option<Key>,
    /// The error of the first unreadable record.
    problem: Option<Error>,
}

/// Reads a range of ready entries, skipping unreadable ones.
fn read_entries(work: &mut Work<'_>, range: Range, limit: Option<u32>) -> VerbResult<Page> {
    let records = work.get_range(StoreName::Turns, range.clone(), limit)?.to_vec();
    let mut page =
        Page { entries: Vec::with_capacity(records.len()), count: count(records.len()), last: None, problem: None };
    for (index, record) in records.iter().enumerate() {
        match ReadyEntry::read(record) {
            Ok(entry) => page.entries.push(entry),
            Err(problem) => {
                // An unreadable record does not reveal its key, so read the keys.
                let keys = work.get_keys(StoreName::Turns, range.clone(), limit)?;
                page.last = keys.last().and_then(Key::from_value);
                let key = keys.get(index).and_then(Key::from_value).unwrap_or(Key::Number(-1.0));
                pass_over::<()>(Err(problem.at(StoreName::Turns, &key).into()), &mut page.problem)?;
            }
        }
    }
    if page.problem.is_none() {
        page.last = page.entries.last().map(ReadyEntry::key);
    }
    Ok(page)
}
