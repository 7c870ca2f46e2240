//! Records whether the custom store took the messages that the forwarder gave it from the handoff.

use super::claim::{Claimed, give_back};
use crate::base::{Error, Instant};
use crate::model::Handoff;
use crate::rules::delayed::dispatch::fail_one;
use crate::rules::delayed::handoff::{find, key, name, name_record, row, withdraw};
use crate::store::{Change, StoreName};
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work};

/// The store has taken these handoff rows. Each is a stamp, and the forwarder's claim if it made one.
pub(crate) struct Stored(pub(crate) Vec<(u64, Option<Claimed>)>);

impl Verb for Stored {
    type Output = ();

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Lookups, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    /// Deletes the rows. A message that was cancelled meanwhile has no row, and already has its tombstone.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        work.after_others()?;
        for (stamp, _) in &self.0 {
            work.reads.want(StoreName::Delayed, key(*stamp));
        }
        let mut taken = 0;
        for (stamp, claimed) in &self.0 {
            let Some(delayed) = find(work, *stamp)? else {
                give_back(work, claimed.as_ref())?;
                continue;
            };
            taken += 1;
            work.write(Change::Delete(StoreName::Delayed, key(*stamp)));
            if delayed.is_large() {
                work.write(Change::Delete(StoreName::Bodies, delayed.body_key()));
            }
            work.write(Change::Put(StoreName::Members, name(delayed.id), name_record(&delayed, true)));
        }
        work.uncount_delayed(taken)?;
        work.changes.notification.delayed = true;
        Ok(())
    }
}

/// The store has failed to take a message.
pub(crate) struct NotStored {
    pub(crate) stamp: u64,
    pub(crate) claimed: Option<Claimed>,
    pub(crate) error: Error,
    /// When to retry. `None` dead-letters the message.
    pub(crate) again_at: Option<Instant>,
}

impl Verb for NotStored {
    type Output = ();

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Lookups, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    /// Schedules a retry for this row alone, or dead-letters the message.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        work.after_others()?;
        let Some(mut delayed) = find(work, self.stamp)? else {
            // After a timeout the call may still take effect, so the claim stays.
            return give_back(work, self.claimed.as_ref().filter(|_| !self.error.is_timeout()));
        };
        let handoff = delayed.handoff.unwrap_or_default();
        if let Some(not_before) = self.again_at {
            let claimed = if self.error.is_timeout() { handoff.claimed } else { 0.0 };
            let handoff = Handoff { not_before, failures: handoff.failures + 1, claimed, ..handoff };
            work.write(Change::Put(StoreName::Delayed, key(self.stamp), row(&delayed, handoff)));
            return Ok(());
        }
        if delayed.is_large() {
            delayed.body.value = work.body(delayed.body_key())?.unwrap_or(delayed.body.value);
        }
        crate::custom_store::verbs::dispatch::leave_all(work, &delayed)?;
        withdraw(work, &delayed, true);
        work.uncount_delayed(1)?;
        fail_one(work, &delayed, &self.error, handoff.failures + 1)
    }
}
