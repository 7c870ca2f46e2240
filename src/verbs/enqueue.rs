//! `enqueue`: puts messages into a queue's lanes (its partitions by key), with no service, contract or dialog to set up.

use std::rc::Rc;

use uuid::Uuid;

use crate::base::ids::text;
use crate::base::{Error, Result};
use crate::context::Context;
use crate::model::dependency::{Location, MAX_DEPENDENCIES, Node};
use crate::model::expiry::check_time_to_live;
use crate::model::lane::{ROLE, UNORDERED_LANES};
use crate::model::message::count;
use crate::model::record::float;
use crate::model::{
    Catalog, Conversation, DEFAULT, Delay, Dependency, Lane, LaneKey, MessageRef, OutcomeState, OutgoingMessage,
    QueueDefinition, Row, To,
};
use crate::rules::dedupe::DedupeKey;
use crate::rules::delayed::schedule::schedule;
use crate::rules::dependencies::relayed::FromRelay;
use crate::rules::dependencies::{arrival, cycles, link, nodes};
use crate::rules::{by_key, lane, outcomes, replaced};
use crate::store::StoreName;
use crate::verbs::errors;
use crate::verbs::pending::{Scope, cancel};
use crate::verbs::send::row;
use crate::work::{Outcome, Purpose, ReadSet, UnitOfWork};

/// The default time for which a `dedupe_id` is remembered, in milliseconds.
pub const DEDUPE_WINDOW: f64 = 300_000.0;
/// The longest key and id, in code points.
const MAX_TEXT: usize = 1_024;
/// The longest window: a hundred years.
const MAX_WINDOW: f64 = 3_155_760_000_000.0;

/// The options of `enqueue`.
#[derive(Clone, Debug, PartialEq)]
pub struct EnqueueOptions {
    /// Messages with the same key are received in order, by one reader at a time. Default: the whole queue is one lane.
    pub key: Option<Rc<str>>,
    /// False: the order does not matter. Not together with `key`.
    pub ordered: bool,
    /// 1 to 10, higher first; each is a lane of its own. Default 5.
    pub priority: f64,
    /// A second message with this id is ignored. Only for a single message.
    pub dedupe_id: Option<Rc<str>>,
    /// How long `dedupe_id` is remembered, in milliseconds from the commit.
    pub dedupe_window: f64,
    /// When the messages enter the queue; `None` is now.
    pub delay: Option<Delay>,
}

impl Default for EnqueueOptions {
    fn default() -> Self {
        Self { key: None, ordered: true, priority: 5.0, dedupe_id: None, dedupe_window: DEDUPE_WINDOW, delay: None }
    }
}

/// The further options of [`Broker::enqueue_with`](crate::broker::Broker::enqueue_with).
#[derive(Clone, Copy, Debug, Default)]
pub struct PendingOptions {
    /// In the same commit, first removes what [`Broker::cancel_pending`](crate::broker::Broker::cancel_pending) would
    /// for the key, which it needs. With a delay this is a debounce. A duplicate removes nothing.
    /// A running message is removed when its attempt ends, unless that commits.
    pub replace: bool,
    /// Milliseconds from the commit, or from the end of the delay. After that the message reaches no reader, and moves
    /// to the error queue with the error name "Expired". Infinity: never. Default: that of the queue.
    pub time_to_live: Option<f64>,
}

/// The result of `enqueue`.
pub(crate) enum Enqueued {
    /// They are in the queue.
    Now,
    /// They are delayed, under these ids.
    Later(Vec<Uuid>),
    /// The id of an earlier message with the same `dedupeId`. Nothing was enqueued.
    Before(Uuid),
}

/// Messages for the lanes of a queue: all or none.
#[derive(Debug)]
pub(crate) struct Enqueue {
    pub(crate) queue: Rc<str>,
    pub(crate) messages: Vec<OutgoingMessage>,
    pub(crate) options: EnqueueOptions,
    pub(crate) pending: PendingOptions,
    pub(crate) after: Vec<Dependency>,
    /// How much of its time to live a relayed message has used up, unless it has to wait.
    pub(crate) lived: f64,
    /// How long a relayed message has been staged. Its dedupe window counts from then.
    pub(crate) age: f64,
    pub(crate) from_relay: FromRelay,
    /// The catalog that the bodies were validated against, if they were validated.
    pub(crate) validated_by: Option<Rc<Catalog>>,
}

