//! Conversation groups: their state, and moving a conversation.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::body::{decode_named, encode};
use super::conversation::Conversation;
use super::error::Result;
use super::handle::Client;
use super::id::{ConversationRef, GroupRef};
use super::scope::Scope;
use super::transaction::Transaction;
use crate::base::Body;
use crate::verbs::Move;
use crate::verbs::group_state::{GetGroupState, SetGroupState};

impl Client {
    /// The state of a group, such as a saga's progress. `None` if it has none. A handler holds its group, so it uses
    /// [`Transaction::group_state`] instead.
    ///
    /// # Errors
    /// `GroupNotFound`, `GroupLocked`; `ValidationFailed` if the state is no `T`.
    pub async fn group_state<T: DeserializeOwned>(&self, group: impl GroupRef) -> Result<Option<T>> {
        state(self.scope(), group).await
    }

    /// Sets the state of a group. It is kept until the group's last conversation ends. The group of an enqueued message
    /// is its key, which keeps its state even without messages.
    ///
    /// # Errors
    /// `GroupNotFound`, `GroupLocked`, `NotCloneable`.
    pub async fn set_group_state(&self, group: impl GroupRef, state: &(impl Serialize + ?Sized)) -> Result<()> {
        set_state(self.scope(), group, encode(state)?).await
    }

    /// Deletes the state of a group.
    ///
    /// # Errors
    /// `GroupNotFound`, `GroupLocked`.
    pub async fn clear_group_state(&self, group: impl GroupRef) -> Result<()> {
        set_state(self.scope(), group, Body::none()).await
    }

    fn scope(&self) -> Scope {
        Scope::new(&self.connection, None)
    }
}

impl<T, S> Conversation<T, S> {
    /// Moves this end, with its unread messages, into another group of its service. An unknown
    /// [`GroupId`](super::GroupId) makes a new group. If its old group becomes empty, that group's state is deleted.
    ///
    /// # Errors
    /// `ConversationNotFound`, `InvalidState`, `GroupLocked`; `GroupInvalid` for a group of another service.
    pub async fn move_to(&self, group: impl GroupRef) -> Result<()> {
        move_to(self.scope(), self, group).await
    }
}

impl Transaction {
    /// [`Client::group_state`] in this transaction, which sees what it has set. It holds the group until it ends.
    pub async fn group_state<T: DeserializeOwned>(&self, group: impl GroupRef) -> Result<Option<T>> {
        state(self.scope(), group).await
    }

    /// [`Client::set_group_state`] in this transaction.
    pub async fn set_group_state(&self, group: impl GroupRef, state: &(impl Serialize + ?Sized)) -> Result<()> {
        set_state(self.scope(), group, encode(state)?).await
    }

    /// [`Client::clear_group_state`] in this transaction.
    pub async fn clear_group_state(&self, group: impl GroupRef) -> Result<()> {
        set_state(self.scope(), group, Body::none()).await
    }

    /// [`Conversation::move_to`] in this transaction. It holds both groups until it ends.
    pub async fn move_conversation(&self, conversation: impl ConversationRef, to: impl GroupRef) -> Result<()> {
        move_to(self.scope(), conversation, to).await
    }
}

async fn state<T: DeserializeOwned>(scope: Scope, group: impl GroupRef) -> Result<Option<T>> {
    let (state, _) = scope.call(GetGroupState(group.name().text())).await?;
    let state = state.filter(|state| !state.value.value().is_undefined());
    state.map(|state| decode_named("group's state", &state.value.value(), state.packing)).transpose()
}

async fn set_state(scope: Scope, group: impl GroupRef, state: Body) -> Result<()> {
    scope.call(SetGroupState(group.name().text(), state)).await.map(drop)
}

async fn move_to(scope: Scope, conversation: impl ConversationRef, to: impl GroupRef) -> Result<()> {
    let verb = Move { handle: conversation.handle().text(), to: to.name().destination() };
    scope.call(verb).await.map(drop)
}
