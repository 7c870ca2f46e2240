//! Workers: their options and their handle. `reader` has the loop.

mod reader;

use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt;
use serde::Serialize;

use self::reader::{Control, Handler, Options, Readers};
use super::body::encode;
use super::connection::Connection;
use super::error::Result;
use super::handler::{HandlerError, HandlerOutput};
use super::message::{Message, Read};
use super::own_contracts::OwnContracts;
use super::platform;
use super::time::millis;
use super::transaction::Transaction;
use crate::base::Body;
use crate::model::{self, rows};
use crate::runtime::call::Call;
use crate::verbs::{End, EndOptions, Verb};

/// The npm package's limit, which keeps the number of all attempts from overflowing.
const MOST_RETRIES: u32 = 1_000_000;

/// What happens to a message after its last attempt, or after twenty in a row that never ended, as when the tab closes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Finally {
    /// [`Hold`](Self::Hold) for a message that has a key or belongs to a conversation, and
    /// [`ErrorQueue`](Self::ErrorQueue) for any other. A conversation's timer, end or error is retried every minute.
    #[default]
    KeepOrder,
    /// It moves to the error queue, and the later messages of its key go on.
    ErrorQueue,
    /// It stays first in its key, and holds up the later ones until it is retried or cancelled.
    Hold,
    /// It is retried at least once a minute, unless the handler [gives up](HandlerError::give_up).
    RetryForever,
}

/// The options of a [`Worker`]. See [`Queue::worker`](super::Queue::worker).
///
/// After an ordinary error, a message is retried in rounds. By default a round has 6 attempts, and 3 more rounds follow
/// after 10, 20 and 30 seconds. The counts are stored, so they hold across tabs and reloads.
#[derive(Debug)]
#[must_use = "call `activate`"]
pub struct WorkerBuilder<T> {
    connection: Rc<Connection>,
    queue: Rc<str>,
    contracts: Rc<OwnContracts>,
    read: Read<T>,
    options: Options,
}

impl<T: 'static> WorkerBuilder<T> {
    pub(super) fn new(
        connection: &Rc<Connection>,
        queue: &Rc<str>,
        contracts: Rc<OwnContracts>,
        read: Read<T>,
    ) -> Self {
        let options =
            Options { top: None, max_readers: 1, timeout: f64::INFINITY, policy: Default::default(), holds: false };
        Self { connection: Rc::clone(connection), queue: Rc::clone(queue), contracts, read, options }
    }

    /// How many calls of the handler may run at once, each for other keys or conversations. The default and the minimum is 1.
    pub fn max_readers(mut self, readers: usize) -> Self {
        self.options.max_readers = readers.max(1);
        self
    }

    /// If a handler takes longer, its future is dropped and the attempt counts as failed. By default there is no limit.
    pub fn handler_timeout(mut self, timeout: Duration) -> Self {
        self.options.timeout = millis(timeout);
        self
    }

    /// How often a failed attempt is repeated at once, in each round. The default is 5.
    pub fn immediate_retries(mut self, retries: u32) -> Self {
        self.options.policy.immediate_retries = retries.min(MOST_RETRIES).into();
        self
    }

    /// How many rounds follow the first. The default is 3.
    pub fn delayed_retries(mut self, rounds: u32) -> Self {
        self.options.policy.delayed_retries = rounds.min(MOST_RETRIES).into();
        self
    }

    /// The wait before the second round. Each further wait is this much longer. The default is 10 seconds.
    pub fn time_increase(mut self, time: Duration) -> Self {
        self.options.policy.time_increase = millis(time);
        self
    }

    /// What happens after the last round.
    pub fn finally(mut self, finally: Finally) -> Self {
        (self.options.policy.finally, self.options.holds) = match finally {
            Finally::KeepOrder => (model::Finally::KeepOrder, false),
            Finally::ErrorQueue => (model::Finally::ErrorQueue, false),
            Finally::Hold => (model::Finally::ErrorQueue, true),
            Finally::RetryForever => (model::Finally::RetryForever, false),
        };
        self
    }

    /// Starts the worker, which calls `handler` with the body of each message.
    ///
    /// If the handler returns `()` or `Ok`, the message is removed. [`HandlerError`] says what an error does. A body that
    /// can't be deserialized fails without a call.
    ///
    /// If the tab closes before the commit, the handler runs again. To give a server the message's id as an idempotency
    /// key, use [`activate_with`](Self::activate_with).
    pub fn activate<O: HandlerOutput>(self, handler: impl AsyncFn(T) -> O + 'static) -> Worker {
        self.activate_with(async move |message, _| handler(message.body).await.into_result())
    }

    /// [`activate`](Self::activate) for a handler that takes the whole message, and the transaction that removes it. What
    /// the handler adds to the transaction is committed only if it returns `Ok`.
    pub fn activate_with<R: Serialize>(
        self,
        handler: impl AsyncFn(Message<T>, &Transaction) -> Result<R, HandlerError> + 'static,
    ) -> Worker {
        self.start(async move |mut messages, tx| match messages.pop() {
            Some(message) => Ok(encode(&handler(message, tx).await?)),
            None => Ok(encode(&())),
        })
    }

    /// [`activate_with`](Self::activate_with) for a server with a bulk endpoint. Each call has up to `top` ready messages of
    /// any keys, those of one key in order, and at most 1 MiB unless one message is larger. One commit removes them all.
    ///
    /// [`Transaction::fail`] fails one message of the batch. Returning
    /// [`retry_later`](HandlerError::retry_later) postpones the whole batch. After any other error, the handler gets each
    /// half, and so on, until the message at fault fails alone. So a message may come again in another batch: give the
    /// server each message's id.
    pub fn activate_across_keys<R: Serialize>(
        mut self,
        top: u32,
        handler: impl AsyncFn(Vec<Message<T>>, &Transaction) -> Result<R, HandlerError> + 'static,
    ) -> Worker {
        self.options.top = Some(top.max(1));
        self.start(async move |messages, tx| {
            Ok(if messages.is_empty() { encode(&()) } else { encode(&handler(messages, tx).await?) })
        })
    }

    /// `handler` gets no message for a row that only says that its conversation is over.
    fn start(
        self,
        handler: impl AsyncFn(Vec<Message<T>>, &Transaction) -> Result<Result<Body>, HandlerError> + 'static,
    ) -> Worker {
        let handler = Rc::new(handler);
        let Self { connection, queue, contracts, read, options } = self;
        // Without its types, so that the loop is compiled once.
        let handler: Handler = Box::new(move |rows, tx| {
            let handler = Rc::clone(&handler);
            let contracts = Rc::clone(&contracts);
            Box::pin(async move {
                contracts.check(rows)?;
                let mut messages = Vec::new();
                for row in rows {
                    match read(&row.stored).map_err(HandlerError::unreadable)? {
                        Some(body) => messages.push(Message::new(row, body)),
                        None => end_unhandled(tx, &row.stored).await?,
                    }
                }
                handler(messages, tx).await
            })
        });
        let control = Rc::<Control>::default();
        let readers = Readers::new(connection, queue, options, handler, Rc::clone(&control));
        platform::start(readers.run().boxed_local());
        Worker(Rc::new(AbortOnDrop(control)))
    }
}

