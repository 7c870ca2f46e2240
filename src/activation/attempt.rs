//! One attempt: it calls the handler, then commits, counts the failure, or withdraws a batch that is to be split.

use std::rc::Rc;

use futures_util::future::{LocalBoxFuture, join, select};

use super::health::first_id;
use super::phase::Event;
use super::reader::Retries;
use super::{Activation, Call, Evidence, Failed, Handled, Policy, Stored, Verdict};
use crate::base::{Error, ErrorCode, Result, Value};
use crate::model::{Failure, FailureKind, Finally, Next, Recovered, Thrown};
use crate::runtime::transaction::Transaction;

/// From so many rollbacks of one message on there is a pause before the next attempt.
const POISON: u64 = 5;
/// While the storage is full, a result is stored again after a second, then after two, up to so many.
const LONGEST_WAIT_FOR_ROOM: u32 = 5;
const UNFINISHED: &str =
    "Twenty attempts in a row began and never ended: the tab or worker closed or crashed each time.";

/// What an attempt means for its reader.
pub(super) enum Ending {
    /// Its commit has brought the next messages.
    Successor(Call),
    /// The reader goes on with its retries.
    Continued,
    /// The message has to wait, or has left the queue.
    Failed,
    /// The messages were postponed, or nothing was counted.
    Deferred,
}

/// An attempt whose handler has ended.
struct Settlement<'a> {
    activation: &'a Activation,
    call: &'a Call,
    evidence: Evidence,
    context: Value,
    stored: Stored,
    /// Why its commit has failed.
    refusal: Option<Error>,
}

/// Receives the reader's next messages, if it is polled together with a commit.
pub(super) type Successor<'a> = LocalBoxFuture<'a, Option<Call>>;

impl Activation {
    /// Calls the handler. `None`: the batch is to be split first.
    pub(super) async fn handle(&self, call: &Call) -> Option<Handled> {
        let attempts_left = self.attempts_left(call);
        if self.is_stopping() || !call.tx.is_open() {
            return Some(Handled::unseen());
        }
        // Any message of a batch may have crashed the tab, so the last attempt is made with one.
        if call.count() > 1 && attempts_left <= 1 {
            return None;
        }
        call.tx.begin_handling();
        Some(match &self.settings.owner {
            Some(owner) => owner.attempt(self, call).await,
            None => self.handler.handle(call, None, (attempts_left == 0).then_some(UNFINISHED)).await,
        })
    }

    /// Stores what [`Self::handle`] has returned, and adds to `retries` what is to be tried next. Also returns the call's
    /// [`Handled::context`].
    pub(super) async fn settle(
        &self,
        call: &Call,
        handled: Option<Handled>,
        retries: &mut Retries,
        next: Option<Successor<'_>>,
    ) -> (Ending, Value) {
        let is_too_risky = handled.is_none();
        let Handled { result, evidence, context } = handled.unwrap_or_else(Handled::unseen);
        if let Verdict::Interrupted(Some(error)) | Verdict::Unseen(Some(error)) = &result {
            self.report_and_pause(error);
        }
        if evidence.has_new_destinations {
            self.backlog.invalidate();
        }
        let mut settlement =
            Settlement { activation: self, call, evidence, context, stored: Stored::Nothing, refusal: None };
        let ending = match result {
            Verdict::Done(failures) => settlement.commit(failures, retries, next).await,
            Verdict::Failed(failed) => settlement.fail(*failed, retries).await,
            Verdict::Interrupted(_) => {
                settlement.withdraw().await;
                Ending::Deferred
            }
            Verdict::Unseen(_) if is_too_risky => {
                settlement.evidence.assessment.applied = Some(0);
                settlement.withdraw().await;
                retries.split(&call.rows);
                Ending::Continued
            }
            Verdict::Skipped(unknown) => {
                let until = settlement.evidence.assessment.retry_by.unwrap_or(f64::INFINITY);
                self.skipper.skip(&call.tx, &self.settings.queue, &call.rows, unknown, until).await;
                settlement.stored = Stored::Skip;
                Ending::Deferred
            }
            // A reader that still found the mark would undo an untried step, or take a pivot after a cancel.
            Verdict::Unseen(_) if self.settings.owner.is_some() => {
                settlement.evidence.assessment.applied = Some(0);
                settlement.withdraw().await;
                Ending::Deferred
            }
            Verdict::Unseen(_) => {
                call.tx.put_back();
                Ending::Deferred
            }
        };
        call.tx.rollback();
        self.backoffs.end(call.attempt);
        self.handler.ended(&settlement.context, settlement.stored, settlement.refusal.as_ref()).await;
        (ending, settlement.context)
    }

