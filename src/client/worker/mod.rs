//! The options of a worker. The layer `activation` has its loop.

mod caller;
mod handle;

pub(super) use self::caller::RowHandler;
pub use self::handle::{Drained, Worker};
use std::marker::PhantomData;
use std::rc::Rc;
use std::time::Duration;

use serde::Serialize;

use super::body::encode;
use super::connection::Connection;
use super::contract::Untyped;
use super::error::Result;
use super::handler::{HandlerError, HandlerOutput};
use super::message::Message;
use super::release::{Read, Release};
use super::time::millis;
use super::transaction::Transaction;
use crate::activation::{Policy, Settings};
use crate::base::Body;
use crate::model::{self, rows};
use crate::verbs::{End, EndOptions};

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
pub struct WorkerBuilder<T, S = Untyped> {
    connection: Rc<Connection>,
    release: Rc<Release>,
    read: Read<T>,
    settings: Settings,
    timeout: f64,
    sends: PhantomData<fn() -> S>,
}

impl<T: 'static, S: 'static> WorkerBuilder<T, S> {
    pub(super) fn new(connection: &Rc<Connection>, queue: &Rc<str>, release: Rc<Release>, read: Read<T>) -> Self {
        let settings = Settings {
            queue: Rc::clone(queue),
            max_readers: 1,
            top: 1,
            across_keys: false,
            policy: Policy::default(),
            is_replay: false,
            owner: None,
        };
        Self { connection: Rc::clone(connection), release, read, settings, timeout: f64::INFINITY, sends: PhantomData }
    }

    /// How many calls of the handler may run at once, each for other keys or conversations. The default and the minimum is 1.
    pub fn max_readers(mut self, readers: usize) -> Self {
        self.settings.max_readers = readers.max(1).try_into().unwrap_or(u32::MAX);
        self
    }

    /// If a handler takes longer, its future is dropped and the attempt counts as failed. By default there is no limit.
    pub fn handler_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = millis(timeout);
        self
    }

    /// How often a failed attempt is repeated at once, in each round. The default is 5.
    pub fn immediate_retries(mut self, retries: u32) -> Self {
        self.settings.policy.recoverability.immediate_retries = retries.min(MOST_RETRIES).into();
        self
    }

    /// How many rounds follow the first. The default is 3.
    pub fn delayed_retries(mut self, rounds: u32) -> Self {
        self.settings.policy.recoverability.delayed_retries = rounds.min(MOST_RETRIES).into();
        self
    }

    /// The wait before the second round. Each further wait is this much longer. The default is 10 seconds.
    pub fn time_increase(mut self, time: Duration) -> Self {
        self.settings.policy.recoverability.time_increase = millis(time);
        self
    }

    /// What happens after the last round.
    pub fn finally(mut self, finally: Finally) -> Self {
        let Policy { recoverability, holds } = &mut self.settings.policy;
        (recoverability.finally, *holds) = match finally {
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
    /// can't be deserialized fails without a call, unless it has a [variant that this release lacks](super::Queue#variants-of-other-releases).
    ///
    /// If the tab closes before the commit, the handler runs again. To give a server the message's id as an idempotency
    /// key, use [`activate_with`](Self::activate_with).
    pub fn activate<O: HandlerOutput>(self, handler: impl AsyncFn(T) -> O + 'static) -> Worker {
        self.activate_with(async move |message, _| handler(message.body).await.into_result())
    }

    /// [`activate`](Self::activate) for a handler that takes the whole message, and the transaction that removes it. What
    /// the handler adds to the transaction is committed only if it returns `Ok`. Call a function with another error type as
    /// `Ok(handle(message, tx).await?)`.
    pub fn activate_with<R: Serialize>(
        self,
        handler: impl AsyncFn(Message<T, S>, &Transaction) -> Result<R, HandlerError> + 'static,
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
        handler: impl AsyncFn(Vec<Message<T, S>>, &Transaction) -> Result<R, HandlerError> + 'static,
    ) -> Worker {
        self.settings.top = top.max(1);
        self.settings.across_keys = true;
        self.start(async move |messages, tx| {
            Ok(if messages.is_empty() { encode(&()) } else { encode(&handler(messages, tx).await?) })
        })
    }

    /// `handler` gets no message for a row that only says that its conversation is over.
    fn start(
        self,
        handler: impl AsyncFn(Vec<Message<T, S>>, &Transaction) -> Result<Result<Body>, HandlerError> + 'static,
    ) -> Worker {
        let handler = Rc::new(handler);
        let Self { connection, release, read, settings, timeout, .. } = self;
        // Without its types, so that the caller is compiled once.
        let handler: RowHandler = Box::new(move |rows, _, tx| {
            let handler = Rc::clone(&handler);
            let release = Rc::clone(&release);
            Box::pin(async move {
                let mut messages = Vec::new();
                for (index, row) in rows.iter().enumerate() {
                    match read(&release, &row.stored).map_err(|error| error.at(index))? {
                        Some(body) => messages.push(Message::new(row, body)),
                        None => end_unhandled(tx, &row.stored).await?,
                    }
                }
                handler(messages, tx).await
            })
        });
        Worker::start(&connection, settings, timeout, handler)
    }
}

/// Ends the conversation of an EndDialog or Error that the handler can't take.
async fn end_unhandled(tx: &Transaction, row: &rows::Message) -> Result<()> {
    let options = EndOptions { automatic: true, ..EndOptions::default() };
    let end = End { handle: Rc::clone(&row.conversation_handle), options };
    tx.scope().call(end).await.map(drop)
}
