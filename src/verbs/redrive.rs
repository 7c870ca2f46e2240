//! Redrive: returns failed messages to where they failed, or deletes them. It searches every queue that holds any,
//! and then the messages on hold, which are retried in their place.
//!
//! In an error queue, it skips a message that a reader or another tab's call has locked, and does not count it.

pub(super) mod returning;

use std::fmt;
use std::rc::Rc;

use num_traits::ToPrimitive;
use serde::Deserialize;

use self::returning::{Returning, keep_hold_ahead};
use crate::base::ids::text;
use crate::base::{CollectVec, Decoded, Instant, Result, Role, sort};
use crate::model::dependency::Node;
use crate::model::lane::{ROLE, named, names_of};
use crate::model::time_units::check_instant;
use crate::model::{Class, Conversation, FailedAt, Lane, LaneKey, Row, State, message};
use crate::rules::dedupe::holders;
use crate::rules::dependencies::{self, nodes};
use crate::rules::error_queue::Unread;
use crate::rules::failures::{self, Kept};
use crate::rules::run_reader::read_id;
use crate::rules::send::send;
use crate::rules::{by_key, error_queue, finish, holds, lane, outcomes, replaced, retention};
use crate::store::{Key, StoreName};
use crate::verbs::end_lane::end_lane;
use crate::work::dedupe::Fate;
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work, for_all, pass_over};

/// The most messages examined in one storage transaction.
const PAGE: u32 = 256;

/// Where a page begins.
#[derive(Clone, Debug)]
pub(crate) enum From {
    /// A service of an error queue, and the key of the last lane examined in it.
    Lanes(u32, Option<Key>),
    /// The stamp of a hold.
    Holds(u64),
}

/// Selects failed messages.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct FailedFilter {
    /// The message with this id.
    pub message_id: Option<Rc<str>>,
    /// Those that failed in this queue.
    pub failed_queue: Option<Rc<str>>,
    /// Those that failed before this instant.
    pub failed_before: Option<f64>,
    /// The most messages to select.
    pub limit: Option<f64>,
}

impl FailedFilter {
    pub(crate) fn limit(&self) -> u64 {
        self.limit.and_then(|limit| limit.to_u64()).unwrap_or(u64::MAX)
    }

    /// The id and the queue, by which lookups find failed messages.
    pub(crate) fn wanted(&self) -> (Option<&Rc<str>>, Option<&Rc<str>>) {
        (self.message_id.as_ref(), self.failed_queue.as_ref())
    }

    pub(crate) fn has(&self, failed: &FailedAt) -> bool {
        self.failed_queue.as_ref().is_none_or(|queue| *queue == failed.queue)
            && self.failed_before.is_none_or(|before| failed.at < before)
    }
}

/// Says whether a message is within a broker's size limits. The package supplies it, because the limits depend on what
/// a body holds.
#[derive(Clone, Default)]
pub(crate) struct SizeLimit(pub(crate) Option<Rc<Allows>>);

type Allows = dyn Fn(&Row) -> bool;

impl SizeLimit {
    fn allows(&self, row: &Row) -> bool {
        self.0.as_ref().is_none_or(|allows| allows(row))
    }
}

impl fmt::Debug for SizeLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SizeLimit")
    }
}

/// Redrives or deletes one page of failed messages.
pub(crate) struct Redrive {
    pub(crate) filter: FailedFilter,
    /// Only those that were enqueued with this key.
    pub(crate) key: Option<Rc<str>>,
    /// Only those with these ids, which are in ascending order.
    pub(crate) ids: Option<Rc<Vec<Rc<str>>>>,
    pub(crate) discard: bool,
    /// `None` for the first page.
    pub(crate) from: Option<From>,
    pub(crate) limit: u64,
    pub(crate) size_limit: SizeLimit,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Redriven {
    pub(crate) count: u64,
    /// Where the next page begins; `None`: there is none.
    pub(crate) next: Option<From>,
}

impl Verb for Redrive {
    type Output = Redriven;

    fn check(&self, now: Instant) -> Result<()> {
        check_instant("failedBefore", self.filter.failed_before, now)
    }

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<Redriven> {
        work.after_others()?;
        if let Some(From::Holds(stamp)) = self.from {
            return self.holds(work, stamp, 0);
        }
        // Requested early, so that it shares a read phase. `holds` meets any error again.
        drop(holds::page(work, self.key.as_ref(), self.filter.wanted(), 0));
        let queues = error_queue::queues(work)?;
        let wanted = if self.from.is_none() && self.key.is_none() { self.filter.wanted() } else { (None, None) };
        let (numbers, next) = match (&self.key, failures::conversations(work, wanted, Kept::InErrorQueue, PAGE)?) {
            (Some(key), _) => (by_key::lanes(work, None, key)?.iter().map(|lane| lane.number).collect_vec(), None),
            (_, Some(numbers)) => (numbers, None),
            _ => self.page(work, queues)?,
        };
        let mut count = 0;
        for candidate in candidates(work, &numbers, &self.filter, self.discard)? {
            if count == self.limit {
                return Ok(Redriven { count, next: None });
            }
            if self.has_id(&text(candidate.row.id)) {
                count += u64::from(pass_over(self.one(work, candidate), &mut None)?.unwrap_or(false));
            }
        }
        if next.is_some() { Ok(Redriven { count, next }) } else { self.holds(work, 0, count) }
    }
}

impl Redrive {
    fn has_id(&self, id: &Rc<str>) -> bool {
        self.filter.message_id.as_ref().is_none_or(|wanted| wanted == id)
            && self.ids.as_ref().is_none_or(|ids| ids.binary_search(id).is_ok())
    }

