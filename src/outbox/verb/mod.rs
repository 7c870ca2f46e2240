//! `relay`: enqueues a batch of records from an application's staging store, exactly once.
//!
//! The staging store is in another database, so a relay can't delete a record in the commit that enqueues it. Instead
//! that commit replaces the store's [`RelayCheckpoint`], and only if it has the revision that the relay expects. A relay
//! deletes a checkpoint's records before it reads the next batch. So a batch with the current revision has no record
//! that was taken before, and a relay that was killed, frozen or overtaken is refused and gets the current checkpoint.

mod cancelled;
mod failures;
mod send;

use std::rc::Rc;

use self::cancelled::Cancelled;
use self::failures::{Cause, dead_letter, fail, is_refusal};
use crate::base::{CollectVec, Error, ErrorCode, Instant, Result};
use crate::broker::Broker;
use crate::context::Context;
use crate::model::dependency::Node;
use crate::model::relay::{Receipt, RelayCheckpoint, SourceRecord};
use crate::model::{
    Catalog, Class, Delay, MessageRef, NEVER, OutgoingMessage, QueueDefinition, Reason, Thrown, Unreadable,
};
use crate::rules::delayed::handoff;
use crate::rules::dependencies::relayed::FromRelay;
use crate::rules::dependencies::{cancellations, link};
use crate::rules::{by_key, finish, placeholder, removal};
use crate::store::{Change, StoreName};
use crate::verbs::pending::{Scope, cancel};
use crate::verbs::{Enqueue, EnqueueOptions, errors};
use crate::work::{Interrupt, Needs, Purpose, ReadSet, ReserveShare, Stores, Verb, VerbResult, Work, for_all, typed};

/// From this many keys of one queue on, their lookups are read by ranges.
const MANY_KEYS: usize = 8;

/// A record of a staging store: the arguments of one `enqueue`.
#[derive(Clone, Debug)]
pub struct StagedRecord {
    /// Its key in the staging store.
    pub key: f64,
    /// When it was staged. A delay, a time to live and a dedupe window count from then.
    pub staged_at: Instant,
    /// The queue.
    pub queue: Rc<str>,
    /// The message, which keeps its id.
    pub message: OutgoingMessage,
    /// As for an `enqueue`.
    pub options: EnqueueOptions,
    /// Why the relay has found it invalid. It goes on hold in its key, or without a key to the error queue. It can't be
    /// retried unless the code is `MessageTooLarge`.
    pub problem: Option<Thrown>,
}

/// The result of [`commit_relay`]. In both cases the relay deletes the checkpoint's
/// records before it reads again.
#[derive(Clone, Debug, PartialEq)]
pub enum Relayed {
    /// Another batch was committed since the given revision. Nothing has changed.
    Stale(RelayCheckpoint),
    /// The records that have a receipt in this checkpoint are taken. It is the old one if none was.
    Committed(RelayCheckpoint),
}

#[derive(Debug)]
#[cfg_attr(not(target_arch = "wasm32"), expect(dead_code, reason = "only a browser has a relay"))]
pub(crate) struct RelayAnswer {
    pub(crate) relayed: Relayed,
    /// The placeholders of the source, each with whether it was cancelled or replaced.
    pub(crate) placeholders: Vec<(MessageRef, bool)>,
    /// The queues and conversations whose records stay staged, with the cause. No later record for them may be relayed.
    pub(crate) left: Vec<(Rc<str>, Error)>,
}

/// Where a batch comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A source for which the application has started a relay.
    Asked,
    /// A source that the broker remembers. The application may not have defined its queues yet, so their records wait.
    Remembered,
    /// The fetch entry, which cancels its own requests and keeps their order.
    Fetch,
}

/// The catalog that bodies were validated against, if they were validated.
pub(crate) type ValidatedBy = Option<Rc<Catalog>>;

/// What to do with a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(target_arch = "wasm32"), expect(dead_code, reason = "only a browser has a relay"))]
pub(crate) enum Step {
    Enqueue,
    /// Sends it on the conversation whose handle is in place of the queue.
    Send,
    /// Enqueues it as a [`placeholder`]. It gets no receipt yet.
    Placeholder,
    /// Gives its placeholder the body, or fails it with the problem. The record must be alone in its batch.
    Fill,
    /// Cancels the messages of its key.
    Cancel,
}

