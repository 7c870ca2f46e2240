//! Lists that are kept up to date by `pending_changes` and `outcome_changes`.

use std::cell::RefCell;
use std::collections::BTreeMap;

use pocket_broker::engine::error::Result;
use pocket_broker::engine::{Broker, Extent, MessageOutcome, PendingFilter, PendingMessage, PendingState};

/// A list with its version.
type Versioned<T> = (Vec<T>, Vec<f64>);

/// By queue and filter.
#[derive(Default)]
pub(crate) struct LiveLists {
    pending: RefCell<BTreeMap<String, Versioned<PendingMessage>>>,
    outcomes: RefCell<BTreeMap<String, Versioned<MessageOutcome>>>,
}

impl LiveLists {
    pub(crate) async fn update(
        &self,
        broker: &Broker,
        queue: &str,
        state: Option<PendingState>,
    ) -> Result<Vec<String>> {
        let name = format!("{queue} {state:?}");
        let (mut list, version) = self.pending.borrow_mut().remove(&name).unwrap_or_default();
        let changes = broker.pending_changes(queue, &PendingFilter::default(), state, &version).await?;
        let version = changes.version();
        changes.apply(&mut list);
        let shown = list.iter().map(show).collect();
        self.pending.borrow_mut().insert(name, (list, version));
        Ok(shown)
    }

    /// Panics unless the updated lists, of all and of the ready messages, equal new ones.
    pub(crate) async fn check(&self, broker: &Broker, queue: &str) -> Result<()> {
        let fresh = broker.pending(queue, &PendingFilter::default(), None, None, Extent::All).await?.rows;
        for state in [None, Some(PendingState::Ready)] {
            let wanted =
                Vec::from_iter(fresh.iter().filter(|row| state.is_none_or(|state| row.state == state)).map(show));
            assert_eq!(self.update(broker, queue, state).await?, wanted, "the list of {queue}, {state:?}");
        }
        Ok(())
    }

    pub(crate) async fn outcomes(
        &self,
        broker: &Broker,
        queue: &str,
        key: Option<&str>,
    ) -> Result<Vec<MessageOutcome>> {
        let name = format!("{queue} {key:?}");
        let (mut list, version) = self.outcomes.borrow_mut().remove(&name).unwrap_or_default();
        let version = broker.outcome_changes(queue, key, &version).await?.apply(&mut list);
        self.outcomes.borrow_mut().insert(name, (list.clone(), version));
        Ok(list)
    }
}

/// As text, because a browser compares bodies by identity.
fn show(message: &PendingMessage) -> String {
    format!("{message:?}")
}
