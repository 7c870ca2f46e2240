//! Chooses the next endpoint to receive from: by priority, then oldest unread row, skipping groups that others hold
//! and what the reader has [skipped](crate::context::skips).
//!
//! The order in a ready-index key is only a lower bound for the oldest unread row. It is corrected when it could change
//! the choice: by RECEIVE or, in a transaction, by the write that begins its attempt. A corrected entry is compared
//! with all entries that may now precede it, including those on unread pages. The conversations of a group
//! come in the order of their keys, without corrections.
//!
//! A transaction consumes nothing before its commit, so the entries of what it has received stay at the front. It keeps
//! its [`Walk`] while the queue is unchanged, and does not pass them again.

use std::rc::Rc;

use crate::base::{CollectVec, EndpointId, Error};
use crate::context::cache::{Expected, HEAD, Head};
use crate::model::ReadyEntry;
use crate::model::message::count;
use crate::rules::membership;
use crate::rules::message_reader::{ROWS, first_order, readable, ready_count};
use crate::rules::reading_order::Reader;
use crate::rules::ready_page::read_entries;
use crate::store::{Bound, Key};
use crate::work::{Interrupt, VerbResult, Walk, Work, for_all, pass_over};

/// Ready-index entries per page.
const PAGE: u32 = 16;
/// The same for readers that work through a backlog.
const LONG_PAGE: u32 = 64;

/// How many groups held by others are cached. The next receive asks for their locks in advance, because finding each
/// one held would cost a storage transaction.
const HELD: usize = 8;

/// Endpoints whose rows are received together.
pub(crate) enum Sides {
    One(Option<EndpointId>),
    Group(Box<ReceiveOrder>),
}

impl Sides {
    /// The members of a group that have rows to receive, highest priority first. The reader wants `top` rows.
    pub(crate) fn of_group(
        work: &mut Work<'_>,
        (queue, group): (u32, &Rc<str>),
        reader: Reader,
        top: Option<u64>,
    ) -> VerbResult<Self> {
        let ahead = top.unwrap_or(ROWS).min(ROWS).saturating_sub(1);
        let order = ReceiveOrder { group: Some(Rc::clone(group)), ahead, ..ReceiveOrder::for_reader(queue, reader) };
        Ok(Self::Group(Box::new(order.resume(work)?)))
    }

    /// Those that are received with an entry of the queue.
    pub(crate) fn of(work: &mut Work<'_>, entry: &ReadyEntry, reader: Reader, top: Option<u64>) -> VerbResult<Self> {
        if entry.is_shared {
            Self::of_group(work, (entry.queue, &entry.group), reader, top)
        } else {
            Ok(Self::One(Some(entry.side)))
        }
    }

    pub(crate) fn next(&mut self, work: &mut Work<'_>) -> VerbResult<Option<EndpointId>> {
        match self {
            Self::One(side) => Ok(side.take()),
            Self::Group(order) => Ok(order.next(work)?.map(|entry| entry.side)),
        }
    }

    /// Keeps the walk, and returns the first error of the endpoints that were skipped as unreadable.
    pub(crate) fn finish(self, work: &mut Work<'_>) -> Option<Error> {
        let Self::Group(order) = self else { return None };
        order.keep(work);
        order.problem
    }
}

