//! TODO

use std::rc::Rc;

use crate::base::{Error, ErrorCode, Instant, Value};
use crate::model::lane::LaneKey;
use crate::model::message::Class;
use crate::model::notification::Failed;
use crate::model::record::{self, Fields, Read};

/// Where and how a message failed.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct FailedAt {
    /// Its queue.
    pub(crate) queue: Rc<str>,
    /// Its endpoint.
    pub(crate) handle: Rc<str>,
    /// Its lane, which may be gone by now, and the lane's priority.
    pub(crate) lane: Option<(LaneKey, u32)>,
    /// The number that it had.
    pub(crate) sequence: u64,
    /// How often it was tried.
    pub(crate) attempts: u64,
    /// What the last attempt failed with.
    pub(crate) error: Thrown,
    pub(crate) stack: Rc<str>,
    /// Who processed it.
    pub(crate) endpoint: Rc<str>,
    pub(crate) at: Instant,
    /// It was delayed, and could not go where it was to go: `queue` is that, the name of a queue or the handle of a conversation.
    pub(crate) was_delayed: bool,
}

impl FailedAt {
    /// What is told of it.
    pub(crate) fn notification(&self, message_id: Rc<str>) -> Failed {
        let handle = Rc::clone(&self.handle);
        Failed {
            message_id,
            queue: Rc::clone(&self.queue),
            handle: Rc::clone(&handle),
            error: self.error.clone(),
            recovered: Recovered { attempts: self.attempts, next: Next::ErrorQueue, retry_at: None, handle },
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
        Ok(Some(Self {
            queue,
            handle,
            lane,
            sequence: fields.number()?,
            attempts: fields.number()?,
            error: Thrown { name: fields.text()?, message: fields.text()?, code: fields.optional_text()? },
            stack: fields.text()?,
            endpoint: fields.text()?,
            at: fields.float()?,
            was_delayed: fields.flag()?,
        }))
    }
}

/// What transactions have made of the rows that a side has to give.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct AttemptCounts {
    /// The counts are of this epoch of the service's counters: in another one they are 0.
    pub(crate) epoch: u64,
    /// Rollbacks in a row.
    pub(crate) rollbacks: u64,
    /// Attempts that began, and of whose end nobody has heard.
    pub(crate) unfinished: u64,
    /// An attempt began and made no report, so it may have sent the rows to a server.
    pub(crate) was_begun: bool,
}

impl AttemptCounts {
    /// What it says in an epoch.
    pub(crate) fn of(self, epoch: u64) -> Self {
        if self.epoch == epoch { self } else { Self { epoch, was_begun: self.was_begun, ..Self::default() } }
    }
}

/// What is to become of a message whose handler fails.
#[derive(Clone, Debug)]
pub struct Recoverability {
    /// So often it is tried again at once, in each round. Default 5.
    pub immediate_retries: u64,
    /// So many rounds more, each after a wait. Default 3.
    pub delayed_retries: u64,
    /// The first wait in milliseconds, added once more each round. Default 10 000.
    pub time_increase: f64,
    /// What happens after the last attempt.
    pub finally: Finally,
}

impl Default for Recoverability {
    fn default() -> Self {
        Self { immediate_retries: 5, delayed_retries: 3, time_increase: 10_000.0, finally: Finally::ErrorQueue }
    }
}

/// What happens after the last attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finally {
    /// The message moves to the error queue, and its conversation goes on. A system message never does: it is tried again every minute.
    ErrorQueue,
    /// More rounds, in order, with waits of up to a minute.
    RetryForever,
    /// No rounds: each failure is a rollback, five in a row switch the queue off.
    Rollback,
}

/// How a handler failed.
#[derive(Clone, Debug)]
pub struct Failure {
    /// What it says about the next attempt.
    pub kind: FailureKind,
    /// Name, text and code of what it threw.
    pub error: Thrown,
    /// The message.
    pub message_id: Rc<str>,
    /// Its queue.
    pub queue: Rc<str>,
    /// Where in the program it was thrown.
    pub stack: Rc<str>,
    /// Who processes: the name of the broker.
    pub endpoint: Rc<str>,
}

/// What was thrown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Thrown {
    /// The name of its class.
    pub name: Rc<str>,
    /// Its text.
    pub message: Rc<str>,
    /// Its code, if it is a broker's error.
    pub code: Option<Rc<str>>,
}

impl From<&Error> for Thrown {
    fn from(error: &Error) -> Self {
        Self { name: "BrokerError".into(), message: error.to_string().into(), code: Some(error.code().name().into()) }
    }
}

/// What a failure says about the next attempt.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum FailureKind {
    /// It may work the next time.
    Ordinary,
    /// It never will.
    Unrecoverable,
    /// Not now: in so many milliseconds, or when the broker thinks best. It does not count.
    Later(Option<f64>),
}

/// What comes next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Another attempt at once.
    Immediate,
    /// Another attempt later.
    Delayed,
    /// It was moved to the error queue.
    ErrorQueue,
    /// As if nobody had tried.
    Rollback,
}

impl Next {
    /// The word for it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Immediate => "immediate",
            Self::Delayed => "delayed",
            Self::ErrorQueue => "error-queue",
            Self::Rollback => "rollback",
        }
    }
}

/// What became of a failure.
#[derive(Clone, Debug, PartialEq)]
pub struct Recovered {
    /// Attempts that have failed so far.
    pub attempts: u64,
    /// What comes next.
    pub next: Next,
    /// When, if it is later.
    pub retry_at: Option<Instant>,
    /// The endpoint that has the message now, and waits if it does: a message without order waits in one of its own.
    pub handle: Rc<str>,
}

/// What handlers have made of the row that is the first of its side.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Retry {
    /// The row: what is said of another one does not count.
    pub(crate) row: (Class, u64),
    /// Attempts that have failed.
    pub(crate) attempts: u64,
    /// Times in a row that it was put off.
    pub(crate) postponed: u64,
    /// Until when the side waits, and the stamp of its due row.
    pub(crate) until: Option<(Instant, u64)>,
    /// What the last attempt failed with.
    pub(crate) error: Option<Rc<str>>,
    /// None of the attempts can have reached a server.
    pub(crate) is_unsent: bool,
    /// See [`History::refused_since`](crate::model::history::History::refused_since).
    pub(crate) refused_since: Option<Instant>,
    /// A server asked for the wait, so it does not end early.
    pub(crate) is_firm: bool,
}

impl Retry {
    /// Before the first attempt.
    pub(crate) fn new(row: (Class, u64)) -> Self {
        Self {
            row,
            attempts: 0,
            postponed: 0,
            until: None,
            error: None,
            is_unsent: true,
            refused_since: None,
            is_firm: false,
        }
    }
}

/// Why a transaction can't commit any more although nobody has ended it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    /// Another context took its group over: it had shown no sign of life for too long.
    LockStolen,
    /// The page was put away or frozen.
    Suspended,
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
        };
        Error::new(ErrorCode::TransactionClosed, text).with("reason", reason)
    }
}
