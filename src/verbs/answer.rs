//! What a verb gives its caller.

use std::rc::Rc;

use uuid::Uuid;

use super::custom_store::StepResult;
use super::redrive::Redriven;
use super::relay::RelayAnswer;
use super::{ConversationInfo, Delivery, EndResult, Move, Polled, StateRead, Verb, transmit};
use crate::base::Body;
use crate::model::{Recovered, Rows};
use crate::rules::consume::Consume;
use crate::rules::repair::RepairOutcome;

/// A verb's result.
#[derive(Debug)]
pub(crate) enum Answer {
    Done,
    /// The id of the earlier message with the same dedupe key.
    Duplicate(Uuid),
    /// The ids of messages that are delayed.
    Delayed(Vec<Uuid>),
    /// Whether the delayed or failed message was found.
    Was(bool),
    /// The input of the run that has the id of a start. Nothing has changed.
    RunExists(Body),
    Conversation(ConversationInfo),
    /// An open dialog that `reuse` found. Nothing has changed.
    Reused(ConversationInfo),
    /// Rows, and the steps that consume them.
    Received(Vec<Rows>, Vec<Consume>),
    Ended(EndResult),
    /// The move with its destination resolved.
    Moved(Move),
    GroupState(Option<Body>, Option<StateRead>),
    Group(Option<Rc<str>>),
    Text(Option<Rc<str>>),
    Count(u64),
    Polled(Polled),
    Custom(StepResult),
    Transmission(transmit::StepResult),
    Recovered(Recovered),
    Redriven(Redriven),
    Relayed(RelayAnswer),
    Delivered(Delivery),
    RepairOutcome(RepairOutcome),
    /// The verb goes on as this one, after a flush in the same storage transaction.
    More(Rc<Verb>),
}