impl Enqueue {
    pub(crate) fn new(
        queue: Rc<str>,
        messages: Vec<OutgoingMessage>,
        (options, pending): (EnqueueOptions, PendingOptions),
        after: Vec<Dependency>,
    ) -> Self {
        let from_relay = FromRelay::default();
        Self { queue, messages, options, pending, after, lived: 0.0, age: 0.0, from_relay, validated_by: None }
    }

    pub(crate) fn check(&self) -> Result<()> {
        let options = &self.options;
        if !options.ordered && options.key.is_some() {
            let problem = "can't be given together with `ordered: false`: a key is there to keep an order";
            return Err(Error::invalid_argument("key", problem));
        }
        if self.pending.replace && options.key.is_none() {
            return Err(Error::invalid_argument("replace", "needs `key`, which says what to replace"));
        }
        check_time_to_live(self.pending.time_to_live)?;
        if !((1.0..=10.0).contains(&options.priority) && options.priority.fract() == 0.0) {
            return Err(Error::invalid_argument("priority", "is not a whole number from 1 to 10"));
        }
        if self.after.len() > MAX_DEPENDENCIES {
            return Err(Error::invalid_argument("after", "has more than 64 dependencies"));
        }
        let keys = self.after.iter().map(|dependency| ("after", Some(&dependency.key)));
        for (argument, text) in keys.chain([("key", options.key.as_ref()), ("dedupeId", options.dedupe_id.as_ref())]) {
            if text.is_some_and(|text| text.chars().take(MAX_TEXT + 1).count() > MAX_TEXT) {
                return Err(Error::invalid_argument(argument, "is longer than 1 024 characters"));
            }
        }
        if options.dedupe_id.is_some() && self.messages.len() > 1 {
            return Err(Error::invalid_argument("dedupeId", "is for one message: give each its own with enqueue"));
        }
        if !(0.0..=MAX_WINDOW).contains(&options.dedupe_window) {
            let problem = "is not a number of milliseconds from 0 to 3 155 760 000 000, a hundred years";
            return Err(Error::invalid_argument("dedupeWindow", problem));
        }
        options.delay.map_or(Ok(()), |delay| delay.check(0.0))
    }

    /// Appends the messages to their lanes.
    pub(crate) fn run(&self, work: &mut UnitOfWork<'_>) -> Outcome<Enqueued> {
        let queue = work.look_up(|catalog| catalog.queue(&self.queue))?;
        work.queue(queue.number)?;
        let validated_by = self.validated_by.as_deref().map(|catalog| catalog.queue(&self.queue)).transpose()?;
        if validated_by.is_some_and(|then| then.number != queue.number || then.body != queue.body) {
            return work.reject(errors::altered_since_validation(&self.queue));
        }

        self.options.delay.iter().try_for_each(|delay| delay.check(work.now))?;
        for dependency in &self.after {
            work.look_up(|catalog| catalog.queue(&dependency.queue))?;
        }
        if !self.after.is_empty() {
            self.check_store(work)?;
        }
        if self.pending.replace {
            let start = work.changes.savepoint();
            if let (enqueued, false) = self.store(work, &queue, true)? {
                return Ok(enqueued);
            }
            work.changes.back_to(&start);
        }
        Ok(self.store(work, &queue, false)?.0)
    }

