//! A value that is read again when a commit concerns it, as a stream.

use std::fmt;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use futures_util::future::{LocalBoxFuture, join, select};
use futures_util::stream::{self, Fuse, FusedStream, LocalBoxStream, Next};
use futures_util::{FutureExt, Stream, StreamExt};

use super::connection::{Connection, RECHECK};
use super::error::Result;
use super::platform;

/// How soon the value is read again after an error, or while it is uncertain. In milliseconds.
const SOON: f64 = 3_000.0;

/// A `Stream` of a value: the current one, and a new one after each change in any tab.
///
/// A consumer that is slow skips to the latest one. The stream goes on after an error, and ends when the client closes.
#[must_use = "a stream does nothing until it is polled"]
pub struct Live<V>(Fuse<LocalBoxStream<'static, Result<V>>>);

/// What a [`Live`] shows.
pub(super) trait Source: 'static {
    type Value;
    /// The value without its bodies, which never change.
    type Summary: PartialEq;

    async fn read(&mut self, connection: &Rc<Connection>, queue: &Rc<str>) -> Result<Self::Summary>;

    /// What was read last.
    fn value(&self) -> Self::Value;

    /// Whether that may change without a notification.
    fn is_uncertain(&self) -> bool {
        false
    }
}

impl<V: 'static> Live<V> {
    /// With a `key`, only the commits that concern it cause a read.
    pub(super) fn new(
        connection: &Rc<Connection>,
        queue: &Rc<str>,
        key: Option<Rc<str>>,
        source: impl Source<Value = V>,
    ) -> Self {
        let connection = Rc::clone(connection);
        let reader = Reader { connection, queue: Rc::clone(queue), key, source, shown: None, outdated: None };
        let values = stream::unfold(reader, async |mut reader| {
            let changed = platform::drive(reader.changed()).await?;
            Some((changed.map(|()| reader.source.value()), reader))
        });
        Self(values.boxed_local().fuse())
    }

    /// Waits for the next value. This is `StreamExt::next`, without the import.
    #[expect(clippy::should_implement_trait, reason = "it is a stream, not an iterator")]
    pub fn next(&mut self) -> Next<'_, Self> {
        StreamExt::next(self)
    }
}

impl<V> Stream for Live<V> {
    type Item = Result<V>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context)
    }
}

impl<V> FusedStream for Live<V> {
    fn is_terminated(&self) -> bool {
        self.0.is_terminated()
    }
}

impl<V> fmt::Debug for Live<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Live").finish_non_exhaustive()
    }
}

struct Reader<S: Source> {
    connection: Rc<Connection>,
    queue: Rc<str>,
    key: Option<Rc<str>>,
    source: S,
    /// Of the last value that the stream gave.
    shown: Option<S::Summary>,
    /// Resolves when the source should be read again.
    outdated: Option<LocalBoxFuture<'static, ()>>,
}

impl<S: Source> Reader<S> {
    /// Waits until the source differs from what was shown. `None`: the client has closed.
    async fn changed(&mut self) -> Option<Result<()>> {
        loop {
            if let Some(outdated) = self.outdated.take() {
                outdated.await;
            }
            let core = Rc::clone(&self.connection.core);
            let touched = self.connection.signals.changes.listen(&self.queue, self.key.clone(), None).shared();
            let began = core.host.pulse.clock.now();
            let read = self.source.read(&self.connection, &self.queue).await;
            if self.connection.is_closed() {
                return None;
            }
            let recheck =
                self.connection.sleep(if read.is_err() || self.source.is_uncertain() { SOON } else { RECHECK });
            let rest = core.rest(core.host.pulse.clock.now() - began, touched.clone().now_or_never().is_some());
            self.outdated = Some(join(rest, select(touched, recheck)).map(drop).boxed_local());

            let shown = self.shown.take();
            match read {
                Ok(current) => self.shown = Some(current),
                Err(error) => return Some(Err(error)),
            }
            if self.shown != shown {
                return Some(Ok(()));
            }
        }
    }
}
