//! Failed processing: the retry policy, its outcomes, and the origin of a dead letter.

use std::rc::Rc;

use serde::Serialize;

use crate::base::{Error, ErrorCode, Instant, Value};
use crate::model::lane::LaneKey;
use crate::model::notification::Failed;
use crate::model::reason::Reason;
use crate::model::record::{self, Fields, Read};
use crate::store::Key;

/// Where and how a message failed.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct FailedAt {
    pub(crate) queue: Rc<str>,
    /// The handle of the endpoint that had the message.
    pub(crate) handle: Rc<str>,
    /// Its lane, which may no longer exist, and the lane's priority.
    pub(crate) lane: Option<(LaneKey, u32)>,
    pub(crate) sequence: u64,
    pub(crate) attempts: u64,
    /// The error of the last attempt.
    pub(crate) error: Thrown,
    pub(crate) stack: Rc<str>,
    /// The name of the broker that processed it.
    pub(crate) endpoint: Rc<str>,
    pub(crate) at: Instant,
    /// The message never arrived: it could not be dispatched or relayed. `queue` is its destination, a name or a handle.
    pub(crate) was_delayed: bool,
    /// An attempt of a handler may have taken effect.
    pub(crate) may_be_applied: bool,
    /// The kind of `error`, if an attempt has ended with that.
    pub(crate) reason: Option<Reason>,
}

impl FailedAt {
    /// The key that the message was enqueued with.
    pub(crate) fn key(&self) -> Option<&Rc<str>> {
        self.lane.as_ref()?.0.text()
    }

    /// The key of its lookup in `members`. `number` is that of its lane in the error queue.
    pub(crate) fn lookup(&self, number: u64) -> Key {
        let key = Key::text_or_zero(self.key());
        Key::list(["f".into(), key, Key::Text(Rc::clone(&self.queue)), record::float(number).into()])
    }

    /// Whether the row holds an unreadable or invalid record instead of a message. It can be deleted, but not redriven.
    pub(crate) fn is_quarantined(&self) -> bool {
        self.attempts == 0 && self.error.code.is_some()
    }

    /// Whether a relay has quarantined the message, and only for its size.
    pub(crate) fn was_too_large(&self) -> bool {
        self.is_quarantined() && self.was_delayed && self.error.is_too_large()
    }

    /// The `failed` entry of the commit's notification.
    pub(crate) fn notification(&self, message_id: Rc<str>) -> Failed {
        let handle = Rc::clone(&self.handle);
        Failed {
            message_id,
            queue: Rc::clone(&self.queue),
            handle: Rc::clone(&handle),
            error: self.error.clone(),
            recovered: Recovered { attempts: self.attempts, next: Next::ErrorQueue, retry_at: None, handle },
            call: None,
        }
    }

    pub(crate) fn record(&self) -> Value {
        let lane = self
            .lane
            .as_ref()
            .map_or_else(Value::null, |(key, priority)| Value::list(vec![key.record(), Value::from(*priority)]));
        Value::list(vec![
            Value::from(&*self.queue),
            Value::from(&*self.handle),
            lane,
            record::value(self.sequence),
            record::value(self.attempts),
            Value::from(&*self.error.name),
            Value::from(&*self.error.message),
            record::optional(self.error.code.as_deref()),
            Value::from(&*self.stack),
            Value::from(&*self.endpoint),
            Value::from(self.at),
            Value::from(self.was_delayed),
            Value::from(self.may_be_applied),
            self.reason.as_ref().map_or_else(Value::null, Reason::record),
        ])
    }

    pub(crate) fn read(value: &Value) -> Read<Option<Self>> {
        if !value.is_list() {
            return Ok(None);
        }
        let mut fields = Fields::part(value)?;
        let (queue, handle, lane) = (fields.text()?, fields.text()?, fields.any());
        let lane = if lane.is_list() {
            let mut fields = Fields::part(&lane)?;
            Some((LaneKey::read(&fields.any())?, fields.small()?))
        } else {
            None
        };
        let (sequence, attempts) = (fields.number()?, fields.number()?);
        let error = Thrown { name: fields.text()?, message: fields.text()?, code: fields.optional_text()? };
        let (stack, endpoint, at, was_delayed) = (fields.text()?, fields.text()?, fields.float()?, fields.flag()?);
        Ok(Some(Self {
            queue,
            handle,
            lane,
            sequence,
            attempts,
            error,
            stack,
            endpoint,
            at,
            was_delayed,
            // Older records end before this field.
            may_be_applied: fields.any().boolean().unwrap_or(attempts > 0 && !was_delayed),
            reason: Reason::read(&fields.any())?,
        }))
    }
}

/// The retry policy for a message whose handler fails.
#[derive(Clone, Debug)]
pub struct Recoverability {
    /// Immediate retries in each round. Default 5.
    pub immediate_retries: u64,
    /// Further rounds, each after a wait. Default 3.
    pub delayed_retries: u64,
    /// The first wait in milliseconds. Each round waits this much longer than the one before. Default 10 000.
    pub time_increase: f64,
    /// What happens after the last attempt.
    pub finally: Finally,
}

impl Default for Recoverability {
    fn default() -> Self {
        Self { immediate_retries: 5, delayed_retries: 3, time_increase: 10_000.0, finally: Finally::KeepOrder }
    }
}

