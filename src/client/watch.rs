//! A live list of pending messages, as a stream.

use std::fmt;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use futures_util::future::{LocalBoxFuture, join, select};
use futures_util::stream::{self, Fuse, FusedStream, LocalBoxStream, Next};
use futures_util::{FutureExt, Stream, StreamExt};
use serde::de::DeserializeOwned;

use super::connection::{Connection, RECHECK};
use super::error::Result;
use super::pending::{Filter, PendingMessage};
use super::platform;
use crate::context::locks::Sharing;
use crate::model;

/// How soon the list is read again after an error, or while a handler runs whose tab may die. In milliseconds.
const SOON: f64 = 3_000.0;

/// A `Stream` of the pending messages of a queue. See [`Queue::watch`](super::Queue::watch).
///
/// Each item is the whole list. A consumer that is slow skips to the latest one. The stream goes on after an error, and
/// ends when the client closes. Every body is deserialized again for each list.
#[must_use = "a stream does nothing until it is polled"]
pub struct Watch<T>(Fuse<LocalBoxStream<'static, Result<Vec<PendingMessage<T>>>>>);

impl<T: DeserializeOwned + 'static> Watch<T> {
    pub(super) fn new(connection: &Rc<Connection>, queue: &Rc<str>, filter: Filter) -> Self {
        let (connection, queue) = (Rc::clone(connection), Rc::clone(queue));
        let list = LiveList { connection, queue, filter, rows: vec![], version: vec![], shown: None, outdated: None };
        let lists = stream::unfold(list, async |mut list| {
            let changed = platform::drive(list.changed()).await?;
            Some((changed.map(|()| list.filter.listed(&list.rows).map(PendingMessage::read).collect()), list))
        });
        Self(lists.boxed_local().fuse())
    }

    /// Waits for the next list. This is `StreamExt::next`, without the import.
    #[expect(clippy::should_implement_trait, reason = "it is a stream, not an iterator")]
    pub fn next(&mut self) -> Next<'_, Self> {
        StreamExt::next(self)
    }
}

impl<T> Stream for Watch<T> {
    type Item = Result<Vec<PendingMessage<T>>>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context)
    }
}

impl<T> FusedStream for Watch<T> {
    fn is_terminated(&self) -> bool {
        self.0.is_terminated()
    }
}

impl<T> fmt::Debug for Watch<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").finish_non_exhaustive()
    }
}

struct LiveList {
    connection: Rc<Connection>,
    queue: Rc<str>,
    filter: Filter,
    rows: Vec<model::PendingMessage>,
    version: Vec<f64>,
    /// The last list that the stream gave, without the bodies, which never change.
    shown: Option<Vec<PendingMessage<()>>>,
    /// Resolves when `rows` should be read again.
    outdated: Option<LocalBoxFuture<'static, ()>>,
}

impl LiveList {
    /// Waits until `rows` differ from what was shown. `None`: the client has closed.
    async fn changed(&mut self) -> Option<Result<()>> {
        loop {
            if let Some(outdated) = self.outdated.take() {
                outdated.await;
            }
            let core = Rc::clone(&self.connection.core);
            // A lease shows in its key's messages, and comes and goes with the commits of other keys.
            let has_leases = matches!(core.host.sharing, Sharing::Leases);
            let key = if has_leases { None } else { self.filter.messages.key.clone() };
            let touched = self.connection.signals.changes.listen(&self.queue, key, None).shared();
            let began = core.host.pulse.clock.now();
            let read = self.read().await;
            if self.connection.is_closed() {
                return None;
            }
            let is_uncertain = read.is_err() || self.rows.iter().any(model::PendingMessage::is_running);
            let recheck = self.connection.sleep(if is_uncertain { SOON } else { RECHECK });
            let rest = core.rest(core.host.pulse.clock.now() - began, touched.clone().now_or_never().is_some());
            self.outdated = Some(join(rest, select(touched, recheck)).map(drop).boxed_local());

            let current = read
                .is_ok()
                .then(|| self.filter.listed(&self.rows).map(|row| PendingMessage::new(row, Ok(()))).collect());
            if read.is_err() || current != self.shown {
                self.shown = current;
                return Some(read);
            }
        }
    }

    async fn read(&mut self) -> Result<()> {
        let (queue, messages, since) = (Rc::clone(&self.queue), self.filter.messages.clone(), self.version.clone());
        let state = self.filter.engine_state(&self.connection, &queue);
        let changes =
            self.connection.run(async move |broker| broker.pending_changes(&queue, &messages, state, &since).await);
        let changes = changes.await?;
        self.version = changes.version();
        changes.apply(&mut self.rows);
        Ok(())
    }
}
