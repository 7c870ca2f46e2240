//! Outcomes: how the enqueued messages of a queue with `keepOutcomes` have ended.
//!
//! Each is in two *lists*: that of its queue, and that of its key. A list is named by its key, or by 0.
//!
//! | key in `members` | meaning |
//! |---|---|
//! | ["u", queue number, "id", id] | an outcome |
//! | ["u", queue number, "list", list, stamp, id, key or 0, time] | an [`Entry`] of a list |
//! | ["u", queue number, "due", 0] | has the key of the due row at which the queue's next outcome expires |
//! | ["u", queue number, "due", key] | outcomes of the key have expired, and stay because of pending messages |

use std::rc::Rc;

use crate::base::{Instant, Value};
use crate::model::dependency::{Dependency, MessageRef};
use crate::model::expiry::NEVER;
use crate::model::record::{self, Fields, Read, Unreadable, float};
use crate::store::{Bound, Key, Range};

/// How an enqueued message has ended.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct MessageOutcome {
    /// The id that `enqueue` gave the message.
    pub message_id: Rc<str>,
    /// The key that it was enqueued with.
    pub key: Option<Rc<str>>,
    /// The time of the commit that ended it.
    pub at: Instant,
    /// What happened.
    pub state: OutcomeState,
    /// Its place in its lists.
    pub(crate) stamp: u64,
}

/// The kinds of [`MessageOutcome`]. All but `Failed` are final.
#[derive(Clone, Debug, PartialEq)]
pub enum OutcomeState {
    /// The message was received, and that was committed.
    Done {
        /// See [`Transaction::set_result`](crate::runtime::transaction::Transaction::set_result). Otherwise undefined.
        result: Value,
        /// How the result is packed: see [`crate::base::Body`].
        packing: u32,
    },
    /// It is on hold or in the error queue. A retry withdraws this outcome.
    Failed {
        /// The reason.
        error: Rc<str>,
    },
    /// It was cancelled, or removed from the error queue.
    Cancelled {
        /// An attempt may have taken effect.
        may_be_applied: bool,
    },
    /// It was replaced, or dropped as a duplicate after its id had been returned.
    Replaced {
        /// The id of the message in its place.
        by: Rc<str>,
    },
}

impl OutcomeState {
    /// Its name, its data and the packing of that, as they are stored and passed to JavaScript.
    pub(crate) fn parts(&self) -> (&'static str, Value, u32) {
        match self {
            Self::Done { result, packing } => ("done", result.clone(), *packing),
            Self::Failed { error } => ("failed", Value::from(&**error), 0),
            Self::Cancelled { may_be_applied } => ("cancelled", Value::from(*may_be_applied), 0),
            Self::Replaced { by } => ("replaced", Value::from(&**by), 0),
        }
    }
}

impl MessageOutcome {
    pub(crate) fn record(&self) -> Value {
        let (name, detail, packing) = self.state.parts();
        Value::list(vec![
            Value::from(1u32),
            record::value(self.stamp),
            Value::from(&*self.message_id),
            record::optional(self.key.as_deref()),
            Value::from(self.at),
            Value::from(name),
            detail,
            Value::from(packing),
        ])
    }

    pub(crate) fn read(record: &Value) -> Read<(Self, Entry)> {
        let mut fields = Fields::open(record)?;
        let (stamp, message_id, key, at) = (fields.number()?, fields.text()?, fields.optional_text()?, fields.float()?);
        let state = match &*fields.text()? {
            "done" => OutcomeState::Done { result: fields.any(), packing: fields.small()? },
            "failed" => OutcomeState::Failed { error: fields.text()? },
            "cancelled" => OutcomeState::Cancelled { may_be_applied: fields.flag()? },
            "replaced" => OutcomeState::Replaced { by: fields.text()? },
            _ => return Err(Unreadable::Field("an unknown outcome")),
        };
        let outcome = Self { message_id, key, at, state, stamp };
        let entry = outcome.entry();
        Ok((outcome, entry))
    }

    pub(crate) fn entry(&self) -> Entry {
        let since = if matches!(self.state, OutcomeState::Failed { .. }) { NEVER } else { self.at };
        Entry { stamp: self.stamp, id: Rc::clone(&self.message_id), key: self.key.clone(), since }
    }
}

/// An outcome's place in its lists. It has all that expiry needs, so no result is read for that.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Entry {
    pub(crate) stamp: u64,
    pub(crate) id: Rc<str>,
    pub(crate) key: Option<Rc<str>>,
    /// When `keepOutcomes` begins to count. [`NEVER`] for a failed message, which is still pending.
    pub(crate) since: Instant,
}

impl Entry {
    pub(crate) fn read(key: &Value) -> Read<Self> {
        let mut fields = Fields::part(&key.slice(4, key.len()))?;
        let (stamp, id) = (fields.number()?, fields.text()?);
        Ok(Self { stamp, id, key: fields.any().text().map(Rc::from), since: fields.float()? })
    }
}

pub(crate) const OUTCOMES: &str = "u";

/// The keys of the outcomes of the queue with this number.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OutcomeKeys(pub(crate) u32);

impl OutcomeKeys {
    fn parts(self, rest: &[Key]) -> Vec<Key> {
        [&[OUTCOMES.into(), self.0.into()], rest].concat()
    }

    pub(crate) fn all(self) -> Range {
        Range::prefix(self.parts(&[]))
    }

    pub(crate) fn outcome(self, id: &str) -> Key {
        Key::List(self.parts(&["id".into(), id.into()]))
    }

    pub(crate) fn due(self, list: Option<&Rc<str>>) -> Key {
        Key::List(self.parts(&["due".into(), Key::text_or_zero(list)]))
    }

    /// The entries of a list from a stamp on.
    pub(crate) fn list(self, list: Option<&Rc<str>>, from: u64) -> Range {
        let mut parts = self.parts(&["list".into(), Key::text_or_zero(list)]);
        let all = Range::prefix(parts.clone());
        parts.push(float(from).into());
        Range { lower: Bound::Including(Key::List(parts)), ..all }
    }

    /// The keys of an entry in both lists. For a message without a key they are the same.
    pub(crate) fn entries(self, Entry { stamp, id, key, since }: &Entry) -> [Key; 2] {
        let key = Key::text_or_zero(key.as_ref());
        [Key::text_or_zero(None), key.clone()].map(|list| {
            let id = Key::Text(Rc::clone(id));
            Key::List(self.parts(&["list".into(), list, float(*stamp).into(), id, key.clone(), (*since).into()]))
        })
    }
}

/// A change of outcomes that the next flush stores.
#[derive(Clone, Debug)]
pub(crate) enum OutcomeChange {
    /// `None` withdraws the outcome.
    Set(MessageRef, Option<OutcomeState>),
    /// A message that kept the outcomes of this key has ended.
    Unused(Dependency),
}

/// A message that the running verb has removed for good.
#[derive(Clone, Debug)]
pub(crate) struct Finished {
    pub(crate) message: MessageRef,
    /// It may have a [`Node`](crate::model::dependency::Node).
    pub(crate) is_linked: bool,
    pub(crate) state: OutcomeState,
}
