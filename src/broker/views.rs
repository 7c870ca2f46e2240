//! The read-only views of a broker. They show committed state, never the changes of an open transaction.

use std::rc::Rc;

use super::Broker;
use crate::base::{Instant, Result};
use crate::model::{DelayedFilter, DelayedMessage, RowFilter, Rows};
use crate::runtime::view::Query;
use crate::views::archived::Archive;
use crate::views::delayed::NextDue;
use crate::views::endpoints::{Endpoint, EndpointFilter, Info};
use crate::views::queues::Count;
use crate::views::select::Select;
use crate::views::stats::{BrokerStats, Stats};
use crate::views::transmission::{TransmissionQueue, TransmissionRow};
use crate::views::{Extent, Page};

impl Broker {
    /// The rows of a queue, every status, in queuing order.
    ///
    /// # Errors
    /// `QueueNotFound`, `InvalidArgument`.
    pub async fn select(
        &self,
        queue: &str,
        filter: &RowFilter,
        position: Option<&[f64]>,
        extent: Extent,
    ) -> Result<Page<Rows>> {
        self.list(Select(queue.into(), filter.into()), position, extent).await
    }

    /// How many rows [`Broker::select`] would return.
    ///
    /// # Errors
    /// `QueueNotFound`, `InvalidArgument`.
    pub async fn count(&self, queue: &str, filter: &RowFilter) -> Result<u64> {
        self.see(Count(queue.into(), filter.into())).await
    }

    /// What this broker has done since it was opened, and what the database holds.
    ///
    /// # Errors
    /// Storage errors.
    pub async fn stats(&self) -> Result<BrokerStats> {
        self.see(Stats).await
    }

    /// Endpoints of conversations.
    ///
    /// # Errors
    /// Storage errors.
    pub async fn conversations(
        &self,
        filter: &EndpointFilter,
        position: Option<&[f64]>,
        extent: Extent,
    ) -> Result<Page<Endpoint>> {
        self.list(filter.clone(), position, extent).await
    }

    /// One endpoint; `None` when it is gone.
    ///
    /// # Errors
    /// Storage errors.
    pub async fn info(&self, handle: &str) -> Result<Option<Endpoint>> {
        self.see(Info(handle.into())).await
    }

    /// Messages that were sent but have not reached their destination queue, of one sending endpoint or of all.
    ///
    /// # Errors
    /// Storage errors.
    pub async fn transmission_queue(
        &self,
        conversation: Option<&str>,
        position: Option<&[f64]>,
        extent: Extent,
    ) -> Result<Page<TransmissionRow>> {
        let Page { rows, next } = self.list(TransmissionQueue(conversation.map(Rc::from)), position, extent).await?;
        Ok(Page { rows: rows.into_iter().map(|unsent| unsent.row).collect(), next })
    }

    /// The archived rows.
    ///
    /// # Errors
    /// `InvalidArgument`.
    pub async fn archive(&self, filter: &RowFilter, position: Option<&[f64]>, extent: Extent) -> Result<Page<Rows>> {
        self.list(Archive(filter.into()), position, extent).await
    }

    /// The delayed messages, in the order in which they will be delivered.
    ///
    /// # Errors
    /// `InvalidArgument`; storage errors.
    pub async fn delayed(
        &self,
        filter: &DelayedFilter,
        position: Option<&[f64]>,
        extent: Extent,
    ) -> Result<Page<DelayedMessage>> {
        self.list(filter.clone(), position, extent).await
    }

    /// When something is due next: a delayed message, a timer, a lifetime, a retry.
    ///
    /// # Errors
    /// Storage errors.
    pub async fn next_due(&self) -> Result<Option<Instant>> {
        self.see(NextDue).await
    }
}
