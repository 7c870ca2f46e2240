//! Decides what follows a handler's failure (D35), in the storage transaction that counts it.
//!
//! The failed message stays first in its conversation and is retried at once a few times. Then the endpoint waits while
//! others proceed. After the last round, the policy dead-letters the message, holds it or lets it wait again; a
//! rollback policy leaves it to the poison rule instead. A message of an unordered lane waits in a new lane of its own.
//!
//! The attempts and the wait are stored on the endpoint, so they hold across reloads and tabs, and apply to its first
//! row only. A waiting endpoint has a due row and no ready-index entry, so readers do not see it.

use std::rc::Rc;

use crate::base::{Decoded, EndpointId, Instant, doubled};
use crate::model::message::header_object;
use crate::model::{
    Assessment, Class, Due, EndpointRecord, Failed, Failure, FailureKind, Finally, NEVER, Next, OutcomeState,
    RETRY_KEY, Reason, Recoverability, Recovered, Report, Retry, due,
};
use crate::rules::consume::Consume;
use crate::rules::poison::{self, Attempt};
use crate::rules::removal::Marks;
use crate::rules::resume::MissedResume;
use crate::rules::run_reader::read_id;
use crate::rules::{clock_skew, error_queue, outcomes, pauses, replaced};
use crate::work::{VerbResult, Work, for_all, pass_over};

/// The cap, in milliseconds, for waits that keep growing.
const LONGEST: Instant = 60_000.0;
/// The first wait of a message that is postponed without a time.
const FIRST: Instant = 1_000.0;

/// Counts a failure and decides the next step.
#[derive(Debug)]
pub(crate) struct Recover {
    pub(crate) id: EndpointId,
    pub(crate) row: (Class, u64),
    /// The batch across keys that the row is the first of, if any. A later retry postpones all of it.
    pub(crate) batch: Vec<Consume>,
    /// The endpoints on which the transaction began attempts, which end here.
    pub(crate) attempts: Vec<EndpointId>,
    pub(crate) marks: Marks,
    pub(crate) failure: Failure,
    pub(crate) policy: Recoverability,
    /// The message is put on hold where the policy would move it to the error queue.
    pub(crate) holds: bool,
    pub(crate) report: Report,
    pub(crate) reported_at: Instant,
    pub(crate) assessment: Assessment,
    pub(crate) resume: Rc<MissedResume>,
    /// A navigation may have caused the failure. It is neither counted nor reported, and the message stays ready.
    pub(crate) is_excused: bool,
}

/// A row, and the id of its message.
type Postponed = (EndpointId, (Class, u64), Rc<str>);

impl Recover {
    pub(crate) fn run(&self, work: &mut Work<'_>) -> VerbResult<Recovered> {
        let others = self.postponed_with_it(work)?;
        self.end_attempts(work)?;
        let recovered = self.count(work, self.id, self.row, &self.failure.message_id, false)?;
        for (id, row, message_id) in others {
            self.count(work, id, row, &message_id, false)?;
        }
        replaced::end_unmarked(work, &self.marks.sides).map(|()| recovered)
    }

    /// Counts the failure in a commit that finishes other rows. With `steps_aside`, the row leaves its lane in any case.
    pub(crate) fn count_in_commit(&self, work: &mut Work<'_>, steps_aside: bool) -> VerbResult<Recovered> {
        let recovered = self.count(work, self.id, self.row, &self.failure.message_id, steps_aside)?;
        if let Some(now) = Decoded::parse(&recovered.handle).filter(|_| recovered.next == Next::Rollback) {
            poison::count(work, now.side, Attempt::Refused)?;
        }
        Ok(recovered)
    }

    /// The other rows of a postponed batch that need a wait of their own: the first of each endpoint, and unordered ones.
    fn postponed_with_it(&self, work: &mut Work<'_>) -> VerbResult<Vec<Postponed>> {
        let mut rows = Vec::new();
        let batch = if matches!(self.failure.kind, FailureKind::Later(_)) { &*self.batch } else { &[] };
        for consumes in batch.chunk_by(|one, other| one.side == other.side) {
            let Some(first) = consumes.first() else { continue };
            if first.is_unordered && first.system.is_empty() {
                let numbers = consumes.iter().flat_map(|consume| consume.from..consume.to);
                rows.extend(numbers.map(|number| (first.side, (Class::Received, number))));
            } else {
                rows.push((first.side, first.first()));
            }
        }
        let mut others = Vec::new();
        for_all(rows.into_iter().skip(1), &mut |(id, row)| {
            // A row that was cancelled meanwhile may have no record.
            others.extend(pass_over(read_id(work, id, row), &mut None)?.map(|message_id| (id, row, message_id)));
            Ok(())
        })?;
        Ok(others)
    }