    /// Retries or deletes a page of the messages on hold. `count`: those of the error queue in this commit.
    fn holds(&self, work: &mut Work<'_>, from: u64, mut count: u64) -> VerbResult<Redriven> {
        let (holds, next) = holds::page(work, self.key.as_ref(), self.filter.wanted(), from)?;
        let mut meant = Vec::new();
        for_all(holds.iter().filter(|hold| self.filter.has(&hold.failed)), &mut |hold| {
            let id = pass_over(read_id(work, hold.id, hold.row), &mut None)?;
            meant.extend(id.filter(|id| self.has_id(id)).map(|_| hold));
            Ok(())
        })?;
        meant.truncate(usize::try_from(self.limit.saturating_sub(count)).unwrap_or(usize::MAX));
        for_all(meant.into_iter(), &mut |hold| {
            count += if self.discard { hold.discard(work)? } else { hold.retry(work)? };
            Ok(())
        })?;
        Ok(Redriven { count, next: next.filter(|_| count < self.limit).map(From::Holds) })
    }

    /// The numbers of the next lanes in these queues, and where the page after them begins.
    fn page(&self, work: &mut Work<'_>, queues: Vec<u32>) -> VerbResult<(Vec<u64>, Option<From>)> {
        let mut services = Vec::new();
        for queue in queues {
            services.extend(work.catalog.services_on(queue).map(|service| service.number));
        }
        sort::ascending(&mut services);
        let from = if let Some(From::Lanes(service, after)) = &self.from { Some((service, after)) } else { None };
        let mut services = services.into_iter().filter(|service| from.is_none_or(|(first, _)| service >= first));
        let (Some(service), next) = (services.next(), services.next()) else { return Ok((Vec::new(), None)) };
        let range = match from {
            Some((first, Some(after))) if *first == service => names_of(service).behind(after.clone()),
            _ => names_of(service),
        };
        let numbers = work.read_range(StoreName::Members, range.clone(), Some(PAGE), named)?;
        let last = work.get_keys(StoreName::Members, range, Some(PAGE))?.last().and_then(Key::from_value);
        let is_full = message::count(numbers.len()) == u64::from(PAGE);
        Ok((
            numbers,
            if is_full { Some(From::Lanes(service, last)) } else { next.map(|service| From::Lanes(service, None)) },
        ))
    }

    fn one(&self, work: &mut Work<'_>, candidate: Candidate) -> VerbResult<bool> {
        let Some(conversation) = work.conversation(candidate.number)? else { return Ok(false) };
        // A reader may hold it.
        if !work.try_lock(&conversation.group(ROLE))? {
            return Ok(false);
        }
        if !self.discard {
            return candidate.give_back(work, &self.size_limit);
        }
        finish::discarded(work, &conversation)?;
        end_lane(work, conversation, 0, true).map(|_| true)
    }
}

/// The readable messages of these lanes that match the filter, in the order in which they failed. Their records and
/// destinations are read together.
pub(super) fn candidates(
    work: &mut Work<'_>,
    numbers: &[u64],
    filter: &FailedFilter,
    discard: bool,
) -> VerbResult<Vec<Candidate>> {
    work.need(numbers.iter().copied(), [])?;
    let mut candidates = Vec::new();
    for_all(numbers.iter(), &mut |number| {
        pass_over(Candidate::read(work, *number, filter, discard), &mut None)
            .map(|found| candidates.extend(found.flatten()))
    })?;
    read_targets_ahead(work, &candidates)?;
    // Lane numbers do not give that order: each context has its own block of them.
    sort::by_key(&mut candidates, |candidate| candidate.order);
    Ok(candidates)
}

/// A failed message that matches the filter.
pub(super) struct Candidate {
    /// The number of its lane in the error queue.
    number: u64,
    order: u64,
    failed: Rc<FailedAt>,
    pub(super) row: Row,
    node: Option<Node>,
}

impl Candidate {
    fn read(work: &mut Work<'_>, number: u64, filter: &FailedFilter, discard: bool) -> VerbResult<Option<Self>> {
        let Some(conversation) = work.conversation(number)? else { return Ok(None) };
        let unread = conversation.side(ROLE).filter(|side| side.cursor < side.visible_end());
        let is_candidate = |failed: &FailedAt| discard || !failed.is_quarantined() || failed.was_too_large();
        let failed = conversation.failed().filter(|failed| filter.has(failed) && is_candidate(failed));
        let (Some(failed), Some(side)) = (failed.cloned(), unread) else { return Ok(None) };
        let unread = Unread::read(work, conversation.id_of(ROLE), (Class::Received, side.cursor))?;
        let is_meant = filter.message_id.as_ref().is_none_or(|wanted| **wanted == *text(unread.row.id));
        let node = nodes::of_row(work, &conversation, unread.row.id)?;
        Ok(is_meant.then_some(Self { number, order: side.first_order, failed, row: unread.row, node }))
    }

