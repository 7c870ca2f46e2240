//! One end of a conversation, and the builders of its verbs.

use std::fmt;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::body::Draft;
use super::error::Result;
use super::id::{ConversationHandle, MessageId};
use super::message::Row;
use super::queue::Queue;
use super::receive::{Receive, discard_timer};
use super::scope::Scope;
use super::time::{instant, millis};
use super::transaction::Transaction;
use crate::base::{Body, Value};
use crate::features::views::Extent;
use crate::model::{Delay, RowFilter};
use crate::runtime::call::{Call, unexpected};
use crate::verbs::{self, Answer, BeginTimer, End, EndError, EndOptions, TimerOptions, Verb};

/// One end of a conversation, which receives bodies of type `T`. Messages arrive once and in order. The conversation is
/// stored until both ends have called [`end`](Self::end); dropping this handle changes nothing.
///
/// Each call is a commit of its own. A handler holds its conversation, so it uses its [`Transaction`]
/// instead.
pub struct Conversation<T> {
    pub(super) queue: Queue<T>,
    pub(super) handle: ConversationHandle,
}

impl<T> Conversation<T> {
    /// The name of this end, for [`Service::conversation`](super::Service::conversation).
    pub fn handle(&self) -> ConversationHandle {
        self.handle
    }

    /// Sends a message to the other end.
    pub fn send(&self, body: &(impl Serialize + ?Sized)) -> SendMessage {
        SendMessage::new(self.scope(), self.handle, Draft::new(body))
    }

    /// Takes the next message of this conversation.
    pub fn receive(&self) -> Receive<T>
    where
        T: DeserializeOwned,
    {
        Receive::new(&self.queue, Some(self.handle))
    }

    /// This end's waiting messages, oldest first. With [`retention`](super::ServiceBuilder::retention), also those that it
    /// has received and sent.
    ///
    /// It shows only what is committed. In a handler, use [`Transaction::retained`].
    pub async fn select(&self) -> Result<Vec<Row>> {
        select(&self.queue, Some(self.handle)).await
    }

    /// Gives this end a [`DialogEvent::Timer`](super::DialogEvent::Timer) after `timeout`. It replaces a timer of the same
    /// name, even one that has fired and is unread.
    ///
    /// # Errors
    /// `ConversationNotFound`, `InvalidState`, `TimerBeyondLifetime`, `GroupLocked`.
    pub async fn begin_timer(&self, name: &str, timeout: Duration) -> Result<()> {
        set_timer(self.scope(), self.handle, name, Some(timeout)).await
    }

    /// Cancels a timer, even if it has fired and is unread.
    pub async fn cancel_timer(&self, name: &str) -> Result<()> {
        set_timer(self.scope(), self.handle, name, None).await
    }

    /// Ends this end, and deletes its waiting and retained messages, and its delayed sends.
    pub fn end(&self) -> EndConversation {
        EndConversation::new(self.scope(), self.handle)
    }

    fn scope(&self) -> Scope {
        Scope::new(&self.queue.connection, None)
    }
}

impl Transaction {
    /// [`Conversation::send`] in this transaction.
    pub fn send(&self, on: impl Into<ConversationHandle>, body: &(impl Serialize + ?Sized)) -> SendMessage {
        SendMessage::new(self.scope(), on.into(), Draft::new(body))
    }

    /// [`Conversation::begin_timer`] in this transaction.
    pub async fn begin_timer(&self, on: impl Into<ConversationHandle>, name: &str, timeout: Duration) -> Result<()> {
        set_timer(self.scope(), on.into(), name, Some(timeout)).await
    }

    /// [`Conversation::cancel_timer`] in this transaction.
    pub async fn cancel_timer(&self, on: impl Into<ConversationHandle>, name: &str) -> Result<()> {
        set_timer(self.scope(), on.into(), name, None).await
    }

    /// [`Conversation::end`] in this transaction.
    pub fn end(&self, conversation: impl Into<ConversationHandle>) -> EndConversation {
        EndConversation::new(self.scope(), conversation.into())
    }
}

impl<T> From<&Conversation<T>> for ConversationHandle {
    fn from(conversation: &Conversation<T>) -> Self {
        conversation.handle
    }
}

impl<T> Clone for Conversation<T> {
    fn clone(&self) -> Self {
        Self { queue: self.queue.clone(), handle: self.handle }
    }
}

impl<T> PartialEq for Conversation<T> {
    fn eq(&self, other: &Self) -> bool {
        self.queue == other.queue && self.handle == other.handle
    }
}

impl<T> Eq for Conversation<T> {}

impl<T> fmt::Debug for Conversation<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Conversation").field(&self.handle.0).finish()
    }
}

pub(super) async fn select<T>(queue: &Queue<T>, conversation: Option<ConversationHandle>) -> Result<Vec<Row>> {
    let name = Rc::clone(&queue.name);
    let filter = RowFilter { conversation: conversation.map(ConversationHandle::text), ..RowFilter::default() };
    let all = queue.connection.run(async move |broker| broker.select(&name, &filter, None, Extent::All).await).await?;
    Ok(Row::all(&all.rows))
}

