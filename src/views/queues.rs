//! `queues` and `count`: from counters that the commits keep.

use std::rc::Rc;

use serde::Serialize;

use super::select::{Selection, select};
use super::stats::read_queues;
use super::{Extent, View, Viewpoint};
use crate::base::{Instant, Result};
use crate::model::message::count;
use crate::model::{Queue, QueueDefinition, RowQuery};
use crate::runtime::driver::{Driver, scope_with_due};
use crate::views::previews::unlocked_read;
use crate::work::{VerbResult, Work};

/// A queue, as `sys.service_queues` shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct QueueInfo {
    /// Its name.
    pub name: Rc<str>,
    /// RECEIVE is possible.
    pub is_receive_enabled: bool,
    /// Messages can enter it. Otherwise they wait in the transmission queue.
    pub is_enqueue_enabled: bool,
    /// Sent and received rows stay until END.
    pub is_retention_enabled: bool,
    /// Five rollbacks in a row switch it off.
    pub is_poison_message_handling_enabled: bool,
    /// Activation may start readers.
    pub is_activation_enabled: bool,
    /// It holds the runs of the saga with its name.
    pub is_saga: bool,
    /// Rows of status 1.
    pub ready: u64,
    /// Rows of status 0 and 3.
    pub retained: u64,
    /// The most consecutive rollbacks of any of its conversations.
    pub consecutive_rollbacks: u64,
}

/// Every queue, in the order of the names.
pub(crate) struct Queues;

impl View for Queues {
    type Output = Vec<QueueInfo>;

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        from.look(|work| {
            let catalog = read_queues(work)?;
            let info = |queue: &QueueDefinition, record: &Queue| QueueInfo {
                name: Rc::clone(&queue.name),
                is_receive_enabled: queue.receive_enabled,
                is_enqueue_enabled: queue.enqueue_enabled,
                is_retention_enabled: queue.retention,
                is_poison_message_handling_enabled: queue.poison_message_handling,
                is_activation_enabled: queue.activation,
                is_saga: queue.is_saga,
                ready: record.total(|counters| counters.ready),
                retained: record.total(|counters| counters.kept + counters.copies),
                consecutive_rollbacks: record.rollbacks(),
            };
            catalog.queues.values().map(|queue| work.queue(queue.number).map(|record| info(queue, record))).collect()
        })
        .await
    }
}

/// How many rows a [`Select`](super::select::Select) has.
pub(crate) struct Count(pub(crate) Rc<str>, pub(crate) RowQuery);

impl View for Count {
    type Output = u64;

    fn check(&self, _: Instant) -> Result<()> {
        self.1.check()
    }

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        let Self(queue, filter) = self;
        let Some(preview) = from.preview else {
            return from.read(&scope_with_due(), async |driver| count_rows(driver, queue, filter).await).await;
        };
        let (count, read) = preview
            .read(async |driver| {
                preview.replay(driver).await?;
                Ok((count_rows(driver, queue, filter).await?, unlocked_read(driver, queue, filter).await?))
            })
            .await?;
        preview.check_at_commit(read);
        Ok(count)
    }
}

/// How many rows `select` would give. A scan only where a message type, a group, a key, an order or a time is asked for.
async fn count_rows(driver: &mut Driver<'_>, name: &str, filter: &RowQuery) -> VerbResult<u64> {
    filter.check_for_queue()?;
    let has_bound = filter.after.or(filter.enqueued_since).or(filter.enqueued_before).is_some();
    if filter.message_type.is_some() || filter.group.is_some() || has_bound || filter.key.is_some() {
        let page = select(driver, Selection::of(Some(name)), filter, None, Extent::All).await?;
        return Ok(page.rows.iter().map(|rows| count(rows.count)).sum());
    }
    let total = driver.look(|work| counted(work, name, filter)).await?;
    Ok(filter.limit().map_or(total, |limit| total.min(limit)))
}

/// Counts from the counters of the queue, or of one endpoint.
fn counted(work: &mut Work<'_>, name: &str, filter: &RowQuery) -> VerbResult<u64> {
    let queue = work.look_up(|catalog| catalog.queue(name))?;
    let record = work.queue(queue.number)?;
    let counts = match &filter.conversation {
        None => [
            record.total(|of| of.kept),
            record.total(|of| of.ready),
            record.total(|of| of.parked),
            record.total(|of| of.copies),
        ],
        Some(handle) => {
            let Some((conversation, role)) = work.find(handle)? else { return Ok(0) };
            let side = conversation
                .side(role)
                .filter(|side| work.catalog.queue_of(side.service).is_some_and(|other| other.number == queue.number));
            side.map_or([0; 4], |side| [side.kept, side.unread, side.parked, side.copies])
        }
    };
    Ok(counts
        .into_iter()
        .zip([0.0, 1.0, 2.0, 3.0])
        .filter(|(_, status)| filter.has_status(*status))
        .map(|(count, _)| count)
        .sum())
}
