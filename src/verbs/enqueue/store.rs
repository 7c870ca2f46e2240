//! The effects of `enqueue`: replacement, deduplication, dependencies, and the messages themselves.
//!
//! A full queue accepts a replacement if the old message is waiting or failed, if both messages are delayed, or if other
//! messages wait for the old one with `after`.

use std::rc::Rc;

use uuid::Uuid;

use super::{DEDUPE_WINDOW, Enqueue, Enqueued, Share, slot_of};
use crate::base::CollectVec;
use crate::base::ids::text;
use crate::model::dependency::{Location, Node, Wait};
use crate::model::lane::{ROLE, UNORDERED_LANES};
use crate::model::message::count;
use crate::model::outcome::Finished;
use crate::model::record::float;
use crate::model::{
    Conversation, DEFAULT, Delay, Dependency, MessageRef, OutcomeState, OutgoingMessage, QueueDefinition, Row, To,
};
use crate::rules::dedupe::DedupeKey;
use crate::rules::dedupe::holders::{self, Holder};
use crate::rules::delayed::schedule::schedule;
use crate::rules::dependencies::{arrival, cycles, link, nodes};
use crate::rules::{lane, outcomes, replaced};
use crate::verbs::errors;
use crate::verbs::pending::{Scope, cancel};
use crate::verbs::send::row;
use crate::work::{Purpose, VerbResult, Work};

/// Whether the messages follow the pending ones of their key, or take their place.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Mode {
    Append,
    Replace,
}

/// How the new messages relate to earlier ones.
struct Links {
    /// The template for each message's node, if they need nodes.
    node: Option<Node>,
    /// The waits of the replaced message whose rank the node takes.
    inherited: Vec<Wait>,
    replaced: Vec<Finished>,
}

impl Enqueue {
    pub(super) fn store(&self, work: &mut Work<'_>, queue: &QueueDefinition, mode: Mode) -> VerbResult<Enqueued> {
        let before_replacing = if mode == Mode::Replace { Some(work.changes.savepoint()) } else { None };
        let earlier_fates = work.changes.fates.len();
        let running = self.make_room(work, queue, mode)?;
        let first = match self.messages.first() {
            Some(first) if !work.is_dry_run() => self.message(first.id),
            _ => return self.preview(work, queue),
        };
        let service = work.look_up(|catalog| catalog.service(&self.queue))?;
        let shares = self.read_lanes(work, service.number)?;
        if let Some(original) = self.find_original(work, queue)? {
            note_duplicate(work, &first, original);
            return Ok(Enqueued::Before(original));
        }

        let links = self.link(work, &first, &running)?;
        let enqueued = match self.delay(work) {
            Some(delay) => self.store_delayed(work, queue, delay, &links)?,
            None => self.store_in_lanes(work, queue, &service.name, shares, &links)?,
        };
        let id = enqueued.first_delayed().unwrap_or(first.id);
        self.replace_running(work, &running, &enqueued)?;
        // The next record of a relay's batch may have the dedupe id of a message that this one has replaced.
        let replaced = work.changes.fates.split_off(earlier_fates);
        holders::apply(work, &replaced)?;
        self.take_dedupe_key(work, queue, id)?;
        links.note_replaced(work, id);

        if links.form_cycle(work)?
            && let Some(savepoint) = before_replacing
        {
            // A replacement that would wait for itself replaces nothing.
            work.changes.back_to(&savepoint);
            return self.store(work, queue, Mode::Append);
        }
        Ok(enqueued)
    }

    /// Removes the messages that are replaced, then checks `maxLength`. A duplicate does neither.
    /// Returns the lanes in which running messages are left to replace.
    fn make_room(&self, work: &mut Work<'_>, queue: &QueueDefinition, mode: Mode) -> VerbResult<Vec<Conversation>> {
        let needs_room = mode == Mode::Replace || queue.max_length < f64::INFINITY;
        if !needs_room {
            return Ok(Vec::new());
        }
        let replaced = if mode == Mode::Replace { self.options.key.as_ref() } else { None };
        if replaced.is_some() {
            cancel::check_store(work)?;
            work.after_others()?;
        }
        // A dry run can't tell what will be replaced, or whether this is still a duplicate at the commit, which decides.
        if work.is_dry_run() && (replaced.is_some() || self.dedupe_key(queue.number).is_some()) {
            return Ok(Vec::new());
        }
        if self.find_original(work, queue)?.is_some() {
            return Ok(Vec::new());
        }
        let mut removed = cancel::Removed::default();
        if let Some(key) = replaced {
            let scope = Scope::of(work, &self.queue)?;
            removed = cancel::remove_key(work, &scope, key)?;
        }
        // `stage` has accepted a relayed message, so no limit refuses it.
        if self.from_relay.staged_at.is_none() {
            self.check_length(work, queue, &removed)?;
        }
        Ok(removed.left)
    }

