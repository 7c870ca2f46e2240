//! How a transaction ends: it commits, is rolled back, or fails.

use std::rc::Rc;

use super::verdicts::check_failures;
use super::{Phase, Transaction};
use crate::base::{CollectVec, Error, ErrorCode, Result};
use crate::model::history::HTTP_STATUS;
use crate::model::rows::RowAddress;
use crate::model::{Counts, Failure, FailureKind, Loss, Recoverability, Recovered, Report};
use crate::rules::poison::Attempt;
use crate::rules::recoverability::Recover;
use crate::verbs::commit::Commit;
use crate::work::{Purpose, Ran, Verb, VerbResult, typed};

impl Transaction {
    /// Commits all verbs in one storage transaction and resolves after it is complete. Waits for running calls first.
    ///
    /// # Errors
    /// `TransactionClosed` if another reader committed first; the error of a verb that is no longer possible, with
    /// `details.at` = "commit"; `Conflict` if retained rows that it has read have changed; storage errors. Nothing was
    /// committed then, unless the error says that the outcome is unknown.
    pub async fn commit(&self) -> Result<()> {
        let state = self.borrow_state().await?;
        let calls = self.with_failures(&state.done);
        if let Err(error) = check_failures(&self.amendments.applied_to(calls.clone())) {
            self.return_state(state);
            return Err(error);
        }
        let verbs = self.amendments.applied_to(state.with_checks(calls));
        self.phase.set(Phase::Committing);
        let outcome = if verbs.is_empty() {
            Ok(())
        } else {
            let verbs = state.checks.iter().cloned().chain(verbs).collect_vec();
            let all: Rc<dyn Verb> = Rc::new(Commit { verbs, closings: self.core.gate.closings() });
            let stored = match self.staged.before(&*all).await {
                Ok(()) => self.store_repaired(all).await,
                refused => refused,
            };
            stored.inspect(|()| self.core.locks.leases_deleted(self.number))
        };
        if self.reopen_after(&outcome) {
            self.return_state(state);
            return outcome;
        }
        let phase = match &outcome {
            Ok(()) => {
                self.attempts.forget();
                for committed in self.on_commit.take() {
                    committed();
                }
                Phase::Over
            }
            Err(error) => {
                self.core.runs.clear();
                self.count_rollback();
                Phase::Refused(error.code())
            }
        };
        self.end(phase);
        self.core.leases_given_back().await;
        outcome
    }

    /// Rolls back because the application could not process what it received. Five such rollbacks in a row on one
    /// conversation are poison. `reason` is the code of the broker error that caused the failure, if any. Storage and
    /// lock errors are not counted, because the messages did not cause them.
    pub async fn fail(&self, reason: Option<ErrorCode>) {
        if !self.is_open() || reason.is_some_and(ErrorCode::is_circumstance) {
            self.rollback();
            return self.core.leases_given_back().await;
        }
        let is_excused = self.first.borrow().is_some_and(|row| self.excuse(row));
        self.end_attempts(if is_excused { Attempt::Withdrawn } else { Attempt::Failed }).await;
    }

    /// [`rollback`](Self::rollback), but it keeps its groups until the end of the attempt is stored. The next reader is
    /// then sure to see the [assessment](Self::assess).
    pub async fn withdraw(&self) {
        if self.is_open() {
            self.end_attempts(Attempt::Withdrawn).await;
        }
    }

    async fn end_attempts(&self, attempt: Attempt) {
        self.phase.set(Phase::Committing);
        self.core.runs.clear();
        if let Some(verb) = self.attempts.end(attempt) {
            // If this can't be stored, the attempt's mark stays and counts as an unfinished attempt.
            let _ = self.store(Rc::new(verb)).await;
        }
        self.end(Phase::Over);
        self.core.leases_given_back().await;
    }

    /// Whether it ended for an outside reason: it lost its locks or a race to commit, or its broker was closed.
    pub fn is_lost(&self) -> bool {
        let phase = self.phase.get();
        matches!(
            phase,
            Phase::Closed | Phase::Lost(_) | Phase::Refused(ErrorCode::TransactionClosed | ErrorCode::Closed)
        )
    }

    /// Whether its commit failed with a storage error.
    pub fn is_unstored(&self) -> bool {
        matches!(self.phase.get(), Phase::Refused(code) if code.is_trouble())
    }

