//! `relay`: enqueues a batch of records from an application's staging store, exactly once.
//!
//! The staging store is in another database, so a relay can't delete a record in the commit that enqueues it. Instead
//! that commit replaces the store's [`RelayCheckpoint`], and only if it has the revision that the relay expects. A relay
//! deletes a checkpoint's records before it reads the next batch. So a batch with the current revision has no record
//! that was taken before, and a relay that was killed, frozen or overtaken is refused and gets the current checkpoint.

mod cancelled;

use std::rc::Rc;

use serde::Deserialize;

use self::cancelled::Cancelled;
use crate::base::{ErrorCode, Instant, sort};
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
use crate::verbs::relay_failures::{Cause, dead_letter, fail, is_refusal};
use crate::verbs::{Enqueue, EnqueueOptions, errors};
use crate::work::{Interrupt, Purpose, VerbResult, Work, for_all};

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
    /// Why the relay has found it invalid. It goes to the error queue, and can't be redriven from there
    /// unless the code is `MessageTooLarge`.
    pub problem: Option<Thrown>,
}

/// The result of [`Broker::relay`](crate::broker::Broker::relay). In both cases the relay deletes the checkpoint's
/// records before it reads again.
#[derive(Clone, Debug, PartialEq)]
pub enum Relayed {
    /// Another batch was committed since the given revision. Nothing has changed.
    Stale(RelayCheckpoint),
    /// The records are in their queues or in the error queue, except those without a receipt.
    Committed {
        /// The new checkpoint, or the old one if no record was taken.
        checkpoint: RelayCheckpoint,
        /// The queues that were full, or have a record that names such a queue in `after`.
        /// No later record for them may be relayed before those that were left.
        full: Vec<Rc<str>>,
    },
}

#[derive(Debug)]
pub(crate) struct RelayAnswer {
    pub(crate) relayed: Relayed,
    /// The placeholders of the source, each with whether it was cancelled or replaced.
    #[cfg_attr(not(target_arch = "wasm32"), expect(dead_code, reason = "it is for the JavaScript boundary"))]
    pub(crate) placeholders: Vec<(MessageRef, bool)>,
}

/// What to do with a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Step {
    Enqueue,
    /// Enqueues it as a [`placeholder`]. It gets no receipt yet.
    Placeholder,
    /// Gives its placeholder the body, or fails it with the problem. The record must be alone in its batch.
    Fill,
    /// Cancels the messages of its key.
    Cancel,
    /// Ends it as cancelled. The next `Cancel` of the batch has overtaken it.
    Drop,
}

#[derive(Debug)]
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

#[derive(Debug)]
pub(crate) struct Relay {
    pub(crate) source: Rc<str>,
    pub(crate) revision: u64,
    pub(crate) records: Vec<Staged>,
    /// Set just before the commit. The delayed messages that were due by then have been dispatched.
    pub(crate) polled_at: Instant,
    /// The catalog that the bodies were validated against, if they were validated.
    pub(crate) validated_by: Option<Rc<Catalog>>,
    /// Whether it drops the messages that a `cancel` has named since they were staged.
    pub(crate) heeds_cancels: bool,
}

impl Relay {
    pub(crate) fn run(&self, work: &mut Work<'_>) -> VerbResult<RelayAnswer> {
        work.after_others()?;
        Cancelled::prefetch(work, self);
        let mut source = self.source(work)?;
        let relayed = if source.checkpoint.revision == self.revision {
            let full = self.take_all(work, &mut source)?;
            Relayed::Committed { checkpoint: source.checkpoint, full }
        } else {
            Relayed::Stale(source.checkpoint)
        };
        let mut placeholders = Vec::new();
        for_all(source.placeholders.into_iter(), &mut |message| {
            placeholder::node(work, &message).map(|node| placeholders.push((message, node.is_none())))
        })?;
        Ok(RelayAnswer { relayed, placeholders })
    }