#[derive(Clone, Debug)]
pub(crate) struct Staged {
    pub(crate) record: StagedRecord,
    pub(crate) step: Step,
    /// When it was staged, by the staging clock.
    pub(crate) at: Instant,
    /// If set, the record's problem is the failure of its last attempt, and it can be redriven.
    pub(crate) reason: Option<Reason>,
}

impl Staged {
    /// Whether it needs no more than the object stores of an ordinary `enqueue`.
    pub(crate) fn is_plain(&self) -> bool {
        let options = &self.record.options;
        self.step == Step::Enqueue && options.after.is_empty() && options.delay.is_none() && !options.replace
    }
}

pub(crate) struct Relay {
    pub(crate) source: Rc<str>,
    pub(crate) revision: u64,
    pub(crate) records: Vec<Staged>,
    /// Set just before the commit. The delayed messages that were due by then have been dispatched.
    pub(crate) polled_at: Instant,
    pub(crate) validated_by: ValidatedBy,
    pub(crate) origin: Origin,
}

/// Why a record stays staged, if it does.
pub(super) type Stays = Option<Error>;

impl Verb for Relay {
    type Output = RelayAnswer;

    fn needs(&self) -> Needs {
        let bytes = self.records.iter().map(|staged| staged.record.message.body.size).sum();
        Needs {
            stores: Stores::plain_if(self.records.iter().all(Staged::is_plain)),
            bytes,
            reserve: ReserveShare::ForCopy,
        }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<RelayAnswer> {
        work.after_others()?;
        Cancelled::prefetch(work, self);
        let stored = self.source(work)?;
        let is_new = stored.is_none() && self.origin != Origin::Fetch;
        let mut source = stored.unwrap_or_default();
        let mut left = Vec::new();
        let is_current = source.checkpoint.revision == self.revision;
        if (is_current && self.take_all(work, &mut source, &mut left)?) || is_new {
            work.write(Change::Put(StoreName::Meta, RelayCheckpoint::key(&self.source), source.record()));
        }
        let mut placeholders = Vec::new();
        for_all(source.placeholders.into_iter(), &mut |message| {
            placeholder::node(work, &message).map(|node| placeholders.push((message, node.is_none())))
        })?;
        let relayed = if is_current { Relayed::Committed } else { Relayed::Stale }(source.checkpoint);
        Ok(RelayAnswer { relayed, placeholders, left })
    }

    fn prefetch(&self, context: &Context, reads: &mut ReadSet) {
        reads.want(StoreName::Meta, RelayCheckpoint::key(&self.source));
        if let Some(first) = self.records.first()
            && let Some(queue) = context.catalog().queues.get(&first.record.queue)
        {
            reads.want_queue(queue.number);
        }
    }

    fn stores_delayed(&self) -> bool {
        self.records.iter().any(|staged| staged.record.options.delay.is_some())
    }
}

impl Relay {
    /// Takes the records, and returns whether that has made a new checkpoint.
    fn take_all(
        &self,
        work: &mut Work<'_>,
        source: &mut SourceRecord,
        left: &mut Vec<(Rc<str>, Error)>,
    ) -> VerbResult<bool> {
        work.purpose = Purpose::Relay;
        self.read_ahead(work)?;
        let catalog = Rc::clone(&work.catalog);
        let mut receipts = Vec::new();
        let mut is_changed = false;
        let cancelled = Cancelled::find(work, self)?;
        let is_plain = |staged: &Staged| staged.is_plain() && cancelled.at(staged).is_none();
        let together = |a: &Staged, b: &Staged| is_plain(a) && is_plain(b) && a.record.goes_with(&b.record, &catalog);
        work.for_all_verbs(self.records.chunk_by(together), &mut |work, chunk| {
            let Some(first @ Staged { record, .. }) = chunk.first() else { return Ok(()) };
            let awaited = || record.options.after.iter().map(|key| &key.queue).chain([&record.queue]);
            let earlier = left.iter().find(|(queue, _)| awaited().any(|own| own == queue));
            let cancelled_at = cancelled.at(first);
            let messages = chunk.iter().map(|staged| staged.record.message.clone()).collect_vec();
            let enqueue = Enqueue::new(Rc::clone(&record.queue), messages, record.options.clone());
            let message = enqueue.message(record.message.id);
            let stays = match first.step {
                _ if earlier.is_some() => earlier.map(|(_, error)| error.clone()),
                _ if cancelled_at.is_some() => {
                    finish::unsent(work, message.clone());
                    // A dependent that was staged after the cancel does not wait for this message.
                    finish::settle_as_of(work, cancelled_at).map(|()| None)?
                }
                Step::Enqueue | Step::Placeholder => self.take(work, first, enqueue)?,
                Step::Send => self.send(work, record, enqueue)?,
                Step::Fill => self.fill(work, record, enqueue, &mut source.placeholders)?,
                Step::Cancel => self.cancel_key(work, first, &enqueue)?,
            };
            is_changed |= stays.is_none();
            if let Some(error) = stays {
                left.extend((!left.iter().any(|(queue, _)| *queue == record.queue)).then_some((message.queue, error)));
            } else if first.step == Step::Placeholder && cancelled_at.is_none() {
                source.placeholders.push(message);
            } else {
                receipts.extend(
                    chunk.iter().map(|Staged { record, .. }| Receipt { key: record.key, id: record.message.id }),
                );
            }
            Ok(())
        })?;
        if is_changed {
            source.checkpoint = RelayCheckpoint { revision: self.revision + 1, receipts };
        }
        Ok(is_changed)
    }

