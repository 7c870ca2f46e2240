//! The length of `pending`, from counters and lookups. It reads no message.

use std::rc::Rc;

use super::{View, Viewpoint};
use crate::base::{Instant, Result};
use crate::model::failure_lookup;
use crate::model::message::count;
use crate::store::{Key, StoreName};
use crate::views::pending::{ListPending, PendingQuery};
use crate::work::{VerbResult, Work};

/// The length of a [`ListPending`].
pub(crate) struct CountPending(pub(crate) PendingQuery);

impl View for CountPending {
    type Output = u64;

    fn check(&self, _: Instant) -> Result<()> {
        self.0.filter.check()
    }

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        let Self(query) = self;
        let is_whole = query.filter.key.is_none() && query.filter.message_id.is_none() && query.state.is_none();
        if is_whole
            && from.core.host.delayed_store.is_none()
            && let Some(known) = from.look(|work| count_pending(work, &query.queue)).await?
        {
            return Ok(known);
        }
        Ok(count(ListPending(query.clone()).query(from).await?.rows.len()))
    }
}

/// `None`: the number of the queue's delayed messages is unknown, or it is an error queue, whose messages may have failed
/// in itself.
fn count_pending(work: &mut Work<'_>, name: &Rc<str>) -> VerbResult<Option<u64>> {
    // All are requested before the first `?`, so that they share one read phase.
    let numbers = work.numbers();
    let lookups = failure_lookup::of_source(Key::Text(Rc::clone(name)));
    let failed = work.get_keys(StoreName::Members, lookups, None).map(|keys| count(keys.len()));
    let queue = work.look_up(|catalog| catalog.queue(name))?.number;
    let record = work.queue(queue)?;
    let failed = failed?;
    if failed > 0 && record.total(|counters| counters.failed) > 0 {
        return Ok(None);
    }
    let queued = record.total(|counters| counters.ready + counters.held);
    Ok(numbers?.delayed_by_queue.map(|delayed| failed + queued + delayed.of(name)))
}
