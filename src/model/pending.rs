//! Pending messages: those of a queue that are not done, in the queue, the delayed store or the error queue.
//!
//! Three kinds of lookup in `members` find the messages of one key without a scan.
//!
//! | key | leads to |
//! |---|---|
//! | ["l", service, key, priority] | a lane |
//! | ["f", key or 0, queue name, conversation number] | the lane of a failed message, in the error queue |
//! | ["k", queue name, key or 0, time, last stamp, count] | a run of delayed messages |

use std::rc::Rc;

use serde::Deserialize;

use crate::base::ids::is_id;
use crate::base::{CollectVec, Error, Instant, Part, Result, Value};
use crate::model::DEFAULT;
use crate::model::attempts::Retry;
use crate::model::change_log::Changed;
use crate::model::delayed::store::DelayedMessage;
use crate::model::delayed::{Delayed, To};
use crate::model::dependency::Dependency;
use crate::model::expiry::NEVER;
use crate::model::failure::FailedAt;
use crate::model::history::{Outage, Pause};
use crate::model::message::{Class, system};
use crate::model::reason::Reason;
use crate::model::record::float;
use crate::model::rows::{RowAddress, Rows};
use crate::store::{Key, Range};

/// Selects pending messages. An absent field matches every message.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PendingFilter {
    /// Those that were enqueued with this key.
    pub key: Option<Rc<str>>,
    /// The message with this id. If it is ready, and this context has neither stored nor listed it lately, finding it
    /// reads the messages of `key`, or else of the queue.
    pub message_id: Option<Rc<str>>,
}

impl PendingFilter {
    /// Validates the fields, without reading storage.
    pub(crate) fn check(&self) -> Result<()> {
        if self.message_id.as_deref().is_none_or(is_id) {
            return Ok(());
        }
        Err(Error::invalid_argument("messageId", "is not the id of a message: pass the UUID that an enqueue returned"))
    }

    pub(crate) fn has(&self, message: &PendingMessage) -> bool {
        (self.key.is_none() || self.key == message.key)
            && self.message_id.as_ref().is_none_or(|id| id.eq_ignore_ascii_case(&message.message_id))
    }
}

/// What a pending message is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PendingState {
    /// A handler. One may be running, and earlier messages of its key go first.
    Ready,
    /// The end of its delay.
    Delayed,
    /// Its next attempt.
    Retrying,
    /// The application: it is in the error queue, or on hold.
    Failed,
}

impl PendingState {
    /// Whether a filter for the state `wanted` selects this one.
    pub(crate) fn matches(self, wanted: Option<Self>) -> bool {
        wanted.is_none_or(|wanted| wanted == self)
    }

    /// The state of a row whose endpoint waits for its retry.
    pub(crate) fn of_waiting(retry: &Retry) -> Self {
        if retry.is_on_hold() { Self::Failed } else { Self::Retrying }
    }

    /// The name that JavaScript sees.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::Delayed => "delayed",
            Self::Retrying => "retrying",
            Self::Failed => "failed",
        }
    }
}

/// The parts of a list of pending messages, in their order.
pub(crate) const FAILED: u32 = 0;
pub(crate) const QUEUED: u32 = 1;
pub(crate) const DELAYED: u32 = 2;

/// Where a message is in the list of its queue. Places sort as the list does.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub(crate) struct ListPlace {
    pub(crate) part: u32,
    /// Its queuing order, or the time under which a delayed message is stored.
    pub(crate) order: f64,
    /// The number of its conversation, or the stamp of a delayed message.
    pub(crate) source: u64,
    /// Its number in its conversation, if it is a row in sequence.
    pub(crate) row: Option<u64>,
}

impl ListPlace {
    pub(crate) fn is_in(self, conversation: u64) -> bool {
        self.part != DELAYED && self.source == conversation
    }

    pub(crate) fn is_at(self, changed: Changed) -> bool {
        match changed {
            Changed::Conversation(number, same) => {
                self.is_in(number) && !self.row.is_some_and(|row| (same.from..same.to).contains(&row))
            }
            Changed::Delayed(place) => self.part == DELAYED && self.source == place.stamp,
            Changed::Outcome(_) => false,
            Changed::Anywhere => true,
        }
    }
}

