//! The public verbs of [`Broker`] and [`Transaction`].
//!
//! Each builds a [`Call`], passes it to the `call` method of its type, and unpacks the [`Answer`]. A broker's `call`
//! commits at once; a transaction's checks the verb and keeps it for the commit. A macro writes the verbs that are the
//! same for both types, so that they are inherent methods and users import no trait.

use std::rc::Rc;

use uuid::Uuid;

use super::Broker;
use crate::base::{Body, Instant, Result};
use crate::features::custom_store::api::{cancel_in_store, recall};
use crate::features::previews;
use crate::features::views::{Extent, Page};
use crate::model::{Delay, Dependency, OutgoingMessage, PendingFilter, PendingState, RowFilter, Rows};
use crate::runtime::batch::Cancelled;
use crate::runtime::call::{Call, unexpected};
use crate::runtime::transaction::Transaction;
use crate::verbs::custom_store::StepResult;
use crate::verbs::pending::Action;
use crate::verbs::receive::Span;
use crate::verbs::{
    Answer, BeginDialog, BeginTimer, Cancel, ConversationInfo, Destination, End, EndOptions, EndResult, Enqueue,
    EnqueueOptions, Move, PendingOptions, ReceiveOptions, Reschedule, Send, TimerOptions, Verb,
};

