//! Chooses the next endpoint to receive from: by priority, then oldest unread row, skipping groups that others hold.
//!
//! The order in a ready-index key is only a lower bound for the oldest unread row. It is corrected when it could change
//! the choice: by RECEIVE or, in a transaction, by the write that begins its attempt. A corrected entry is compared
//! with all entries that may now precede it, including those on unread pages.

use std::collections::VecDeque;
use std::rc::Rc;

use crate::base::{EndpointId, Error};
use crate::context::cache::Expected;
use crate::model::ReadyEntry;
use crate::model::message::count;
use crate::rules::message_reader::{first_order, readable};
use crate::store::{Bound, Key, Range, StoreName};
use crate::work::{Outcome, UnitOfWork, pass_over};

/// Ready-index entries per page.
const PAGE: u32 = 16;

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
pub(crate) fn ready_members(work: &mut UnitOfWork<'_>, queue: u32, group: &str) -> Outcome<Sides> {
    let Page { entries, mut problem, .. } = read_entries(work, ReadyEntry::of_group(queue, group), None)?;
    let mut entries = VecDeque::from(entries);
    // Endpoints that this transaction has moved are still stored under their old group.
    let moved = if work.is_dry_run() { work.changes.moved() } else { Vec::new() };
    for id in moved {
        entries.retain(|entry| entry.side != id);
        let conversation = pass_over(work.stored(id.conversation), &mut problem)?.flatten();
        let entry = conversation.and_then(|conversation| ReadyEntry::of(&conversation, id, queue));
        entry.filter(|entry| *entry.group == *group).into_iter().for_each(|entry| put(&mut entries, entry));
    }
    work.need(entries.iter().map(|entry| entry.side.conversation), [])?;
    Ok(Sides { sides: entries.iter().map(|entry| entry.side).collect(), problem })
}

/// An entry's sort key.
type Place = (u32, u64, EndpointId);

fn place(entry: &ReadyEntry) -> Place {
    (10u32.saturating_sub(entry.priority), entry.order, entry.side)
}

/// Inserts an entry in sort order.
fn put(entries: &mut VecDeque<ReadyEntry>, entry: ReadyEntry) {
    let position = entries.iter().position(|other| place(other) > place(&entry)).unwrap_or(entries.len());
    entries.insert(position, entry);
}

/// Sets the order of an endpoint's entry to `order`, that of its oldest unread row.
pub(crate) fn correct(work: &mut UnitOfWork<'_>, id: EndpointId, order: u64) -> Outcome<()> {
    let Some(mut conversation) = work.conversation(id.conversation)? else { return Ok(()) };
    let Some(side) = conversation.side_mut(id.role) else { return Ok(()) };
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
            held: Vec::new(),
            problem: None,
        }
    }

    pub(crate) fn of_others(mut self) -> Self {
        self.only_new = true;
        self
    }

    /// The next entry whose group is available and whose endpoint has rows to receive.
    pub(crate) fn next(&mut self, work: &mut UnitOfWork<'_>) -> Outcome<Option<ReadyEntry>> {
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
            if readable(work, &conversation, entry.side).is_none() {
                continue;
            }
            self.read_on(work)?;
            // The key's order is a lower bound. The exact order matters only if the next entry has the same priority.
            let rival = self.entries.front().filter(|rival| rival.priority == entry.priority).map(|rival| rival.order);
            if let Some(rival) = rival {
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
    fn step_back(&mut self, work: &mut UnitOfWork<'_>, entry: ReadyEntry, order: u64) -> Outcome<()> {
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
        Expected { held: self.held, entries: self.entries }
    }

    /// The prediction when the lock of `entry` must be acquired first.
    pub(crate) fn before(mut self, entry: ReadyEntry) -> Expected {
        self.entries.push_front(entry);
        Expected { held: self.held, entries: self.entries }
    }

    /// The prediction, and the first read error, when no entry was available.
    pub(crate) fn after_all(self) -> (Expected, Option<Error>) {
        (Expected { held: self.held, entries: self.entries }, self.problem)
    }

    /// Reads pages until the first entry is certain. A corrected entry may belong after entries not read yet.
    fn read_on(&mut self, work: &mut UnitOfWork<'_>) -> Outcome<()> {
        while !self.is_complete
            && self.entries.front().is_none_or(|front| self.end.is_none_or(|end| place(front) > end))
        {
            self.read_page(work)?;
        }
        Ok(())
    }

    /// Reads the next page. The first page is cached while the queue's `index_version` is unchanged.
    fn read_page(&mut self, work: &mut UnitOfWork<'_>) -> Outcome<()> {
        let version = work.queue(self.queue)?.index_version;
        let is_first = self.last.is_none();
        let known = is_first.then(|| work.context.heads.get(self.queue, version)).flatten();
        let page = match known {
            Some(entries) => Page {
                count: count(entries.len()),
                last: entries.last().map(ReadyEntry::key),
                entries: entries.to_vec(),
                problem: None,
            },
            None => {
                let mut range = ReadyEntry::of_queue(self.queue);
                if let Some(last) = &self.last {
                    range.lower = Bound::Excluding(last.clone());
                }
                let page = read_entries(work, range, Some(PAGE))?;
                if is_first && page.problem.is_none() {
                    work.context.heads.put(self.queue, version, Rc::new(page.entries.clone()));
                }
                page
            }
        };
        (self.is_complete, self.last) = (page.count < u64::from(PAGE), page.last);
        self.end = page.entries.last().map(place).or(self.end);
        self.problem = self.problem.take().or(page.problem);
        page.entries.into_iter().for_each(|entry| put(&mut self.entries, entry));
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
fn read_entries(work: &mut UnitOfWork<'_>, range: Range, limit: Option<u32>) -> Outcome<Page> {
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