    /// Reads what many keys share. Otherwise each would ask for its own lookups, and for each read phase every record
    /// would be enqueued once more.
    fn read_ahead(&self, work: &mut Work<'_>) -> VerbResult<()> {
        for service in Rc::clone(&work.catalog).services.values() {
            let records =
                self.records.iter().map(|staged| &staged.record).filter(|record| record.queue == service.name);
            let mut keys: Vec<_> = records.filter_map(|record| record.options.key.as_ref()).collect_vec();
            keys.dedup();
            if keys.len() < MANY_KEYS {
                continue;
            }
            work.reads.want_numbers();
            // `replace` needs the names for each key.
            handoff::names(work).and(by_key::read_near(work.reads, service.number, &keys))?;
        }
        let awaited: Vec<_> = self.records.iter().flat_map(|staged| &staged.record.options.after).collect_vec();
        for key in &awaited {
            cancellations::prefetch(work, &key.queue);
        }
        link::read_ahead(work, &awaited)?;
        work.need([], [])
    }

    fn source(&self, work: &mut Work<'_>) -> VerbResult<Option<SourceRecord>> {
        let key = RelayCheckpoint::key(&self.source);
        match work.get(StoreName::Meta, key.clone())?.as_ref().map(SourceRecord::read) {
            Some(Err(newer @ Unreadable::Format(_))) => Err(newer.at(StoreName::Meta, &key).into()),
            // A damaged checkpoint can repeat one batch. Refusing it would stop the relay for good.
            read => Ok(read.and_then(Result::ok)),
        }
    }

