//! The failed messages of all queues: listing, retrying and discarding them.

use std::time::SystemTime;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::Result;
use super::handle::Client;
use super::id::MessageId;
use super::list::{List, earlier};
use super::pending::PendingMessage;
use super::queue::retry_with;
use crate::base::Error;
use crate::broker::Broker;
use crate::model::{self, PendingState, RowFilter, Status};
use crate::runtime::view::Query;
use crate::verbs;
use crate::views::failed::SelectFailed;
use crate::views::{Extent, Page};

/// Selects failed messages, for [`Client::retry_failed`] and [`Client::discard_failed`]. A [`MessageId`] converts into one.
#[derive(Clone, Debug, Default)]
pub struct FailedFilter(verbs::FailedFilter);

impl FailedFilter {
    /// Every failed message.
    pub fn all() -> Self {
        Self::default()
    }

    /// The messages that have failed in this queue.
    pub fn queue(name: impl AsRef<str>) -> Self {
        Self(verbs::FailedFilter { failed_queue: Some(name.as_ref().into()), ..Default::default() })
    }

    /// Only those that have failed before this time.
    #[must_use]
    pub fn before(mut self, time: SystemTime) -> Self {
        self.0.failed_before = earlier(self.0.failed_before, time);
        self
    }
}

impl From<MessageId> for FailedFilter {
    fn from(id: MessageId) -> Self {
        Self(verbs::FailedFilter { message_id: Some(id.text()), ..Default::default() })
    }
}

impl<T> List<PendingMessage<T>, FailedFilter> {
    /// Only the messages that have failed in this queue.
    pub fn queue(self, name: impl AsRef<str>) -> Self {
        self.only(|filter| &mut filter.0.failed_queue, name.as_ref().into())
    }

    /// Only the messages that have failed before this time.
    pub fn before(mut self, time: SystemTime) -> Self {
        self.filter = self.filter.before(time);
        self
    }
}

impl Client {
    /// The failed messages of all queues: those in the error queue, and then those on hold, because a handler has
    /// failed or a server has refused them. Each one's [`dead_letter`](PendingMessage::dead_letter) says where it has failed,
    /// and why. Pass its id to [`retry_failed`](Self::retry_failed) or [`discard_failed`](Self::discard_failed).
    ///
    /// Last come the messages that this tab has [skipped](super::Queue#variants-of-other-releases). A retry does nothing for those.
    pub fn failed<T: DeserializeOwned + 'static>(&self) -> List<PendingMessage<T>, FailedFilter> {
        List::new(&self.connection, async |broker, filter, position, extent| {
            let Page { rows, next } = read(broker, &filter, position, extent).await?;
            Ok(Page { rows: rows.iter().map(PendingMessage::read).collect(), next })
        })
    }

    /// Retries [`failed`](Self::failed) messages, by [`MessageId`] or [`FailedFilter`], and returns how many. Each returns
    /// to its queue, ahead of the others there, or is sent again if it never arrived. A message stays failed if its queue
    /// is gone or its conversation has ended.
    #[doc(alias = "returnToSource", alias = "return_to_source")]
    pub async fn retry_failed(&self, filter: impl Into<FailedFilter>) -> Result<u64> {
        let FailedFilter(filter) = filter.into();
        self.connection.run(async move |broker| broker.redrive(&filter, None, None, false).await).await
    }

    /// [`Queue::retry_with`](super::Queue::retry_with) for any [`failed`](Self::failed) message.
    ///
    /// # Errors
    /// As `retry_with`; `QueueNotFound` if its queue is gone.
    pub async fn retry_failed_with<T: Serialize + DeserializeOwned>(&self, id: MessageId, body: &T) -> Result<bool> {
        let found = self.connection.run(async move |broker| read(broker, &id.into(), None, Extent::All).await).await?;
        let Some(failed) = found.rows.into_iter().find_map(|row| row.failed) else { return Ok(false) };
        retry_with(&self.connection, &failed.queue, id, body).await
    }

    /// Deletes [`failed`](Self::failed) messages, by [`MessageId`] or [`FailedFilter`], and returns how many.
    pub async fn discard_failed(&self, filter: impl Into<FailedFilter>) -> Result<u64> {
        let FailedFilter(filter) = filter.into();
        self.connection.run(async move |broker| broker.discard_failed(&filter).await).await
    }
}

async fn read(
    broker: &Broker,
    FailedFilter(wanted): &FailedFilter,
    position: Option<&[f64]>,
    extent: Extent,
) -> Result<Page<model::PendingMessage>, Error> {
    let ready = RowFilter { status: Some(vec![Status::Ready.number().into()]), ..RowFilter::default() };
    let page = broker.list(SelectFailed((&ready).into(), wanted.clone()), position, extent).await?;
    let mut messages = Vec::new();
    for rows in page.rows {
        // The view may give more than the filter selects.
        let Some(failed) = rows.failed.as_ref().filter(|failed| wanted.has(failed)) else { continue };
        for mut row in model::PendingMessage::of_rows(&rows, &failed.queue) {
            if row.state == PendingState::Failed && wanted.message_id.as_ref().is_none_or(|id| *id == row.message_id) {
                row.failed.clone_from(&rows.failed);
                messages.push(row);
            }
        }
    }
    Ok(Page { rows: messages, next: page.next })
}