    /// Returns the message to where it failed. False: it was replaced, it is still too large, or that endpoint or queue
    /// is gone.
    pub(super) fn give_back(self, work: &mut Work<'_>, size_limit: &SizeLimit) -> VerbResult<bool> {
        let Self { number, failed, row, node, .. } = self;
        if failed.was_too_large() && !size_limit.allows(&row) {
            return Ok(false);
        }
        let Some(conversation) = work.conversation(number)? else { return Ok(false) };
        if replaced::end(work, &conversation, conversation.require_side(ROLE)?.first_message())? {
            return Ok(false);
        }
        let Some((target, role)) = source(work, &failed)? else {
            work.changes.notification.failed.push(failed.notification(text(row.id)));
            return Ok(false);
        };
        let target = keep_hold_ahead(work, target, role, &failed)?;
        if let Some(message) = &conversation.message(row.id) {
            outcomes::set(work, message, None);
            holders::note(work, message, Fate::Returned)?;
        }
        end_lane(work, conversation, 0, true)?;
        match (failed.was_delayed, Lane::of(&target)) {
            // A message that never arrived is sent again.
            (true, None) => send(work, target, role, vec![Row { time: work.now, ..row }])?,
            (true, Some(lane)) => {
                work.save(target);
                let (rows, nodes) = (vec![Row { time: work.now, ..row }], node.into_iter().collect_vec());
                dependencies::arrival::arrive(work, (&lane, &failed.queue), rows, nodes)?;
            }
            (false, _) => {
                let id = row.id;
                let returning =
                    Returning { row, node, sequence: failed.sequence, may_be_applied: failed.may_be_applied };
                returning.put_first(work, target, role)?;
                // It is retained again when it is received, and a saga must not undo its step twice.
                if failed.lane.is_none()
                    && let Some((source, role)) = work.find(&failed.handle)?
                {
                    retention::forget_message(work, source.id_of(role), id, failed.sequence)?;
                }
            }
        }
        Ok(true)
    }
}

/// Reads all the messages' destinations in one phase.
fn read_targets_ahead(work: &mut Work<'_>, candidates: &[Candidate]) -> VerbResult<()> {
    let handles = candidates.iter().filter(|candidate| candidate.failed.lane.is_none());
    let sides = handles.filter_map(|candidate| Decoded::parse(&candidate.failed.handle));
    work.need(sides.map(|decoded| decoded.side.conversation).collect_vec(), [])?;
    let lanes = candidates.iter().filter_map(|candidate| lane_of(work, &candidate.failed).map(|(lane, _)| lane));
    let lanes: Vec<Lane> = lanes.collect_vec();
    lane::read_ahead(work, lanes.iter())
}

/// The lane that a message failed in, and its service's name. `None` if it failed in a dialog, or its queue is gone.
fn lane_of(work: &Work<'_>, failed: &FailedAt) -> Option<(Lane, Rc<str>)> {
    let (key, priority) = failed.lane.as_ref()?;
    let service = work.catalog.service(&failed.queue).ok()?;
    let lane = Lane { service: service.number, priority: *priority, key: key.clone() };
    Some((lane, Rc::clone(&service.name)))
}

/// The endpoint where a message failed, if it can take it back. The catalog is current: the queue records have been read.
fn source(work: &mut Work<'_>, failed: &FailedAt) -> VerbResult<Option<(Box<Conversation>, Role)>> {
    if failed.lane.is_some() {
        let Some((lane, name)) = lane_of(work, failed) else { return Ok(None) };
        let conversation = match lane.key {
            LaneKey::Own(_) => lane::of_one(work, (lane.service, &name), lane.priority, None)?,
            _ => lane::open(&lane, work, &name)?,
        };
        return Ok(Some((conversation, ROLE)));
    }
    let is_there = |(conversation, role): &(Box<Conversation>, Role)| {
        let may_take = |state: State| if failed.was_delayed { state.may_send() } else { !state.is_over() };
        conversation.side(*role).is_some_and(|side| may_take(side.state))
    };
    let found = work.find(&failed.handle)?.filter(is_there);
    if failed.was_delayed
        && let Some(service) = found.as_ref().and_then(|(conversation, role)| Some(conversation.side(*role)?.service))
    {
        // As in SEND: a queue that is off can't retain the copy.
        let own = work.queue_of(service)?;
        return Ok(found.filter(|_| own.enqueue_enabled || !own.retention));
    }
    Ok(found)
}