    /// Enqueues or fails records that go together.
    fn take(&self, work: &mut Work<'_>, staged: &Staged, mut enqueue: Enqueue) -> VerbResult<Stays> {
        let first = &staged.record;
        let lacks_body = staged.step == Step::Placeholder;
        enqueue.from_relay = FromRelay { staged_at: Some(staged.at), lacks_body, problem: None };
        let queue = match work.look_up(|catalog| catalog.queue(&first.queue)) {
            Ok(queue) => self.check_validation(work, &queue).map(|()| Ok(queue))?,
            Err(Interrupt::Failed(error)) if error.code() == ErrorCode::QueueNotFound => Err(error),
            Err(interrupt) => return Err(interrupt),
        };
        // Invalid options come first: a message that is too large may be retried, so nothing else may be wrong with it.
        let invalid = enqueue.check(work.now).err();
        let own = first.problem.clone().filter(|problem| !problem.is_too_large());
        let problem = own.or_else(|| invalid.as_ref().map(Thrown::from)).or_else(|| first.problem.clone());
        if let Some(problem) = &problem {
            let EnqueueOptions { key, priority, after, .. } = first.options.clone();
            let place = EnqueueOptions { key, ..EnqueueOptions::default() };
            let place = if invalid.is_none() { EnqueueOptions { priority, after, ..place } } else { place };
            // It waits in its key, so that no later message overtakes it. It replaces nothing.
            let mut waiting = Enqueue::new(Rc::clone(&first.queue), enqueue.messages.clone(), place);
            let has_place = lacks_body || (waiting.options.key.is_some() && self.origin != Origin::Fetch);
            if queue.is_err() || !has_place || waiting.check_options().is_err() {
                let cause = staged.reason.as_ref().map_or(Cause::Invalid, Cause::Attempt);
                return dead_letter(work, &enqueue, problem, cause);
            }
            waiting.from_relay = FromRelay { problem: (!lacks_body).then(|| problem.clone()), ..enqueue.from_relay };
            enqueue = waiting;
        }
        let start = work.changes.savepoint();
        let outcome = queue.map_err(Interrupt::from).and_then(|_| {
            self.count_from_staging(first, &mut enqueue, work.now);
            enqueue.run(work)
        });
        let error = match outcome {
            Err(Interrupt::Failed(error)) if is_refusal(&error) => error,
            outcome => return outcome.map(|_| None),
        };
        work.changes.back_to(&start);
        match problem {
            Some(problem) => dead_letter(work, &enqueue, &problem, Cause::Invalid),
            None if self.awaits_definition(&error) => Ok(Some(error)),
            None => dead_letter(work, &enqueue, &Thrown::from(&error), Cause::Refused),
        }
    }

    fn awaits_definition(&self, error: &Error) -> bool {
        use ErrorCode::{MessageTypeNotFound, NotInContract, QueueNotFound};
        self.origin == Origin::Remembered && matches!(error.code(), QueueNotFound | MessageTypeNotFound | NotInContract)
    }

    /// Ends a placeholder's wait for its body.
    fn fill(
        &self,
        work: &mut Work<'_>,
        record: &StagedRecord,
        mut enqueue: Enqueue,
        placeholders: &mut Vec<MessageRef>,
    ) -> VerbResult<Stays> {
        let stays = || {
            Some(Error::new(ErrorCode::InvalidState, "A failed message's body is still staged. Retry or cancel it."))
        };
        let Some(message) = placeholders.iter().find(|message| message.id == record.message.id) else {
            return Ok(stays());
        };
        let is_over = match (placeholder::node(work, message)?, &record.problem) {
            (None, _) => true,
            (Some(node), Some(problem)) if message.key.is_none() => {
                let Some((lane, number)) = node.row() else { return Ok(stays()) };
                removal::remove(work, lane, Class::Received, number, number + 1)?;
                let node = Some(Node { lacks_body: false, ..node });
                fail(work, (&enqueue, &record.message), node, problem, Cause::Invalid).map(|()| true)?
            }
            (Some(mut node), problem) => {
                if let Some(problem) = problem {
                    node.hold_as_invalid(problem);
                }
                self.count_from_staging(record, &mut enqueue, work.now);
                placeholder::fill(work, node, &record.message.body, enqueue.lived)?
            }
        };
        placeholders.retain(|message| !is_over || message.id != record.message.id);
        Ok(if is_over { None } else { stays() })
    }

    /// Runs a staged cancel. One that `cancel` would refuse goes to the error queue.
    fn cancel_key(&self, work: &mut Work<'_>, staged: &Staged, enqueue: &Enqueue) -> VerbResult<Stays> {
        let problem = match cancel::check_store(work).and_then(|()| Scope::of(work, &enqueue.queue)) {
            Ok(scope) => {
                if let Some(key) = &enqueue.options.key {
                    cancel::key(work, &scope, key)?;
                }
                None
            }
            Err(Interrupt::Failed(error)) if self.awaits_definition(&error) => return Ok(Some(error)),
            Err(Interrupt::Failed(error)) if is_refusal(&error) => {
                // The key's messages have failed for the same cause, and must not return once the queue is defined.
                let key = enqueue.options.key.as_ref().filter(|_| error.code() == ErrorCode::QueueNotFound);
                let removed = key.map(|key| cancel::key(work, &Scope::undefined(&enqueue.queue), key)).transpose()?;
                (removed.unwrap_or(0) == 0).then(|| Thrown::from(&error))
            }
            Err(interrupt) => return Err(interrupt),
        };
        finish::settle_as_of(work, Some(staged.at))?;
        let Some(problem) = problem else { return Ok(None) };
        dead_letter(work, enqueue, &problem, Cause::Invalid)
    }

