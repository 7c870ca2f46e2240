//! Batches across keys: how a transaction receives one, and how a failed one is received again in parts.

use std::rc::Rc;

use super::Transaction;
use crate::base::{Error, Result};
use crate::model::Rows;
use crate::runtime::batch::Cancelled;
use crate::runtime::call::{Execute, calling};
use crate::runtime::forecast::lock_next_batch;
use crate::verbs::ReceiveOptions;
use crate::verbs::receive::{Receive, Received, Span};
use crate::verbs::receive_batch::Reservation;

impl Transaction {
    /// Receives up to `top` ready messages of any groups, for a handler, and at most 1 MiB unless the first is larger. It
    /// waits for up to `timeout` milliseconds. If the handler asks for a later retry, [`Self::recover`] postpones them all.
    ///
    /// # Errors
    /// As [`Self::receive`] with `activated`.
    pub async fn receive_batch(
        &self,
        queue: &str,
        top: f64,
        timeout: Option<f64>,
        cancelled: Option<Cancelled>,
    ) -> Result<Vec<Rows>> {
        let rows = self.receive_across(queue, top, timeout, Span::Keys, cancelled).await?;
        self.next_locks.set(lock_next_batch(&self.core, queue));
        Ok(rows)
    }

    /// Takes over the groups of a failed batch when its transaction ends, so that no other reader gets its messages while
    /// they are tried in parts. Call it before [`withdraw`](Self::withdraw), and roll this transaction back after the last part.
    ///
    /// # Errors
    /// `InvalidArgument` if `failed` belongs to another database; `TransactionClosed`.
    pub fn reserve(&self, failed: &Self) -> Result<()> {
        self.check_open()?;
        self.check_same_database(failed, "failed")?;
        self.batch.replace(failed.batch.borrow().clone());
        self.core.locks.reserve(failed.number, self.number);
        Ok(())
    }

    /// [`receive_batch`](Self::receive_batch) from those messages of a [reservation](Self::reserve) that are still ready.
    ///
    /// # Errors
    /// As `receive_batch`; `InvalidArgument` if `reservation` belongs to another database.
    pub async fn receive_part(&self, reservation: &Self, queue: &str, top: f64) -> Result<Vec<Rows>> {
        self.check_same_database(reservation, "reservation")?;
        let reservation = Reservation { holder: reservation.number, consumes: reservation.batch.borrow().clone() };
        self.receive_across(queue, top, None, Span::Part(reservation), None).await
    }

    async fn receive_across(
        &self,
        queue: &str,
        top: f64,
        timeout: Option<f64>,
        span: Span,
        cancelled: Option<Cancelled>,
    ) -> Result<Vec<Rows>> {
        let options = ReceiveOptions { top: Some(top), timeout, activated: true, ..ReceiveOptions::default() };
        self.receive_span(queue, options, span, cancelled).await
    }

    pub(crate) async fn receive_span(
        &self,
        queue: &str,
        options: ReceiveOptions,
        span: Span,
        cancelled: Option<Cancelled>,
    ) -> Result<Vec<Rows>> {
        let is_batch = !matches!(span, Span::Group);
        let options = ReceiveOptions { skipper: self.attempts.skipper.get(), ..options };
        let receive = Rc::new(Receive { span, attach: self.amendments.attach.get(), ..Receive::new(queue, options) });
        let Received { rows, consumes } = calling(self.execute(receive, cancelled)).await?;
        if is_batch {
            self.batch.borrow_mut().extend(consumes);
        }
        Ok(rows)
    }

    pub(super) fn check_same_database(&self, other: &Self, argument: &str) -> Result<()> {
        if Rc::ptr_eq(&self.core, &other.core) {
            return Ok(());
        }
        Err(Error::invalid_argument(argument, "is a transaction of another database"))
    }
}
