//! Cancels and reschedules a delayed message, in the database or else in the custom store.

use std::rc::Rc;

use super::Broker;
use crate::base::{Instant, Result};
use crate::runtime::call::{Execute, calling};
use crate::verbs::{Cancel, Reschedule};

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