    /// Refuses the batch if its bodies were validated by other definitions of the queue, or by none.
    fn check_validation(&self, work: &mut Work<'_>, queue: &QueueDefinition) -> VerbResult<()> {
        work.queue(queue.number)?;
        let is_current = |then: &Rc<Catalog>| then.queues.get(&queue.name).is_some_and(|then| then.body == queue.body);
        if self.validated_by.as_ref().is_none_or(is_current) {
            Ok(())
        } else {
            work.reject(errors::altered_since_validation(&queue.name))
        }
    }

    /// Subtracts the time that the record was staged from its delay, then from its time to live. A delay that was over
    /// at `polled_at` is dropped, so that later records can't overtake this one.
    fn count_from_staging(&self, record: &StagedRecord, enqueue: &mut Enqueue, now: Instant) {
        // The clock may have been set back.
        let staged_at = record.staged_at.min(now);
        let delay = enqueue.options.delay;
        let ready_at = delay.map_or(staged_at, |delay| delay.due(staged_at).max(staged_at));
        let is_delayed = delay.is_some_and(|delay| !delay.is_over(staged_at)) && ready_at > self.polled_at.min(now);
        enqueue.options.delay = is_delayed.then_some(match delay {
            // It stays relative, so that it does not grow if the clock is set back later.
            Some(Delay::After(_)) if ready_at >= now => Delay::After(ready_at - now),
            _ => Delay::At(ready_at),
        });
        enqueue.age = now - staged_at;
        enqueue.lived = (now - ready_at).max(0.0);
    }
}

impl StagedRecord {
    /// Whether one `enqueue` of two plain records has the result of one each.
    fn goes_with(&self, next: &Self, catalog: &Catalog) -> bool {
        let is_simple = |record: &Self| {
            let has_own_limit = record.options.time_to_live.is_some() || record.options.dedupe_id.is_some();
            !has_own_limit && record.problem.is_none()
        };
        let has_no_limit = |queue: &QueueDefinition| queue.time_to_live == NEVER;
        (&self.queue, &self.options) == (&next.queue, &next.options)
            && is_simple(self)
            && is_simple(next)
            && catalog.queues.get(&self.queue).is_some_and(has_no_limit)
    }
}

/// Enqueues a batch from the staging store named `source`, and stores its checkpoint in the same commit.
///
/// Each record enters its queue exactly once and in order, with any number of relays, if each repeats these steps.
/// A relay starts with the default [`RelayCheckpoint`].
///
/// 1. Durably delete the records that the checkpoint has receipts for.
/// 2. Read the oldest records.
/// 3. Call this with the checkpoint's `revision`, and keep the checkpoint that it returns.
///
/// A record that can't be enqueued fails. If the answer leaves a queue, the relay must also leave its later records, and
/// those whose `after` names it.
/// A batch blocks the page while it is written, so give it about a hundred keys at most.
///
/// # Errors
/// Storage errors, after which the relay repeats the steps.
pub(crate) async fn commit_relay(broker: &Broker, mut relay: Relay) -> Result<RelayAnswer> {
    // A record whose delay is over enters its queue directly. It must not overtake delayed messages that are due.
    let now = broker.core.host.clock.now();
    relay.polled_at = now;
    if relay
        .records
        .iter()
        .any(|Staged { record, .. }| record.options.delay.is_some_and(|by| by.due(record.staged_at) <= now))
    {
        broker.poll_due().await?;
    }
    typed(broker.commit(Rc::new(relay), None).await?)
}
