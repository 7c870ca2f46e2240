//! A typed queue, and its definition.

use std::fmt;
use std::marker::PhantomData;
use std::rc::Rc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::body::encode;
use super::cancel::cancel;
use super::connection::Connection;
use super::enqueue::Enqueue;
use super::error::{ClientError, Result};
use super::handler::{HandlerError, HandlerOutput};
use super::id::MessageId;
use super::list::List;
use super::message::Message;
use super::outcome::{self, Outcome};
use super::pending::{Filter, PendingMessage, is_error_queue};
use super::release::Release;
use super::scope::Scope;
use super::time::millis;
use super::transaction::Transaction;
use super::variant;
use super::watch::{self, Watch};
use super::worker::{Worker, WorkerBuilder};
use crate::base::ErrorCode;
use crate::model::{Definitions, QueueOptions};
use crate::rules::definitions::define::Define;
use crate::runtime::view::Query;
use crate::views::Page;
use crate::views::pending::{ListPending, PendingQuery};
use crate::views::pending_count::CountPending;

/// The options of a [`Queue`]. They are stored, and one that is not given keeps its stored value.
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct QueueBuilder<T> {
    queue: Queue<T>,
    limits: QueueOptions,
}

awaitable!(QueueBuilder<T> => Queue<T>);

impl<T> QueueBuilder<T> {
    pub(super) fn new(connection: &Rc<Connection>, name: String) -> Self {
        Self { queue: Queue::new(connection, name.into()), limits: QueueOptions::default() }
    }

    /// The default of [`Enqueue::time_to_live`]. `Duration::MAX` removes it.
    pub fn time_to_live(mut self, time: Duration) -> Self {
        self.limits.time_to_live = Some(millis(time));
        self
    }

    /// While so many messages wait in the queue, `enqueue` fails with `QueueFull`.
    pub fn max_length(mut self, messages: u32) -> Self {
        self.limits.max_length = Some(messages.into());
        self
    }

    /// Keeps the [`Outcome`] of each message for so long. A new queue keeps none.
    pub fn keep_outcomes(mut self, time: Duration) -> Self {
        self.limits.keep_outcomes = Some(millis(time));
        self
    }

    async fn run(self) -> Result<Queue<T>> {
        let queues = vec![(self.queue.name.to_string(), self.limits)];
        let define = Define(Definitions { queues, ..Definitions::default() });
        Scope::new(&self.queue.connection, None).call(define).await?;
        self.queue.warn_of_limit("time_to_live", self.limits.time_to_live);
        self.queue.warn_of_limit("max_length", self.limits.max_length);
        Ok(self.queue)
    }
}