    /// Rolls back because the handler of the first received message failed, counts the failure, and returns what
    /// happens to the message next. Also works after a failed commit. Returns `None` and counts nothing if no message
    /// was received, the transaction is lost, or its commit failed with a storage error. If the error's code is that of a
    /// refusal that can't succeed later, this attempt is the last.
    ///
    /// `report` is that of a handler that sends messages to a server. It becomes the next attempt's
    /// [`Rows::history`](crate::model::Rows::history). With `holds`, a message that the policy would move to the error queue is
    /// put *on hold*: it stays first in its conversation, which no reader gets until the message is retried, cancelled or expired.
    ///
    /// # Errors
    /// Storage errors; the failure is not counted then.
    pub async fn recover(
        &self,
        failure: Failure,
        policy: Recoverability,
        report: Report,
        holds: bool,
    ) -> Result<Option<Recovered>> {
        let first = self.first.borrow_mut().take();
        let Some(row) = first.filter(|_| !self.is_lost() && !self.is_unstored()) else {
            self.rollback();
            return Ok(None);
        };
        let is_open = self.is_open();
        if is_open {
            self.phase.set(Phase::Committing);
            self.core.runs.clear();
        }
        let recover =
            Recover { batch: self.batch.borrow().clone(), ..self.recovery(row, failure, policy, report, holds) };
        let purpose = if is_open { Purpose::CommitOf(self.number) } else { Purpose::Commit };
        let outcome = self.core.commit(Rc::new(recover), purpose, 0, None, Some(Rc::clone(&self.tally))).await;
        let outcome = outcome.map_err(Error::from);
        if is_open && self.reopen_after(&outcome) {
            self.first.replace(first);
            return outcome.map(|_| None);
        }
        self.attempts.forget();
        if is_open {
            self.end(Phase::Over);
        }
        self.core.leases_given_back().await;
        typed(outcome?.output).map(Some)
    }

    /// The step that counts a failure of one row.
    pub(super) fn recovery(
        &self,
        (id, row): RowAddress,
        mut failure: Failure,
        policy: Recoverability,
        report: Report,
        holds: bool,
    ) -> Recover {
        let is_of_commit = matches!(self.phase.get(), Phase::Refused(_));
        if failure.kind == FailureKind::Ordinary && failure.is_lasting_refusal(is_of_commit) {
            failure.kind = FailureKind::Unrecoverable;
        }
        let (attempts, mut marks) = self.attempts.current();
        marks.applied = marks.applied.or(report.sent);
        let assessment = self.attempts.assessment.borrow().clone();
        let reported_at = self.core.host.clock.now();
        let is_answered = report.headers.iter().any(|(name, _)| *name == HTTP_STATUS);
        let is_excused = !is_answered && !matches!(failure.kind, FailureKind::Later(_)) && self.excuse((id, row));
        let resume = self.circumstances.get().map(|during| Rc::clone(&during.resume)).unwrap_or_default();
        Recover {
            id,
            row,
            batch: Vec::new(),
            attempts,
            marks,
            failure,
            policy,
            holds,
            report,
            reported_at,
            assessment,
            resume,
            is_excused,
        }
    }

    /// Undoes everything: received messages are ready again, and sent ones are discarded.
    pub fn rollback(&self) {
        if self.is_open() {
            // The application may have changed the bodies that it received, so they must be read again.
            self.core.runs.clear();
            self.end(Phase::Over);
        }
    }

    /// Rolls back because the broker is closing. Later calls fail with `Closed`.
    pub(crate) fn close(&self) {
        if self.is_open() {
            self.core.runs.clear();
            self.end(Phase::Closed);
        }
    }

    /// Rolls back because of a loss, and calls `on_lost`. A commit in progress is left to its own checks.
    pub(crate) fn lose(&self, loss: Loss) {
        if self.is_open() {
            self.core.runs.clear();
            let lost = self.on_lost.take();
            self.end(Phase::Lost(loss));
            if let Some(lost) = lost {
                lost(&loss.error());
            }
        }
    }

    /// Returns whether the transaction is open again: see [`Self::stay_open_when_full`].
    fn reopen_after<T>(&self, outcome: &Result<T>) -> bool {
        let is_full = outcome.as_ref().is_err_and(|error| error.code() == ErrorCode::QuotaExceeded);
        // A suspension during the commit has released its groups.
        if is_full && self.stays_open_when_full.get() && self.core.locks.holds_any(self.number) {
            self.phase.set(Phase::Open);
            self.uncover();
        }
        self.is_open()
    }

    /// Commits a verb. If it meets a corrupt record, repairs that and tries again.
    async fn store_repaired(&self, verb: Rc<dyn Verb>) -> Result<()> {
        let mut repaired = None;
        loop {
            match self.store(Rc::clone(&verb)).await.map_err(Error::from) {
                Err(error) if self.core.repair(&error, &mut repaired).await? => {}
                outcome => return outcome.map(drop),
            }
        }
    }

    async fn store(&self, verb: Rc<dyn Verb>) -> VerbResult<Ran> {
        self.core.commit(verb, Purpose::CommitOf(self.number), 0, None, Some(Rc::clone(&self.tally))).await
    }

    pub(crate) fn count_rollback(&self) {
        self.tally.add(&Counts { rollbacks: 1, ..Counts::default() });
    }

    fn end(&self, phase: Phase) {
        // A running call may be waiting for a group.
        if self.phase.replace(phase) == Phase::Open && self.state.borrow().is_none() {
            self.core.locks.wake();
        }
        // The callback may own this transaction, which would be a reference cycle.
        drop(self.on_lost.take());
        drop(self.next_locks.take());
        // The state is absent if a commit or a running call has it. That one then counts the rollback.
        if self.state.take().is_some_and(|state| !state.done.is_empty()) {
            self.count_rollback();
        }
        self.attempts.withdraw(&self.core, Attempt::Withdrawn);
        self.core.locks.release(self.number);
        drop(self.lookahead.take());
        self.ended.notify();
        for waiter in self.waiting.take() {
            _ = waiter.send(());
        }
    }
}
