//! `enqueue`: puts messages into a queue's lanes (its partitions by key), with no service, contract or dialog to set up.
//! This file has the options, the checks and the choice of lanes. `store.rs` has the effects, and `series.rs` those of `repeat`.

mod series;
mod store;

use std::rc::Rc;

use uuid::Uuid;

use self::store::Mode;
use crate::base::{CollectVec, Error, Instant, Means, Result};
use crate::context::Context;
use crate::model::dependency::MAX_DEPENDENCIES;
use crate::model::expiry::check_time_to_live;
use crate::model::lane::UNORDERED_LANES;
use crate::model::series::Repeat;
use crate::model::time_units::check_duration;
use crate::model::{Catalog, Delay, Dependency, Lane, LaneKey, MessageRef, OutgoingMessage, QueueDefinition};
use crate::rules::by_key;
use crate::rules::dedupe::DedupeKey;
use crate::rules::dependencies::link;
use crate::rules::dependencies::relayed::FromRelay;
use crate::store::StoreName;
use crate::verbs::errors;
use crate::verbs::send::StoredIds;
use crate::work::{Addressee, Needs, ReadSet, ReserveShare, Stores, Verb, VerbResult, Work};

/// The least time for which a `dedupe_id` without a window is remembered, in milliseconds.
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
    /// A second message with this id is ignored. Cancelling, discarding or replacing the first frees the id, and a
    /// transaction that has received the first may use it again. Only for a single message.
    pub dedupe_id: Option<Rc<str>>,
    /// How long `dedupe_id` is remembered, in milliseconds from the commit. `None`: while the message waits or runs,
    /// and at least for [`DEDUPE_WINDOW`].
    pub dedupe_window: Option<f64>,
    /// When the messages enter the queue; `None` is now.
    pub delay: Option<Delay>,
    /// In the same commit, first removes what [`Broker::cancel_pending`](crate::broker::Broker::cancel_pending) would
    /// for the key, which it needs. With a delay this is a debounce. A duplicate removes nothing.
    /// A running message is removed when its attempt ends, unless that commits.
    pub replace: bool,
    /// Milliseconds from the commit, or from the end of the delay. After that the message reaches no reader, and moves
    /// to the error queue with the error name "Expired". Infinity: never. Default: that of the queue.
    pub time_to_live: Option<f64>,
    /// Up to 64 keys. The messages reach no reader until all messages are done that these keys have pending at the commit.
    /// If one of those is cancelled, they are put on hold.
    pub after: Vec<Dependency>,
    /// Makes a single message the series of its key, which it needs. `delay` then names the first occurrence. A series that
    /// the key has with the same rule keeps its next time.
    pub repeat: Option<Repeat>,
}

impl Default for EnqueueOptions {
    fn default() -> Self {
        Self {
            key: None,
            ordered: true,
            priority: 5.0,
            dedupe_id: None,
            dedupe_window: None,
            delay: None,
            replace: false,
            time_to_live: None,
            after: Vec::new(),
            repeat: None,
        }
    }
}

/// The result of `enqueue`.
pub(crate) enum Enqueued {
    /// They are in the queue.
    Now,
    /// They were given a delay, and have these ids.
    Later(Vec<Uuid>),
    /// The id of an earlier message with the same `dedupeId`. Nothing was enqueued.
    Before(Uuid),
}

/// A lane and its messages.
type Share<'a> = (Lane, Vec<&'a OutgoingMessage>);

/// Messages for the lanes of a queue: all or none.
pub(crate) struct Enqueue {
    pub(crate) queue: Rc<str>,
    pub(crate) messages: Vec<OutgoingMessage>,
    pub(crate) options: EnqueueOptions,
    /// How much of its time to live a relayed message has used up, unless it has to wait.
    pub(crate) lived: f64,
    /// How long a relayed message has been staged. Its dedupe window counts from then.
    pub(crate) age: f64,
    pub(crate) from_relay: FromRelay,
    /// The catalog that the bodies were validated against, if they were validated.
    pub(crate) validated_by: Option<Rc<Catalog>>,
}

impl Verb for Enqueue {
    type Output = StoredIds;