    fn end_attempts(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let is_counted = self.policy.finally == Finally::Rollback
            && !matches!(self.failure.kind, FailureKind::Later(_))
            && !self.is_excused;
        for side in &self.attempts {
            poison::count(work, *side, if is_counted { Attempt::Failed } else { Attempt::Withdrawn })?;
        }
        if is_counted && self.attempts.is_empty() {
            poison::count(work, self.id, Attempt::Refused)?;
        }
        self.marks.clear(work)
    }

    fn count(
        &self,
        work: &mut Work<'_>,
        id: EndpointId,
        row: (Class, u64),
        message_id: &Rc<str>,
        steps_aside: bool,
    ) -> VerbResult<Recovered> {
        let nothing = Recovered { attempts: 0, next: Next::Rollback, retry_at: None, handle: "".into() };
        let Some(mut conversation) = work.conversation(id.conversation)? else { return Ok(nothing) };
        let handle = conversation.handle(id.role);
        // The row was received or the conversation ended meanwhile: nothing is left to retry.
        let Some(side) = conversation.side_mut(id.role).as_mut().filter(|side| side.has_unread(row)) else {
            return Ok(nothing);
        };
        let mut retry = take_retry(work, id, side, row);
        retry.server_failures += u64::from(self.assessment.is_server_failure);
        retry.has_timed_out = self.assessment.has_timed_out;
        // On a full disk the attempt has no mark that would say so.
        if self.marks.applied != Some(0) {
            side.set_may_be_applied(row);
        }
        if self.policy.finally != Finally::Rollback {
            // Only unfinished attempts in a row count.
            side.attempt_counts.unfinished = 0;
        }
        let report = &self.report;
        let mut headers = report.headers.clone();
        // After a takeover, another attempt may have begun since the handler asked for a new key.
        if self.assessment.applied.is_some() && side.may_be_applied(row) {
            headers.retain(|(name, _)| *name != RETRY_KEY);
        }
        // From here on `retry` says whether the row may have been sent.
        side.attempt_counts.was_begun = false;
        (retry.is_unsent, retry.refused_since, retry.is_firm) =
            (report.sent == Some(0), report.refused_since, report.is_firm);
        pauses::store_reported(work, side.service, report, self.reported_at)?;
        if let Some(outage) = &self.assessment.outage {
            let queue = work.queue_of(side.service)?.number;
            end_outage(work, queue, &outage.destination)?;
            work.change_queue(queue, |queue| queue.outages.push(outage.clone()));
        }
        let (mut next, mut wait) = self.decide(&mut retry);
        if self.waits_for_ended_pause(work, side.service)? {
            wait = wait.and(Some(0.0));
        }
        let is_unordered = row.0 == Class::Received && conversation.is_unordered();
        let is_replaced = conversation.side(id.role).is_some_and(|side| side.is_replaced(row));
        work.save(conversation.clone());
        if is_replaced && replaced::end(work, &conversation)? {
            return Ok(nothing);
        }
        let mut moved = None;
        if next == Next::ErrorQueue || steps_aside || (is_unordered && wait.is_some()) {
            let unread = error_queue::Unread::read(work, id, row)?;
            if next == Next::ErrorQueue && !unread.may_be_moved(work, &self.failure.queue)? {
                (next, wait) = (Next::Delayed, Some(LONGEST));
                moved = steps_aside.then_some(unread);
            } else {
                moved = Some(unread);
            }
        }
        if (next == Next::ErrorQueue || wait == Some(NEVER)) && !headers.is_empty() {
            retry.headers = retry.headers.merged(&header_object(&headers));
        }
        let until = wait.map(|wait| work.now + wait);
        let mut recovered = Recovered {
            attempts: retry.attempts,
            next,
            retry_at: until.filter(|at| *at < NEVER),
            handle: Rc::clone(&handle),
        };
        match (moved, next) {
            (Some(unread), Next::ErrorQueue) => {
                error_queue::dead_letter(work, unread, &retry, &self.failure)?;
            }
            (Some(unread), _) => {
                recovered.handle = error_queue::step_aside(work, unread, retry, until)?;
            }
            (None, _) => keep(work, id, retry, until)?,
        }
        if next == Next::Delayed && self.resume.catch_up(work, &recovered.handle)? {
            recovered.retry_at = Some(work.now);
        }
        if !self.is_excused {
            work.changes.notification.failed.push(Failed {
                message_id: Rc::clone(message_id),
                queue: Rc::clone(&self.failure.queue),
                handle,
                error: self.failure.error.clone(),
                recovered: recovered.clone(),
            });
        }
        work.changes.notification.touch(&self.failure.queue);
        Ok(recovered)
    }