    fn check_length(&self, work: &mut Work<'_>, queue: &QueueDefinition, removed: &cancel::Removed) -> VerbResult<()> {
        let added = count(self.messages.len());
        // Delayed messages take no room yet, but a full queue refuses them too, unless they replace as many.
        let (freed, needed) =
            if self.delay(work).is_some() { (removed.rows + removed.delayed, 1) } else { (removed.rows, added) };
        // In a dry run, the rows that the transaction has received are still counted as ready.
        let taken = work.changes.taken.values().map(|taken| taken.rows).sum();
        let length = work.queue(queue.number)?.total(|of| of.ready).saturating_sub(taken);
        if added > freed && float(length + needed) > queue.max_length {
            // Dependents may be what fills the queue, so whatever they wait for can be replaced.
            let running = removed.left.iter().filter_map(|lane| lane.side(ROLE)).flat_map(|side| side.rows_in_flight());
            if added > removed.rows + removed.delayed + count(running.count()) || !self.is_awaited(work)? {
                return work.reject(errors::queue_is_full(queue, length, needed));
            }
        }
        Ok(())
    }

    /// Whether a message waits for one with its key.
    fn is_awaited(&self, work: &mut Work<'_>) -> VerbResult<bool> {
        let Some(key) = self.options.key.clone() else { return Ok(false) };
        nodes::is_awaited(work, &Dependency { queue: Rc::clone(&self.queue), key })
    }

    /// Answers without touching a lane: messages are invisible until the commit, even to their own transaction.
    fn preview(&self, work: &mut Work<'_>, queue: &QueueDefinition) -> VerbResult<Enqueued> {
        if let Some(first) = self.messages.first() {
            if let Some(original) = self.find_original(work, queue)? {
                return Ok(Enqueued::Before(original));
            }
            // The transaction's later calls must find the dedupe keys as its commit will.
            if let Some(key) = self.message(first.id).dependency().filter(|_| self.options.replace) {
                holders::free_key(work, &key)?;
            }
            self.take_dedupe_key(work, queue, first.id)?;
        }
        let Some(delay) = self.delay(work) else { return Ok(Enqueued::Now) };
        self.schedule(work, None, (delay, self.time_left(queue))).map(Enqueued::Later)
    }

