//! Messages that are not done, and how to select them.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::SystemTime;

use serde::de::DeserializeOwned;

use super::body::{decode, headers};
use super::error::{Result, with_rust_names};
use super::id::MessageId;
use super::time::system_time;
use crate::model::{self, PendingFilter, PendingState};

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
    pub fn state(self, state: PendingState) -> Self {
        Self { state: Some(state), ..self }
    }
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
    /// The key that it was enqueued with.
    pub key: Option<String>,
    /// Its body, or why that is no `T`. JavaScript or an older version of the application may have stored it.
    pub body: Result<T>,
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
    /// The message that it waits for: a dependency, or the first of its key.
    pub blocked_by: Option<MessageId>,
    /// Whether an earlier attempt may have taken effect.
    pub may_be_applied: bool,
}

impl<T: DeserializeOwned> PendingMessage<T> {
    pub(super) fn read(row: &model::PendingMessage) -> Self {
        Self::new(row, decode(&row.body, row.packing))
    }

    pub(super) fn new(row: &model::PendingMessage, body: Result<T>) -> Self {
        Self {
            id: MessageId::of(&row.message_id),
            key: row.key.as_deref().map(String::from),
            body,
            headers: headers(&row.headers),
            state: row.state,
            is_running: row.is_running(),
            attempts: row.attempts,
            last_error: last_error(row).map(with_rust_names),
            due_at: row.due_at.map(system_time),
            blocked_by: row.blocked_by().map(MessageId::of),
            may_be_applied: row.may_be_applied(),
        }
    }
}

fn last_error(row: &model::PendingMessage) -> Option<&str> {
    match row.obstacles() {
        Some(obstacles) if obstacles.is_off => Some("The queue is off."),
        Some(obstacles) if obstacles.is_activation_off => Some("The queue's activation is off."),
        Some(obstacles) if obstacles.is_leased && row.last_error.is_none() => {
            Some("Another tab holds the lock of its key. If that tab has closed, the lock ends within 150 s.")
        }
        _ => row.last_error.as_deref(),
    }
}