    /// Also returns whether a replacement would wait for itself, which the caller must undo.
    fn store(&self, work: &mut UnitOfWork<'_>, queue: &QueueDefinition, replace: bool) -> Outcome<(Enqueued, bool)> {
        let needs_room = replace || queue.max_length < f64::INFINITY;
        let running = if needs_room { self.make_room(work, queue, replace)? } else { Vec::new() };
        let time_to_live = self.pending.time_to_live.unwrap_or(queue.time_to_live).ceil();
        let left = (time_to_live - self.lived).ceil();
        // The messages are invisible until the commit, even to their own transaction.
        let Some(first) = self.messages.first().map(|first| self.message(first.id)).filter(|_| !work.is_dry_run())
        else {
            let ids = self.options.delay.map(|delay| self.later(work, None, (delay, left))).transpose()?;
            return Ok((ids.map_or(Enqueued::Now, Enqueued::Later), false));
        };
        let service = work.look_up(|catalog| catalog.service(&self.queue))?;
        let shares = if self.options.delay.is_none() { self.shares(service.number) } else { Vec::new() };
        // An unreadable lane fails the verb here, before any effect.
        lane::read_ahead(work, shares.iter().map(|(lane, _)| lane))?;
        let dedupe = self.dedupe_key(queue.number);
        if let Some(earlier) = dedupe.as_ref().map(|id| id.find_for(work, self.age)).transpose()?.flatten() {
            // A transaction and `stage` have returned the id already.
            if work.purpose != Purpose::Commit && earlier != first.id {
                outcomes::set(work, &first, Some(OutcomeState::Replaced { by: text(earlier) }));
            }
            return Ok((Enqueued::Before(earlier), false));
        }

        let (mut id, replaced) = (first.id, std::mem::take(&mut work.changes.finished));
        let (mut node, earlier) = link::node(work, first.clone(), &self.after, &replaced)?;
        // A custom store refuses a message with a node, so there it gets one only if dependents need it.
        if !running.is_empty() && (!self.goes_to_custom_store(work) || self.is_awaited(work)?) {
            node.get_or_insert(Node::new(first)).replaces_running = true;
        }
        let node = self.from_relay.apply(work, node, self.message(id))?;
        let node_of = |id| node.clone().map(|node| Node { message: self.message(id), time_to_live, ..node });
        let mut enqueued = Enqueued::Now;
        if let Some(delay) = self.options.delay {
            node.as_ref().map_or(Ok(()), |_| self.check_store(work))?;
            let ids = self.later(work, dedupe.as_ref(), (delay, left))?;
            for mut node in ids.iter().copied().filter_map(node_of) {
                nodes::move_to(work, &mut node, Location::Delayed)?;
            }
            (id, enqueued) = (ids.first().copied().unwrap_or(id), Enqueued::Later(ids));
        }
        for (lane, messages) in shares {
            let nodes = messages.iter().filter_map(|message| node_of(message.id)).collect();
            let (now, expires) = (work.now, work.now + left);
            let rows = messages.into_iter().map(|message| Row { expires, ..row(now, DEFAULT.into(), message) });
            arrival::arrive(work, (&lane, &service.name), rows.collect(), nodes)?;
        }
        for lane in &running {
            let now: Vec<Uuid> = self.messages.iter().map(|message| message.id).collect();
            replaced::note(work, lane, if let Enqueued::Later(ids) = &enqueued { ids } else { &now })?;
        }
        // A delayed message takes the dedupe key now, not when it is due.
        dedupe.map(|key| key.take_for(work, id, self.options.dedupe_window, self.age)).transpose()?;
        replaced
            .iter()
            .for_each(|old| outcomes::set(work, &old.message, Some(OutcomeState::Replaced { by: text(id) })));
        Ok((enqueued, node.map_or(Ok(false), |node| cycles::waits_for_itself(work, node, &earlier))?))
    }

    /// Refuses messages that have nodes and would go to a custom store.
    fn check_store(&self, work: &UnitOfWork<'_>) -> Outcome<()> {
        if self.goes_to_custom_store(work) { work.reject(link::in_custom_store()) } else { Ok(()) }
    }

    fn goes_to_custom_store(&self, work: &UnitOfWork<'_>) -> bool {
        self.options.delay.is_some() && work.context.host.delayed_store.is_some()
    }

    /// Whether a message waits for one with its key.
    fn is_awaited(&self, work: &mut UnitOfWork<'_>) -> Outcome<bool> {
        let key = self.options.key.clone().map(|key| Dependency { queue: Rc::clone(&self.queue), key });
        key.map_or(Ok(false), |key| nodes::is_awaited(work, &key))
    }

    pub(super) fn message(&self, id: Uuid) -> MessageRef {
        MessageRef { queue: Rc::clone(&self.queue), key: self.options.key.clone(), id }
    }

    /// Removes the messages that are replaced, then checks `maxLength`. A duplicate does neither.
    /// Returns the lanes in which running messages are left to replace.
    fn make_room(
        &self,
        work: &mut UnitOfWork<'_>,
        queue: &QueueDefinition,
        replace: bool,
    ) -> Outcome<Vec<Conversation>> {
        let replaced = self.options.key.as_ref().filter(|_| replace);
        let dedupe = self.dedupe_key(queue.number);
        if replaced.is_some() {
            cancel::check_store(work)?;
            work.after_others()?;
        }
        // A dry run can't tell what will be replaced, or whether this is a duplicate. The commit decides.
        if work.is_dry_run() && (replaced.is_some() || dedupe.is_some()) {
            return Ok(Vec::new());
        }
        if dedupe.map(|id| id.find_for(work, self.age)).transpose()?.flatten().is_some() {
            return Ok(Vec::new());
        }
        let mut removed = cancel::Removed::default();
        if let Some(key) = replaced {
            let scope = Scope::of(work, &self.queue)?;
            removed = cancel::remove_key(work, &scope, key)?;
        }
        let added = count(self.messages.len());
        // Delayed messages take no room yet, but a full queue refuses them too, unless they replace as many.
        let (freed, needed) =
            if self.options.delay.is_some() { (removed.rows + removed.delayed, 1) } else { (removed.rows, added) };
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
        Ok(removed.left)
    }