    fn check(&self, now: Instant) -> Result<()> {
        self.check_options()?;
        if let Some(delay) = self.options.delay {
            delay.check_units(now)?;
        }
        check_duration("repeat.every", self.options.repeat.as_ref().and_then(|repeat| repeat.every), now)?;
        check_duration("timeToLive", self.options.time_to_live, now)?;
        check_duration("dedupeWindow", self.options.dedupe_window, now)
    }

    fn needs(&self) -> Needs {
        let EnqueueOptions { delay, after, replace, repeat, .. } = &self.options;
        let stores = if *replace || repeat.is_some() {
            Stores::Lookups
        } else {
            Stores::plain_if(delay.is_none() && after.is_empty())
        };
        Needs {
            stores,
            bytes: self.messages.iter().map(|message| message.body.size).sum(),
            reserve: ReserveShare::Nothing,
        }
    }

    /// Appends the messages to their lanes, or schedules them.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<StoredIds> {
        let queue = self.find_queue(work)?;
        if let Some(delay) = self.options.delay {
            delay.check(work.now)?;
        }
        self.check_dependencies(work)?;
        let mode = if self.options.replace { Mode::Replace } else { Mode::Append };
        let enqueued = match &self.options.repeat {
            Some(repeat) => self.store_series(work, &queue, repeat.rule()?, mode)?,
            None => self.store(work, &queue, mode)?,
        };
        Ok(match enqueued {
            Enqueued::Now => None,
            Enqueued::Later(ids) => Some(ids),
            Enqueued::Before(original) => Some(vec![original]),
        })
    }

    fn prefetch(&self, context: &Context, reads: &mut ReadSet) {
        let catalog = context.catalog();
        let (Ok(queue), Ok(service)) = (catalog.queue(&self.queue), catalog.service(&self.queue)) else { return };
        reads.want_queue(queue.number);
        for key in &self.options.after {
            if let Some(of) = catalog.services.get(&key.queue) {
                by_key::prefetch(reads, of.number, key);
            }
        }
        if let Some(id) = self.dedupe_key(queue.number) {
            reads.want(StoreName::Seen, id.key());
        }
        if self.options.delay.is_some() || self.options.repeat.is_some() {
            return reads.want_numbers();
        }
        for (lane, _) in self.shares(service.number) {
            match context.lanes.get(&lane) {
                Some(number) => reads.want_conversation(number),
                None => reads.want(StoreName::Members, lane.name()),
            }
        }
    }

    fn addressees(&self) -> Vec<Addressee<'_>> {
        vec![Addressee { name: &self.queue, delay: self.options.delay, after: &self.options.after }]
    }
}

impl Enqueue {
    pub(crate) fn new(queue: Rc<str>, messages: Vec<OutgoingMessage>, options: EnqueueOptions) -> Self {
        Self { queue, messages, options, lived: 0.0, age: 0.0, from_relay: FromRelay::default(), validated_by: None }
    }

    /// [`Verb::check`] without the units of times.
    pub(crate) fn check_options(&self) -> Result<()> {
        let options = &self.options;
        if !options.ordered && options.key.is_some() {
            let problem = "can't be given for an unordered message: a key is there to keep an order";
            return Err(Error::invalid_argument("key", problem));
        }
        if options.replace && options.key.is_none() {
            return Err(Error::invalid_argument("replace", "needs a key, which says what to replace"));
        }
        check_time_to_live(options.time_to_live)?;
        if !((1.0..=10.0).contains(&options.priority) && options.priority.fract() == 0.0) {
            return Err(Error::invalid_argument("priority", "is not a whole number from 1 to 10"));
        }
        if options.after.len() > MAX_DEPENDENCIES {
            return Err(Error::invalid_argument("after", "has more than 64 dependencies"));
        }
        let keys = options.after.iter().map(|dependency| ("after", Some(&dependency.key)));
        for (argument, text) in keys.chain([("key", options.key.as_ref()), ("dedupeId", options.dedupe_id.as_ref())]) {
            check_key(argument, text.map_or("", |text| text))?;
        }
        if options.dedupe_id.is_some() && self.messages.len() > 1 {
            return Err(Error::invalid_argument("dedupeId", "is for one message: enqueue each with its own"));
        }
        if options.dedupe_window.is_some_and(|window| !(0.0..=MAX_WINDOW).contains(&window)) {
            let problem = "is not a duration from 0 to a hundred years";
            return Err(Error::invalid_argument("dedupeWindow", problem).by(Means::Duration));
        }
        if let Some(delay) = options.delay {
            delay.check(0.0)?;
        }
        self.check_repeat()
    }

