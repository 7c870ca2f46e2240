//! Checks one call of a transaction against the committed state plus the transaction's own changes.

use std::rc::Rc;

use super::Transaction;
use crate::base::ErrorCode;
use crate::rules::poison::Attempt;
use crate::runtime::driver::{Driver, SCOPE as VIEWED};
use crate::store::{Mode, StoreName, transact};
use crate::verbs::{Answer, Verb};
use crate::work::{ChangeSet, Interrupt, Purpose, ReadSet, VerbResult};

impl Transaction {
    /// Dry-runs a verb. `changes` gets its effects only if it succeeds.
    pub(super) async fn attempt(&self, verb: &Rc<Verb>, call: u64, changes: &mut ChangeSet) -> VerbResult<Answer> {
        let is_receive = matches!(**verb, Verb::Receive(..));
        let mut marks = self.attempts.may_begin(&self.core, verb) || (is_receive && self.attempts.has_lanes());
        let mut has_room = true;
        loop {
            // What was read for an earlier call may have changed since.
            changes.forget_unchanged();
            let before = changes.mark();
            let outcome = self.dry_run(verb, call, changes, marks).await;
            match &outcome {
                Ok(Answer::Received(_, found)) if !marks && has_room && found.iter().any(|rows| rows.is_lane) => {
                    marks = true
                }
                // If the reserve has no room for the attempt's mark, receive without it, since receiving frees space.
                Err(Interrupt::Failed(error)) if marks && error.code() == ErrorCode::QuotaExceeded => {
                    has_room = self.core.make_room_for_mark().await;
                    marks = has_room;
                }
                Ok(_) => return outcome,
                // The storage transaction can also fail after the verb has run to its end.
                Err(_) => {
                    changes.back_to(&before);
                    return outcome;
                }
            }
            changes.back_to(&before);
        }
    }

    /// One dry run of a verb. With `marks`, also stores the mark of an attempt on the rows that it receives.
    async fn dry_run(&self, verb: &Rc<Verb>, call: u64, changes: &mut ChangeSet, marks: bool) -> VerbResult<Answer> {
        let mode = if marks { self.mode_of_mark(verb) } else { Mode::ReadOnly };
        let mut begun = None;
        let is_of_delayed = matches!(**verb, Verb::Cancel(_) | Verb::Reschedule(_) | Verb::Custom(_));
        let purpose = Purpose::DryRun(self.number);
        let scope: &[StoreName] = if is_of_delayed { &StoreName::ALL } else { &VIEWED };
        let attempt = transact(&*self.core.host.store, scope, mode, async |tx| {
            self.core.check_database(tx).await?;
            let mut reads = ReadSet::default();
            if let Some(queue) = verb.unfiltered_queue(&self.core) {
                reads.want_queue(queue);
                if let Some(entry) = self.core.heads.predict(queue) {
                    reads.want_stored(entry.side.conversation);
                }
            }
            let mut driver = Driver { call, ..Driver::new(&self.core, tx, &mut reads, changes) };
            let answer = match driver.run(purpose, |work| verb.run(work)).await {
                Err(Interrupt::StaleCatalog) => {
                    driver.read_definitions().await?;
                    driver.run(purpose, |work| verb.run(work)).await
                }
                outcome => outcome,
            }?;
            if let Answer::Received(_, consumes) = &answer
                && marks
            {
                begun = self.attempts.begin(&driver, consumes).await?;
            }
            Ok::<_, Interrupt>(answer)
        });
        let answer = attempt.await?;
        if let Some(begun) = begun {
            self.attempts.begun(&self.core, begun)?;
        }
        if !self.is_open() {
            self.attempts.withdraw(&self.core, Attempt::Withdrawn);
        }
        Ok(answer)
    }
}