    /// Schedules the messages, with a time to live. Returns their ids.
    fn later(&self, work: &mut UnitOfWork<'_>, dedupe: Option<&DedupeKey>, when: (Delay, f64)) -> Outcome<Vec<Uuid>> {
        let (priority, message_type) = (self.priority(), Rc::from(DEFAULT));
        let lane = |message| To::Lane { queue: Rc::clone(&self.queue), key: self.lane_key(message), priority };
        // Unordered messages are grouped by lane, so that each lane's are stored together.
        let all = || self.messages.iter().enumerate();
        let of_slot = |slot| all().filter(move |(_, message)| slot_of(message) % UNORDERED_LANES == slot);
        let messages: Vec<(usize, &OutgoingMessage)> =
            if self.options.ordered { all().collect() } else { (0..UNORDERED_LANES).flat_map(of_slot).collect() };
        let lanes = messages.iter().map(|(_, message)| (lane(message), Rc::clone(&message_type), *message)).collect();
        let stored = schedule(work, when, dedupe.map(|key| &key.id), lanes)?;
        let mut ids = stored.clone();
        for ((index, _), id) in messages.into_iter().zip(stored) {
            ids.get_mut(index).into_iter().for_each(|place| *place = id);
        }
        Ok(ids)
    }

    pub(super) fn prefetch(&self, context: &Context, reads: &mut ReadSet) {
        let catalog = context.catalog();
        let (Ok(queue), Ok(service)) = (catalog.queue(&self.queue), catalog.service(&self.queue)) else { return };
        reads.want_queue(queue.number);
        for key in &self.after {
            catalog.services.get(&key.queue).into_iter().for_each(|of| by_key::prefetch(reads, of.number, key));
        }
        self.dedupe_key(queue.number).into_iter().for_each(|id| reads.want(StoreName::Seen, id.key()));
        for (lane, _) in self.shares(service.number) {
            match context.lanes.get(&lane) {
                Some(number) => reads.want_conversation(number),
                None => reads.want(StoreName::Members, lane.name()),
            }
        }
    }

    fn dedupe_key(&self, queue: u32) -> Option<DedupeKey> {
        let id = self.options.dedupe_id.as_ref().filter(|_| self.options.dedupe_window > 0.0)?;
        Some(DedupeKey { queue, id: Rc::clone(id) })
    }

    pub(super) fn priority(&self) -> u32 {
        num_traits::ToPrimitive::to_u32(&self.options.priority).unwrap_or(5)
    }

    /// The lane key of ordered messages.
    fn key(&self) -> LaneKey {
        self.options.key.as_ref().map_or(LaneKey::DEFAULT, |key| LaneKey::Text(Rc::clone(key)))
    }

    /// The lane key of a message that arrives by itself.
    pub(super) fn lane_key(&self, message: &OutgoingMessage) -> LaneKey {
        if self.options.ordered { self.key() } else { LaneKey::Number(slot_of(message) % UNORDERED_LANES) }
    }

    /// Assigns the messages to lanes. Unordered ones go round-robin, starting at a lane that the first message's id selects.
    fn shares(&self, service: u32) -> Vec<(Lane, Vec<&OutgoingMessage>)> {
        let priority = self.priority();
        let lane = |key| Lane { service, priority, key };
        let Some(first) = self.messages.first() else { return Vec::new() };
        if self.options.ordered {
            return vec![(lane(self.key()), self.messages.iter().collect())];
        }
        let start = slot_of(first);
        let mut shares: Vec<(Lane, Vec<&OutgoingMessage>)> = Vec::new();
        let mut slots = (start..start + UNORDERED_LANES).map(|slot| slot % UNORDERED_LANES).cycle();
        for message in &self.messages {
            let key = LaneKey::Number(slots.next().unwrap_or_default());
            match shares.iter_mut().find(|(lane, _)| lane.key == key) {
                Some((_, messages)) => messages.push(message),
                None => shares.push((lane(key), vec![message])),
            }
        }
        shares
    }
}

/// A random number from the message's id, which selects an unordered lane.
fn slot_of(message: &OutgoingMessage) -> u32 {
    message.id.as_bytes().last().copied().map_or(0, u32::from)
}
