//! One end of a conversation, and the builders of its verbs.

use std::fmt;
use std::marker::PhantomData;
use std::time::{Duration, SystemTime};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::body::Draft;
use super::contract::{Sends, Untyped};
use super::error::Result;
use super::id::{ConversationHandle, ConversationRef, GroupId, MessageId};
use super::queue::Queue;
use super::receive::{Receive, discard_timer};
use super::scope::Scope;
use super::service::Service;
use super::time::{instant, millis};
use super::transaction::Transaction;
use crate::base::{Body, Value};
use crate::model::Delay;
use crate::runtime::call::begin_dialog;
use crate::verbs::{self, BeginTimer, End, EndError, EndOptions, TimerOptions};

/// One end of a conversation, which receives bodies of type `T`. Messages arrive once and in order. The conversation is
/// stored until both ends have called [`end`](Self::end); dropping this handle changes nothing.
///
/// Each call is a commit of its own. A handler holds its conversation, so it uses its [`Transaction`]
/// instead.
///
/// With a [`Contract`](super::Contract), `S` is the enum that it sends.
pub struct Conversation<T, S = Untyped> {
    pub(super) queue: Queue<T>,
    pub(super) handle: ConversationHandle<S>,
}

impl<T, S> Conversation<T, S> {
    /// The name of this end, for [`Service::conversation`](super::Service::conversation).
    pub fn handle(&self) -> ConversationHandle<S> {
        self.handle
    }

    /// Sends a message to the other end.
    pub fn send<B: Serialize + ?Sized>(&self, body: &B) -> SendMessage
    where
        S: Sends<B>,
    {
        SendMessage::new(self.scope(), self.handle.untyped(), Draft::of::<S, B>(body))
    }

    /// Takes the next message of this conversation.
    pub fn receive(&self) -> Receive<T, S>
    where
        T: DeserializeOwned,
    {
        Receive::new(&self.queue, Some(self.handle.untyped()))
    }

    /// Gives this end a [`DialogEvent::Timer`](super::DialogEvent::Timer) after `timeout`. It replaces a timer of the same
    /// name, even one that has fired and is unread.
    ///
    /// # Errors
    /// `ConversationNotFound`, `InvalidState`, `TimerBeyondLifetime`, `GroupLocked`.
    pub async fn begin_timer(&self, name: &str, timeout: Duration) -> Result<()> {
        set_timer(self.scope(), self.handle.untyped(), name, Some(timeout)).await
    }

    /// Cancels a timer, even if it has fired and is unread.
    pub async fn cancel_timer(&self, name: &str) -> Result<()> {
        set_timer(self.scope(), self.handle.untyped(), name, None).await
    }

    /// Ends this end, and deletes its retained messages. Its unread messages and delayed sends go to the archive.
    pub fn end(&self) -> EndConversation {
        EndConversation::new(self.scope(), self.handle.untyped())
    }

    pub(super) fn scope(&self) -> Scope {
        Scope::new(&self.queue.connection, None)
    }
}

impl Transaction {
    /// [`Conversation::send`] in this transaction.
    pub fn send<C: ConversationRef, B: Serialize + ?Sized>(&self, on: C, body: &B) -> SendMessage
    where
        C::Sends: Sends<B>,
    {
        SendMessage::new(self.scope(), on.handle().untyped(), Draft::of::<C::Sends, B>(body))
    }

    /// [`Conversation::begin_timer`] in this transaction.
    pub async fn begin_timer(&self, on: impl ConversationRef, name: &str, timeout: Duration) -> Result<()> {
        set_timer(self.scope(), on.handle().untyped(), name, Some(timeout)).await
    }

    /// [`Conversation::cancel_timer`] in this transaction.
    pub async fn cancel_timer(&self, on: impl ConversationRef, name: &str) -> Result<()> {
        set_timer(self.scope(), on.handle().untyped(), name, None).await
    }

    /// [`Conversation::end`] in this transaction.
    pub fn end(&self, conversation: impl ConversationRef) -> EndConversation {
        EndConversation::new(self.scope(), conversation.handle().untyped())
    }
}

impl<T, S> ConversationRef for Conversation<T, S> {
    type Sends = S;

    fn handle(&self) -> ConversationHandle<S> {
        self.handle
    }
}

