//! Decides what follows a handler's failure (D35), in the storage transaction that counts it.
//!
//! The failed message stays first in its conversation and is retried at once a few times. Then the endpoint waits while
//! others proceed. After the last round, the policy holds the message, dead-letters it or lets it wait again; a
//! rollback policy leaves it to the poison rule instead. A message of an unordered lane waits in a new lane of its own.
//!
//! The attempts and the wait are stored on the endpoint, so they hold across reloads and tabs, and apply to its first
//! row only. A waiting endpoint has a due row and no ready-index entry, so readers do not see it. Only a
//! DialogTimer or an Error passes the waiting row: see `reading_order`.
//!
//! After three failures, or three postponements in a row, a message's retries go behind the ready messages of other keys
//! with the same priority. Otherwise a few messages that always time out could occupy all readers.

use std::rc::Rc;

use crate::base::{Decoded, EndpointId, Instant, doubled};
use crate::model::message::header_object;
use crate::model::record::float;
use crate::model::{
    Assessment, Class, Due, EndpointRecord, Failed, Failure, FailureKind, Finally, NEVER, Next, OutcomeState,
    RETRY_KEY, Reason, Recoverability, Recovered, Report, Retry, due,
};
use crate::rules::consume::Consume;
use crate::rules::delayed::series;
use crate::rules::error_queue::Unread;
use crate::rules::poison::{self, Attempt};
use crate::rules::removal::Marks;
use crate::rules::resume::{MissedResume, end_outage};
use crate::rules::run_reader::read_id;
use crate::rules::{clock_skew, error_queue, holds, lane, outcomes, pauses, replaced, retry_state};
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work, for_all, pass_over};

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