/// A message that is not done.
#[derive(Clone, Debug, PartialEq)]
pub struct PendingMessage {
    /// The id that `enqueue` or SEND gave it.
    pub message_id: Rc<str>,
    /// The key that it was enqueued with.
    pub key: Option<Rc<str>>,
    /// The body, as it was stored.
    pub body: Value,
    /// How the body is packed: see [`crate::base::Body`].
    pub packing: u32,
    /// A plain object of texts, or undefined.
    pub headers: Value,
    /// What it is waiting for.
    pub state: PendingState,
    /// Attempts of handlers that have failed.
    pub attempts: u64,
    /// What the last attempt failed with.
    pub last_error: Option<Rc<str>>,
    /// When a delayed or retrying message becomes ready.
    pub due_at: Option<Instant>,
    pub(crate) reason: Option<Reason>,
    pub(crate) place: ListPlace,
    /// Where it is stored. `None`: it is delayed.
    pub(crate) address: Option<RowAddress>,
    /// Its group, if it is in the queue.
    pub(crate) group: Option<Rc<str>>,
    pub(crate) is_running: bool,
    /// While it is running: the number by which its transaction has marked it.
    pub(crate) reader: u64,
    pub(crate) blocked_by: Option<Rc<str>>,
    pub(crate) may_be_applied: bool,
    pub(crate) obstacles: Option<Rc<Obstacles>>,
    pub(crate) after: Vec<Awaited>,
    pub(crate) priority: u32,
    pub(crate) is_ordered: bool,
    pub(crate) is_on_hold: bool,
    pub(crate) is_returned: bool,
    pub(crate) lifetime: Lifetime,
    /// Of a message in the error queue: where and how it failed.
    pub(crate) failed: Option<Rc<FailedAt>>,
    /// It is an EndDialog, an Error or a DialogTimer.
    pub(crate) is_system: bool,
    /// Of a conversation's message. An enqueued one has none.
    pub(crate) message_type: Option<Rc<str>>,
    pub(crate) message_type_name: Rc<str>,
    pub(crate) conversation_handle: Option<Rc<str>>,
}

/// The most ids in an [`Awaited`]. Without a limit, m dependents of n messages would make a list of m × n ids.
pub(crate) const MAX_AWAITED: u32 = 64;

/// A key of a message's `after` that it still waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Awaited {
    /// The key and its queue.
    pub dependency: Dependency,
    /// The messages of that key that it still waits for. Of more than 64, the first 64.
    pub message_ids: Vec<Rc<str>>,
}

/// When a message expires. Both variants have [`NEVER`] if it does not.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Lifetime {
    Until(Instant),
    /// These milliseconds count from its release.
    NotBegun(f64),
}

/// What keeps a message from its handler.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Obstacles {
    /// The queue is off.
    pub is_off: bool,
    /// Its activation is off.
    pub is_activation_off: bool,
    /// Without Web Locks: another context, which may have died, has the lease of the message's group.
    pub is_leased: bool,
    /// A handler has the message, and waits for its turn to send it.
    pub awaits_turn: bool,
    /// The destinations that asked for a pause.
    pub pauses: Vec<Pause>,
    /// The destinations that are down.
    pub outages: Vec<Outage>,
}

impl PendingMessage {
    /// The end of the dialog that it came to, also if it is in the error queue. `None` if it was enqueued.
    pub fn conversation_handle(&self) -> Option<&str> {
        self.conversation_handle.as_deref()
    }

    /// Its message type, which is "DEFAULT" if it was enqueued.
    pub fn message_type_name(&self) -> &str {
        &self.message_type_name
    }

    /// Whether a transaction of any context has received it and still holds its group.
    pub fn is_running(&self) -> bool {
        self.is_running
    }

    /// The id of the message that it waits for: one of its dependencies, or else the first of its key or dialog.
    pub fn blocked_by(&self) -> Option<&str> {
        self.blocked_by.as_deref()
    }

    /// Whether an attempt may have taken effect: see [`Assessment::applied`](crate::model::Assessment::applied).
    pub fn may_be_applied(&self) -> bool {
        self.may_be_applied
    }

    /// The kind of `last_error`, if that is from an attempt or a cancelled dependency. Versions up to 0.3.0 stored none.
    pub fn reason(&self) -> Option<&Reason> {
        self.reason.as_ref()
    }

    /// Of a ready or retrying message: its obstacles, if it has any.
    pub fn obstacles(&self) -> Option<&Obstacles> {
        self.obstacles.as_deref()
    }

    /// The keys of its `after` that it still waits for.
    pub fn after(&self) -> &[Awaited] {
        &self.after
    }

    /// The priority that it was enqueued with: 1 to 10.
    pub fn priority(&self) -> u32 {
        self.priority
    }

    /// False if it was enqueued with `ordered: false`.
    pub fn is_ordered(&self) -> bool {
        self.is_ordered
    }

    /// Whether it has failed and keeps its place in its queue, instead of being in the error queue. Also true for a
    /// delayed message that will go on hold, because a dependency was cancelled.
    pub fn is_on_hold(&self) -> bool {
        self.is_on_hold
    }

    /// Whether it came back from the error queue. It then goes before the rest of its key, but is listed after them.
    pub fn is_returned(&self) -> bool {
        self.is_returned
    }

    /// When it expires. `None` if it never does, or while it has a [`time_to_live`](Self::time_to_live) instead.
    pub fn expires_at(&self) -> Option<Instant> {
        if let Lifetime::Until(at) = self.lifetime { (at < NEVER).then_some(at) } else { None }
    }

    /// While it waits for a dependency: the milliseconds that it will have to live afterwards, if they are limited.
    pub fn time_to_live(&self) -> Option<f64> {
        if let Lifetime::NotBegun(ms) = self.lifetime { (ms < NEVER).then_some(ms) } else { None }
    }