    /// Whether the message was held back unsent for a pause that `retryNow` has ended since it was received.
    fn waits_for_ended_pause(&self, work: &mut Work<'_>, service: u32) -> VerbResult<bool> {
        if !(self.report.is_firm && self.assessment.is_deferral) {
            return Ok(false);
        }
        let queue = work.queue_of(service)?.number;
        Ok(work.queue(queue)?.pauses.is_empty())
    }

    /// Returns the next step and the wait before it, in milliseconds.
    fn decide(&self, retry: &mut Retry) -> (Next, Option<f64>) {
        if self.is_excused {
            return (Next::Immediate, None);
        }
        retry.error = Some(Rc::clone(&self.failure.error.message));
        retry.reason = Some(self.assessment.reason.clone().unwrap_or_else(|| Reason::new(Reason::ERROR)));
        let policy = &self.policy;
        if let FailureKind::Later(after) = self.failure.kind {
            retry.postponed += 1;
            if let Some(after) = after {
                // Only a hold has no end time.
                return (Next::Delayed, Some(after.min(f64::MAX)));
            }
            let times = if self.assessment.is_deferral { &mut retry.deferrals } else { &mut retry.backoffs };
            let wait = doubled(FIRST, *times, LONGEST);
            *times += 1;
            return (Next::Delayed, Some((wait * (1.0 - self.report.jitter.clamp(0.0, 1.0))).round()));
        }
        (retry.postponed, retry.backoffs, retry.deferrals) = (0, 0, 0);
        retry.attempts += 1;
        if policy.finally == Finally::Rollback {
            return (Next::Rollback, None);
        }
        let round = policy.immediate_retries + 1;
        let is_last =
            self.failure.kind == FailureKind::Unrecoverable || retry.attempts >= round * (policy.delayed_retries + 1);
        if !is_last && !retry.attempts.is_multiple_of(round) {
            return (Next::Immediate, None);
        }
        let rounds = crate::model::record::float(retry.attempts.div_ceil(round));
        let wait = policy.time_increase * rounds;
        if is_last && policy.finally == Finally::ErrorQueue {
            return if self.holds { (Next::Delayed, Some(NEVER)) } else { (Next::ErrorQueue, None) };
        }
        if is_last {
            return (Next::Delayed, Some(wait.clamp(FIRST, LONGEST)));
        }
        (Next::Delayed, Some(wait))
    }
}

/// Takes the retry state of `own` from its endpoint. Of another row's state, the headers and server failures are kept.
fn take_retry(work: &mut Work<'_>, id: EndpointId, side: &mut EndpointRecord, own: (Class, u64)) -> Retry {
    let retry = side.retry_of(own).cloned().unwrap_or_else(|| Retry::new(own));
    if let Some(Retry { row, headers, server_failures, .. }) = forget(work, id, side)
        && row != own
        && (!headers.is_undefined() || server_failures > 0)
    {
        side.attempted.overtaken = Some(Box::new(Retry { headers, server_failures, ..Retry::new(row) }));
    }
    retry
}

/// Stores the retry state of an endpoint's first row. With `retry_at`, readers skip the endpoint until then.
pub(crate) fn keep(work: &mut Work<'_>, id: EndpointId, mut retry: Retry, retry_at: Option<Instant>) -> VerbResult<()> {
    let Some(mut conversation) = work.conversation(id.conversation)? else { return Ok(()) };
    let Some(side) = conversation.side_mut(id.role).as_mut() else { return Ok(()) };
    retry.until = match retry_at {
        Some(at) => {
            let until = (at, clock_skew::begin(work)?);
            work.put_due(&Due::retry(id, until), due::retry_record(id, work.now));
            Some(until)
        }
        None => None,
    };
    let (row, error) = (retry.row, retry.error.clone().filter(|_| retry.is_on_hold()));
    side.retry = Some(Box::new(retry));
    // Loads the queue's record: the entry changes, so the flush must invalidate cached receive orders.
    work.count(side.service, |_| {})?;
    if let Some(error) = error {
        outcomes::set_for_row(work, &conversation, row, Some(OutcomeState::Failed { error }))?;
    }
    work.save(conversation);
    Ok(())
}

/// Removes and returns an endpoint's retry state, and cancels its wait.
pub(crate) fn forget(work: &mut Work<'_>, id: EndpointId, side: &mut EndpointRecord) -> Option<Retry> {
    let retry = side.retry.take()?;
    if let Some(until) = retry.until {
        work.drop_due(&Due::retry(id, until));
    }
    Some(*retry)
}

/// Forgets that a destination of a queue is down.
pub(crate) fn end_outage(work: &mut Work<'_>, queue: u32, destination: &str) -> VerbResult<()> {
    if work.queue(queue)?.outages.iter().any(|outage| *outage.destination == *destination) {
        work.change_queue(queue, |queue| queue.outages.retain(|outage| *outage.destination != *destination));
    }
    Ok(())
}