/// What happens after the last attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finally {
    /// The default. A message of a dialog or with a key is put on hold, so that no later one overtakes it. Any other, and
    /// a system message, is treated as by [`ErrorQueue`](Self::ErrorQueue).
    KeepOrder,
    /// The message moves to the error queue and its conversation continues. A system message is retried every minute
    /// instead.
    ErrorQueue,
    /// Rounds continue without limit and keep the order of messages, with waits of up to a minute.
    RetryForever,
    /// No rounds. Each failure is a rollback, and five in a row switch the queue off.
    Rollback,
}

/// How a handler failed.
#[derive(Clone, Debug)]
pub struct Failure {
    /// Whether and when to retry.
    pub kind: FailureKind,
    /// What the handler threw.
    pub error: Thrown,
    /// The id of the message.
    pub message_id: Rc<str>,
    /// Its queue.
    pub queue: Rc<str>,
    /// The stack trace.
    pub stack: Rc<str>,
    /// The name of the broker that processed the message.
    pub endpoint: Rc<str>,
}

/// The call of a saga that has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FailedCall {
    /// The run's id.
    pub run: Rc<str>,
    /// The step's name.
    pub step: Rc<str>,
    /// It is the step's undo.
    pub is_undo: bool,
}

/// What was thrown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Thrown {
    /// The name of its class.
    pub name: Rc<str>,
    /// Its text.
    pub message: Rc<str>,
    /// Its code, if it is a broker's error.
    pub code: Option<Rc<str>>,
}

impl Thrown {
    pub(crate) fn is_too_large(&self) -> bool {
        self.code.as_deref() == Some(ErrorCode::MessageTooLarge.name())
    }
}

impl Failure {
    /// Whether the handler has failed with a refusal of the broker that it would get again at every attempt.
    ///
    /// A commit is refused over a conversation only if that has changed since the call was checked. The next attempt
    /// sees the change and may act on it. If it does not, its call is refused.
    pub(crate) fn is_lasting_refusal(&self, is_of_commit: bool) -> bool {
        use ErrorCode::{ConversationNotFound, GroupNotFound, InUse, InvalidState, RemoteError};
        match self.error.code.as_deref().and_then(ErrorCode::named) {
            // What uses a definition may end, and another request may get another answer.
            None | Some(InUse | RemoteError) => false,
            Some(ConversationNotFound | GroupNotFound | InvalidState) => !is_of_commit,
            Some(code) => !code.is_retryable() && !code.is_trouble(),
        }
    }
}

impl From<&Error> for Thrown {
    fn from(error: &Error) -> Self {
        Self { name: "BrokerError".into(), message: error.to_string().into(), code: Some(error.code().name().into()) }
    }
}

/// Whether and when a failed message should be retried.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum FailureKind {
    /// A retry may succeed.
    Ordinary,
    /// No retry can succeed.
    Unrecoverable,
    /// Retry after this many milliseconds, or after the default back-off. Does not count as a failed attempt.
    Later(Option<f64>),
}

/// What happens to a message after a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Another attempt at once.
    Immediate,
    /// Another attempt later: at a time, or after a hold.
    Delayed,
    /// The message was moved to the error queue.
    ErrorQueue,
    /// The transaction is rolled back, and the message stays ready.
    Rollback,
}

impl Next {
    /// The name that JavaScript sees.
    pub fn name(self) -> &'static str {
        match self {
            Self::Immediate => "immediate",
            Self::Delayed => "delayed",
            Self::ErrorQueue => "error-queue",
            Self::Rollback => "rollback",
        }
    }
}

/// The outcome of handling a failure.
#[derive(Clone, Debug, PartialEq)]
pub struct Recovered {
    /// Attempts that have failed so far.
    pub attempts: u64,
    /// What comes next.
    pub next: Next,
    /// The time of the next attempt, if it is delayed.
    pub retry_at: Option<Instant>,
    /// The endpoint that has the message now. An unordered message moves to a lane of its own to wait.
    pub handle: Rc<str>,
}

impl Recovered {
    /// Whether the message was put on hold: see [`Transaction::recover`](crate::runtime::transaction::Transaction::recover).
    pub fn is_on_hold(&self) -> bool {
        self.next == Next::Delayed && self.retry_at.is_none()
    }

    /// The name of the next step that JavaScript sees.
    #[cfg(target_arch = "wasm32")]
    pub(crate) fn next_name(&self) -> &'static str {
        if self.is_on_hold() { "hold" } else { self.next.name() }
    }
}

/// Why a transaction can no longer commit, although the application has not ended it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    /// Another context stole its group's lock after its heartbeat had stopped for too long.
    LockStolen,
    /// The page was suspended: frozen, or put into the back/forward cache.
    Suspended,
    /// A message that it has received was cancelled.
    Cancelled,
}

impl Loss {
    pub(crate) fn error(self) -> Error {
        let (reason, text) = match self {
            Self::LockStolen => (
                "robbed",
                "The transaction was rolled back: it had held its group and shown no sign of life for so long that another tab took the group over. Run it again and it gets what is there now.",
            ),
            Self::Suspended => (
                "suspended",
                "The page was put away or frozen while the transaction was open. It was rolled back, so that others can go on: begin another one.",
            ),
            Self::Cancelled => (
                "cancelled",
                "The transaction was rolled back, because a message that it had received was cancelled or is gone.",
            ),
        };
        Error::new(ErrorCode::TransactionClosed, text).with("reason", reason)
    }
}