    /// The messages of some rows, as `queue` sees them. Those that failed in it and are in the error queue are failed.
    pub(crate) fn of_rows(rows: &Rows, queue: &str) -> impl Iterator<Item = Self> {
        let failed = rows.failure_in(queue);
        let lane = failed.and_then(|failed| failed.lane.as_ref());
        let is_enqueued = if failed.is_some() { lane.is_some() } else { rows.is_in_lane };
        rows.in_queuing_order().zip(rows.addresses()).enumerate().map(move |(index, (message, address))| {
            let (state, attempts, last_error) = match failed {
                Some(failed) => (PendingState::Failed, failed.attempts, Some(Rc::clone(&failed.error.message))),
                None if index == 0 && rows.is_on_hold() => (PendingState::Failed, message.attempts, message.last_error),
                None if message.retry_at.is_some() => (PendingState::Retrying, message.attempts, message.last_error),
                None => (PendingState::Ready, message.attempts, message.last_error),
            };
            let is_exempt = index == 0 && rows.retry.as_ref().is_some_and(|retry| retry.stops_expiry());
            Self {
                message_id: message.message_id,
                key: message.key,
                body: message.body,
                packing: num_traits::ToPrimitive::to_u32(&message.packing).unwrap_or(0),
                headers: message.headers,
                state,
                attempts,
                last_error,
                reason: failed.map_or(rows.reason().filter(|_| index == 0), |failed| failed.reason.as_ref()).cloned(),
                due_at: message.retry_at.filter(|_| state == PendingState::Retrying),
                place: ListPlace {
                    part: if failed.is_some() { FAILED } else { QUEUED },
                    order: float(message.queuing_order),
                    source: address.map_or(0, |(side, _)| side.conversation),
                    row: address.and_then(|(_, (class, number))| (class == Class::Received).then_some(number)),
                },
                address,
                group: failed.is_none().then_some(message.conversation_group_id),
                is_running: false,
                reader: 0,
                blocked_by: None,
                may_be_applied: failed.is_some_and(|failed| failed.may_be_applied),
                obstacles: None,
                after: Vec::new(),
                priority: lane.map_or(rows.priority, |(_, priority)| *priority),
                is_ordered: lane.is_none_or(|(key, _)| key.keeps_order()),
                is_on_hold: false,
                is_returned: false,
                lifetime: Lifetime::Until(rows.expires.get(index).filter(|_| !is_exempt).copied().unwrap_or(NEVER)),
                failed: rows.failure().cloned(),
                is_system: system::is_system(&message.message_type_name),
                message_type: (!is_enqueued).then(|| Rc::clone(&message.message_type_name)),
                message_type_name: message.message_type_name,
                conversation_handle: match rows.failure() {
                    Some(at) => (at.lane.is_none() && !at.was_delayed).then(|| Rc::clone(&at.handle)),
                    None => (!rows.is_in_lane).then_some(message.conversation_handle),
                },
            }
        })
    }

    /// A message of the built-in delayed store.
    pub(crate) fn of_stored(delayed: Delayed) -> Self {
        let place = ListPlace { part: DELAYED, order: delayed.place.at, source: delayed.place.stamp, row: None };
        Self { place, ..Self::of_delayed(&delayed.into()) }
    }

    /// A message of a custom store. Those come last.
    pub(crate) fn of_delayed(message: &DelayedMessage) -> Self {
        let (priority, is_ordered, expires) = match message.read() {
            Ok(Delayed { to: To::Lane { key, priority, .. }, expires, .. }) => (priority, key.keeps_order(), expires),
            // An invalid one goes to the error queue when it is due.
            _ => (5, true, NEVER),
        };
        Self {
            message_id: Rc::clone(&message.message_id),
            key: message.key().cloned(),
            body: message.body.value.value(),
            packing: message.body.packing,
            headers: message.headers.as_ref().map(Part::value).unwrap_or_default(),
            state: PendingState::Delayed,
            attempts: 0,
            last_error: None,
            reason: None,
            due_at: Some(message.time),
            place: ListPlace { part: DELAYED, order: f64::INFINITY, source: 0, row: None },
            address: None,
            group: None,
            is_running: false,
            reader: 0,
            blocked_by: None,
            may_be_applied: false,
            obstacles: None,
            after: Vec::new(),
            priority,
            is_ordered,
            is_on_hold: false,
            is_returned: false,
            lifetime: Lifetime::Until(expires),
            failed: None,
            is_system: false,
            message_type: None,
            message_type_name: DEFAULT.into(),
            conversation_handle: None,
        }
    }
}

/// The lookups of the failed messages with a key, or of all.
pub(crate) fn failed_lookups(key: Option<&Rc<str>>) -> Range {
    Range::prefix([Some("f".into()), key.cloned().map(Key::Text)].into_iter().flatten().collect_vec())
}

/// The lookups of the delayed runs for a queue and one of its keys, for a queue, or of all.
pub(crate) fn delayed_lookups(queue_and_key: &[&Rc<str>]) -> Range {
    let parts = queue_and_key.iter().map(|part| Key::Text(Rc::clone(part)));
    Range::prefix(["k".into()].into_iter().chain(parts).collect_vec())
}