/// A queue of messages with bodies of type `T`. See [`Client::queue`](super::Client::queue).
///
/// ```ignore-wasm32
/// # use pocket_broker::prelude::*;
/// # pocket_broker::testing::block_on(async {
/// # let client = Client::builder("shop").in_memory().open().await?;
/// let numbers = client.queue::<u32>("numbers").keep_outcomes(Duration::from_secs(3600)).await?;
/// let _worker = numbers.activate(async |number| number.checked_mul(2).ok_or("too large"));
///
/// let id = numbers.enqueue(&21).await?;
/// assert_eq!(numbers.outcome::<u32>(id).await?.state, OutcomeState::Done(42));
/// # Ok::<_, ClientError>(()) }).unwrap();
/// ```
///
/// # Sharing messages with JavaScript
///
/// Rust and JavaScript code that open a database of the same name share its queues. A Rust body is stored as a plain
/// JavaScript value, and serde's attributes, such as `rename_all`, apply. JavaScript's validators and its limit on a
/// body's size do not run when Rust sends a message.
///
/// | Rust | JavaScript sees |
/// |---|---|
/// | A struct, or a map whose keys are all strings | A plain object |
/// | A map with any key that is not a string | A `Map` |
/// | A `Vec` or a tuple | An array. With `serde_bytes`, a `Vec<u8>` is a `Uint8Array` |
/// | `None` or `()` | `null` |
/// | An enum | `"Variant"`, or `{ Variant: value }` |
/// | `u64` or `i64` | A number if it is a safe integer, and otherwise a `BigInt` |
/// | `u128` or `i128` | A `BigInt` |
/// | A `web_sys::Blob` field with `#[serde(with = "serde_wasm_bindgen::preserve")]` | The `Blob`. Such a body can't be used in a native test |
///
/// A body that does not fit `T` never reaches a handler. It fails with an error that names the field,
/// and its [`body`](PendingMessage::body) in the list is an `Err`. Stored messages outlive a release of your app, so give a
/// new field `#[serde(default)]`.
///
/// # Variants of other releases
///
/// A message may have a variant that your enum lacks, as its type or anywhere in its body. Workers and `receive` then skip
/// it, and log that once. It stays ready, so a tab that has the variant takes it at once. Until one does, this tab lists it
/// in [`Client::failed`](super::Client::failed), and can discard it. The rest of its key or conversation waits. Messages
/// without a key wait for a minute, or not at all if they are [`unordered`](Enqueue::unordered).
///
/// If `T` itself has a `#[serde(other)]` variant, such a message arrives as that instead. An `untagged` enum has no names
/// to compare, so a body that fits none of its variants fails.
///
/// # What serde can't read back
///
/// These limits apply in a browser and in native tests. In a browser, `usize` also has only 32 bits.
///
/// | Body | Result |
/// |---|---|
/// | `Some(None)` or `Some(())` | It is read as `None` |
/// | A `u128` or `i128` under `flatten`, `untagged`, or `tag` without `content` | It can't be read. Under these attributes, an error also does not name the inner field |
/// | A field that changes from `u64` to `u128` | Stored numbers below 2⁵³ can't be read |
/// | An `untagged` enum | The first variant that fits is taken, and `5.0` fits an integer |
/// | Extra fields of a struct, or extra items of a tuple | They are ignored, even with `deny_unknown_fields` |
/// | A field named like a member of every JavaScript object, such as `constructor` | It gets no default when it is missing |
/// | A field named `__proto__` | It is dropped, but only in a browser |
/// | An array that is read as a struct | Only in a browser, a field such as `values` finds the array's method of that name |
/// | `serde_json::value::RawValue` | It can't be read. Use `serde_json::Value` |
/// | More than 128 levels of nesting | `enqueue` refuses it |
pub struct Queue<T> {
    pub(super) connection: Rc<Connection>,
    pub(super) name: Rc<str>,
    pub(super) release: Rc<Release>,
    body: PhantomData<fn(T) -> T>,
}

impl<T> Queue<T> {
    pub(super) fn new(connection: &Rc<Connection>, name: Rc<str>) -> Self {
        Self { connection: Rc::clone(connection), name, release: Release::new(&connection.core), body: PhantomData }
    }

    /// Warns once if an error queue gets a limit, because no limit deletes a failed message.
    pub(super) fn warn_of_limit(&self, option: &str, limit: Option<f64>) {
        let Self { connection, name, .. } = self;
        let is_ignored = limit.is_some_and(f64::is_finite) && is_error_queue(connection, name);
        if is_ignored {
            let text = format!(
                "`{option}` on the error queue \"{name}\" removes no failed message. Delete them with `Queue::cancel`."
            );
            connection.core.warnings.once("limit", &text);
        }
    }

    /// The queue's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Stores a message. Awaiting this gives its id once it is committed. On a `Queue<String>`, pass a literal as
    /// `&"text".into()`.
    pub fn enqueue(&self, body: &T) -> Enqueue
    where
        T: Serialize,
    {
        Enqueue::new(Scope::new(&self.connection, None), &self.name, body)
    }

