//! Whether messages wait for a route. A service worker asks this before it reports a sync as complete.

use crate::base::Result;
use crate::model::{OutgoingEntry, Services};
use crate::store::StoreName;
use crate::views::{View, Viewpoint};

/// The conversations per read phase.
const PAGE: usize = 64;

/// Whether a route has something to send, now or as a retry. Accepted messages that await acknowledgement do not count.
pub(crate) struct Transmittable(pub(crate) Vec<Services>);

impl View for Transmittable {
    type Output = bool;

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        from.look(|work| {
            let Self(routes) = self;
            if routes.is_empty() {
                return Ok(false);
            }
            let mut entries = work.read_range(StoreName::Turns, OutgoingEntry::all(), None, OutgoingEntry::read)?;
            entries.retain(|entry| routes.iter().any(|services| services.has(&entry.service)));
            if entries.iter().any(|entry| entry.at <= 0.0) {
                return Ok(true);
            }
            for page in entries.chunks(PAGE) {
                let sides = page.iter().map(|entry| entry.side);
                work.need(sides.clone().map(|side| side.conversation), [])?;
                for id in sides {
                    let conversation = work.conversation(id.conversation)?;
                    let side = conversation.as_ref().and_then(|conversation| conversation.side(id.role));
                    if side.and_then(|side| side.outgoing.as_ref()?.next_attempt()).is_some() {
                        return Ok(true);
                    }
                }
            }
            Ok(false)
        })
        .await
    }
}