    /// An unreadable lane fails the verb here, before a message is stored. Delayed messages need no lane yet.
    fn read_lanes(&self, work: &mut Work<'_>, service: u32) -> VerbResult<Vec<Share<'_>>> {
        let shares = if self.delay(work).is_none() { self.shares(service) } else { Vec::new() };
        lane::read_ahead(work, shares.iter().map(|(lane, _)| lane))?;
        Ok(shares)
    }

    /// The id of an earlier message with the same `dedupeId`.
    fn find_original(&self, work: &mut Work<'_>, queue: &QueueDefinition) -> VerbResult<Option<Uuid>> {
        let Some(key) = self.dedupe_key(queue.number) else { return Ok(None) };
        key.find_for(work, self.age)
    }

    /// Resolves `after`, and takes over the dependencies and dependents of the replaced messages.
    fn link(&self, work: &mut Work<'_>, first: &MessageRef, running: &[Conversation]) -> VerbResult<Links> {
        let replaced = std::mem::take(&mut work.changes.finished);
        let (mut node, inherited) = link::node(work, first.clone(), &self.options.after, &replaced)?;
        // A custom store refuses a message with a node, so there it gets one only if dependents need it.
        if !running.is_empty() && (!self.goes_to_custom_store(work) || self.is_awaited(work)?) {
            node.get_or_insert(Node::new(first.clone())).replaces_running = true;
        }
        let node = self.from_relay.apply(work, node, first.clone())?;
        Ok(Links { node, inherited, replaced })
    }

    fn store_in_lanes(
        &self,
        work: &mut Work<'_>,
        queue: &QueueDefinition,
        service: &Rc<str>,
        shares: Vec<Share<'_>>,
        links: &Links,
    ) -> VerbResult<Enqueued> {
        let (now, expires) = (work.now, work.now + self.time_left(queue));
        for (lane, messages) in shares {
            let nodes = messages.iter().filter_map(|message| self.node_of(message.id, queue, links)).collect_vec();
            let rows = messages.into_iter().map(|message| Row { expires, ..row(now, DEFAULT.into(), message) });
            arrival::arrive(work, (&lane, service), rows.collect_vec(), nodes)?;
        }
        Ok(Enqueued::Now)
    }

    fn store_delayed(
        &self,
        work: &mut Work<'_>,
        queue: &QueueDefinition,
        delay: Delay,
        links: &Links,
    ) -> VerbResult<Enqueued> {
        if links.node.is_some() {
            self.check_store(work)?;
        }
        let ids = self.schedule(work, self.dedupe_key(queue.number).as_ref(), (delay, self.time_left(queue)))?;
        for mut node in ids.iter().filter_map(|id| self.node_of(*id, queue, links)) {
            nodes::move_to(work, &mut node, Location::Delayed)?;
        }
        Ok(Enqueued::Later(ids))
    }

    /// Schedules the messages, with a time to live. Returns their ids.
    fn schedule(&self, work: &mut Work<'_>, dedupe: Option<&DedupeKey>, when: (Delay, f64)) -> VerbResult<Vec<Uuid>> {
        let (priority, message_type) = (self.priority(), Rc::from(DEFAULT));
        let lane = |message| To::Lane { queue: Rc::clone(&self.queue), key: self.lane_key(message), priority };
        // Unordered messages are grouped by lane, so that each lane's are stored together.
        let all = || self.messages.iter().enumerate();
        let of_slot = |slot| all().filter(move |(_, message)| slot_of(message) % UNORDERED_LANES == slot);
        let messages: Vec<(usize, &OutgoingMessage)> = if self.options.ordered {
            all().collect_vec()
        } else {
            (0..UNORDERED_LANES).flat_map(of_slot).collect_vec()
        };
        let lanes =
            messages.iter().map(|(_, message)| (lane(message), Rc::clone(&message_type), *message)).collect_vec();
        let stored = schedule(work, when, dedupe.map(|key| &key.id), lanes)?;
        let mut ids = stored.clone();
        for ((index, _), id) in messages.into_iter().zip(stored) {
            if let Some(place) = ids.get_mut(index) {
                *place = id;
            }
        }
        Ok(ids)
    }

    /// A running message can't be removed before its attempt ends, so its lane notes what replaces it.
    fn replace_running(&self, work: &mut Work<'_>, running: &[Conversation], enqueued: &Enqueued) -> VerbResult<()> {
        for lane in running {
            let own: Vec<Uuid> = self.messages.iter().map(|message| message.id).collect_vec();
            replaced::note(work, lane, if let Enqueued::Later(ids) = enqueued { ids } else { &own })?;
        }
        Ok(())
    }

    /// A delayed message takes the key now, not when it is due.
    fn take_dedupe_key(&self, work: &mut Work<'_>, queue: &QueueDefinition, id: Uuid) -> VerbResult<()> {
        let Some(key) = self.dedupe_key(queue.number) else { return Ok(()) };
        let window = self.options.dedupe_window;
        let holder = Holder { message: self.message(id), id: key.id, outlasts: window.is_none() };
        holder.begin(work, queue.number, window.unwrap_or(DEDUPE_WINDOW), self.age)
    }

    fn node_of(&self, id: Uuid, queue: &QueueDefinition, links: &Links) -> Option<Node> {
        let template = links.node.clone()?;
        Some(Node { message: self.message(id), time_to_live: self.time_to_live(queue), ..template })
    }

    pub(super) fn time_to_live(&self, queue: &QueueDefinition) -> f64 {
        self.options.time_to_live.unwrap_or(queue.time_to_live).ceil()
    }

    fn time_left(&self, queue: &QueueDefinition) -> f64 {
        (self.time_to_live(queue) - self.lived).ceil()
    }
}

impl Enqueued {
    fn first_delayed(&self) -> Option<Uuid> {
        if let Self::Later(ids) = self { ids.first().copied() } else { None }
    }
}

impl Links {
    fn note_replaced(&self, work: &mut Work<'_>, by: Uuid) {
        for old in &self.replaced {
            outcomes::set(work, &old.message, Some(OutcomeState::Replaced { by: text(by) }));
        }
    }

    fn form_cycle(self, work: &mut Work<'_>) -> VerbResult<bool> {
        let Some(node) = self.node else { return Ok(false) };
        cycles::waits_for_itself(work, node, &self.inherited)
    }
}

/// A transaction or `stage` may have returned the duplicate's id already, so its outcome leads to the original.
pub(super) fn note_duplicate(work: &mut Work<'_>, duplicate: &MessageRef, original: Uuid) {
    if work.purpose != Purpose::Commit && original != duplicate.id {
        outcomes::set(work, duplicate, Some(OutcomeState::Replaced { by: text(original) }));
    }
}