    /// Removes pending messages, by [`MessageId`] or [`Filter`], and returns how many. A message whose handler is running
    /// stays, and so does a conversation's message, unless it has failed. By its id, a failing timer is removed too, and a
    /// failing `Ended` or `Error` ends this end of its conversation.
    pub async fn cancel(&self, filter: impl Into<Filter>) -> Result<u64> {
        let (name, filter) = (Rc::clone(&self.name), filter.into());
        self.connection.run(async move |broker| cancel(broker, &name, &filter, false).await).await
    }

    /// [`cancel`](Self::cancel), which also removes and counts the enqueued messages whose handlers are running. In whichever
    /// tab such a handler runs, its future is dropped, and nothing that it did in its transaction commits. The other messages
    /// of its batch come again. A server may still apply a request that the handler has sent.
    pub async fn cancel_running(&self, filter: impl Into<Filter>) -> Result<u64> {
        let (name, filter) = (Rc::clone(&self.name), filter.into());
        self.connection.run(async move |broker| cancel(broker, &name, &filter, true).await).await
    }

    /// Makes retrying and failed messages ready, by [`MessageId`] or [`Filter`], and returns how many. A failed message
    /// gets a new set of attempts. Call this on the queue that it failed in, or use
    /// [`Client::retry_failed`](super::Client::retry_failed). A message whose conversation has ended can only be cancelled.
    pub async fn retry_now(&self, filter: impl Into<Filter>) -> Result<u64> {
        let (name, Filter { messages, state }) = (Rc::clone(&self.name), filter.into());
        self.connection.run(async move |broker| broker.retry_now(&name, &messages, state).await).await
    }

    /// Gives a failed message another body and retries it, in one commit. A message that is on hold keeps its place, and
    /// those that wait for it go on waiting. Returns false if it is no longer failed, so of two calls one wins.
    ///
    /// It keeps its id, and gets a new value in the header `HttpRetryKey`. If a message has that header, give a server its
    /// value as the idempotency key instead of the id.
    ///
    /// # Errors
    /// `NotCloneable`; `InvalidState` if its conversation has ended; `InvalidArgument` for another variant of a
    /// [`Contract`](super::Contract)'s enum.
    pub async fn retry_with(&self, id: MessageId, body: &T) -> Result<bool>
    where
        T: Serialize + DeserializeOwned + 'static,
    {
        retry_with(&self.connection, &self.name, id, body).await.map_err(|error| match error.argument() {
            Some("queue") => error.reworded("This is the error queue. Use `Client::retry_failed_with`."),
            _ => error,
        })
    }

    /// Waits until a message has ended, in any tab. `R` is what its handler returns in `Ok`.
    ///
    /// # Errors
    /// `InvalidArgument` without [`keep_outcomes`](QueueBuilder::keep_outcomes), or if after a second `id` is neither staged,
    /// pending nor remembered; `ValidationFailed` if the result is no `R`.
    pub async fn outcome<R: DeserializeOwned + 'static>(&self, id: MessageId) -> Result<Outcome<R>> {
        outcome::wait(&self.connection, &self.name, id).await
    }

    /// The outcomes that are kept, oldest first.
    ///
    /// # Errors
    /// As [`outcome`](Self::outcome); `InvalidArgument` for a filter with a state.
    pub fn outcomes<R: DeserializeOwned + 'static>(&self, filter: impl Into<Filter>) -> List<Outcome<R>> {
        outcome::list(&self.connection, &self.name, filter.into())
    }
}

