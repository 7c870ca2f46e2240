//! The verbs of [`Broker`] and [`Transaction`] that take more than one call, or that both APIs share.
//!
//! A broker's `call` commits at once; a transaction's checks the verb and keeps it for the commit.

use std::rc::Rc;

use super::Broker;
use crate::base::{Instant, Result};
use crate::model::{PendingFilter, PendingState, RowFilter, Rows};
use crate::runtime::call::{Execute, calling};
use crate::runtime::transaction::Transaction;
use crate::runtime::view::Query;
use crate::verbs::pending::Action;
use crate::verbs::{Cancel, Reschedule};
use crate::views::previews;
use crate::views::select::Select;
use crate::views::{Extent, Page};

/// Moves a delayed message to the time `to`. Returns false if the message is no longer waiting.
/// A transaction's commit fails with `Conflict` if the message has gone since this call.
pub(crate) async fn reschedule(scope: &dyn Execute, id: &str, to: Instant) -> Result<bool> {
    let is_found: bool = calling(scope.execute(Rc::new(Reschedule { id: id.into(), to }), None)).await?;
    match scope.core().delayed_backend.get() {
        Some(backend) if !is_found => backend.reschedule(scope, id, to).await,
        _ => Ok(is_found),
    }
}

impl Broker {
    /// Cancels a delayed message. True: it will not be delivered. False: it is no longer waiting, or never was.
    ///
    /// # Errors
    /// `InvalidArgument`; storage errors.
    pub async fn cancel(&self, id: &str) -> Result<bool> {
        let is_found = self.call(Cancel { id: id.into() }).await?;
        match self.core.delayed_backend.get() {
            Some(backend) if !is_found => backend.cancel(&self.core, id).await,
            _ => Ok(is_found),
        }
    }
}

impl Transaction {
    /// Cancels a delayed message at the commit, which fails with `Conflict` if the message has gone since this call.
    /// Returns false if the message is no longer waiting.
    ///
    /// # Errors
    /// As [`Broker::cancel`].
    pub async fn cancel(&self, id: &str) -> Result<bool> {
        previews::cancel_delayed(self, id).await
    }

    /// [`Broker::cancel_pending`] at the commit. It also finds what the transaction has enqueued so far, but not what
    /// it has received. The commit removes what matches then, and fails with `Conflict` if that is less than this call has
    /// counted. Later receives pass over the lanes that it changes.
    ///
    /// # Errors
    /// As [`Broker::cancel_pending`]; the error that a commit would meet.
    pub async fn cancel_pending(
        &self,
        queue: &str,
        filter: &PendingFilter,
        state: Option<PendingState>,
    ) -> Result<u64> {
        previews::cancel(self, queue, filter, state, Action::Cancel).await
    }

    /// [`Broker::select`], as a commit at the time of the first page would leave the queue, before its retention limits
    /// apply. It takes no lock. The transaction's own rows get their final time, numbers and lane in the commit.
    ///
    /// # Errors
    /// As `Broker::select`; the error that a commit would meet.
    pub async fn select(
        &self,
        queue: &str,
        filter: &RowFilter,
        position: Option<&[f64]>,
        extent: Extent,
    ) -> Result<Page<Rows>> {
        self.list(Select(queue.into(), filter.into()), position, extent).await
    }

    /// [`Self::select`] for the rows of status 0 and 3 of `filter.conversation` or `filter.group`, in whichever queue.
    /// It locks the group. The commit fails with `Conflict` if another reader has received from these conversations since,
    /// or if the transaction ends one of them and others have sent on them since.
    ///
    /// # Errors
    /// `InvalidArgument`, also if the queue has no retention; `GroupLocked`; the error that a commit would meet.
    pub async fn retained(&self, filter: &RowFilter) -> Result<Vec<Rows>> {
        Ok(previews::retained(self, filter, None).await?.rows)
    }
}