/// Ends the conversation of an EndDialog or Error that the handler can't take.
async fn end_unhandled(tx: &Transaction, row: &rows::Message) -> Result<()> {
    let options = EndOptions { automatic: true, ..EndOptions::default() };
    let end = End { handle: Rc::clone(&row.conversation_handle), options };
    tx.scope().call(Call::Verb(Verb::End(end))).await.map(drop)
}

/// Handles the messages of a queue in the background. Several tabs may run one for the same queue: each message goes to
/// one of them, and a key's order holds.
///
/// Dropping the last clone stops the worker at once. The futures of running handlers are dropped, and their messages stay
/// in the queue.
///
/// # Differences from JavaScript's `activate`
///
/// A worker follows the same rules, with `give_up` for `UnrecoverableError` and `retry_later` for `RetryLater`, except:
///
/// | Situation | Rust | JavaScript |
/// |---|---|---|
/// | The handler gives up under `RetryForever` | The message fails as under `KeepOrder` | The message is retried without limit, and its key waits |
/// | The handler postpones many messages | Each has its own wait, so a server that stays down gets one request a minute for each key or batch | The backlog backs off as a whole |
/// | The waits of `retry_later` | Exactly 1 s, 2 s, 4 s and so on | Up to 30% shorter, at random |
/// | The browser comes online | Waits after any error end | Only waits after `RetryLater` end |
/// | An immediate retry | A ready message that is older or has a higher priority may go first | The reader retries before it takes another message |
/// | An attempt times out or is cancelled | The handler's future is dropped | `tx.signal` aborts, and the handler must stop itself |
/// | The tab closes during twenty attempts, under `RetryForever` | The message is postponed, as by `retry_later` | One failed attempt is counted, and the message waits for its next round |
/// | A commit fails in storage, other than for the quota | That reader pauses, and a free reader may take the message at once | All readers pause |
/// | The queue is dropped | The worker reports a critical error, and keeps trying | The activation ends, and `done` rejects |
///
/// Only JavaScript has `drain`, `idle`, `finally: "rollback"` and batches from a single key.
#[derive(Clone, Debug)]
#[must_use = "dropping a worker stops it: keep it, or call `detach`"]
pub struct Worker(Rc<AbortOnDrop>);

impl Worker {
    /// Takes no more messages, and waits until the running handlers have finished and committed. In one of its own
    /// handlers it returns at once, and the worker stops after them.
    pub async fn stop(self) {
        let AbortOnDrop(control) = &*self.0;
        control.stopping.set();
        if control.is_in_handler.get() {
            return self.detach();
        }
        platform::drive(control.stopped.wait()).await;
    }

    /// Lets the worker run until the page or the [client closes](super::Client::close).
    pub fn detach(self) {
        platform::spawn(async move { self.0.0.stopped.wait().await }.boxed_local());
    }
}

#[derive(Debug)]
struct AbortOnDrop(Rc<Control>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}