    /// Takes the records and stores the next checkpoint. Returns the queues whose records stay staged.
    fn take_all(&self, work: &mut Work<'_>, source: &mut SourceRecord) -> VerbResult<Vec<Rc<str>>> {
        work.purpose = Purpose::Relay;
        self.read_ahead(work)?;
        let (catalog, mut receipts, mut full) = (Rc::clone(&work.catalog), Vec::new(), Vec::new());
        let mut is_changed = false;
        let cancelled = Cancelled::find(work, self)?;
        let is_plain = |staged: &Staged| staged.is_plain() && cancelled.at(staged).is_none();
        let together = |a: &Staged, b: &Staged| is_plain(a) && is_plain(b) && a.record.goes_with(&b.record, &catalog);
        work.for_all_verbs(self.records.chunk_by(together), &mut |work, chunk| {
            let Some(first) = chunk.first().filter(|first| !full.contains(&first.record.queue)) else { return Ok(()) };
            let record = &first.record;
            let cancelled_at = cancelled.at(first);
            let step = if cancelled_at.is_some() { Step::Drop } else { first.step };
            let messages = chunk.iter().map(|staged| staged.record.message.clone()).collect();
            let enqueue = Enqueue::new(Rc::clone(&record.queue), messages, record.options.clone());
            let message = enqueue.message(record.message.id);
            let is_taken = match step {
                _ if record.options.after.iter().any(|key| full.contains(&key.queue)) => false,
                Step::Enqueue | Step::Placeholder => self.take(work, first, enqueue)?,
                Step::Fill => self.fill(work, record, enqueue, &mut source.placeholders)?,
                Step::Cancel => cancel_key(work, first, &enqueue)?,
                Step::Drop => {
                    finish::unsent(work, message.clone());
                    // A dependent that was staged after the cancel does not wait for this message.
                    if cancelled_at.is_some() {
                        finish::settle_as_of(work, cancelled_at)?;
                    }
                    true
                }
            };
            is_changed |= is_taken;
            if !is_taken {
                full.push(message.queue);
            } else if step == Step::Placeholder {
                source.placeholders.push(message);
            } else {
                receipts.extend(
                    chunk.iter().map(|Staged { record, .. }| Receipt { key: record.key, id: record.message.id }),
                );
            }
            Ok(())
        })?;
        cancelled.count(work, &receipts)?;
        if is_changed {
            // Dropped records come out of staging order.
            if self.records.iter().any(|staged| staged.step == Step::Drop) {
                sort::by(&mut receipts, |one: &Receipt, other| one.key.total_cmp(&other.key));
            }
            source.checkpoint = RelayCheckpoint { revision: self.revision + 1, receipts };
            work.write(Change::Put(StoreName::Meta, RelayCheckpoint::key(&self.source), source.record()));
        }
        Ok(full)
    }

    /// Reads what many keys share. Otherwise each would ask for its own lookups, and for each read phase every record
    /// would be enqueued once more.
    fn read_ahead(&self, work: &mut Work<'_>) -> VerbResult<()> {
        for service in Rc::clone(&work.catalog).services.values() {
            let records =
                self.records.iter().map(|staged| &staged.record).filter(|record| record.queue == service.name);
            let mut keys: Vec<_> = records.filter_map(|record| record.options.key.as_ref()).collect();
            keys.dedup();
            if keys.len() < MANY_KEYS {
                continue;
            }
            work.reads.want_numbers();
            // `replace` needs the names for each key.
            handoff::names(work).and(by_key::read_near(work.reads, service.number, &keys))?;
        }
        let awaited: Vec<_> = self.records.iter().flat_map(|staged| &staged.record.options.after).collect();
        for key in &awaited {
            cancellations::prefetch(work, &key.queue);
        }
        link::read_ahead(work, &awaited)?;
        work.need([], [])
    }

    fn source(&self, work: &mut Work<'_>) -> VerbResult<SourceRecord> {
        let key = RelayCheckpoint::key(&self.source);
        match work.get(StoreName::Meta, key.clone())?.as_ref().map(SourceRecord::read) {
            Some(Err(newer @ Unreadable::Format(_))) => Err(newer.at(StoreName::Meta, &key).into()),
            // A damaged checkpoint can repeat one batch. Refusing it would stop the relay for good.
            read => Ok(read.and_then(Result::ok).unwrap_or_default()),
        }
    }

    /// Enqueues or dead-letters records that go together. False: they stay staged.
    fn take(&self, work: &mut Work<'_>, staged: &Staged, mut enqueue: Enqueue) -> VerbResult<bool> {
        let first = &staged.record;
        enqueue.from_relay = FromRelay { staged_at: Some(staged.at), lacks_body: staged.step == Step::Placeholder };
        let queue = match work.look_up(|catalog| catalog.queue(&first.queue)) {
            Ok(queue) => self.check_validation(work, &queue).map(|()| Ok(queue))?,
            Err(Interrupt::Failed(error)) if error.code() == ErrorCode::QueueNotFound => Err(error),
            Err(interrupt) => return Err(interrupt),
        };
        // Invalid options come first: a message that is too large may be redriven, so nothing else may be wrong with it.
        let invalid = || enqueue.check().err().as_ref().map(Thrown::from);
        let problem = first.problem.clone().filter(|problem| !problem.is_too_large()).or_else(invalid);
        if let Some(problem) = problem.or_else(|| first.problem.clone()) {
            return dead_letter(
                work,
                &enqueue,
                &problem,
                staged.reason.as_ref().map_or(Cause::Invalid, Cause::Attempt),
            );
        }
        let start = work.changes.savepoint();
        let outcome = queue.map_err(Interrupt::from).and_then(|_| {
            enqueue.check_units(work.now)?;
            first.count_from_staging(&mut enqueue, work.now, self.polled_at);
            enqueue.run(work)
        });
        let error = match outcome {
            Err(Interrupt::Failed(error)) if is_refusal(&error) => error,
            outcome => return outcome.map(|_| true),
        };
        work.changes.back_to(&start);
        if error.code() == ErrorCode::QueueFull {
            Ok(false)
        } else {
            dead_letter(work, &enqueue, &Thrown::from(&error), Cause::Refused)
        }
    }

