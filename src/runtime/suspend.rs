//! Suspension: what is held while a page sleeps is in others' way, so a page that is put away or frozen lets go of everything.
//!
//! Open transactions are rolled back, groups and the connection are let go of, the poller ends. What has been asked for and is not committed waits:
//! for a storage transaction or a lock, at the [`Gate`] before the ports. A storage transaction that was in the middle of its reads is rolled back
//! and begun again. When the page comes back, everybody looks again, because hints were missed.

use crate::base::{Error, Result};
use crate::model::Notification;
use crate::runtime::core::Core;
use crate::store::{Mode, StoreName, Tx, transact};

impl Core {
    /// Whether an error came of a suspension: nothing has happened then, and the same may be begun again. `closings`: how many there were before.
    pub(crate) fn was_suspended(&self, error: &Error, closings: u64) -> bool {
        error.is_rolled_back() && self.gate.closings() != closings
    }

    /// One storage transaction; another one when a suspension has cut it off.
    pub(crate) async fn transact<T>(
        &self,
        scope: &[StoreName],
        mode: Mode,
        work: impl AsyncFn(&Tx) -> Result<T>,
    ) -> Result<T> {
        loop {
            let closings = self.gate.closings();
            match transact(&*self.host.store, scope, mode, &work).await {
                Err(error) if self.was_suspended(&error, closings) => {}
                outcome => return outcome,
            }
        }
    }

    /// The notice for when nobody knows what has changed.
    pub(crate) fn anything_changed(&self) -> Notification {
        let queues = self.catalog().queues.keys().cloned().collect();
        let (conversations, delayed, transmission, archive) = (true, true, true, true);
        Notification { queues, conversations, delayed, transmission, archive, ..Notification::default() }
    }
}
