//! The calls of an application, and their answers, as plain data.

use pocket_broker::engine::PendingState;
use pocket_broker::engine::error::ErrorCode;

pub(super) const QUEUES: [&str; 3] = ["inspections", "findings", "photos"];
/// The queue that has a `max_length`. It is never switched off.
pub(super) const LIMITED: usize = 2;
pub(super) const MAX_LENGTH: usize = 4;
/// As a `keep_outcomes`: infinity.
pub(super) const FOR_EVER: Seconds = Seconds::MAX / 2;

/// A message's number, which is its body and the end of its id.
pub(super) type Id = u16;
/// A duration, or a time since the start of the run.
pub(super) type Seconds = u32;
/// A queue and a key.
pub(super) type Name = (usize, char);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Lane {
    pub(super) queue: usize,
    pub(super) key: Option<char>,
    pub(super) priority: u8,
    pub(super) is_ordered: bool,
}

impl Lane {
    pub(super) fn name(self) -> Option<Name> {
        Some((self.queue, self.key?))
    }
}

#[derive(Clone, Debug)]
pub(super) struct Enqueue {
    pub(super) ids: Vec<Id>,
    pub(super) lane: Lane,
    pub(super) after: Vec<Name>,
    pub(super) replace: bool,
    pub(super) delay: Option<Seconds>,
    pub(super) time_to_live: Option<Seconds>,
    pub(super) dedupe: Option<u8>,
    /// Of a staged record: the relay sends it to the error queue.
    pub(super) is_invalid: bool,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Filter {
    pub(super) queue: usize,
    pub(super) key: Option<char>,
    pub(super) id: Option<Id>,
    pub(super) state: Option<PendingState>,
}

/// What follows a handler's failure.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Verdict {
    RetryAtOnce,
    RetryIn(Seconds),
    Hold,
    ErrorQueue,
}

#[derive(Clone, Debug)]
pub(super) enum Call {
    Enqueue(Enqueue),
    Relay(Vec<Enqueue>),
    Cancel(Filter),
    CancelRunning(Filter),
    RetryNow(Filter),
    Redrive(Filter),
    Discard(Filter),
    CancelDelayed(Id),
    Reschedule(Id, Seconds),
    End {
        lane: Lane,
        cleanup: bool,
    },
    Switch {
        queue: usize,
        is_on: bool,
    },
    KeepOutcomes(usize, Seconds),
    Poll,
    /// A broker's receive finishes the messages, and a transaction's starts their handler.
    Receive {
        /// Only a transaction that follows no other can receive a batch across keys.
        is_batch: bool,
        queue: usize,
        top: usize,
    },
    ReceiveFailed,
    /// `check_received`, in the transaction of these messages.
    Check(Vec<Id>),
    /// Within a commit: these messages were handled.
    Handled(Vec<Id>),
    /// `Handled`, but those with a verdict were given to `fail_message`.
    Judged {
        queue: usize,
        items: Vec<(Id, Option<Verdict>)>,
    },
    Commit(Vec<Call>),
    Fail {
        is_batch: bool,
        queue: usize,
        ids: Vec<Id>,
        verdict: Verdict,
    },
    /// The transaction of these messages has ended, perhaps without storing anything.
    Abandon(Vec<Id>),
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Answer {
    Done,
    Count(usize),
    Ids(Vec<Id>),
    Refused(ErrorCode),
    /// It has failed for a reason outside the model, and must have changed nothing.
    Failed,
    /// It may have been committed.
    Unknown,
}

/// A call of a round.
#[derive(Clone, Debug)]
pub(super) struct Step {
    pub(super) call: Call,
    pub(super) answer: Answer,
    pub(super) in_transaction: bool,
    /// The filters of other tabs' redrives and discards that ended without a count. They may have held locks.
    pub(super) rivals: Vec<Filter>,
}