/// Makes a transaction's next receive from a group begin anew, because an endpoint has moved into it.
pub(crate) fn forget_walk(work: &mut Work<'_>, group: &Rc<str>) {
    work.changes.walks.remove(&Key::Text(Rc::clone(group)));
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

/// Whether an earlier commit of this storage transaction has taken an endpoint's last row. Its entry stays until the flush.
fn is_emptied(work: &Work<'_>, id: EndpointId) -> bool {
    let cached = work.changes.conversations.get(&id.conversation).filter(|cached| cached.dirty && !work.is_dry_run());
    cached.and_then(|cached| cached.current.as_ref()?.side(id.role)).is_some_and(|side| side.unread == 0)
}

/// Iterates over a queue's ready-index entries, page by page, skipping unreadable ones.
#[derive(Debug, Default)]
pub(crate) struct ReceiveOrder {
    queue: u32,
    /// Only the entries of this group.
    group: Option<Rc<str>>,
    walk: Walk,
    /// The entries that were passed or returned, and that the next receive must look at again.
    open: Vec<ReadyEntry>,
    /// How many further endpoints will probably be needed, and are read together with a missing one.
    ahead: u64,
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
        Self { queue, ..Self::default() }
    }

    pub(crate) fn for_reader(queue: u32, reader: Reader) -> Self {
        Self { reader, ..Self::of(queue) }
    }

    pub(crate) fn of_others(mut self) -> Self {
        self.only_new = true;
        self
    }

    fn name(&self) -> Key {
        self.group.clone().map_or(Key::from(2 * self.queue + u32::from(self.only_new)), Key::Text)
    }

    /// Continues where the transaction's last receive has stopped, unless the queue has changed since.
    pub(crate) fn resume(mut self, work: &mut Work<'_>) -> VerbResult<Self> {
        let queue = work.queue(self.queue)?;
        let stamp = (queue.index_version, queue.next_order);
        if let Some(walk) = work.changes.walks.get(&self.name()).filter(|walk| walk.stamp == stamp) {
            self.walk = walk.clone();
        } else if let Some(group) = &self.group {
            // Endpoints that this transaction has moved here are still stored under their old group.
            for_all(membership::joined(work, group).into_iter(), &mut |id| {
                let conversation = pass_over(work.stored(id.conversation), &mut self.problem)?.flatten();
                if let Some(entry) = conversation.and_then(|moved| ReadyEntry::of(&moved, id, self.queue)) {
                    self.walk.put(entry);
                }
                Ok(())
            })?;
        }
        let used = if work.is_dry_run() { count(work.changes.taken.len() + work.changes.ended.len()) } else { 0 };
        self.ahead += used.saturating_sub(self.walk.used);
        (self.walk.stamp, self.walk.used) = (stamp, used);
        Ok(self)
    }

    /// Keeps the walk for [`Self::resume`]. Most transactions receive only once, so the first receive does not.
    pub(crate) fn keep(&self, work: &mut Work<'_>) {
        if (self.walk.used > 0 || self.only_new) && self.problem.is_none() {
            let mut walk = self.walk.clone();
            for entry in self.open.iter().rev() {
                walk.put(entry.clone());
            }
            work.changes.walks.insert(self.name(), walk);
        }
    }

    /// The next entry whose group is available and whose endpoint has rows to receive.
    pub(crate) fn next(&mut self, work: &mut Work<'_>) -> VerbResult<Option<ReadyEntry>> {
        let found = self.find(work);
        if matches!(found, Err(Interrupt::NeedsRead)) {
            self.prefetch(work, self.ahead);
        }
        found
    }

    fn find(&mut self, work: &mut Work<'_>) -> VerbResult<Option<ReadyEntry>> {
        loop {
            self.read_on(work)?;
            let Some(entry) = self.walk.entries.pop_front() else { return Ok(None) };
            if (self.only_new && work.holds(&entry.group)) || is_emptied(work, entry.side) {
                continue;
            }
            self.open.push(entry.clone());
            if self.is_skipped(work, &entry) {
                continue;
            }
            if !work.is_free(&entry.group) {
                if self.held.len() < HELD && work.context.locks.are_cheap() {
                    self.held.push(entry.group);
                }
                continue;
            }
            let conversation = pass_over(work.stored(entry.side.conversation), &mut self.problem)?.flatten();
            let Some(conversation) = conversation else { continue };
            // The transaction itself may have moved it.
            let Some(side) = conversation.side(entry.side.role) else { continue };
            let entry =
                ReadyEntry { group: conversation.group(entry.side.role), is_shared: side.group.is_some(), ..entry };
            let has_left = self.group.as_ref().is_some_and(|group| *group != entry.group);
            if has_left || readable(work, &conversation, entry.side, self.reader).is_none() {
                // Blocked and held rows may become ready without a change of the walk's stamp.
                let taken = work.changes.taken.get(&entry.side).map_or(0, |taken| taken.rows);
                if has_left || taken >= side.unread + side.held_count() || work.changes.ended.contains(&entry.side) {
                    self.open.pop();
                }
                continue;
            }
            if self.group.is_some() {
                return Ok(Some(entry));
            }
            self.read_on(work)?;
            // The key's order is a lower bound. The exact order matters only if the next entry has the same priority.
            let rival =
                self.walk.entries.front().filter(|rival| rival.priority == entry.priority).map(|rival| rival.order);
            // A reader stays with an unordered lane while it may keep the lock. Moving on costs a lock and three writes.
            let stays = conversation.is_unordered() && work.may_inherit(&entry.group);
            // A saga's run keeps the place of its start, so that it ends before later ones begin.
            if let Some(rival) = rival
                && !stays
                && !work.catalog.is_saga(side.service)
            {
                let order = first_order(work, &conversation, entry.side);
                let Some(order) = pass_over(order, &mut self.problem)? else { continue };
                if order > rival {
                    self.open.pop();
                    self.step_back(work, entry, order)?;
                    continue;
                }
            }
            return Ok(Some(entry));
        }
    }

    fn is_skipped(&self, work: &Work<'_>, entry: &ReadyEntry) -> bool {
        work.context.skips.stops(entry.side, self.reader.skipper)
    }

    fn is_available(&self, work: &Work<'_>, entry: &ReadyEntry) -> bool {
        !is_emptied(work, entry.side) && work.is_free(&entry.group) && !self.is_skipped(work, entry)
    }

    /// Moves an entry to its exact order. A dry run cannot write, so it records the correction for the start of the attempt.
    fn step_back(&mut self, work: &mut Work<'_>, entry: ReadyEntry, order: u64) -> VerbResult<()> {
        if !work.is_dry_run() {
            correct(work, entry.side, order)?;
        } else if !work.changes.taken.contains_key(&entry.side) {
            work.changes.late.push((entry.side, order));
        }
        self.walk.put(ReadyEntry { order, ..entry });
        Ok(())
    }

    /// Predicts the entries for the next reader once `entry` is consumed. `left` is a lower bound for its remaining rows.
    pub(crate) fn after(mut self, entry: ReadyEntry, left: Option<u64>) -> Expected {
        if let Some(order) = left {
            // Orders are unique, so a rival with exactly this order comes first.
            let is_before = |rival: &&ReadyEntry| (entry.priority, rival.order) <= (rival.priority, order);
            self.walk
                .entries
                .insert(self.walk.entries.iter().take_while(is_before).count(), ReadyEntry { order, ..entry });
        }
        self.after_all().0
    }

    /// The prediction when the lock of `entry` must be acquired first.
    pub(crate) fn before(mut self, entry: ReadyEntry) -> Expected {
        self.walk.entries.push_front(entry);
        self.after_all().0
    }

    /// The prediction from the entries that are left, and the first read error.
    pub(crate) fn after_all(self) -> (Expected, Option<Error>) {
        (Expected { held: self.held, entries: self.walk.entries, groups: 1 }, self.problem)
    }

    /// Reads pages until the first entry is certain. A corrected entry may belong after entries not read yet.
    fn read_on(&mut self, work: &mut Work<'_>) -> VerbResult<()> {
        while !self.walk.is_complete
            && self.walk.entries.front().is_none_or(|front| self.walk.end.is_none_or(|end| front.place() > end))
        {
            let skipped = work.context.skips.count(self.reader.skipper);
            self.read_page(work, u32::try_from(self.ahead + 1).unwrap_or(PAGE).max(PAGE).saturating_add(skipped))?;
        }
        Ok(())
    }

    /// Makes sure that the cache has the first `entries` entries.
    pub(crate) fn read_ahead(mut self, work: &mut Work<'_>, entries: usize) -> VerbResult<()> {
        while !self.walk.is_complete && self.walk.entries.len() <= entries.min(HEAD / 2) {
            // If the cache is outdated, another context is changing the index and would outdate a long page too.
            let limit = if self.walk.last.is_none() { PAGE } else { LONG_PAGE };
            self.read_page(work, limit)?;
        }
        Ok(())
    }

    /// Reads pages until it has more than `wanted` entries of free groups.
    pub(crate) fn read_free(&mut self, work: &mut Work<'_>, wanted: u64) -> VerbResult<()> {
        loop {
            let free = count(self.walk.entries.iter().filter(|entry| self.is_available(work, entry)).count());
            if self.walk.is_complete || free > wanted {
                return Ok(());
            }
            // No more than is missing, so that the cache can hold it all.
            self.read_page(work, u32::try_from(wanted + 1 - free).unwrap_or(u32::MAX).max(PAGE))?;
        }
    }

    /// Reads the entries, the records and the first runs of so many endpoints, in one phase each.
    pub(crate) fn read_lanes(mut self, work: &mut Work<'_>, lanes: usize) -> VerbResult<Self> {
        self.read_free(work, count(lanes))?;
        let free = self.walk.entries.iter().filter(|entry| self.is_available(work, entry));
        let sides: Vec<_> = free.take(lanes).map(|entry| entry.side).collect_vec();
        work.need(sides.iter().map(|side| side.conversation), [])?;
        for_all(sides.into_iter(), &mut |side| match work.conversation(side.conversation)? {
            Some(lane) => first_order(work, &lane, side).map(drop),
            None => Ok(()),
        })?;
        Ok(self)
    }

    /// Requests what [`Self::next`] needs for the entries that have the next `rows` rows, so that they share read phases.
    pub(crate) fn prefetch(&self, work: &mut Work<'_>, mut rows: u64) {
        for entry @ ReadyEntry { side, .. } in &self.walk.entries {
            if rows == 0 {
                break;
            }
            if !self.is_available(work, entry) {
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
        let head = work.context.heads.get(self.queue, version).filter(|_| self.group.is_none());
        let is_usable = |head: &&Head| self.walk.last.is_none() && (head.is_complete || !head.entries.is_empty());
        let mut entries = match head.as_ref().filter(is_usable) {
            Some(head) => {
                (self.walk.is_complete, self.walk.last) = (head.is_complete, head.entries.last().map(ReadyEntry::key));
                head.entries.to_vec()
            }
            None => {
                let mut range = match &self.group {
                    Some(group) => ReadyEntry::of_group(self.queue, group),
                    None => ReadyEntry::of_queue(self.queue),
                };
                if let Some(last) = &self.walk.last {
                    range.lower = Bound::Excluding(last.clone());
                }
                let page = read_entries(work, range, Some(limit))?;
                self.walk.is_complete = page.count < u64::from(limit);
                let mut entries = head.map(|head| head.entries).unwrap_or_default();
                let continues = self.group.is_none() && entries.last().map(ReadyEntry::key) == self.walk.last;
                if continues && page.problem.is_none() && entries.len() + page.entries.len() <= HEAD {
                    Rc::make_mut(&mut entries).extend_from_slice(&page.entries);
                    work.context.heads.put(self.queue, Head { version, entries, is_complete: self.walk.is_complete });
                }
                let key =
                    |last: &ReadyEntry| last.twin_key().filter(|_| self.group.is_some()).unwrap_or_else(|| last.key());
                self.walk.last = page.last.or_else(|| page.entries.last().map(key));
                self.problem = self.problem.take().or(page.problem);
                page.entries
            }
        };
        self.walk.end = entries.last().map(ReadyEntry::place).or(self.walk.end);
        if let Some(group) = &self.group {
            entries.retain(|entry| !membership::has_changed(work, group, entry.side));
        }
        if self.walk.entries.is_empty() {
            self.walk.entries = entries.into();
        } else {
            for entry in entries {
                self.walk.put(entry);
            }
        }
        Ok(())
    }
}