impl<T, S> Clone for Conversation<T, S> {
    fn clone(&self) -> Self {
        Self { queue: self.queue.clone(), handle: self.handle }
    }
}

impl<T, S> PartialEq for Conversation<T, S> {
    fn eq(&self, other: &Self) -> bool {
        self.queue == other.queue && self.handle == other.handle
    }
}

impl<T, S> Eq for Conversation<T, S> {}

impl<T, S> fmt::Debug for Conversation<T, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Conversation").field(&self.handle.0).finish()
    }
}

async fn set_timer(scope: Scope, handle: ConversationHandle, name: &str, timeout: Option<Duration>) -> Result<()> {
    let options = TimerOptions { name: name.into(), body: Body::small(Value::object(vec![("name", name.into())])) };
    let timer = BeginTimer::new(&scope.connection.core.host, &handle.text(), timeout.map(millis), options);
    let name = name.to_owned();
    scope.call_then(timer, move || discard_timer(&handle.text(), name)).await
}

/// The options of a new [`Conversation`]. Awaiting it begins the conversation.
///
/// # Errors
/// `ContractNotFound`, `InvalidLifetime`; `ConversationNotFound`, `GroupInvalid` or `GroupLocked` for a related
/// conversation or group.
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct BeginDialog<T, S = Untyped> {
    scope: Scope,
    queue: Queue<T>,
    options: verbs::BeginDialog,
    sends: PhantomData<fn() -> S>,
}

awaitable!(BeginDialog<T, S> => Conversation<T, S>);

impl<T> BeginDialog<T> {
    /// A [`contract`](super::ServiceBuilder::contract) that the other service accepts. The default is "DEFAULT".
    pub fn contract(mut self, name: impl Into<String>) -> Self {
        self.options.contract = Some(name.into());
        self
    }
}

impl<T, S> BeginDialog<T, S> {
    pub(super) fn new(scope: Scope, from: &Service<T, S>, to: String) -> Self {
        let contract = from.contract.map(String::from);
        let options = verbs::BeginDialog { from: from.name().into(), to, contract, ..Default::default() };
        Self { scope, queue: from.queue().clone(), options, sends: PhantomData }
    }

    /// Puts this end into the group of another conversation of the same service. By default it gets a group of its own.
    pub fn related_conversation(mut self, conversation: impl ConversationRef) -> Self {
        self.options.related_conversation = Some(conversation.handle().to_string());
        self
    }

    /// Puts this end into the group with this id, which is made if it is missing.
    pub fn related_group(mut self, group: GroupId) -> Self {
        self.options.related_group = Some(group.to_string());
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

    async fn run(self) -> Result<Conversation<T, S>> {
        let options = self.options;
        let info = self.scope.run(async |scope| begin_dialog(scope, options).await).await?;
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
    time_to_live: Option<f64>,
}

awaitable!(SendMessage => MessageId);

impl SendMessage {
    fn new(scope: Scope, handle: ConversationHandle, draft: Draft) -> Self {
        Self { scope, handle, draft, delay: None, time_to_live: None }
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

    /// If the message is not handled this long after the commit or the delay, it moves to the error queue, even between
    /// two retries, and the conversation goes on without it.
    ///
    /// The send fails with `InvalidArgument` if the other service is not in this broker.
    pub fn time_to_live(self, time: Duration) -> Self {
        Self { time_to_live: Some(millis(time)), ..self }
    }

    pub(super) fn finish(self) -> Result<(Scope, MessageId, verbs::Send)> {
        let message = self.draft.finish(&*self.scope.connection.core.host.ids)?;
        let (id, to) = (MessageId(message.id), vec![self.handle.text()]);
        let send =
            verbs::Send { delay: self.delay, time_to_live: self.time_to_live, ..verbs::Send::new(to, vec![message]) };
        Ok((self.scope, id, send))
    }

    async fn run(self) -> Result<MessageId> {
        let (scope, id, send) = self.finish()?;
        scope.store(id, send).await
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
    /// transaction has received and sent, and the Error that it ends with. Without
    /// [`retention`](super::ServiceBuilder::retention), the earlier messages are gone, so only the waiting ones are copied.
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
        self.scope.call(self.end).await.map(drop)
    }
}
