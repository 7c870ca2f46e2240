//! Who is about to have the store remove what a row of the hop takes the place of: one at a time.

use uuid::Uuid;

use crate::base::Instant;
use crate::model::{CLAIM, Handoff};
use crate::rules::delayed::handoff::{find, find_by_id, key, row};
use crate::store::{Change, StoreName};
use crate::work::{Outcome, UnitOfWork};

/// Somebody is about to have the store remove what a row takes the place of.
#[derive(Debug)]
pub(crate) struct Claim(pub(crate) u64);

impl Claim {
    /// Gives the claim if that is to be done, and by nobody else.
    pub(crate) fn run(&self, work: &mut UnitOfWork<'_>) -> Outcome<Option<Claimed>> {
        work.after_others()?;
        let Some(delayed) = find(work, self.0)? else { return Ok(None) };
        let handoff = delayed.handoff.unwrap_or_default();
        if handoff.claimed_until(work.now).is_some() {
            return Ok(None);
        }
        let until = work.now + CLAIM;
        work.write(Change::Put(StoreName::Delayed, key(self.0), row(&delayed, Handoff { claimed: until, ..handoff })));
        Ok(Some(Claimed { id: delayed.id, until }))
    }
}

/// Who is at a message. While that lasts nobody else makes such a claim, so the instant tells this one from another.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Claimed {
    id: Uuid,
    until: Instant,
}

/// The store has answered. A message that was moved meanwhile took the claim along, and would wait for its end.
pub(crate) fn give_back(work: &mut UnitOfWork<'_>, claimed: Option<&Claimed>) -> Outcome<()> {
    let Some(Claimed { id, until }) = claimed else { return Ok(()) };
    let Some(delayed) = find_by_id(work, *id)? else { return Ok(()) };
    let handoff = delayed.handoff.unwrap_or_default();
    if handoff.claimed.total_cmp(until).is_eq() {
        let row = row(&delayed, Handoff { claimed: 0.0, ..handoff });
        work.write(Change::Put(StoreName::Delayed, key(delayed.place.stamp), row));
        work.changes.notification.hop = true;
    }
    Ok(())
}
