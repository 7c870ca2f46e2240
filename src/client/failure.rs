//! Failed attempts, as a stream and in the log.

use std::cell::RefCell;
use std::fmt;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::SystemTime;

use futures_channel::mpsc;
use futures_util::stream::Next;
use futures_util::{Stream, StreamExt};
use log::Level;

use super::connection::Connection;
use super::handle::Client;
use super::handler::RETRY_LATER;
use super::id::MessageId;
use super::logging::log;
use super::time::system_time;
use crate::base::ErrorCode;
use crate::model::{self, Failed, Notification};
use crate::runtime::core::Observer;

/// How many failures a stream keeps while it is not polled.
const BUFFER: usize = 1_024;
/// How many causes the log remembers.
const MOST_CAUSES: usize = 100;

/// An attempt has failed, or a message has expired or can't be delivered. See [`Client::failures`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MessageFailure {
    /// The message.
    pub message_id: MessageId,
    /// The name of its queue or saga.
    pub queue: String,
    /// In a saga: which function of which run has failed.
    pub step: Option<FailedStep>,
    /// The error's text.
    pub error: String,
    /// The error's code, if it is the broker's.
    pub code: Option<ErrorCode>,
    /// How many attempts have failed so far. One that was postponed does not count.
    pub attempts: u64,
    /// What happens to the message now.
    pub next: AfterFailure,
}

/// The function of a saga in a [`MessageFailure`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailedStep {
    /// The run's id.
    pub run: String,
    /// The step's name.
    pub name: String,
    /// Whether it is the step's undo.
    pub is_undo: bool,
}

/// What follows a [`MessageFailure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AfterFailure {
    /// It is tried again at once.
    RetryNow,
    /// It is tried again at this time, at the latest.
    RetryAt(SystemTime),
    /// It is on hold until it is retried or discarded. A saga's run is stuck.
    Hold,
    /// It has moved to the error queue.
    ErrorQueue,
}

impl Client {
    /// The failures from now on, of all queues and sagas and in all tabs, like JavaScript's event `message-failed`.
    ///
    /// The tab in which a failure happens also logs it through the `log` crate, with the target `pocket_broker`: as an
    /// error if no attempt follows, and else as a warning. A repeated cause and a `retry_later` have the level `Debug`.
    /// Without a logger, errors and warnings go to the console.
    pub fn failures(&self) -> Failures {
        let (sender, receiver) = mpsc::channel(BUFFER);
        if !self.connection.is_closed() {
            self.connection.signals.failures.streams.borrow_mut().push(sender);
        }
        Failures { receiver, _connection: Rc::clone(&self.connection) }
    }
}

/// A `Stream` of [`MessageFailure`]s, which ends when the client closes. While 1 024 are unread, it misses further ones.
#[derive(Debug)]
#[must_use = "a stream does nothing until it is polled"]
pub struct Failures {
    receiver: mpsc::Receiver<MessageFailure>,
    /// Keeps the client open.
    _connection: Rc<Connection>,
}

impl Failures {
    /// Waits for the next failure. This is `StreamExt::next`, without the import.
    #[expect(clippy::should_implement_trait, reason = "it is a stream, not an iterator")]
    pub fn next(&mut self) -> Next<'_, Self> {
        StreamExt::next(self)
    }
}

impl Stream for Failures {
    type Item = MessageFailure;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<MessageFailure>> {
        std::pin::pin!(super::platform::drive(self.receiver.next())).poll(context)
    }
}

/// Passes a client's failures on.
#[derive(Default)]
pub(super) struct FailureSink {
    streams: RefCell<Vec<mpsc::Sender<MessageFailure>>>,
    logged: RefCell<Vec<Cause>>,
}

/// A queue, the text of an error, and the level that it was logged with.
type Cause = (Rc<str>, Rc<str>, Level);

impl FailureSink {
    /// Gives the streams a failure of any context.
    pub(super) fn publish(&self, failure: &MessageFailure) {
        let mut streams = self.streams.borrow_mut();
        streams.retain(|stream| !stream.is_closed());
        for stream in streams.iter_mut() {
            // A full stream misses it.
            let _ = stream.try_send(failure.clone());
        }
    }

    pub(super) fn close(&self) {
        self.streams.take();
    }

    fn level_of(&self, Failed { queue, error, .. }: &Failed, next: AfterFailure) -> Level {
        let is_final = matches!(next, AfterFailure::Hold | AfterFailure::ErrorQueue);
        let level = if is_final { Level::Error } else { Level::Warn };
        let cause = (Rc::clone(queue), Rc::clone(&error.message), level);
        let mut logged = self.logged.borrow_mut();
        if *error.name == *RETRY_LATER || logged.contains(&cause) {
            return Level::Debug;
        }
        if logged.len() == MOST_CAUSES {
            logged.clear();
        }
        logged.push(cause);
        level
    }
}

/// In a browser, an observer gets only the failures of its own context.
impl Observer for FailureSink {
    fn notified(&self, notification: &Notification) {
        for failed in &notification.failed {
            let failure = MessageFailure::of(failed);
            log(self.level_of(failed, failure.next), failure);
        }
    }
}

impl MessageFailure {
    pub(super) fn of(Failed { message_id, queue, error, recovered, call, .. }: &Failed) -> Self {
        let next = match (recovered.next, recovered.retry_at) {
            (model::Next::Immediate | model::Next::Rollback, _) => AfterFailure::RetryNow,
            (model::Next::Delayed, Some(at)) => AfterFailure::RetryAt(system_time(at)),
            (model::Next::Delayed, None) => AfterFailure::Hold,
            (model::Next::ErrorQueue, _) => AfterFailure::ErrorQueue,
        };
        Self {
            message_id: MessageId::of(message_id),
            queue: queue.to_string(),
            step: call.as_ref().map(|call| FailedStep {
                run: call.run.to_string(),
                name: call.step.to_string(),
                is_undo: call.is_undo,
            }),
            error: error.message.to_string(),
            code: error.code.as_deref().and_then(ErrorCode::named),
            attempts: recovered.attempts,
            next,
        }
    }
}

impl fmt::Display for MessageFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { message_id, queue, step, error, next, .. } = self;
        match step {
            Some(FailedStep { run, name, is_undo }) => {
                let what = if *is_undo { "undo of the step" } else { "step" };
                write!(f, "The {what} \"{name}\" in the run \"{run}\" of the saga \"{queue}\" failed")?;
            }
            None => write!(f, "The message {message_id} of the queue \"{queue}\" failed")?,
        }
        let consequence = match next {
            AfterFailure::RetryNow | AfterFailure::RetryAt(_) => "and is tried again",
            AfterFailure::Hold if step.is_some() => "so the run is stuck, and you can `retry` or `abandon` it",
            AfterFailure::Hold => "and holds up the later ones until you call `retry_failed` or `discard_failed`",
            AfterFailure::ErrorQueue => "and has moved to the error queue",
        };
        write!(f, ", {consequence}: {error}")
    }
}
