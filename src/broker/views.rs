//! The read-only views of a broker. They show committed state, never the changes of an open transaction.

use std::rc::Rc;

use super::Broker;
use crate::base::{Instant, Result};
use crate::features::views::endpoints::{Endpoint, EndpointFilter};
use crate::features::views::stats::BrokerStats;
use crate::features::views::transmission::TransmissionRow;
use crate::features::views::{Extent, Page, QueryResult, View, Viewpoint, query};
use crate::model::{DelayedFilter, DelayedMessage, RowFilter, Rows};
use crate::runtime::call::Execute;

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
        let result = self.see(&View::Select(queue.into(), filter.into()), position, extent).await?;
        extract!(result, QueryResult::Rows(page) => page)
    }

    /// How many rows [`Broker::select`] would return.
    ///
    /// # Errors
    /// `QueueNotFound`, `InvalidArgument`.
    pub async fn count(&self, queue: &str, filter: &RowFilter) -> Result<u64> {
        let result = self.see(&View::Count(queue.into(), filter.into()), None, Extent::All).await?;
        extract!(result, QueryResult::Count(count) => count)
    }

    /// What this broker has done since it was opened, and what the database holds.
    ///
    /// # Errors
    /// Storage errors.
    pub async fn stats(&self) -> Result<BrokerStats> {
        extract!(self.see(&View::Stats, None, Extent::All).await?, QueryResult::Stats(stats) => stats)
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
        let result = self.see(&View::Conversations(filter.clone()), position, extent).await?;
        extract!(result, QueryResult::Endpoints(page) => page)
    }

    /// One endpoint; `None` when it is gone.
    ///
    /// # Errors
    /// Storage errors.
    pub async fn info(&self, handle: &str) -> Result<Option<Endpoint>> {
        let result = self.see(&View::Info(handle.into()), None, Extent::All).await?;
        extract!(result, QueryResult::Endpoints(mut page) => page.rows.pop())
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
        let result = self.see(&View::TransmissionQueue(conversation.map(Rc::from)), position, extent).await?;
        let Page { rows, next } = extract!(result, QueryResult::TransmissionQueue(page) => page)?;
        Ok(Page { rows: rows.into_iter().map(|unsent| unsent.row).collect(), next })
    }

    /// The archived rows.
    ///
    /// # Errors
    /// `InvalidArgument`.
    pub async fn archive(&self, filter: &RowFilter, position: Option<&[f64]>, extent: Extent) -> Result<Page<Rows>> {
        extract!(self.see(&View::Archive(filter.into()), position, extent).await?, QueryResult::Rows(page) => page)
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
        let view = View::Delayed(filter.clone(), Vec::new());
        extract!(self.see(&view, position, extent).await?, QueryResult::Delayed(page) => page)
    }

    /// When something is due next: a delayed message, a timer, a lifetime, a retry.
    ///
    /// # Errors
    /// Storage errors.
    pub async fn next_due(&self) -> Result<Option<Instant>> {
        extract!(self.see(&View::NextDue, None, Extent::All).await?, QueryResult::Next(next) => next)
    }

    /// Runs any view, and repeats it if a suspension interrupted it.
    pub(crate) async fn see(&self, view: &View, position: Option<&[f64]>, extent: Extent) -> Result<QueryResult> {
        self.check_open()?;
        view.check(self.core.host.clock.now())?;
        self.staged.catch_up().await;
        let mut result = loop {
            let closings = self.core.gate.closings();
            match query(Viewpoint::committed(&self.core), view, position, extent).await {
                Err(error) if self.core.was_cut_off(&error, closings) => {}
                result => break result?,
            }
        };
        result.add_activity(&self.core, &self.tally);
        Ok(result)
    }
}