    /// Refuses a queue that was altered after the bodies were validated.
    fn find_queue(&self, work: &mut Work<'_>) -> VerbResult<QueueDefinition> {
        let queue = work.look_up(|catalog| catalog.queue_of_kind(&self.queue, false))?;
        work.queue(queue.number)?;
        if let Some(catalog) = &self.validated_by {
            let then = catalog.queue(&self.queue)?;
            if then.number != queue.number || then.body != queue.body {
                return work.reject(errors::altered_since_validation(&self.queue));
            }
        }
        Ok(queue)
    }

    fn check_dependencies(&self, work: &mut Work<'_>) -> VerbResult<()> {
        for dependency in &self.options.after {
            work.look_up(|catalog| catalog.queue_of_kind(&dependency.queue, false))?;
        }
        if !self.options.after.is_empty() {
            self.check_store(work)?;
        }
        Ok(())
    }

    /// Refuses messages that have nodes and would go to a custom store.
    fn check_store(&self, work: &Work<'_>) -> VerbResult<()> {
        if self.goes_to_custom_store(work) { work.reject(link::in_custom_store()) } else { Ok(()) }
    }

    fn goes_to_custom_store(&self, work: &Work<'_>) -> bool {
        self.delay(work).is_some() && work.context.host.delayed_store.is_some()
    }

    /// `None` also for a delay that is over, so that the next message can't overtake these. A relay has decided that itself,
    /// and a series goes on only from a delayed message.
    fn delay(&self, work: &Work<'_>) -> Option<Delay> {
        let is_kept = self.from_relay.staged_at.is_some() || self.options.repeat.is_some();
        self.options.delay.filter(|delay| is_kept || !delay.is_over(work.now))
    }

    pub(crate) fn message(&self, id: Uuid) -> MessageRef {
        MessageRef { queue: Rc::clone(&self.queue), key: self.options.key.clone(), id }
    }

    fn dedupe_key(&self, queue: u32) -> Option<DedupeKey> {
        let id = self.options.dedupe_id.as_ref().filter(|_| self.options.dedupe_window != Some(0.0))?;
        Some(DedupeKey { queue, id: Rc::clone(id) })
    }

    pub(crate) fn priority(&self) -> u32 {
        num_traits::ToPrimitive::to_u32(&self.options.priority).unwrap_or(5)
    }

    /// The lane key of ordered messages.
    fn key(&self) -> LaneKey {
        self.options.key.as_ref().map_or(LaneKey::DEFAULT, |key| LaneKey::Text(Rc::clone(key)))
    }

    /// The lane key of a message that arrives by itself.
    pub(crate) fn lane_key(&self, message: &OutgoingMessage) -> LaneKey {
        if self.options.ordered { self.key() } else { LaneKey::Number(slot_of(message) % UNORDERED_LANES) }
    }

    /// Assigns the messages to lanes. Unordered ones go round-robin, starting at a lane that the first message's id selects.
    fn shares(&self, service: u32) -> Vec<Share<'_>> {
        let priority = self.priority();
        let lane = |key| Lane { service, priority, key };
        let Some(first) = self.messages.first() else { return Vec::new() };
        if self.options.ordered {
            return vec![(lane(self.key()), self.messages.iter().collect_vec())];
        }
        let start = slot_of(first);
        let mut shares: Vec<Share<'_>> = Vec::new();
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

pub(crate) fn check_key(argument: &str, key: &str) -> Result<()> {
    if key.chars().take(MAX_TEXT + 1).count() > MAX_TEXT {
        return Err(Error::invalid_argument(argument, "is longer than 1 024 characters"));
    }
    Ok(())
}

/// A random number from the message's id, which selects an unordered lane.
fn slot_of(message: &OutgoingMessage) -> u32 {
    message.id.as_bytes().last().copied().map_or(0, u32::from)
}