/// Implements the shared verbs for `$owner`. With `$cancelled`, `send` and `receive` take a last parameter of that name.
macro_rules! shared_verbs {
    ($owner:ident $(, $cancelled:ident)?) => {
        impl $owner {
            /// `BEGIN DIALOG CONVERSATION`. With `reuse`, the result may be a dialog that is already open.
            ///
            /// # Errors
            /// `ServiceNotFound`, `ContractNotFound`, `ConversationNotFound`, `GroupInvalid`, `InvalidLifetime`,
            /// `InvalidArgument`.
            pub async fn begin_dialog(&self, options: BeginDialog) -> Result<ConversationInfo> {
                let answer = self.call(Call::Begin(options), None).await?;
                extract!(answer, Answer::Conversation(info) | Answer::Reused(info) => info)
            }

            /// `SEND`: any number of messages on one conversation, or one message each on several; all or none.
            /// Messages sent in a transaction can be received only after its commit.
            ///
            /// # Errors
            /// `ConversationNotFound`, `InvalidState`, `MessageTypeNotFound`, `NotInContract`, `WrongDirection`,
            /// `QueueDisabled` (own queue off and retention on), `NotCloneable`, `MessageTooLarge`, `QuotaExceeded`.
            pub async fn send(
                &self,
                to: Vec<Rc<str>>,
                messages: Vec<OutgoingMessage>,
                $($cancelled: Option<Cancelled>,)?
            ) -> Result<()> {
                if messages.is_empty() || to.is_empty() {
                    return self.check_open();
                }
                self.call(send(to, messages, None), None$(.or($cancelled))?).await.map(drop)
            }

            /// [`send`](Self::send) with all its options.
            ///
            /// # Errors
            /// As `send`; `InvalidArgument` for a time to live on a conversation that is not within this broker.
            pub async fn send_with(&self, send: Send) -> Result<()> {
                self.call(Call::Verb(Verb::Send(send)), None).await.map(drop)
            }

            /// `RECEIVE`. On a broker, the rows are consumed by the time this resolves. A [`Transaction`] is safer: it
            /// holds their group until it ends, and a rollback makes the rows ready again.
            ///
            /// # Errors
            /// `QueueNotFound`, `QueueDisabled`, `ConversationNotFound`, `GroupNotFound`, `InvalidArgument`.
            pub async fn receive(
                &self,
                queue: &str,
                options: ReceiveOptions,
                $($cancelled: Option<Cancelled>,)?
            ) -> Result<Vec<Rows>> {
                let receive = Verb::Receive(queue.into(), options, Span::Group);
                let answer = self.call(Call::Verb(receive), None$(.or($cancelled))?).await?;
                extract!(answer, Answer::Received(rows, _) => rows)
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
                self.call(Call::Verb(Verb::BeginTimer(timer)), None).await.map(drop)
            }

            /// `END CONVERSATION`.
            ///
            /// # Errors
            /// `ConversationNotFound`, `InvalidState`, `InvalidEndError`, `GroupLocked`.
            pub async fn end_conversation(&self, handle: &str, options: EndOptions) -> Result<EndResult> {
                let answer = self.call(Call::Verb(Verb::End(End { handle: handle.into(), options })), None).await?;
                extract!(answer, Answer::Ended(result) => result)
            }

            /// `MOVE CONVERSATION`: puts an endpoint into another group of its service. A transaction holds both groups
            /// until it ends.
            ///
            /// # Errors
            /// `ConversationNotFound`, `InvalidState`, `GroupInvalid`, `GroupLocked`, `InvalidArgument`.
            pub async fn move_conversation(&self, handle: &str, to: Destination) -> Result<()> {
                self.call(Call::Verb(Verb::Move(Move { handle: handle.into(), to })), None).await.map(drop)
            }

            /// Reads the state of a group. `group` is its id, or the handle of a conversation in it. A transaction sees
            /// the state that it has set itself.
            ///
            /// # Errors
            /// `GroupNotFound`, `GroupLocked`.
            pub async fn get_group_state(&self, group: &str) -> Result<Option<Body>> {
                let answer = self.call(Call::Verb(Verb::GetGroupState(group.into())), None).await?;
                extract!(answer, Answer::GroupState(state, _) => state)
            }

            /// Sets the state of a group. It is kept until the group's last conversation ends. A key's lane stays while
            /// it has a state, even without messages. [`Body::none`] clears the state.
            ///
            /// # Errors
            /// `GroupNotFound`, `GroupLocked`, `NotCloneable`.
            pub async fn set_group_state(&self, group: &str, state: Body) -> Result<()> {
                self.call(Call::Verb(Verb::SetGroupState(group.into(), state)), None).await.map(drop)
            }

            /// [`enqueue`](Self::enqueue) with [`EnqueueOptions::delay`]; a delay counts from the commit. Returns the ids
            /// of the messages or, on a broker, that of an earlier message with the same `dedupe_id`.
            ///
            /// # Errors
            /// As [`Broker::enqueue`].
            pub async fn enqueue_later(
                &self,
                queue: &str,
                messages: Vec<OutgoingMessage>,
                options: EnqueueOptions,
            ) -> Result<Vec<Uuid>> {
                let call = enqueue(queue, messages, options);
                ids(self.call(call, None).await?)
            }

            /// [`enqueue`](Self::enqueue), with a delay or without, that replaces earlier messages or has a time to live.
            /// Returns the ids of the messages or, on a broker, that of an earlier message with the same `dedupe_id`.
            ///
            /// # Errors
            /// As [`Broker::enqueue`]; `NotSupported` for `replace` with a custom store that can't list its messages.
            pub async fn enqueue_with(
                &self,
                queue: &str,
                messages: Vec<OutgoingMessage>,
                options: EnqueueOptions,
                pending: PendingOptions,
            ) -> Result<Vec<Uuid>> {
                self.enqueue_after(queue, messages, options, pending, Vec::new()).await
            }

            /// [`enqueue_with`](Self::enqueue_with) of messages that reach no reader until all messages are done that the
            /// keys of `after` have pending at the commit. If one of those is cancelled, they are put on hold.
            ///
            /// # Errors
            /// As `enqueue_with`; `InvalidArgument` for more than 64 keys; `NotSupported` if a message in a custom store
            /// would wait or be waited for.
            pub async fn enqueue_after(
                &self,
                queue: &str,
                messages: Vec<OutgoingMessage>,
                options: EnqueueOptions,
                pending: PendingOptions,
                after: Vec<Dependency>,
            ) -> Result<Vec<Uuid>> {
                let given = messages.iter().map(|message| message.id).collect();
                let enqueue = Enqueue::new(queue.into(), messages, (options, pending), after);
                match self.call(Call::Verb(Verb::Enqueue(enqueue)), None).await? {
                    Answer::Done => Ok(given),
                    answer => ids(answer),
                }
            }

            /// Moves a delayed message to the time `to`. Returns false if the message is no longer waiting.
            /// A transaction's commit fails with `Conflict` if the message has gone since this call.
            ///
            /// # Errors
            /// `InvalidArgument`, `TimerBeyondLifetime`; storage errors.
            pub async fn reschedule(&self, id: &str, to: Instant) -> Result<bool> {
                if found(self.call(Call::Verb(Verb::Reschedule(Reschedule { id: id.into(), to })), None).await?)? {
                    return Ok(true);
                }
                let Some(recall) = recall(&self.core, id, to).await? else { return Ok(false) };
                extract!(self.call(recall, None).await?, Answer::Custom(StepResult::Was(found)) => found)
            }
        }
    };
}

