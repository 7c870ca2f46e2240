//! Lists of pending messages that are kept up to date by `pending_changes`.

use std::cell::RefCell;
use std::collections::BTreeMap;

use pocket_broker::error::Result;
use pocket_broker::{Broker, Extent, PendingFilter, PendingMessage, PendingState};

/// A list with its version.
type Versioned = (Vec<PendingMessage>, Vec<f64>);

/// By queue and filter.
#[derive(Default)]
pub(crate) struct LiveLists(RefCell<BTreeMap<String, Versioned>>);

impl LiveLists {
    pub(crate) async fn update(
        &self,
        broker: &Broker,
        queue: &str,
        state: Option<PendingState>,
    ) -> Result<Vec<String>> {
        let name = format!("{queue} {state:?}");
        let (mut list, version) = self.0.borrow_mut().remove(&name).unwrap_or_default();
        let changes = broker.pending_changes(queue, &PendingFilter::default(), state, &version).await?;
        let version = changes.version();
        changes.apply(&mut list);
        let shown = list.iter().map(show).collect();
        self.0.borrow_mut().insert(name, (list, version));
        Ok(shown)
    }

    /// Panics unless the updated lists, of all and of the ready messages, equal new ones.
    pub(crate) async fn check(&self, broker: &Broker, queue: &str) -> Result<()> {
        let fresh = broker.pending(queue, &PendingFilter::default(), None, Extent::All).await?.rows;
        for state in [None, Some(PendingState::Ready)] {
            let wanted =
                Vec::from_iter(fresh.iter().filter(|row| state.is_none_or(|state| row.state == state)).map(show));
            assert_eq!(self.update(broker, queue, state).await?, wanted, "the list of {queue}, {state:?}");
        }
        Ok(())
    }
}

/// As text, because a browser compares bodies by identity.
fn show(message: &PendingMessage) -> String {
    format!("{message:?}")
}
