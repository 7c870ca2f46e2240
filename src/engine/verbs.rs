//! A method for each verb, for the tests. The two APIs build their verbs themselves.
//!
//! A macro writes the methods that [`Broker`] and [`Transaction`] share, so that tests import no trait.

use std::rc::Rc;

use uuid::Uuid;

use crate::base::{Body, Instant, Result};
use crate::broker::Broker;
use crate::broker::verbs::reschedule;
use crate::model::{Delay, OutgoingMessage, PendingFilter, PendingMessage, RowFilter, Rows};
use crate::runtime::batch::Cancelled;
use crate::runtime::call::{Execute, begin_dialog, calling};
use crate::runtime::transaction::Transaction;
use crate::runtime::view::Query;
use crate::verbs::get_conversation_group::GetConversationGroup;
use crate::verbs::group_state::{GetGroupState, SetGroupState};
use crate::verbs::receive::{Receive, Received};
use crate::verbs::send::StoredIds;
use crate::verbs::{
    BeginDialog, BeginTimer, ConversationInfo, Destination, End, EndOptions, EndResult, Enqueue, EnqueueOptions, Move,
    ReceiveOptions, Send, TimerOptions,
};
use crate::views::pending::{ListPending, PendingQuery};
use crate::views::queues::Count;
use crate::views::{Extent, Page};

/// The options of `SEND`.
#[derive(Default)]
#[expect(missing_debug_implementations, reason = "it holds a function")]
pub struct SendOptions {
    /// When to send; `None` is now. It counts from the commit, and the messages get their sequence numbers when they are due.
    pub delay: Option<Delay>,
    /// Milliseconds until the messages expire.
    pub time_to_live: Option<f64>,
    /// Ends the call if nothing is stored yet.
    pub cancelled: Option<Cancelled>,
}

impl From<Delay> for SendOptions {
    fn from(delay: Delay) -> Self {
        Self { delay: Some(delay), ..Self::default() }
    }
}

macro_rules! shared_verbs {
    ($owner:ident) => {
        impl $owner {
            /// `BEGIN DIALOG CONVERSATION`. With `reuse`, the result may be a dialog that is already open.
            ///
            /// # Errors
            /// `ServiceNotFound`, `ContractNotFound`, `ConversationNotFound`, `GroupInvalid`, `InvalidLifetime`,
            /// `InvalidArgument`.
            pub async fn begin_dialog(&self, options: BeginDialog) -> Result<ConversationInfo> {
                begin_dialog(self, options).await
            }

            /// `SEND`: any number of messages on one conversation, or one message each on several; all or none.
            /// Messages sent in a transaction can be received only after its commit. Returns their ids.
            ///
            /// # Errors
            /// `ConversationNotFound`, `InvalidState`, `MessageTypeNotFound`, `NotInContract`, `WrongDirection`,
            /// `QueueDisabled` (own queue off and retention on), `NotCloneable`, `MessageTooLarge`, `QuotaExceeded`;
            /// with a delay `InvalidArgument`, `TimerBeyondLifetime`.
            pub async fn send(
                &self,
                to: Vec<Rc<str>>,
                messages: Vec<OutgoingMessage>,
                options: SendOptions,
            ) -> Result<Vec<Uuid>> {
                if messages.is_empty() || to.is_empty() {
                    return self.check_open().map(|()| Vec::new());
                }
                let given = ids_of(&messages);
                let send = Send { delay: options.delay, time_to_live: options.time_to_live, ..Send::new(to, messages) };
                Ok(calling::<StoredIds>(self.execute(Rc::new(send), options.cancelled)).await?.unwrap_or(given))
            }

            /// `BEGIN CONVERSATION TIMER`: this endpoint gets a DialogTimer `timeout` milliseconds after the call.
            /// Replaces the timer of the same name; `None` cancels it. A transaction holds the group until it ends.
            ///
            /// # Errors
            /// `ConversationNotFound`, `InvalidState`, `TimerBeyondLifetime`, `GroupLocked`, `InvalidArgument`,
            /// `NotCloneable`.
            pub async fn begin_conversation_timer(
                &self,
                handle: &str,
                timeout: Option<f64>,
                options: TimerOptions,
            ) -> Result<()> {
                let timer = BeginTimer::new(&self.core.host, handle, timeout, options);
                self.call(timer).await
            }

            /// Moves a delayed message to the time `to`. Returns false if the message is no longer waiting.
            pub async fn reschedule(&self, id: &str, to: Instant) -> Result<bool> {
                reschedule(self, id, to).await
            }

            /// `END CONVERSATION`.
            ///
            /// # Errors
            /// `ConversationNotFound`, `InvalidState`, `InvalidEndError`, `GroupLocked`.
            pub async fn end_conversation(&self, handle: &str, options: EndOptions) -> Result<EndResult> {
                self.call(End { handle: handle.into(), options }).await
            }

            /// `MOVE CONVERSATION`: puts an endpoint into another group of its service. A transaction holds both groups
            /// until it ends.
            ///
            /// # Errors
            /// `ConversationNotFound`, `InvalidState`, `GroupInvalid`, `GroupLocked`, `InvalidArgument`.
            pub async fn move_conversation(&self, handle: &str, to: Destination) -> Result<()> {
                self.call(Move { handle: handle.into(), to }).await.map(drop)
            }

            /// Reads the state of a group. `group` is its id, or the handle of a conversation in it. A transaction sees
            /// the state that it has set itself.
            ///
            /// # Errors
            /// `GroupNotFound`, `GroupLocked`.
            pub async fn get_group_state(&self, group: &str) -> Result<Option<Body>> {
                Ok(self.call(GetGroupState(group.into())).await?.0)
            }

            /// Sets the state of a group. It is kept until the group's last conversation ends. A key's lane stays while
            /// it has a state, even without messages. [`Body::none`] clears the state.
            ///
            /// # Errors
            /// `GroupNotFound`, `GroupLocked`, `NotCloneable`.
            pub async fn set_group_state(&self, group: &str, state: Body) -> Result<()> {
                self.call(SetGroupState(group.into(), state)).await
            }

            /// Puts messages into a queue without a dialog: into the lane of their key, all or none. Returns their ids, or
            /// that of an earlier message with the same `dedupe_id`. A transaction's commit silently drops a duplicate.
            ///
            /// # Errors
            /// `QueueNotFound`, `QueueFull`, `InvalidArgument`, `NotCloneable`, `MessageTooLarge`, `QuotaExceeded`;
            /// `NotSupported` for `replace` with a custom store that can't list its messages, or if a message in a custom
            /// store would wait or be waited for.
            pub async fn enqueue(
                &self,
                queue: &str,
                messages: Vec<OutgoingMessage>,
                options: EnqueueOptions,
            ) -> Result<Vec<Uuid>> {
                let given = ids_of(&messages);
                let enqueue = Enqueue::new(queue.into(), messages, options);
                Ok(self.call(enqueue).await?.unwrap_or(given))
            }
        }
    };
}

