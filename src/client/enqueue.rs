//! The options of one `enqueue`.

use std::fmt::Display;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use serde::Serialize;

use super::body::Draft;
use super::error::Result;
use super::id::MessageId;
use super::repeat::Repeat;
use super::scope::Scope;
use super::time::{instant, millis};
use crate::model::{Delay, Dependency};
use crate::verbs::{self, EnqueueOptions};

/// A message for a queue. Awaiting it stores the message and gives its [`MessageId`].
///
/// ```ignore-wasm32
/// # use pocket_broker::prelude::*;
/// # pocket_broker::testing::block_on(async {
/// # let client = Client::builder("notes").in_memory().open().await?;
/// let edits = client.queue::<String>("edits").await?;
/// for text in ["H", "Hi"] {
///     edits.enqueue(&text.into()).key("note-1").replace().delay(Duration::from_secs(60)).await?;
/// }
/// assert_eq!(edits.pending().await?.len(), 1);
/// # Ok::<_, ClientError>(()) }).unwrap();
/// ```
///
/// # Errors
/// `QueueFull`, `QuotaExceeded`, `InvalidArgument`; `NotCloneable` if the body can't be serialized.
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct Enqueue {
    scope: Scope,
    queue: Rc<str>,
    draft: Draft,
    options: EnqueueOptions,
}

awaitable!(Enqueue => MessageId);

impl Enqueue {
    pub(super) fn new(scope: Scope, queue: &Rc<str>, body: &impl Serialize) -> Self {
        Self { scope, queue: Rc::clone(queue), draft: Draft::new(body), options: EnqueueOptions::default() }
    }

    /// Messages with the same key are handled in order, and do not hold up other keys. All messages without a key share
    /// one order. A key is stored as its text, so `7` and `"7"` are the same.
    pub fn key(mut self, key: impl Display) -> Self {
        self.options.key = Some(key.to_string().into());
        self
    }

    /// Lets the message be handled in any order. It can't have a key.
    pub fn unordered(mut self) -> Self {
        self.options.ordered = false;
        self
    }

    /// From 1 to 10; higher goes first, also within a key. The default is 5.
    pub fn priority(mut self, priority: u8) -> Self {
        self.options.priority = priority.into();
        self
    }

    /// Puts the message into the queue so long after the commit. Until then, later messages of its key can pass it.
    pub fn delay(mut self, delay: Duration) -> Self {
        self.options.delay = Some(Delay::After(millis(delay)));
        self
    }

    /// [`delay`](Self::delay) until a time. See [`Client::now`](super::Client::now).
    pub fn deliver_at(mut self, time: SystemTime) -> Self {
        self.options.delay = Some(Delay::At(instant(time)));
        self
    }

    /// Makes the message a series: it enters the queue again and again, each time with a new id. It needs a
    /// [`key`](Self::key), and a key has one series, so call this at every start of the app. With the same rule, the series
    /// keeps its next time, and takes this body. [`delay`](Self::delay) or [`deliver_at`](Self::deliver_at) names the
    /// first occurrence of a new series. Cancelling the key ends it.
    ///
    /// An occurrence is left out while an earlier one is not done. One that fails for good moves to the error queue.
    /// A series can't have `after` or `dedupe_id`, and can't be staged.
    pub fn repeat(mut self, repeat: Repeat) -> Self {
        self.options.repeat = Some(repeat.into_option());
        self
    }

    /// Removes the pending messages of its [`key`](Self::key) in the same commit. One whose handler is running gets no
    /// further attempt.
    pub fn replace(mut self) -> Self {
        self.options.replace = true;
        self
    }

    /// Holds the message back until the messages that `key` has pending now are done. If one of them is cancelled, this
    /// message fails. Call it once for each key.
    pub fn after(self, key: impl Display) -> Self {
        let queue = Rc::clone(&self.queue);
        self.after_in(queue, key)
    }

    /// [`after`](Self::after) for a key of another queue.
    pub fn after_in(mut self, queue: impl AsRef<str>, key: impl Display) -> Self {
        self.options.after.push(Dependency { queue: queue.as_ref().into(), key: key.to_string().into() });
        self
    }

    /// If the message is not handled within this time, it expires and moves to the error queue. The time counts from the
    /// end of its delay. `Duration::MAX` means never.
    pub fn time_to_live(mut self, time: Duration) -> Self {
        self.options.time_to_live = Some(millis(time));
        self
    }

    /// Further messages with this id are ignored, and their `enqueue` gives the [`MessageId`] of the first. That lasts
    /// for `window` or, with `None`, while the first waits or runs and at least for five minutes.
    ///
    /// Cancelling, discarding or replacing the first frees the id. Its handler may use the id again in its transaction.
    pub fn dedupe_id(mut self, id: impl Display, window: impl Into<Option<Duration>>) -> Self {
        self.options.dedupe_id = Some(id.to_string().into());
        self.options.dedupe_window = window.into().map(millis);
        self
    }

    /// Sets one of the message's [`headers`](super::Message::headers).
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.draft.headers.insert(name.into(), value.into());
        self
    }

    pub(super) fn finish(self) -> Result<(Scope, MessageId, verbs::Enqueue)> {
        let message = self.draft.finish(&*self.scope.connection.core.host.ids)?;
        let id = MessageId(message.id);
        let enqueue = verbs::Enqueue::new(self.queue, vec![message], self.options);
        Ok((self.scope, id, enqueue))
    }

    async fn run(self) -> Result<MessageId> {
        let (scope, id, enqueue) = self.finish()?;
        scope.store(id, enqueue).await
    }
}
