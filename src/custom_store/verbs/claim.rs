//! Claims on handoff rows. To replace a rescheduled message, the forwarder first removes the old one from the custom
//! store. It claims the row before that, so that a second leader does not remove the new one.

use uuid::Uuid;

use crate::base::Instant;
use crate::model::{CLAIM, Handoff};
use crate::rules::delayed::handoff::{find, find_by_id, key, row};
use crate::store::{Change, StoreName};
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work};

/// Claims the handoff row with this stamp.
pub(crate) struct Claim(pub(crate) u64);

impl Verb for Claim {
    type Output = Option<Claimed>;

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Lookups, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    /// Returns the claim, or `None` if the row is gone or already claimed.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<Option<Claimed>> {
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

/// A claim on a message. Claims never overlap, so `until` identifies it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Claimed {
    id: Uuid,
    until: Instant,
}

/// Releases a claim once the store has answered. A message that was rescheduled meanwhile inherited it, and would wait for it.
pub(crate) fn give_back(work: &mut Work<'_>, claimed: Option<&Claimed>) -> VerbResult<()> {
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
