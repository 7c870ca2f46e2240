//! A live list of pending messages.

use std::marker::PhantomData;
use std::rc::Rc;

use serde::de::DeserializeOwned;

use super::connection::Connection;
use super::error::Result;
use super::live::{Live, Source};
use super::pending::{Filter, PendingMessage};
use crate::context::locks::Sharing;
use crate::model;

/// A `Stream` of the pending messages of a queue. See [`Queue::watch`](super::Queue::watch).
///
/// Each item is the whole list, and every body is deserialized again for it.
pub type Watch<T> = Live<Vec<PendingMessage<T>>>;

pub(super) fn pending<T: DeserializeOwned + 'static>(
    connection: &Rc<Connection>,
    queue: &Rc<str>,
    filter: Filter,
) -> Watch<T> {
    // A lease shows in its key's messages, and comes and goes with the commits of other keys.
    let has_leases = matches!(connection.core.host.sharing, Sharing::Leases);
    let key = if has_leases { None } else { filter.messages.key.clone() };
    Live::new(connection, queue, key, LiveList { filter, rows: vec![], version: vec![], body: PhantomData })
}

struct LiveList<T> {
    filter: Filter,
    rows: Vec<model::PendingMessage>,
    version: Vec<f64>,
    body: PhantomData<fn() -> T>,
}

impl<T: DeserializeOwned + 'static> Source for LiveList<T> {
    type Value = Vec<PendingMessage<T>>;
    type Summary = Vec<PendingMessage<()>>;

    async fn read(&mut self, connection: &Rc<Connection>, queue: &Rc<str>) -> Result<Self::Summary> {
        let (queue, messages, since) = (Rc::clone(queue), self.filter.messages.clone(), self.version.clone());
        let state = self.filter.engine_state(connection, &queue);
        let changes =
            connection.run(async move |broker| broker.pending_changes(&queue, &messages, state, &since).await);
        let changes = changes.await?;
        self.version = changes.version();
        changes.apply(&mut self.rows);
        Ok(self.filter.listed(&self.rows).map(|row| PendingMessage::new(row, Ok(()))).collect())
    }

    fn value(&self) -> Self::Value {
        self.filter.listed(&self.rows).map(PendingMessage::read).collect()
    }

    /// The tab of a running handler may die.
    fn is_uncertain(&self) -> bool {
        self.rows.iter().any(model::PendingMessage::is_running)
    }
}
