//! Checks one call of a transaction against the committed state plus the transaction's own changes.

use super::Transaction;
use crate::base::ErrorCode;
use crate::rules::consume::Consume;
use crate::rules::poison::Attempt;
use crate::runtime::driver::{Driver, SCOPE as VIEWED};
use crate::store::{Mode, StoreName, transact};
use crate::verbs::receive::{Receive, Received};
use crate::work::{ChangeSet, Interrupt, Purpose, Ran, ReadSet, Stores, Verb, VerbResult};

impl Transaction {
    /// Dry-runs a verb. `changes` gets its effects only if it succeeds.
    pub(super) async fn attempt(&self, verb: &dyn Verb, call: u64, changes: &mut ChangeSet) -> VerbResult<Ran> {
        let begins =
            |receive: &Receive| self.attempts.may_begin(&self.core, &receive.queue) || self.attempts.has_lanes();
        let mut marks = verb.downcast().is_some_and(begins);
        let mut has_room = true;
        loop {
            // What was read for an earlier call may have changed since.
            changes.forget_unchanged();
            let before = changes.mark();
            let outcome = self.dry_run(verb, call, changes, marks).await;
            match &outcome {
                Ok(ran) if !marks && has_room && consumes(ran).iter().any(|rows| rows.is_lane) => marks = true,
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
    async fn dry_run(&self, verb: &dyn Verb, call: u64, changes: &mut ChangeSet, marks: bool) -> VerbResult<Ran> {
        let receive = verb.downcast::<Receive>();
        let mode = match receive {
            Some(receive) if marks => self.mode_of_mark(&receive.queue),
            _ => Mode::ReadOnly,
        };
        let mut begun = None;
        let purpose = Purpose::DryRun(self.number);
        let scope: &[StoreName] = if verb.needs().stores == Stores::Lookups { &StoreName::ALL } else { &VIEWED };
        let attempt = transact(&*self.core.host.store, scope, mode, async |tx| {
            self.core.check_database(tx).await?;
            let mut reads = ReadSet::default();
            if let Some(queue) = receive.and_then(|receive| receive.unfiltered_queue(&self.core)) {
                reads.want_queue(queue);
                if let Some(entry) = self.core.heads.predict(queue) {
                    reads.want_stored(entry.side.conversation);
                }
            }
            let mut driver = Driver { call, ..Driver::new(&self.core, tx, &mut reads, changes) };
            let ran = match driver.run_verb(purpose, verb).await {
                Err(Interrupt::StaleCatalog) => {
                    driver.read_definitions().await?;
                    driver.run_verb(purpose, verb).await
                }
                outcome => outcome,
            }?;
            if marks {
                begun = self.attempts.begin(&driver, consumes(&ran)).await?;
            }
            Ok::<_, Interrupt>(ran)
        });
        let ran = attempt.await?;
        if let Some(begun) = begun {
            self.attempts.begun(&self.core, begun)?;
        }
        if !self.is_open() {
            self.attempts.withdraw(&self.core, Attempt::Withdrawn);
        }
        Ok(ran)
    }
}

/// The rows that a verb has received, if any.
fn consumes(ran: &Ran) -> &[Consume] {
    ran.output.downcast_ref().map_or(&[], |received: &Received| &received.consumes)
}