    /// How many more attempts may end with their tab. [`Finally::Rollback`] leaves that to the queue's poison rule.
    fn attempts_left(&self, call: &Call) -> u64 {
        if self.settings.is_replay || self.settings.policy.recoverability.finally == Finally::Rollback {
            return u64::MAX;
        }
        call.rows.first().and_then(|rows| rows.precedents()?.attempts_left).unwrap_or(u64::MAX)
    }

    /// The failure of a call whose commit was refused.
    pub(crate) fn refused(&self, call: &Call, error: &Error, evidence: &Evidence) -> Failed {
        let failure = Failure {
            kind: FailureKind::Ordinary,
            error: error.into(),
            message_id: first_id(&call.rows),
            queue: Rc::clone(&self.settings.queue),
            stack: "".into(),
            endpoint: Rc::clone(&self.broker.core.host.name),
        };
        Failed { failure, report: evidence.report.clone(), assessment: evidence.assessment.clone(), policy: None }
    }

    /// Notes what follows a failure that was counted for so many messages.
    fn note_counted(&self, recovered: &Recovered, messages: usize) {
        if recovered.next != Next::Immediate {
            self.failed.set(self.failed.get().saturating_add(messages));
        }
        // If poison handling does not switch the queue off, only a pause of the pool slows such a message down.
        if recovered.next == Next::Rollback && recovered.attempts >= POISON {
            self.dispatch(Event::Failed);
        }
    }
}

impl Handled {
    fn unseen() -> Self {
        Self { result: Verdict::Unseen(None), evidence: Evidence::default(), context: Value::undefined() }
    }
}

impl Failed {
    /// Makes the commit count it.
    pub(crate) fn add_to(&self, tx: &Transaction, default: &Policy) -> Result<()> {
        let policy = self.policy.as_ref().unwrap_or(default);
        tx.assess(self.assessment.clone());
        tx.fail_message(self.failure.clone(), policy.recoverability.clone(), self.report.clone(), policy.holds)
    }
}