    /// Ends a placeholder's wait for its body. False: that is not possible where the placeholder is now.
    fn fill(
        &self,
        work: &mut Work<'_>,
        record: &StagedRecord,
        mut enqueue: Enqueue,
        placeholders: &mut Vec<MessageRef>,
    ) -> VerbResult<bool> {
        let Some(message) = placeholders.iter().find(|message| message.id == record.message.id) else {
            return Ok(false);
        };
        let is_over = match (placeholder::node(work, message)?, &record.problem) {
            (None, _) => true,
            (Some(node), None) => {
                record.count_from_staging(&mut enqueue, work.now, self.polled_at);
                placeholder::fill(work, node, &record.message.body, enqueue.lived)?
            }
            (Some(node), Some(problem)) => {
                let Some((lane, number)) = node.row() else { return Ok(false) };
                removal::remove(work, lane, Class::Received, number, number + 1)?;
                // The notice of a lost record has no options.
                enqueue.options.key.clone_from(&message.key);
                fail(
                    work,
                    (&enqueue, &record.message),
                    Some(Node { lacks_body: false, ..node }),
                    problem,
                    Cause::Invalid,
                )?;
                true
            }
        };
        placeholders.retain(|message| !is_over || message.id != record.message.id);
        Ok(is_over)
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
}

impl StagedRecord {
    /// Whether one `enqueue` of two plain records has the result of one each.
    fn goes_with(&self, next: &Self, catalog: &Catalog) -> bool {
        let is_simple = |record: &Self| {
            let has_own_limit = record.options.time_to_live.is_some() || record.options.dedupe_id.is_some();
            !has_own_limit && record.problem.is_none()
        };
        let has_no_limit = |queue: &QueueDefinition| queue.max_length == f64::INFINITY && queue.time_to_live == NEVER;
        (&self.queue, &self.options) == (&next.queue, &next.options)
            && is_simple(self)
            && is_simple(next)
            && catalog.queues.get(&self.queue).is_some_and(has_no_limit)
    }

    /// Subtracts the time that the record was staged from its delay, then from its time to live. A delay that was over
    /// at `polled_at` is dropped, so that later records can't overtake this one.
    fn count_from_staging(&self, enqueue: &mut Enqueue, now: Instant, polled_at: Instant) {
        // The clock may have been set back.
        let staged_at = self.staged_at.min(now);
        let ready_at = self.options.delay.map_or(staged_at, |delay| delay.due(staged_at).max(staged_at));
        let is_delayed =
            self.options.delay.is_some_and(|delay| !delay.is_over(staged_at)) && ready_at > polled_at.min(now);
        enqueue.options.delay = is_delayed.then_some(match self.options.delay {
            // It stays relative, so that it does not grow if the clock is set back later.
            Some(Delay::After(_)) if ready_at >= now => Delay::After(ready_at - now),
            _ => Delay::At(ready_at),
        });
        enqueue.age = now - staged_at;
        enqueue.lived = (now - ready_at).max(0.0);
    }
}

/// Runs a staged cancel. One that `cancel` would refuse goes to the error queue.
fn cancel_key(work: &mut Work<'_>, staged: &Staged, enqueue: &Enqueue) -> VerbResult<bool> {
    let problem = match cancel::check_store(work).and_then(|()| Scope::of(work, &enqueue.queue)) {
        Ok(scope) => {
            if let Some(key) = &enqueue.options.key {
                cancel::key(work, &scope, key)?;
            }
            None
        }
        Err(Interrupt::Failed(error)) if is_refusal(&error) => Some(Thrown::from(&error)),
        Err(interrupt) => return Err(interrupt),
    };
    finish::settle_as_of(work, Some(staged.at))?;
    let Some(problem) = problem else { return Ok(true) };
    dead_letter(work, enqueue, &problem, Cause::Invalid)
}
