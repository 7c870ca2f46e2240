//! Finds when a route may next send, with one short read per remote service that has waiting messages.

use crate::base::{Instant, Result};
use crate::model::{OutgoingEntry, Services};
use crate::store::{Bound, StoreName, Tx};

/// The most services examined.
const SERVICES: usize = 1_024;

/// When a message for these services may next be sent. 0: at once. `None`: nothing waits.
pub(crate) async fn first(tx: &Tx, services: &Services) -> Result<Option<Instant>> {
    let mut first: Option<Instant> = None;
    let mut range = match services {
        Services::One(service) => OutgoingEntry::of_service(service),
        Services::AllBut(_) => OutgoingEntry::by_service(),
    };
    for _ in 0..SERVICES {
        let keys = tx.get_keys(StoreName::Turns, &range, Some(1)).await?;
        let Some((service, at)) = keys.first().and_then(OutgoingEntry::place) else { break };
        range.lower = Bound::Including(OutgoingEntry::after_service(&service));
        if services.has(&service) {
            first = Some(first.map_or(at, |first| first.min(at)));
        }
        if matches!(services, Services::One(_)) {
            break;
        }
    }
    Ok(first)
}
