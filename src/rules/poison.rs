//! Poison messages: counts the attempts of transactions, and switches off the queue of a conversation that keeps failing.
//!
//! A transaction's first receive from a queue begins an attempt. It is counted as unfinished on the endpoint of the
//! first row, in the storage transaction that reads the rows, so a tab that crashes on a message leaves a trace. A
//! failure of the application turns it into a rollback; any other failure withdraws it. A commit that receives from the
//! endpoint resets its counts, and so does switching the queue on. An attempt that gets further than all before it
//! resets the unfinished ones, because those have not met a poison message.
//!
//! The queue's record counts endpoints by consecutive rollbacks, so the highest count is known without a scan.

use std::rc::Rc;

use crate::base::EndpointId;
use crate::context::Context;
use crate::model::attempts::Progress;
use crate::model::{EndpointRecord, QueueDefinition};
use crate::rules::definitions::define::Defining;
use crate::rules::removal::Marks;
use crate::rules::replaced;
use crate::work::{Needs, ReadSet, ReserveShare, Stores, Verb, VerbResult, Work};

/// This many consecutive rollbacks switch the queue off.
pub(crate) const ROLLBACKS: u64 = 5;
/// So do this many unfinished attempts. The limit is higher because tabs also die for unrelated reasons.
pub(crate) const UNFINISHED: u64 = 20;

/// An event in the life of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Attempt {
    Begun,
    /// Like `Begun`, but the reader decides itself what unfinished attempts mean.
    Activated,
    /// The application failed to handle the messages.
    Failed,
    /// Like `Failed`, but a failed commit has already withdrawn the attempt.
    Refused,
    /// It ended for another reason: a storage failure, a lock, or the caller's abort.
    Withdrawn,
    /// Like `Withdrawn`, but it was the first, and no handler got the messages.
    Unused,
}

impl Attempt {
    /// Whether it can't make the messages count as poison.
    pub(crate) fn is_harmless(self) -> bool {
        matches!(self, Self::Withdrawn | Self::Unused)
    }
}

/// Counts an attempt. Returns whether the messages are poison, in which case the queue is off.
pub(crate) fn count(work: &mut Work<'_>, id: EndpointId, attempt: Attempt) -> VerbResult<bool> {
    // The conversation may have ended, or its messages may have been cancelled, during the attempt.
    let Some(mut conversation) = work.conversation(id.conversation)? else { return Ok(false) };
    let side = conversation.side_mut(id.role).as_mut();
    // An ended endpoint has nothing to retry, and nothing would ever reset its counts.
    let Some(side) = side.filter(|side| !side.state.is_over()) else { return Ok(false) };
    let service = side.service;
    let queue = work.queue_of(service)?;
    let epoch = work.queue(queue.number)?.services.get(&service).map_or(0, |counters| counters.epoch);
    let before = side.attempt_counts.of(epoch);
    let mut attempt_counts = before;
    match attempt {
        Attempt::Begun | Attempt::Activated => {
            (attempt_counts.unfinished, attempt_counts.was_begun) = (attempt_counts.unfinished + 1, true);
            attempt_counts.begun += u64::from(queue.is_saga);
        }
        Attempt::Failed | Attempt::Withdrawn | Attempt::Unused => {
            attempt_counts.unfinished = attempt_counts.unfinished.saturating_sub(1)
        }
        Attempt::Refused => {}
    }
    attempt_counts.was_begun &= attempt != Attempt::Unused;
    if matches!(attempt, Attempt::Failed | Attempt::Refused) {
        attempt_counts.rollbacks += 1;
        work.count(service, |counters| counters.tried(before.rollbacks, attempt_counts.rollbacks))?;
    }
    let has_crashed = attempt != Attempt::Activated && attempt_counts.unfinished > UNFINISHED;
    let is_poison = !attempt.is_harmless() && (attempt_counts.rollbacks >= ROLLBACKS || has_crashed);
    if is_poison && queue.poison_message_handling && queue.receive_enabled {
        if matches!(attempt, Attempt::Begun | Attempt::Activated) {
            // The attempt is refused, so it does not count.
            attempt_counts = before;
        }
        switch_off(work, &queue, "poison")?;
    }
    side.attempt_counts = attempt_counts;
    let checkpoint = work.changes.notification.checkpoint();
    work.save(conversation);
    if attempt.is_harmless() {
        // Nothing visible has changed, so publish no notification.
        work.changes.notification.back_to(checkpoint);
    }
    Ok(is_poison && queue.poison_message_handling)
}

/// Stores how far the attempts of a transaction have come.
pub(crate) struct Progressed {
    pub(crate) sides: Vec<EndpointId>,
    pub(crate) reader: u64,
    pub(crate) amount: f64,
}

impl Verb for Progressed {
    type Output = bool;

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    /// Returns whether it is a new best.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<bool> {
        let mut is_best = false;
        for id in &self.sides {
            let Some(mut conversation) = work.conversation(id.conversation)? else { continue };
            let Some(side) = conversation.side_mut(id.role) else { continue };
            let row = side.first_message();
            let counts = &mut side.attempt_counts;
            let best = counts.best.filter(|best| best.row == row).map_or(0.0, |best| best.amount);
            // The attempt may have ended since the report.
            if counts.in_flight.reader == self.reader && self.amount > best {
                // The one that is left is this attempt.
                counts.unfinished = counts.unfinished.min(1);
                counts.best = Some(Progress { row, amount: self.amount });
                // Not `save`: nothing visible has changed, so there is no notification.
                work.changes.set_conversation(id.conversation, Some(conversation.into()));
                is_best = true;
            }
        }
        Ok(is_best)
    }
}

/// Resets an endpoint's counts, when a commit receives from it or ENDs it.
pub(crate) fn settle(work: &mut Work<'_>, side: &mut EndpointRecord) -> VerbResult<()> {
    side.clear_in_flight(None);
    let counted = std::mem::take(&mut side.attempt_counts);
    if counted.rollbacks > 0 {
        let queue = work.queue_of(side.service)?.number;
        let epoch = work.queue(queue)?.services.get(&side.service).map_or(0, |counters| counters.epoch);
        let rollbacks = counted.of(epoch).rollbacks;
        work.count(side.service, |counters| counters.tried(rollbacks, 0))?;
    }
    Ok(())
}

/// Switches a queue off on the broker's own initiative, and reports why.
pub(crate) fn switch_off(work: &mut Work<'_>, queue: &QueueDefinition, reason: &'static str) -> VerbResult<()> {
    let off = QueueDefinition { receive_enabled: false, enqueue_enabled: false, ..queue.clone() };
    let mut defining = Defining::from(&work.catalog);
    defining.put_queue(&off, true);
    defining.finish(work)?;
    work.changes.notification.disabled.push((Rc::clone(&queue.name), reason));
    Ok(())
}

/// Counts a transaction's attempt on these endpoints, and clears its marks on lanes.
pub(crate) struct EndAttempt {
    pub(crate) sides: Vec<EndpointId>,
    pub(crate) marks: Marks,
    pub(crate) attempt: Attempt,
}

impl Verb for EndAttempt {
    type Output = ();

    fn needs(&self) -> Needs {
        Needs { stores: Stores::plain_if(self.attempt.is_harmless()), bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        for side in &self.sides {
            count(work, *side, self.attempt)?;
        }
        self.marks.clear(work)?;
        replaced::end_unmarked(work, &self.marks.sides)
    }

    fn prefetch(&self, context: &Context, reads: &mut ReadSet) {
        for side in &self.sides {
            reads.want_endpoint(context, *side);
        }
    }
}
