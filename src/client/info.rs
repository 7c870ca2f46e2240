//! The state of a conversation, and the list of all conversations.

use std::time::SystemTime;

use super::conversation::Conversation;
use super::error::Result;
use super::handle::Client;
use super::id::{ConversationHandle, GroupId};
use super::list::{List, earlier};
use super::time::system_time;
use crate::model::State;
use crate::runtime::view::Query;
use crate::views::Page;
use crate::views::endpoints::{Endpoint, EndpointFilter, Info};

/// How far one end of a conversation has come. The names are those of SQL Server's Service Broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum ConversationState {
    /// It has begun, and nothing has been sent yet.
    StartedOutbound,
    /// Another broker has begun it, and the first message is still missing.
    StartedInbound,
    /// Both ends may send.
    Conversing,
    /// The other end has ended it. End this one too.
    DisconnectedInbound,
    /// This end has ended it, and still has messages to transmit.
    DisconnectedOutbound,
    /// It has failed. End it.
    Error,
    /// It is over. Only the target of another broker's conversation shows this, for half an hour.
    Closed,
}

impl ConversationState {
    pub(super) fn of(state: State) -> Self {
        match state {
            State::StartedOutbound => Self::StartedOutbound,
            State::StartedInbound => Self::StartedInbound,
            State::Conversing => Self::Conversing,
            State::DisconnectedInbound => Self::DisconnectedInbound,
            State::DisconnectedOutbound => Self::DisconnectedOutbound,
            State::Error => Self::Error,
            State::Closed => Self::Closed,
        }
    }
}

/// One end of a conversation, as it is stored. See [`Conversation::info`] and [`Client::conversations`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConversationInfo {
    /// The name of this end.
    pub handle: ConversationHandle,
    /// Its group.
    pub group: GroupId,
    /// How far it has come.
    pub state: ConversationState,
    /// The last [`Error`](super::DialogEvent::Error) that has arrived, whether it was received or not.
    pub last_error: Option<ConversationError>,
    /// Whether this end has begun the conversation.
    pub is_initiator: bool,
    /// The service at this end.
    pub service: String,
    /// The service at the other end.
    pub far_service: String,
    /// The name of its contract.
    pub contract: String,
    /// The key, if it is the conversation that holds the enqueued messages of a key.
    pub key: Option<String>,
    /// When it was begun, or its first message arrived.
    pub created_at: SystemTime,
    /// When its [`lifetime`](super::BeginDialog::lifetime) ends.
    pub expires_at: Option<SystemTime>,
    /// When the first of its timers fires.
    pub next_timer_at: Option<SystemTime>,
}

/// Why a conversation has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConversationError {
    /// Positive if the other end gave it, and negative if the broker did.
    pub code: i64,
    /// What went wrong.
    pub description: String,
}

impl ConversationInfo {
    fn new(end: &Endpoint) -> Self {
        let error = end.error.as_deref();
        Self {
            handle: ConversationHandle::of(&end.conversation_handle),
            group: GroupId::of(&end.conversation_group_id),
            state: ConversationState::of(end.state),
            last_error: error
                .map(|error| ConversationError { code: error.code, description: error.description.clone() }),
            is_initiator: end.is_initiator,
            service: end.service.to_string(),
            far_service: end.far_service.to_string(),
            contract: end.contract.to_string(),
            key: end.key.as_deref().map(String::from),
            created_at: system_time(end.created_at),
            expires_at: end.lifetime.map(system_time),
            next_timer_at: end.dialog_timer.map(system_time),
        }
    }
}

impl<T, S> Conversation<T, S> {
    /// The committed state of this end, with its group and its last error. `None` once it is gone.
    pub async fn info(&self) -> Result<Option<ConversationInfo>> {
        let handle = self.handle.text();
        let end = self.queue.connection.run(async move |broker| broker.see(Info(handle)).await).await?;
        Ok(end.as_ref().map(ConversationInfo::new))
    }
}

/// The filters of [`Client::conversations`].
#[derive(Clone, Debug, Default)]
pub struct ConversationFilter(EndpointFilter);

impl List<ConversationInfo, ConversationFilter> {
    /// Only the ends of this service.
    pub fn service(self, name: impl AsRef<str>) -> Self {
        self.only(|filter| &mut filter.0.service, name.as_ref().into())
    }

    /// Only the ends in this state.
    pub fn state(self, state: ConversationState) -> Self {
        let stored = State::ALL.into_iter().find(|stored| ConversationState::of(*stored) == state);
        self.only(|filter| &mut filter.0.state, stored.map_or("", State::letters).into())
    }

    /// Only the ends in this group.
    pub fn group(self, group: GroupId) -> Self {
        self.only(|filter| &mut filter.0.group, group.text())
    }

    /// Only the conversations that were begun before this time.
    pub fn before(mut self, time: SystemTime) -> Self {
        self.filter.0.created_before = earlier(self.filter.0.created_before, time);
        self
    }
}

impl Client {
    /// The ends of all conversations that this broker stores. The enqueued messages of a key are a conversation too.
    pub fn conversations(&self) -> List<ConversationInfo, ConversationFilter> {
        List::new(&self.connection, async |broker, ConversationFilter(filter), position, extent| {
            let Page { rows, next } = broker.list(filter, position, extent).await?;
            Ok(Page { rows: rows.iter().map(ConversationInfo::new).collect(), next })
        })
    }
}