async fn set_timer(scope: Scope, handle: ConversationHandle, name: &str, timeout: Option<Duration>) -> Result<()> {
    let options = TimerOptions { name: name.into(), body: Body::small(Value::object(vec![("name", name.into())])) };
    let timer = BeginTimer::new(&scope.connection.core.host, &handle.text(), timeout.map(millis), options);
    let name = name.to_owned();
    scope.call_then(Call::Verb(Verb::BeginTimer(timer)), move || discard_timer(&handle.text(), name)).await
}

/// The options of a new [`Conversation`]. Awaiting it begins the conversation.
///
/// # Errors
/// `ContractNotFound`, `InvalidLifetime`.
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct BeginDialog<T> {
    scope: Scope,
    queue: Queue<T>,
    options: verbs::BeginDialog,
}

awaitable!(BeginDialog<T> => Conversation<T>);

impl<T> BeginDialog<T> {
    pub(super) fn new(scope: Scope, queue: &Queue<T>, from: &str, to: String) -> Self {
        let options = verbs::BeginDialog { from: from.into(), to, ..Default::default() };
        Self { scope, queue: queue.clone(), options }
    }

    /// A [`contract`](super::ServiceBuilder::contract) that the other service accepts. The default is "DEFAULT".
    pub fn contract(mut self, name: impl Into<String>) -> Self {
        self.options.contract = Some(name.into());
        self
    }

    /// If the conversation has not ended within this time, both ends get an error.
    pub fn lifetime(mut self, time: Duration) -> Self {
        self.options.lifetime = Some(millis(time)).filter(|time| time.is_finite());
        self
    }

    /// Gives the open conversation that was begun with the same services, contract and `name`, if there is one.
    pub fn reuse(mut self, name: impl Into<String>) -> Self {
        self.options.reuse = Some(name.into());
        self
    }

    async fn run(self) -> Result<Conversation<T>> {
        let answer = self.scope.call(Call::Begin(self.options)).await?;
        let (Answer::Conversation(info) | Answer::Reused(info)) = answer else { return Err(unexpected().into()) };
        Ok(Conversation { queue: self.queue, handle: ConversationHandle::of(&info.handle) })
    }
}

/// A message for the other end of a conversation. Awaiting it sends the message and gives its [`MessageId`].
///
/// # Errors
/// `ConversationNotFound` or `InvalidState` if the conversation has ended; `MessageTypeNotFound`, `NotInContract` or
/// `WrongDirection` if its contract does not allow the message; `NotCloneable` if the body can't be serialized.
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct SendMessage {
    scope: Scope,
    handle: ConversationHandle,
    draft: Draft,
    delay: Option<Delay>,
}

awaitable!(SendMessage => MessageId);

impl SendMessage {
    fn new(scope: Scope, handle: ConversationHandle, draft: Draft) -> Self {
        Self { scope, handle, draft, delay: None }
    }

    /// A message type of the conversation's contract. The default is "DEFAULT".
    pub fn message_type(mut self, name: impl Into<String>) -> Self {
        self.draft.message_type = name.into();
        self
    }

    /// Sets one of the message's [`headers`](super::Message::headers).
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.draft.headers.insert(name.into(), value.into());
        self
    }

    /// Sends the message so long after the commit. Until then, later messages can pass it.
    pub fn delay(self, delay: Duration) -> Self {
        Self { delay: Some(Delay::After(millis(delay))), ..self }
    }

    /// [`delay`](Self::delay) until a time. See [`Client::now`](super::Client::now).
    pub fn deliver_at(self, time: SystemTime) -> Self {
        Self { delay: Some(Delay::At(instant(time))), ..self }
    }

    async fn run(self) -> Result<MessageId> {
        let message = self.draft.finish(&*self.scope.connection.core.host.ids)?;
        let (id, to) = (MessageId(message.id), vec![self.handle.text()]);
        let send = verbs::Send { to, messages: vec![message], delay: self.delay, validated_by: None };
        self.scope.store(id, Verb::Send(send)).await
    }
}

/// How to end a conversation. Awaiting it ends this end, and the other gets [`Ended`](super::DialogEvent::Ended).
///
/// Its timers are cancelled. Its unread and delayed messages go to the [archive](super::Client::archive) for 30 days.
///
/// # Errors
/// `ConversationNotFound`, `InvalidState`, `InvalidEndError`, `GroupLocked`.
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct EndConversation {
    scope: Scope,
    end: End,
}

awaitable!(EndConversation => ());

impl EndConversation {
    fn new(scope: Scope, handle: ConversationHandle) -> Self {
        Self { scope, end: End { handle: handle.text(), options: EndOptions::default() } }
    }

    /// The other end gets an [`Error`](super::DialogEvent::Error) instead. `code` must be above 0.
    pub fn with_error(mut self, code: u32, description: impl Into<String>) -> Self {
        self.end.options.error = Some(EndError { code: code.into(), description: description.into() });
        self
    }

    /// Copies this end's messages to the [archive](super::Client::archive) in the same commit, including those that its
    /// transaction has received and sent. Without [`retention`](super::ServiceBuilder::retention), only the waiting
    /// messages are left to copy.
    pub fn with_archive(mut self) -> Self {
        self.end.options.archive = Some(true);
        self
    }

    /// The other end is not told, and this end's unread, delayed and untransmitted messages are deleted.
    pub fn with_cleanup(mut self) -> Self {
        self.end.options.cleanup = true;
        self
    }

    async fn run(self) -> Result<()> {
        self.scope.call(Call::Verb(Verb::End(self.end))).await.map(drop)
    }
}