shared_verbs!(Broker);
shared_verbs!(Transaction);

impl Broker {
    /// [`Transaction::receive`], but the rows are consumed by the time this resolves.
    ///
    /// # Errors
    /// As `Transaction::receive`.
    pub async fn receive(
        &self,
        queue: &str,
        options: ReceiveOptions,
        cancelled: Option<Cancelled>,
    ) -> Result<Vec<Rows>> {
        Ok(calling::<Received>(self.execute(Rc::new(Receive::new(queue, options)), cancelled)).await?.rows)
    }
}

impl Transaction {
    /// `RECEIVE`. It holds the group of the rows until the transaction ends, and a rollback makes them ready again.
    ///
    /// # Errors
    /// `QueueNotFound`, `QueueDisabled`, `ConversationNotFound`, `GroupNotFound`, `InvalidArgument`.
    pub async fn receive(&self, queue: &str, options: ReceiveOptions) -> Result<Vec<Rows>> {
        Ok(self.call(Receive::new(queue, options)).await?.rows)
    }

    /// How many rows [`Self::select`] would return.
    ///
    /// # Errors
    /// As `select`.
    pub async fn count(&self, queue: &str, filter: &RowFilter) -> Result<u64> {
        self.see(Count(queue.into(), filter.into())).await
    }

    /// [`Broker::pending`], as if the transaction had committed.
    ///
    /// # Errors
    /// As `Broker::pending`; the error that a commit would meet.
    pub async fn pending(&self, queue: &str, position: Option<&[f64]>, extent: Extent) -> Result<Page<PendingMessage>> {
        self.list(ListPending(PendingQuery::new(queue, &PendingFilter::default(), None)), position, extent).await
    }

    /// `GET CONVERSATION GROUP`: locks the next free group of a queue that has something to receive, until the
    /// transaction ends. `None`: there is none, or none appeared within `timeout` milliseconds.
    ///
    /// # Errors
    /// `QueueNotFound`, `QueueDisabled`.
    pub async fn get_conversation_group(&self, queue: &str, timeout: Option<f64>) -> Result<Option<Rc<str>>> {
        self.call(GetConversationGroup { queue: queue.into(), timeout }).await
    }
}

fn ids_of(messages: &[OutgoingMessage]) -> Vec<Uuid> {
    messages.iter().map(|message| message.id).collect()
}
