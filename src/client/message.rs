//! Messages as a handler, `receive` and `select` give them.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::rc::Rc;
use std::time::SystemTime;

use num_traits::ToPrimitive;
use serde::de::DeserializeOwned;

use super::body::{decode, headers};
use super::contract::Untyped;
use super::dead_letter::DeadLetter;
use super::error::Result;
use super::id::{ConversationHandle, GroupId, MessageId};
use super::repeat::scheduled_for;
use super::time::system_time;
use crate::base::{Instant, Value};
use crate::model::archive::DropCause;
use crate::model::conversation::endpoint::LastError;
use crate::model::message::system;
use crate::model::{FailedAt, Rows, Status, rows};

/// A received message. With a [`Contract`](super::Contract), `S` is the enum to answer with.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Message<T, S = Untyped> {
    /// Its id, which is the same at every attempt.
    pub id: MessageId,
    /// Its body.
    pub body: T,
    /// The key that it was enqueued with.
    pub key: Option<String>,
    /// Its headers.
    pub headers: BTreeMap<String, String>,
    /// The name of its message type: "DEFAULT", unless the sender chose one.
    pub message_type: String,
    /// This end of its conversation.
    pub conversation: ConversationHandle<S>,
    /// The group of its conversation.
    pub group: GroupId,
    /// When it entered the queue.
    pub enqueued_at: SystemTime,
    /// Of an occurrence of a [series](super::Enqueue::repeat): when it was due.
    pub scheduled_for: Option<SystemTime>,
    /// How many attempts have failed. "Retry later" does not count.
    pub attempts: u64,
    dead_letter: Option<Box<DeadLetter>>,
}

impl<T, S> Message<T, S> {
    pub(super) fn new<R>(Row { stored: row, failed, .. }: &Row<R>, body: T) -> Self {
        Self {
            id: MessageId::of(&row.message_id),
            body,
            key: row.key.as_deref().map(String::from),
            headers: headers(&row.headers),
            message_type: row.message_type_name.to_string(),
            conversation: ConversationHandle::of(&row.conversation_handle),
            group: GroupId::of(&row.conversation_group_id),
            enqueued_at: system_time(row.message_enqueue_time),
            scheduled_for: scheduled_for(&row.headers),
            attempts: row.attempts,
            dead_letter: failed.as_deref().map(DeadLetter::new).map(Box::new),
        }
    }

    /// Of a message from the error queue: where it came from, and why.
    pub fn dead_letter(&self) -> Option<&DeadLetter> {
        self.dead_letter.as_deref()
    }
}

/// What arrives on a conversation.
///
/// A `Timer`, `Ended` or `Error` never moves to the error queue. If the handler keeps failing, even with `give_up`, it is
/// retried each minute and its conversation waits. With `Finally::Hold`, it goes on hold instead.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DialogEvent<T> {
    /// The other end has sent this.
    Message(T),
    /// This end's timer of this name has fired.
    Timer(String),
    /// The other end has ended the conversation. End this one too.
    Ended,
    /// The conversation has failed. End it.
    Error {
        /// Positive if the other end gave it, and negative if the broker did.
        code: i64,
        /// What went wrong.
        description: String,
    },
}

/// A waiting, retained or archived message. See [`Conversation::select`](super::Conversation::select) and
/// [`Client::archive`](super::Client::archive).
#[derive(Clone, Debug)]
pub struct Row<S = Untyped> {
    pub(super) stored: rows::Message,
    failed: Option<Rc<FailedAt>>,
    archived: Option<(Instant, Rc<str>)>,
    sender: Option<Rc<str>>,
    cause: Option<DropCause>,
    sends: PhantomData<fn() -> S>,
}

impl Row {
    pub(super) fn all(parts: &[Rows]) -> Vec<Self> {
        Self::all_typed(parts)
    }
}

impl<S> Row<S> {
    pub(super) fn all_typed(parts: &[Rows]) -> Vec<Self> {
        let row = |part: &Rows, stored| Self {
            stored,
            failed: part.failure().cloned(),
            archived: part.archived.clone(),
            sender: part.from_service.clone(),
            cause: part.cause,
            sends: PhantomData,
        };
        parts.iter().flat_map(|part| part.messages().into_iter().map(move |stored| row(part, stored))).collect()
    }

    /// Whether it is waiting, was received or was sent. The type is exported as [`RowStatus`](super::RowStatus).
    pub fn status(&self) -> Status {
        self.stored.status
    }

    /// Whether this end has sent it. False if it was addressed to this end, or is [undelivered](Status::Undelivered).
    pub fn is_sent(&self) -> bool {
        self.status() == Status::RetainedSent
    }

    /// Its place among all that its queue has received and sent. Sort by it to interleave several conversations.
    pub fn order(&self) -> u64 {
        self.stored.queuing_order
    }

    /// Its place among the messages of its conversation and direction, from 0.
    pub fn sequence_number(&self) -> u64 {
        self.stored.message_sequence_number
    }

    /// The service that it is addressed to. For a sent message, that is the other end's.
    pub fn service(&self) -> &str {
        &self.stored.service_name
    }

    /// Of an archived message: the service that has sent it.
    pub fn sender(&self) -> Option<&str> {
        self.sender.as_deref()
    }

    /// The end that has received or sent it.
    pub fn conversation(&self) -> ConversationHandle<S> {
        ConversationHandle::of(&self.stored.conversation_handle)
    }

    /// The name of its message type.
    pub fn message_type(&self) -> &str {
        &self.stored.message_type_name
    }

    /// Of an archived message: when it was archived.
    pub fn archived_at(&self) -> Option<SystemTime> {
        self.archived.as_ref().map(|(at, _)| system_time(*at))
    }

    /// Of an archived message: the queue of the service that had it.
    pub fn archived_from(&self) -> Option<&str> {
        self.archived.as_ref().map(|(_, queue)| &**queue)
    }

    /// Of an archived message: why the broker dropped it. `None` if it is there only because an archive was asked for.
    pub fn cause(&self) -> Option<DropCause> {
        self.cause
    }

    /// The message. The caller names the type, because sent and received bodies usually differ.
    ///
    /// # Errors
    /// `ValidationFailed` if the body is no `T`.
    pub fn message<T: DeserializeOwned>(&self) -> Result<Message<DialogEvent<T>, S>> {
        read_event(&self.stored).map(|event| Message::new(self, event))
    }
}

pub(super) fn read_event<T: DeserializeOwned>(row: &rows::Message) -> Result<DialogEvent<T>> {
    event(&row.message_type_name, &row.body, row.packing.to_u32().unwrap_or_default())
}

pub(super) fn event<T: DeserializeOwned>(message_type: &str, body: &Value, packing: u32) -> Result<DialogEvent<T>> {
    match system_event(message_type, body) {
        Some(event) => Ok(event),
        None => decode(message_type, body, packing).map(DialogEvent::Message),
    }
}

/// `None` for an application's message.
pub(super) fn system_event<T>(message_type: &str, body: &Value) -> Option<DialogEvent<T>> {
    Some(match message_type {
        system::END_DIALOG => DialogEvent::Ended,
        system::DIALOG_TIMER => DialogEvent::Timer(body.field("name").text().unwrap_or_default()),
        system::ERROR => {
            let LastError { code, description } = LastError::of(body);
            DialogEvent::Error { code, description }
        }
        _ => return None,
    })
}