impl Settlement<'_> {
    async fn commit(
        &mut self,
        mut failures: Vec<Failed>,
        retries: &mut Retries,
        next: Option<Successor<'_>>,
    ) -> Ending {
        let Self { activation, call, .. } = *self;
        let written = match self.add_failures(&mut failures) {
            Err(error) => Err(error),
            Ok(()) => {
                let next = async { next.filter(|_| failures.is_empty())?.await };
                match join(self.store(None), next).await {
                    (Ok(_), next) => Ok(next),
                    (Err(error), _) => Err(error),
                }
            }
        };
        let error = match written {
            Ok(next) => {
                self.note_commit(!failures.is_empty(), retries);
                return next.map_or(Ending::Continued, Ending::Successor);
            }
            Err(error) => self.refusal.insert(error),
        };
        if call.tx.is_lost() || error.code().is_trouble() {
            return Ending::Deferred;
        }
        // A change that the handler added is no longer possible. A single message can't be split off, so its own error counts.
        let failed = match failures.pop() {
            Some(own) if call.count() == 1 => own,
            _ => activation.refused(call, error, &self.evidence),
        };
        self.fail(failed, retries).await
    }

    /// Adds the failures of single messages to the commit.
    fn add_failures(&self, failures: &mut [Failed]) -> Result<()> {
        let Self { activation, call, .. } = *self;
        let policy = &activation.settings.policy;
        for failed in &mut *failures {
            failed.report.jitter = activation.jitter;
            self.postpone_if_offline(failed);
            failed.add_to(&call.tx, policy)?;
        }
        // If no message is done, the first failure counts for the back-off, as a thrown one does.
        if let Some(first) = failures.iter().find(|failed| failed.failure.message_id == first_id(&call.rows))
            && call.tx.done_messages().is_empty()
        {
            activation.note_failure(call, &self.evidence, first.clone()).add_to(&call.tx, policy)?;
        }
        Ok(())
    }

    /// Without a network, any error may be that of a request. So only a refusal counts: the application's or the broker's.
    fn postpone_if_offline(&self, Failed { failure, .. }: &mut Failed) {
        let is_refusal = self.refusal.is_some() || failure.is_lasting_refusal(false);
        if self.evidence.is_offline && failure.kind == FailureKind::Ordinary && !is_refusal {
            failure.kind = FailureKind::Later(None);
        }
    }

    fn note_commit(&mut self, has_failures: bool, retries: &mut Retries) {
        let Self { activation, call, .. } = *self;
        self.stored = Stored::Commit;
        activation.dispatch(Event::Committed);
        let mut postponed = Vec::new();
        for recovered in call.tx.counted_failures().into_iter().rev() {
            activation.note_counted(&recovered, 1);
            match recovered.next {
                // A batch across keys keeps retries apart from other messages by itself.
                Next::Immediate if !activation.settings.across_keys => retries.singly(&recovered.handle),
                Next::Delayed if !recovered.is_on_hold() => postponed.push(recovered.handle),
                _ => {}
            }
        }
        let (count, first) = if has_failures {
            let done = call.tx.done_messages();
            (done.len(), done.into_iter().next())
        } else {
            (call.count(), Some(first_id(&call.rows)))
        };
        activation.handled.set(activation.handled.get().saturating_add(count));
        match first {
            Some(id) => activation.note_success(call, &self.evidence, &id),
            None => activation.note_postponed(call, &self.evidence, postponed),
        }
    }

    /// Counts a failure of the first message, postpones a batch across keys, or splits a batch.
    async fn fail(&mut self, mut failed: Failed, retries: &mut Retries) -> Ending {
        let Self { activation, call, .. } = *self;
        let Evidence { has_results, has_progressed, needs_smaller_batch, .. } = self.evidence;
        let is_later = matches!(failed.failure.kind, FailureKind::Later(_));
        let across_keys = activation.settings.across_keys;
        // A postponement is about the whole batch, unless some of its requests were sent, or a smaller one may succeed.
        let is_divisible = !is_later || needs_smaller_batch || if across_keys { has_results } else { has_progressed };
        if call.count() > 1 && is_divisible {
            if !across_keys {
                retries.split(&call.rows);
            } else if activation.halve(call, retries, needs_smaller_batch && !activation.backoffs.is_healthy()).is_err()
            {
                return Ending::Deferred;
            }
            self.withdraw().await;
            return Ending::Continued;
        }
        self.postpone_if_offline(&mut failed);
        let is_postponed = matches!(failed.failure.kind, FailureKind::Later(_));
        let failed = activation.note_failure(call, &self.evidence, failed);
        call.tx.assess(failed.assessment.clone());
        let Ok(Some(recovered)) = self.store(Some(&failed)).await else { return Ending::Deferred };
        self.stored = Stored::Failure;
        activation.note_counted(&recovered, if across_keys { call.count() } else { 1 });
        if recovered.next == Next::Immediate {
            retries.again(&recovered.handle);
            return Ending::Continued;
        }
        if !is_postponed {
            return Ending::Failed;
        }
        let mut handles = vec![recovered.handle];
        if across_keys {
            handles.extend(call.rows.iter().map(|rows| Rc::clone(&rows.handle)));
        }
        activation.note_postponed(call, &self.evidence, handles);
        Ending::Deferred
    }

    /// Ends the attempt without counting it.
    async fn withdraw(&self) {
        self.call.tx.assess(self.evidence.assessment.clone());
        self.call.tx.withdraw().await;
    }

    /// Stores a failure, or else commits. While the storage is full, the transaction keeps its groups and only the write
    /// is repeated, so no tab repeats the work. An error of the storage has been reported when it is returned.
    async fn store(&self, failed: Option<&Failed>) -> Result<Option<Recovered>> {
        let Self { activation, call: Call { tx, .. }, .. } = *self;
        let mut tries = 0;
        loop {
            let written = match failed.cloned() {
                Some(Failed { failure, report, policy, .. }) => {
                    let policy = policy.unwrap_or_else(|| activation.settings.policy.clone());
                    tx.recover(failure, policy.recoverability, report, policy.holds).await
                }
                None => tx.commit().await.map(|()| None),
            };
            let error = match written {
                Err(error) if !tx.is_lost() && (failed.is_some() || error.code().is_trouble()) => error,
                written => return written,
            };
            let thrown = Thrown::from(&error);
            // At each try, because a tab may have opened since.
            activation.handler.stalled(&thrown, Some(&self.context));
            let needs_room = error.code() == ErrorCode::QuotaExceeded && tx.is_open();
            if !needs_room || activation.state.get().is_drain || activation.is_stopping() {
                activation.report_and_pause(&thrown);
                return Err(error);
            }
            if tries == 0 {
                activation.broker.warn("recovery", thrown);
            }
            tries = LONGEST_WAIT_FOR_ROOM.min(tries + 1);
            let wait = activation.broker.core.host.pulse.timer.sleep(1_000.0 * f64::from(tries));
            select(activation.stopping.listen(), wait).await;
        }
    }
}
