//! Retries storage transactions that a suspension cut off. [`crate::context::gate`] describes suspension.

use crate::base::{CollectVec, Error, Result};
use crate::model::Notification;
use crate::runtime::core::Core;
use crate::store::{Mode, Store, StoreName, Tx, transact};

impl Core {
    /// Whether a suspension or a lost value caused the error, so that the work can be repeated. `closings`: the gate's
    /// count before it began.
    pub(crate) fn was_cut_off(&self, error: &Error, closings: u64) -> bool {
        error.is_to_repeat() || (error.is_rolled_back() && self.gate.closings() != closings)
    }

    /// Runs a storage transaction, and repeats it if it was cut off.
    pub(crate) async fn transact<T>(
        &self,
        scope: &[StoreName],
        mode: Mode,
        work: impl AsyncFn(&Tx) -> Result<T>,
    ) -> Result<T> {
        self.transact_on(&*self.host.store, scope, mode, work).await
    }

    /// The same on a given store.
    pub(super) async fn transact_on<T>(
        &self,
        store: &dyn Store,
        scope: &[StoreName],
        mode: Mode,
        work: impl AsyncFn(&Tx) -> Result<T>,
    ) -> Result<T> {
        loop {
            let closings = self.gate.closings();
            match transact(store, scope, mode, &work).await {
                Err(error) if self.was_cut_off(&error, closings) => {}
                result => return result,
            }
        }
    }

    /// The notification for when it is unknown what has changed.
    pub(crate) fn anything_changed(&self) -> Notification {
        let queues = self.catalog().queues.keys().cloned().collect_vec();
        let (conversations, delayed, transmission, archive) = (true, true, true, true);
        Notification {
            queues,
            conversations,
            delayed,
            transmission,
            archive,
            failures: true,
            ..Notification::default()
        }
    }
}