impl<T: DeserializeOwned + 'static> Queue<T> {
    /// Starts a worker that calls `handler` with the body of each message. See [`WorkerBuilder::activate`].
    pub fn activate<O: HandlerOutput>(&self, handler: impl AsyncFn(T) -> O + 'static) -> Worker {
        self.worker().activate(handler)
    }

    /// Starts a worker that calls `handler` with each message and its transaction. See [`WorkerBuilder::activate_with`].
    pub fn activate_with<R: Serialize>(
        &self,
        handler: impl AsyncFn(Message<T>, &Transaction) -> Result<R, HandlerError> + 'static,
    ) -> Worker {
        self.worker().activate_with(handler)
    }

    /// Prepares a worker with options.
    pub fn worker(&self) -> WorkerBuilder<T> {
        WorkerBuilder::new(&self.connection, &self.name, Rc::clone(&self.release), Release::body)
    }

    /// The messages that are not done: first those in the error queue, then those in the queue, then the delayed ones.
    /// A conversation's timers, end and error are listed only once a handler has failed on them.
    pub fn pending(&self) -> List<PendingMessage<T>> {
        self.pending_matching(Filter::all())
    }

    /// [`pending`](Self::pending) for some of the messages.
    pub fn pending_matching(&self, filter: impl Into<Filter>) -> List<PendingMessage<T>> {
        let (name, filter) = (Rc::clone(&self.name), filter.into());
        List::new(&self.connection, async move |broker, (), position, extent| {
            let state = filter.engine_state(broker, &name);
            let view = ListPending(PendingQuery::new(&name, &filter.messages, state));
            let Page { rows, next } = broker.list(view, position, extent).await?;
            Ok(Page { rows: filter.listed(&rows).map(PendingMessage::read).collect(), next })
        })
    }

    /// How many messages are not done. It reads counters and no message. Unlike [`pending`](Self::pending), it includes a
    /// conversation's unread timers, end and error. To count by a filter, use [`pending_matching`](Self::pending_matching).
    pub async fn pending_count(&self) -> Result<u64> {
        let name = Rc::clone(&self.name);
        let view = CountPending(PendingQuery::new(&name, &Filter::all().messages, None));
        self.connection.run(async |broker| broker.see(view).await).await
    }

    /// A stream of the [`pending`](Self::pending) messages: the current list, and a new one after each change in any tab.
    pub fn watch(&self) -> Watch<T> {
        self.watch_matching(Filter::all())
    }

    /// [`watch`](Self::watch) for some of the messages.
    pub fn watch_matching(&self, filter: impl Into<Filter>) -> Watch<T> {
        watch::pending(&self.connection, &self.name, filter.into())
    }
}

/// `source` is where the message has failed: a queue, or the handle of the conversation that it could not be sent on.
pub(super) async fn retry_with<T: Serialize + DeserializeOwned>(
    connection: &Rc<Connection>,
    source: &Rc<str>,
    id: MessageId,
    body: &T,
) -> Result<bool> {
    let mut body = encode(body)?;
    if variant::names::<T>().is_some()
        && let Some((variant, content)) = variant::split_body(&body)
    {
        let source = Rc::clone(source);
        let failed = connection.run(async move |broker| broker.find_failed(&source, &Filter::from(id).messages).await);
        let Some(failed) = failed.await? else { return Ok(false) };
        let message_type = failed.message_type_name();
        if variant::is_of::<T>(message_type) {
            if *variant != *message_type {
                let text = format!("The message has the type \"{message_type}\", and can't become \"{variant}\".");
                return Err(ClientError::new(ErrorCode::InvalidArgument, text));
            }
            body = content;
        }
    }
    let source = Rc::clone(source);
    connection.run(async move |broker| broker.retry_with(&source, &id.text(), body).await).await
}

impl Transaction {
    /// [`Queue::enqueue`] in this transaction.
    pub fn enqueue<T: Serialize>(&self, queue: &Queue<T>, body: &T) -> Enqueue {
        Enqueue::new(Scope::new(&queue.connection, Some(&self.engine)), &queue.name, body)
    }
}

impl<T> Clone for Queue<T> {
    fn clone(&self) -> Self {
        Self {
            connection: Rc::clone(&self.connection),
            name: Rc::clone(&self.name),
            release: Rc::clone(&self.release),
            ..*self
        }
    }
}

impl<T> PartialEq for Queue<T> {
    fn eq(&self, other: &Self) -> bool {
        self.connection == other.connection && self.name == other.name
    }
}

impl<T> Eq for Queue<T> {}

impl<T> fmt::Debug for Queue<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Queue").field(&self.name).finish()
    }
}
