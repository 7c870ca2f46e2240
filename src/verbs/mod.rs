//! The verbs: the broker's operations. Each is a type that implements [`Verb`](crate::work::Verb). One that is
//! just a step of `rules`, such as `Recover`, does so there.
//! A verb reads like its specification: the preconditions in order, each with its error from `errors.rs`, then the
//! effects. Its `check` validates the arguments without reading anything.
//!
//! A verb is a synchronous function over a `Work`. When it lacks a record or a lock it is interrupted, undone and
//! run again from its first line. So it changes stored state only through the unit of work, and ids that a transaction has
//! shown to its caller are made beforehand. A verb that scans the store starts with `Work::after_others`, so that
//! it sees the earlier verbs of its batch. This folder must not await, and must not use `runtime` or any layer above it.

pub(crate) mod alter;
pub(crate) mod automatic_end;
pub(crate) mod begin_dialog;
pub(crate) mod change_delayed;
pub(crate) mod commit;
pub(crate) mod drop;
pub(crate) mod end_conversation;
pub(crate) mod end_lane;
pub(crate) mod enqueue;
pub(crate) mod errors;
pub(crate) mod get_conversation_group;
pub(crate) mod group_state;
pub(crate) mod move_conversation;
pub(crate) mod pending;
pub(crate) mod poll;
pub(crate) mod receive;
pub(crate) mod receive_ahead;
pub(crate) mod receive_batch;
pub(crate) mod receive_next;
mod receive_selection;
pub(crate) mod redrive;
pub(crate) mod reset_backoff;
pub(crate) mod retained_read;
pub(crate) mod send;
pub(crate) mod timer;
pub(crate) mod unrouted;

pub(crate) use begin_dialog::{BeginDialog, Begun, ConversationInfo};
pub(crate) use change_delayed::{Cancel, Reschedule};
pub(crate) use end_conversation::{End, EndError, EndOptions};
pub(crate) use enqueue::{Enqueue, EnqueueOptions};
pub(crate) use move_conversation::{Destination, Move};
pub(crate) use poll::{Poll, Polled, Which};
pub(crate) use receive::ReceiveOptions;
pub(crate) use redrive::{FailedFilter, Redrive};
pub(crate) use retained_read::RetainedRead;
pub(crate) use send::Send;
pub(crate) use timer::{BeginTimer, TimerOptions};
