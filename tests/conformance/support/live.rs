//! Lists of pending messages that are kept up to date by `pending_changes`.

use std::cell::RefCell;
use std::collections::BTreeMap;

use pocket_broker::error::Result;
use pocket_broker::{Broker, Extent, PendingFilter, PendingMessage};

/// By queue, each with its version.
#[derive(Default)]
pub(crate) struct LiveLists(RefCell<BTreeMap<String, (Vec<PendingMessage>, Vec<f64>)>>);

impl LiveLists {
    pub(crate) async fn update(&self, broker: &Broker, queue: &str) -> Result<Vec<String>> {
        let (mut list, version) = self.0.borrow_mut().remove(queue).unwrap_or_default();
        let changes = broker.pending_changes(queue, &PendingFilter::default(), None, &version).await?;
        let version = changes.version();
        changes.apply(&mut list);
        let shown = list.iter().map(show).collect();
        self.0.borrow_mut().insert(queue.to_owned(), (list, version));
        Ok(shown)
    }

    /// Panics unless the updated list equals a new one.
    pub(crate) async fn check(&self, broker: &Broker, queue: &str) -> Result<()> {
        let fresh = broker.pending(queue, &PendingFilter::default(), None, Extent::All).await?.rows;
        assert_eq!(self.update(broker, queue).await?, Vec::from_iter(fresh.iter().map(show)), "the list of {queue}");
        Ok(())
    }
}

/// As text, because a browser compares bodies by identity.
fn show(message: &PendingMessage) -> String {
    format!("{message:?}")
}