/// A name and a value.
type Header = (&'static str, Rc<str>);

/// What follows a failure.
#[derive(Clone, Copy)]
struct Decision {
    next: Next,
    /// The milliseconds before the next attempt.
    wait: Option<f64>,
}

impl Decision {
    const RETRY_NOW: Self = Self { next: Next::Immediate, wait: None };
    const ROLL_BACK: Self = Self { next: Next::Rollback, wait: None };
    const DEAD_LETTER: Self = Self { next: Next::ErrorQueue, wait: None };
    const HOLD: Self = Self::retry_after(NEVER);

    const fn retry_after(wait: f64) -> Self {
        Self { next: Next::Delayed, wait: Some(wait) }
    }

    /// Whether no attempt follows unless the application asks for one.
    fn is_final(self) -> bool {
        self.next == Next::ErrorQueue || self.wait == Some(NEVER)
    }
}

/// A row whose failure has been counted, but not stored yet.
struct Counted {
    id: EndpointId,
    handle: Rc<str>,
    retry: Retry,
    /// The headers that the message gets if the decision is final.
    headers: Vec<Header>,
    /// The row is retried in a lane of its own.
    steps_aside: bool,
}

impl Verb for Recover {
    type Output = Recovered;

    fn needs(&self) -> Needs {
        Needs {
            stores: Stores::plain_if(self.policy.finally != Finally::Rollback),
            bytes: 0.0,
            reserve: ReserveShare::Whole,
        }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<Recovered> {
        let others = self.postponed_with_it(work)?;
        self.end_attempts(work)?;
        let recovered = self.count(work, self.id, self.row, &self.failure.message_id, false)?;
        for (id, row, message_id) in others {
            self.count(work, id, row, &message_id, false)?;
        }
        replaced::end_unmarked(work, &self.marks.sides)?;
        Ok(recovered)
    }
}

impl Recover {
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
        let mut retry = retry_state::take(work, id, side, row);
        self.note_attempt(side, &mut retry);
        // Clearing the mark has taken back an attempt without effect. A step whose `tx.fetch` sent nothing was still called.
        let was_called = self.report.sent.is_some() || matches!(self.failure.kind, FailureKind::Later(_));
        if was_called && self.marks.applied == Some(0) && work.catalog.is_saga(side.service) {
            side.attempt_counts.begun += 1;
        }
        let headers = self.headers_for(side, row);
        // From here on `retry` says whether the row may have been sent.
        side.attempt_counts.was_begun = false;
        self.note_on_queue(work, side.service)?;

        let mut decision = self.decide(&mut retry);
        if self.waits_for_ended_pause(work, side.service)? && decision.wait.is_some() {
            decision = Decision::retry_after(0.0);
        }
        // The run was cancelled, retried or signalled during the attempt.
        if self.assessment.next_row.is_some_and(|next| side.next_expected > next) {
            retry.is_firm = false;
            decision = Decision::retry_after(0.0);
        }
        let is_stuck = work.catalog.is_saga(side.service) && decision.is_final();
        if let Some(by) = self.assessment.retry_by {
            decision.wait = decision.wait.map(|wait| wait.min(by - work.now).max(0.0));
        }
        let is_replaced = side.is_replaced(row);
        if is_stuck {
            lane::announce_result(work, &conversation)?;
        }
        work.save(conversation.clone());
        if is_replaced && replaced::end(work, &conversation, row)? {
            return Ok(nothing);
        }

        let is_unordered = row.0 == Class::Received && conversation.is_unordered();
        let steps_aside = steps_aside || (is_unordered && decision.wait.is_some());
        let counted = Counted { id, handle: Rc::clone(&handle), retry, headers, steps_aside };
        let mut recovered = self.carry_out(work, counted, decision)?;
        if is_stuck {
            // The end of its wait is its deadline, and no retry.
            recovered.retry_at = None;
        }
        self.notify(work, message_id, handle, &recovered);
        Ok(recovered)
    }

    /// Notes on the endpoint and in the retry state how the attempt went.
    fn note_attempt(&self, side: &mut EndpointRecord, retry: &mut Retry) {
        retry.server_failures += u64::from(self.assessment.is_server_failure);
        retry.has_timed_out = self.assessment.has_timed_out;
        retry.is_unsent = self.report.sent == Some(0);
        retry.refused_since = self.report.refused_since;
        retry.is_firm = self.report.is_firm;
        // On a full disk the attempt has no mark that would say so.
        if self.marks.applied != Some(0) {
            side.set_may_be_applied(retry.row);
        }
        if self.policy.finally != Finally::Rollback {
            // Only unfinished attempts in a row count.
            side.attempt_counts.unfinished = 0;
        }
    }

    /// Those of the reported headers that the row may get.
    fn headers_for(&self, side: &EndpointRecord, row: (Class, u64)) -> Vec<Header> {
        let mut headers = self.report.headers.clone();
        // After a takeover, another attempt may have begun since the handler asked for a new key.
        if self.assessment.applied.is_some() && side.may_be_applied(row) {
            headers.retain(|(name, _)| *name != RETRY_KEY);
        }
        headers
    }

    /// Stores the reported pause and outage, which also concern the queue's other messages.
    fn note_on_queue(&self, work: &mut Work<'_>, service: u32) -> VerbResult<()> {
        pauses::store_reported(work, service, &self.report, self.reported_at)?;
        if let Some(outage) = &self.assessment.outage {
            let queue = work.queue_of(service)?.number;
            end_outage(work, queue, &outage.destination)?;
            work.change_queue(queue, |queue| queue.outages.push(outage.clone()));
        }
        Ok(())
    }

    /// Moves the row to the error queue or to a lane of its own, or stores its retry state where it is.
    fn carry_out(&self, work: &mut Work<'_>, counted: Counted, mut decision: Decision) -> VerbResult<Recovered> {
        let Counted { id, mut handle, mut retry, headers, steps_aside } = counted;
        // A hold would stop its series.
        let is_occurrence = decision.is_final() && series::is_occurrence(work, id, retry.row)?;
        if is_occurrence {
            decision = Decision::DEAD_LETTER;
        }
        let mut leaving = None;
        if decision.next == Next::ErrorQueue || steps_aside {
            let unread = Unread::read(work, id, retry.row)?;
            if decision.next == Next::ErrorQueue && !unread.may_be_moved(work, &self.failure.queue)? {
                decision = Decision::retry_after(LONGEST);
            } else if decision.next == Next::ErrorQueue && !is_occurrence && self.keeps_order(work, id)? {
                decision = Decision::HOLD;
            }
            leaving = Some(unread);
        }
        if decision.is_final() && !headers.is_empty() {
            retry.headers = retry.headers.merged(&header_object(&headers));
        }
        let next = decision.next;
        let attempts = retry.attempts;
        let row = if steps_aside { (Class::Received, 0) } else { retry.row };
        let mut until = decision.wait.map(|wait| work.now + wait);
        match leaving {
            Some(unread) if next == Next::ErrorQueue => {
                error_queue::dead_letter(work, unread, &retry, &self.failure)?;
            }
            Some(unread) if steps_aside => handle = error_queue::step_aside(work, unread, retry, until)?,
            _ => keep(work, id, retry, until)?,
        }
        if decision.wait == Some(NEVER) {
            holds::describe(work, &handle, row, &self.failure)?;
        } else if next == Next::Delayed && self.resume.catch_up(work, &handle)? {
            until = Some(work.now);
        }
        Ok(Recovered { attempts, next, retry_at: until.filter(|at| *at < NEVER), handle })
    }

    /// Whether the default policy holds a message of this endpoint. Messages without a key share their lanes by chance.
    fn keeps_order(&self, work: &mut Work<'_>, id: EndpointId) -> VerbResult<bool> {
        let lane = work.require_conversation(id.conversation)?.lane;
        Ok(self.policy.finally == Finally::KeepOrder && lane.is_none_or(|lane| lane.key.text().is_some()))
    }

    fn notify(&self, work: &mut Work<'_>, message_id: &Rc<str>, handle: Rc<str>, recovered: &Recovered) {
        if !self.is_excused {
            work.changes.notification.failed.push(Failed {
                message_id: Rc::clone(message_id),
                queue: Rc::clone(&self.failure.queue),
                handle,
                error: self.failure.error.clone(),
                recovered: recovered.clone(),
                call: self.assessment.call.clone(),
            });
        }
        work.changes.notification.touch(&self.failure.queue);
    }

    /// Whether the message was held back unsent for a pause that `retryNow` has ended since it was received.
    fn waits_for_ended_pause(&self, work: &mut Work<'_>, service: u32) -> VerbResult<bool> {
        if !(self.report.is_firm && self.assessment.is_deferral) {
            return Ok(false);
        }
        let queue = work.queue_of(service)?.number;
        Ok(work.queue(queue)?.pauses.is_empty())
    }

    /// Counts the failure in `retry`, and decides what follows.
    fn decide(&self, retry: &mut Retry) -> Decision {
        if self.is_excused {
            return Decision::RETRY_NOW;
        }
        retry.error = Some(Rc::clone(&self.failure.error.message));
        retry.reason = Some(self.assessment.reason.clone().unwrap_or_else(|| Reason::new(Reason::ERROR)));
        if let FailureKind::Later(after) = self.failure.kind {
            return self.postpone(retry, after);
        }
        retry.postponed = 0;
        retry.backoffs = 0;
        retry.deferrals = 0;
        retry.attempts += 1;
        self.apply_policy(retry.attempts)
    }

    /// The message waits as long as the handler asked, or else twice as long as before. No attempt is used up.
    fn postpone(&self, retry: &mut Retry, after: Option<f64>) -> Decision {
        retry.postponed += 1;
        if let Some(after) = after {
            // Only a hold has no end time.
            return Decision::retry_after(after.min(f64::MAX));
        }
        let times = if self.assessment.is_deferral { &mut retry.deferrals } else { &mut retry.backoffs };
        let wait = doubled(FIRST, *times, LONGEST);
        *times += 1;
        Decision::retry_after((wait * (1.0 - self.report.jitter.clamp(0.0, 1.0))).round())
    }

    /// A round is an attempt and its immediate retries. The wait grows with each round.
    fn apply_policy(&self, attempts: u64) -> Decision {
        let policy = &self.policy;
        if policy.finally == Finally::Rollback {
            return Decision::ROLL_BACK;
        }
        let attempts_per_round = policy.immediate_retries + 1;
        let max_attempts = attempts_per_round * (policy.delayed_retries + 1);
        let wait = policy.time_increase * float(attempts.div_ceil(attempts_per_round));
        if attempts < max_attempts && self.failure.kind != FailureKind::Unrecoverable {
            let ends_round = attempts.is_multiple_of(attempts_per_round);
            return if ends_round { Decision::retry_after(wait) } else { Decision::RETRY_NOW };
        }
        match policy.finally {
            Finally::KeepOrder | Finally::ErrorQueue if self.holds => Decision::HOLD,
            Finally::KeepOrder | Finally::ErrorQueue => Decision::DEAD_LETTER,
            _ => Decision::retry_after(wait.clamp(FIRST, LONGEST)),
        }
    }
}

/// Stores the retry state of an endpoint's first row. With `retry_at`, readers skip the endpoint until then.
pub(crate) fn keep(work: &mut Work<'_>, id: EndpointId, mut retry: Retry, retry_at: Option<Instant>) -> VerbResult<()> {
    let mut conversation = work.require_conversation(id.conversation)?;
    let side = conversation.require_side_mut(id.role)?;
    retry.until = match retry_at {
        Some(at) => {
            let until = (at, clock_skew::begin(work)?);
            work.put_due(&Due::retry(id, until), due::retry_record(id, work.now));
            Some(until)
        }
        None => None,
    };
    let (row, error) = (retry.row, retry.error.clone().filter(|_| retry.is_on_hold()));
    if side.retry.is_some() {
        side.passing.push(retry);
    } else {
        side.retry = Some(Box::new(retry));
    }
    // Loads the queue's record: the entry changes, so the flush must invalidate cached receive orders.
    work.count(side.service, |_| {})?;
    if let Some(error) = error {
        outcomes::set_for_row(work, &conversation, row, Some(OutcomeState::Failed { error }))?;
    }
    work.save(conversation);
    Ok(())
}

/// Removes all retry states of an endpoint, and cancels their waits.
pub(crate) fn forget(work: &mut Work<'_>, id: EndpointId, side: &mut EndpointRecord) {
    retry_state::remove(work, id, side, &|_| true);
}