shared_verbs!(Broker, cancelled);
shared_verbs!(Transaction);

impl Broker {
    /// Puts messages into a queue without a dialog: into the lane of their key, all or none. If an earlier message has
    /// the same `dedupe_id`, drops the new one and returns the id of the earlier one.
    ///
    /// # Errors
    /// `QueueNotFound`, `QueueFull`, `InvalidArgument`, `Conflict` (the queue's body validation was altered meanwhile),
    /// `NotCloneable`, `MessageTooLarge`, `QuotaExceeded`.
    pub async fn enqueue(
        &self,
        queue: &str,
        messages: Vec<OutgoingMessage>,
        options: EnqueueOptions,
        cancelled: Option<Cancelled>,
    ) -> Result<Option<Uuid>> {
        match self.call(enqueue(queue, messages, options), cancelled).await? {
            Answer::Duplicate(first) => Ok(Some(first)),
            _ => Ok(None),
        }
    }

    /// `SEND` at a later time. Returns the ids of the messages, which get their sequence numbers when they are due.
    ///
    /// # Errors
    /// As [`Broker::send`]; `InvalidArgument`, `TimerBeyondLifetime`.
    pub async fn send_later(
        &self,
        to: Vec<Rc<str>>,
        messages: Vec<OutgoingMessage>,
        delay: Delay,
        cancelled: Option<Cancelled>,
    ) -> Result<Vec<Uuid>> {
        if messages.is_empty() || to.is_empty() {
            return self.check_open().map(|()| Vec::new());
        }
        ids(self.call(send(to, messages, Some(delay)), cancelled).await?)
    }

    /// Cancels a delayed message. True: it will not be delivered. False: it is no longer waiting, or never was.
    ///
    /// # Errors
    /// `InvalidArgument`; storage errors.
    pub async fn cancel(&self, id: &str) -> Result<bool> {
        Ok(found(self.call(cancel(id), None).await?)? || cancel_in_store(&self.core, id).await?)
    }
}

impl Transaction {
    /// The `RECEIVE` of a reader that goes from one transaction to the next, as `activate` does. It shares the storage
    /// transaction of the commit of `previous`, so poll the two together: `join(previous.commit(), next.receive_after(…))`.
    ///
    /// It must be this transaction's first call. It does not wait, and returns nothing unless that commit succeeds. After an
    /// empty result, roll back and use [`Self::receive`], which may still find messages.
    ///
    /// # Errors
    /// As [`Self::receive`] with `activated`.
    pub async fn receive_after(self: &Rc<Self>, previous: &Self, queue: &str, top: Option<f64>) -> Result<Vec<Rows>> {
        extract!(self.call_after(previous, queue, top).await?, Answer::Received(rows, _) => rows)
    }

    /// Puts messages into a queue without a dialog. They can be received after the commit, which checks the `dedupe_id`
    /// and silently drops a duplicate.
    ///
    /// # Errors
    /// As [`Broker::enqueue`].
    pub async fn enqueue(&self, queue: &str, messages: Vec<OutgoingMessage>, options: EnqueueOptions) -> Result<()> {
        self.call(enqueue(queue, messages, options), None).await.map(drop)
    }

