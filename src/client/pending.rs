//! Messages that are not done, and how to select them.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::SystemTime;

use serde::de::DeserializeOwned;
use uuid::Uuid;

use super::body::{decode, headers};
use super::dead_letter::DeadLetter;
use super::error::{ClientError, Result};
use super::id::{ConversationHandle, MessageId};
use super::message::{DialogEvent, system_event};
use super::repeat::Repeat;
use super::time::system_time;
use crate::activation::backoff::EVERYWHERE;
use crate::base::ErrorCode;
use crate::broker::Broker;
use crate::context::lease;
use crate::model::{self, ERROR_QUEUE, PendingFilter, PendingState};

/// Selects messages of a queue. A [`MessageId`] or a [`PendingState`] converts into one.
#[derive(Clone, Debug)]
pub struct Filter {
    pub(super) messages: PendingFilter,
    pub(super) state: Option<PendingState>,
}

impl Filter {
    /// Every message.
    pub fn all() -> Self {
        Self { messages: PendingFilter::default(), state: None }
    }

    /// The messages that were enqueued with this key.
    pub fn key(key: impl Display) -> Self {
        Self { messages: PendingFilter { key: Some(key.to_string().into()), message_id: None }, state: None }
    }

    /// Only those in this state.
    #[must_use]
    pub fn state(mut self, state: PendingState) -> Self {
        if self.state.replace(state).is_some_and(|earlier| earlier != state) {
            // No message is in both states, and none has this id.
            self.messages = Self::from(MessageId::new(Uuid::nil())).messages;
        }
        self
    }

    /// The state to ask the engine for. `None` in an error queue, where [`state`] differs from the engine's.
    pub(super) fn engine_state(&self, broker: &Broker, queue: &str) -> Option<PendingState> {
        self.state.filter(|_| !is_error_queue(broker, queue))
    }

    /// The rows to list, of those that the engine has selected. An event has no `T`, so it is left out unless it has failed.
    pub(super) fn listed<'a>(
        &self,
        rows: &'a [model::PendingMessage],
    ) -> impl Iterator<Item = &'a model::PendingMessage> {
        rows.iter().filter(|row| {
            state(row).matches(self.state) && (!row.is_system || row.last_error.is_some() || row.failed.is_some())
        })
    }
}

pub(super) fn is_error_queue(broker: &Broker, queue: &str) -> bool {
    queue == ERROR_QUEUE || *queue == *broker.core.host.delayed.error_queue
}

impl From<MessageId> for Filter {
    fn from(id: MessageId) -> Self {
        Self { messages: PendingFilter { key: None, message_id: Some(id.text()) }, state: None }
    }
}

impl From<PendingState> for Filter {
    fn from(state: PendingState) -> Self {
        Self::all().state(state)
    }
}

/// A message that is not done.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PendingMessage<T> {
    /// The id that `enqueue` gave it.
    pub id: MessageId,
    /// The conversation that it came on, also if it is in the error queue. `None` if it was enqueued.
    pub conversation: Option<ConversationHandle>,
    /// Its message type, which is "DEFAULT" if it was enqueued.
    pub message_type: String,
    /// The key that it was enqueued with.
    pub key: Option<String>,
    /// Its body, or why that is no `T`. JavaScript or an older version of the application may have stored it.
    pub body: Result<T>,
    /// The conversation's timer, end or error that this is. Its `body` is then an `Err`. `None` for a message.
    pub event: Option<DialogEvent<()>>,
    /// Its headers.
    pub headers: BTreeMap<String, String>,
    /// What it is waiting for.
    pub state: PendingState,
    /// Whether a handler has it now, in any tab.
    pub is_running: bool,
    /// How many attempts have failed. "Retry later" does not count.
    pub attempts: u64,
    /// Why the last attempt failed, or why no attempt can begin.
    pub last_error: Option<String>,
    /// When a delayed or retrying message becomes ready.
    pub due_at: Option<SystemTime>,
    /// The rule of the [series](super::Enqueue::repeat) that it belongs to.
    pub repeat: Option<Repeat>,
    /// The message that it waits for: a dependency, or the first of its key.
    pub blocked_by: Option<MessageId>,
    /// Whether an earlier attempt may have taken effect.
    pub may_be_applied: bool,
    dead_letter: Option<Box<DeadLetter>>,
}

impl<T> PendingMessage<T> {
    /// Of a failed message: where it has failed, and why. One whose dependency was cancelled has only a `last_error`.
    pub fn dead_letter(&self) -> Option<&DeadLetter> {
        self.dead_letter.as_deref()
    }
}

impl<T: DeserializeOwned> PendingMessage<T> {
    pub(super) fn read(row: &model::PendingMessage) -> Self {
        if row.is_system {
            let text = "This is a conversation's timer, end or error, which has no body. `event` says which.";
            return Self::new(row, Err(ClientError::new(ErrorCode::InvalidState, text)));
        }
        Self::new(row, decode(row.message_type_name(), &row.body, row.packing))
    }

    pub(super) fn new(row: &model::PendingMessage, body: Result<T>) -> Self {
        let failed = row.failed.as_deref();
        Self {
            id: MessageId::of(&row.message_id),
            conversation: row.conversation_handle().map(ConversationHandle::of),
            message_type: row.message_type_name().into(),
            key: row.key.as_deref().map(String::from),
            body,
            event: system_event(row.message_type_name(), &row.body),
            headers: headers(&row.headers),
            state: state(row),
            is_running: row.is_running(),
            attempts: failed.filter(|_| row.last_error.is_none()).map_or(row.attempts, |failed| failed.attempts),
            last_error: last_error(row).or_else(|| failed.map(|failed| failed.error.message.to_string())),
            due_at: row.due_at.map(system_time),
            repeat: Repeat::of(&row.headers),
            blocked_by: row.blocked_by().map(MessageId::of),
            may_be_applied: row.may_be_applied() || failed.is_some_and(|failed| failed.may_be_applied),
            dead_letter: failed.map(DeadLetter::new).map(Box::new),
        }
    }
}

/// In the list of the error queue itself, the engine calls a failed message ready, because a handler there could take it.
fn state(row: &model::PendingMessage) -> PendingState {
    if row.state == PendingState::Ready && row.failed.is_some() { PendingState::Failed } else { row.state }
}

fn last_error(row: &model::PendingMessage) -> Option<String> {
    match row.obstacles() {
        Some(obstacles) if obstacles.is_off => Some("The queue is off.".into()),
        Some(obstacles) if obstacles.is_activation_off => Some("The queue's activation is off.".into()),
        Some(obstacles) if obstacles.is_leased && row.last_error.is_none() => {
            let seconds = lease::LIFE / 1_000.0;
            Some(format!(
                "Another tab holds the lock of its key. If that tab has closed, the lock ends within {seconds} s."
            ))
        }
        Some(obstacles) if row.last_error.is_none() && row.blocked_by().is_none() => {
            if obstacles.pauses.iter().any(|pause| *pause.destination == *EVERYWHERE) {
                return Some("Not handled yet: a handler has paused the queue.".into());
            }
            let outage = obstacles.outages.iter().find(|outage| *outage.destination == *EVERYWHERE)?;
            Some(outage.reason.to_string())
        }
        _ => row.last_error.as_deref().map(String::from),
    }
}
