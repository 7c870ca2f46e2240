//! Resets the back-off of failed transmissions, when the network is back or the application asks for an attempt.

use crate::base::{CollectVec, EndpointId};
use crate::model::ready_index::side_of;
use crate::model::{OutgoingEntry, Services};
use crate::store::{Bound, Key, StoreName};
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work};

/// The most conversations examined in one storage transaction.
const PAGE: u32 = 256;

/// Resets one page of the conversations that await transmission, oldest first.
pub(crate) struct ResetBackoff {
    /// With `Some`, it instead offers again what a transport has accepted for these services.
    pub(crate) accepted: Option<Services>,
    /// The page begins after this key.
    pub(crate) after: Option<Key>,
}

impl Verb for ResetBackoff {
    type Output = Option<Key>;

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    /// Returns `after` for the next page, if there is one.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<Option<Key>> {
        work.after_others()?;
        let mut range = OutgoingEntry::all();
        if let Some(after) = &self.after {
            range.lower = Bound::Excluding(after.clone());
        }
        let keys: Vec<Key> =
            work.get_keys(StoreName::Turns, range, Some(PAGE))?.iter().filter_map(Key::from_value).collect_vec();
        let sides: Vec<EndpointId> = keys.iter().filter_map(side_of).collect_vec();
        work.need(sides.iter().map(|side| side.conversation), [])?;
        for id in sides {
            match &self.accepted {
                Some(services) => offer_again(work, id, services)?,
                None => resume(work, id)?,
            }
        }
        let is_full = u32::try_from(keys.len()).unwrap_or(u32::MAX) >= PAGE;
        Ok(keys.last().filter(|_| is_full).cloned())
    }
}

/// Offers accepted but unacknowledged messages again: they may have been lost.
pub(crate) fn offer_again(work: &mut Work<'_>, id: EndpointId, services: &Services) -> VerbResult<()> {
    let conversation = crate::work::pass_over(work.conversation(id.conversation), &mut None)?.flatten();
    let Some(mut conversation) = conversation else { return Ok(()) };
    let is_its = services.has(conversation.service(id.role.other()));
    let outgoing = conversation.side_mut(id.role).as_mut().and_then(|side| side.outgoing.as_mut());
    let Some(outgoing) = outgoing.filter(|outgoing| is_its && outgoing.accepted > outgoing.acknowledged) else {
        return Ok(());
    };
    (outgoing.accepted, outgoing.offer_again_at) = (outgoing.acknowledged, None);
    work.changes.notification.transmission = true;
    work.save(conversation);
    Ok(())
}

/// Clears a conversation's retry time, but no hold. An unreadable conversation is skipped here, and reported when it is picked.
pub(crate) fn resume(work: &mut Work<'_>, id: EndpointId) -> VerbResult<()> {
    let conversation = crate::work::pass_over(work.conversation(id.conversation), &mut None)?.flatten();
    let Some(mut conversation) = conversation else { return Ok(()) };
    let outgoing = conversation.side_mut(id.role).as_mut().and_then(|side| side.outgoing.as_mut());
    if outgoing.is_some_and(|outgoing| !outgoing.is_on_hold() && outgoing.retry_at.take().is_some()) {
        work.changes.notification.transmission = true;
        work.save(conversation);
    }
    Ok(())
}