    /// `SEND` at a later time; a delay counts from the commit. Returns the ids of the messages.
    ///
    /// # Errors
    /// As [`Broker::send_later`].
    pub async fn send_later(
        &self,
        to: Vec<Rc<str>>,
        messages: Vec<OutgoingMessage>,
        delay: Delay,
    ) -> Result<Vec<Uuid>> {
        ids(self.call(send(to, messages, Some(delay)), None).await?)
    }

    /// Cancels a delayed message at the commit, which fails with `Conflict` if the message has gone since this call.
    /// Returns false if the message is no longer waiting.
    ///
    /// # Errors
    /// As [`Broker::cancel`].
    pub async fn cancel(&self, id: &str) -> Result<bool> {
        previews::cancel_delayed(self, id).await
    }

    /// [`Broker::cancel_pending_with`] at the commit. It also finds what the transaction has enqueued so far, but not what
    /// it has received. The commit removes what matches then, and fails with `Conflict` if that is less than this call has
    /// counted. Later receives pass over the lanes that it changes.
    ///
    /// # Errors
    /// As [`Broker::cancel_pending`]; the error that a commit would meet.
    pub async fn cancel_pending(
        &self,
        queue: &str,
        filter: &PendingFilter,
        state: Option<PendingState>,
    ) -> Result<u64> {
        previews::cancel(self, queue, filter, state, Action::Cancel).await
    }

    /// [`Broker::select`], as a commit at the time of the first page would leave the queue, before its retention limits
    /// apply. It takes no lock. The transaction's own rows get their final time, numbers and lane in the commit.
    ///
    /// # Errors
    /// As `Broker::select`; the error that a commit would meet.
    pub async fn select(
        &self,
        queue: &str,
        filter: &RowFilter,
        position: Option<&[f64]>,
        extent: Extent,
    ) -> Result<Page<Rows>> {
        previews::select(self, queue, &filter.into(), position, extent).await
    }

    /// How many rows [`Self::select`] would return.
    ///
    /// # Errors
    /// As `select`.
    pub async fn count(&self, queue: &str, filter: &RowFilter) -> Result<u64> {
        previews::count(self, queue, &filter.into()).await
    }

    /// [`Self::select`] for the rows of status 0 and 3 of `filter.conversation` or `filter.group`, in whichever queue.
    ///
    /// # Errors
    /// `InvalidArgument`, also if the queue has no retention; the error that a commit would meet.
    pub async fn retained(&self, filter: &RowFilter) -> Result<Vec<Rows>> {
        Ok(previews::retained(self, filter, None).await?.rows)
    }

    /// `GET CONVERSATION GROUP`: locks the next free group of a queue that has something to receive, until the
    /// transaction ends. `None`: there is none, or none appeared within `timeout` milliseconds.
    ///
    /// # Errors
    /// `QueueNotFound`, `QueueDisabled`.
    pub async fn get_conversation_group(&self, queue: &str, timeout: Option<f64>) -> Result<Option<Rc<str>>> {
        let answer = self.call(Call::Verb(Verb::GetConversationGroup(queue.into(), timeout)), None).await?;
        extract!(answer, Answer::Group(group) => group)
    }
}

fn send(to: Vec<Rc<str>>, messages: Vec<OutgoingMessage>, delay: Option<Delay>) -> Call {
    Call::Verb(Verb::Send(Send { delay, ..Send::new(to, messages) }))
}

fn enqueue(queue: &str, messages: Vec<OutgoingMessage>, options: EnqueueOptions) -> Call {
    Call::Verb(Verb::Enqueue(Enqueue::new(queue.into(), messages, (options, PendingOptions::default()), Vec::new())))
}

fn cancel(id: &str) -> Call {
    Call::Verb(Verb::Cancel(Cancel { id: id.into() }))
}

fn ids(answer: Answer) -> Result<Vec<Uuid>> {
    match answer {
        Answer::Delayed(ids) => Ok(ids),
        Answer::Duplicate(first) => Ok(vec![first]),
        _ => Err(unexpected()),
    }
}

/// Whether the delayed message was in the broker's own database.
fn found(answer: Answer) -> Result<bool> {
    extract!(answer, Answer::Was(found) => found)
}
