//! Activation: the loop that gives a queue's messages to a handler. Each API supplies a [`Handler`], which only calls the
//! application and says how that has ended. This layer decides everything else. It must not use `web` or a later layer.
//!
//! | File | Decides |
//! |---|---|
//! | `pool`, `phase` | When to poll for messages, when to pause, and when the activation is idle |
//! | `backlog`, `listing`, `index` | Which message is next while a destination is down |
//! | `reader` | What a reader takes after an attempt: the next message, a retry, or half of a failed batch |
//! | `ahead`, `pace` | When a reader takes the messages of many keys at once |
//! | `attempt`, `health` | What is stored when a handler has ended, and what that says about its destination |
//! | `backoff` | When a destination is down, and when it is probed. Routes use it too |

mod ahead;
mod attempt;
mod backlog;
pub(crate) mod backoff;
mod busy;
pub(crate) mod health;
mod index;
mod listing;
mod pace;
mod phase;
mod pool;
mod reader;
#[cfg(feature = "engine")]
pub(crate) mod test_driver;

pub(crate) use self::pool::Activation;

use std::any::Any;
use std::fmt;
use std::ops::Deref;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;

use crate::base::{Error, Value};
use crate::broker::Broker;
use crate::model::{Assessment, Failure, Notification, Recoverability, Report, Rows, Thrown};
use crate::runtime::skipper::Unknown;
use crate::runtime::transaction::Transaction;
use crate::verbs::receive::Attach;

/// A broker, and whatever keeps it open.
pub(crate) type SharedBroker = Rc<dyn Deref<Target = Broker>>;

#[derive(Debug)]
pub(crate) struct Settings {
    pub(crate) queue: Rc<str>,
    pub(crate) max_readers: u32,
    /// The most messages of one call.
    pub(crate) top: u32,
    pub(crate) across_keys: bool,
    pub(crate) policy: Policy,
    /// The handler only sends requests, so it is not the cause if attempts end with their tab.
    pub(crate) is_replay: bool,
    pub(crate) owner: Option<Box<dyn QueueOwner>>,
}

/// Decides what an attempt means in a queue whose rows are its own, as a saga's are.
pub(crate) trait QueueOwner {
    fn attach(&self) -> Attach;

    /// In place of a call of the handler. It may make one, with a task.
    fn attempt<'a>(&'a self, activation: &'a Activation, call: &'a Call) -> LocalBoxFuture<'a, Handled>;

    fn started(&self, activation: &Activation);

    /// It gets every notification of its broker, from any context.
    fn notified(&self, activation: &Activation, notification: &Notification);
}

impl fmt::Debug for dyn QueueOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("QueueOwner")
    }
}

/// What follows a failure.
#[derive(Clone, Debug, Default)]
pub(crate) struct Policy {
    pub(crate) recoverability: Recoverability,
    /// After its last attempt, any message is put on hold.
    pub(crate) holds: bool,
}

/// The port to the application's handler.
pub(crate) trait Handler {
    /// Calls it, or with `poison` fails for good with that text instead. The activation ends the transaction. A `task`
    /// comes from the owner of the queue.
    fn handle<'a>(
        &'a self,
        call: &'a Call,
        task: Option<&'a dyn Any>,
        poison: Option<&'static str>,
    ) -> LocalBoxFuture<'a, Handled>;

    /// The transaction of a call is over. `refusal`: why its commit has failed.
    fn ended(&self, context: &Value, stored: Stored, refusal: Option<&Error>) -> LocalBoxFuture<'static, ()>;

    /// An error holds up the result of a call, or without a context the whole queue.
    fn stalled(&self, _error: &Thrown, _context: Option<&Value>) {}

    /// Where each message will probably be sent. A missing entry means nowhere, and `None` that they can't be read.
    fn destinations(&self, _rows: &[Rows]) -> LocalBoxFuture<'static, Option<Vec<Rc<str>>>> {
        Box::pin(async { Some(Vec::new()) })
    }
}

/// The messages of one attempt, and the transaction that has received them.
pub(crate) struct Call {
    pub(crate) tx: Rc<Transaction>,
    pub(crate) rows: Vec<Rows>,
    /// Its number for the [`Backoffs`](backoff::Backoffs).
    pub(crate) attempt: u64,
    /// They were received in a commit, whose notification has told the live views.
    pub(crate) is_announced: bool,
    /// Of a retry: the [`Handled::context`] of the call that it repeats, or null for a half of that.
    #[cfg_attr(not(target_arch = "wasm32"), expect(dead_code, reason = "only the package recalls requests"))]
    pub(crate) earlier: Value,
}

/// How a call has ended.
pub(crate) struct Handled {
    pub(crate) result: Verdict,
    pub(crate) evidence: Evidence,
    /// The handler's own note of the call. The activation only passes it back.
    pub(crate) context: Value,
}

pub(crate) enum Verdict {
    /// The handler has succeeded, except for these messages.
    Done(Vec<Failed>),
    Failed(Box<Failed>),
    /// The call was cut off, or has met an error that is not the messages' fault. Nothing is counted.
    Interrupted(Option<Thrown>),
    /// The same, before the application has seen the messages.
    Unseen(Option<Thrown>),
    /// One of the messages is for another release, and the application has seen none.
    Skipped(Unknown),
}

/// The failure of one message. That of a whole call is the first message's.
#[derive(Clone, Debug)]
pub(crate) struct Failed {
    pub(crate) failure: Failure,
    pub(crate) report: Report,
    pub(crate) assessment: Assessment,
    /// Instead of the activation's.
    pub(crate) policy: Option<Policy>,
}

/// What the requests of a call have shown. It is empty for a handler whose requests the broker does not see.
#[derive(Default)]
pub(crate) struct Evidence {
    /// What to store if the call ends without a failure of its own.
    pub(crate) report: Report,
    pub(crate) assessment: Assessment,
    pub(crate) requests: Vec<Request>,
    /// A request for a single message has ended.
    pub(crate) has_results: bool,
    /// One of them need not be repeated.
    pub(crate) has_progressed: bool,
    /// The request for the whole batch is to be repeated.
    pub(crate) is_batch_postponed: bool,
    /// It may succeed with fewer messages.
    pub(crate) needs_smaller_batch: bool,
    /// [`Handler::destinations`] now answers differently.
    pub(crate) has_new_destinations: bool,
    /// The browser was offline when the call began or ended.
    pub(crate) is_offline: bool,
}

pub(crate) struct Request {
    pub(crate) message_id: Rc<str>,
    pub(crate) destination: Rc<str>,
    /// `None`: the request says nothing about its destination.
    pub(crate) is_up: Option<bool>,
}

/// What was stored of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stored {
    Nothing,
    /// Nothing either, but the live views have been told.
    Skip,
    Failure,
    Commit,
}
