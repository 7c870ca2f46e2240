//! The typed API. Start with [`Client`].
//!
//! A call with options returns a builder, such as [`Enqueue`], which does nothing until it is awaited. Once a change has
//! begun, it finishes even if its future is dropped.
//!
//! Handles are `Clone`, and belong to the thread that opened them. Two are equal if they name the same thing and come
//! from the same `open`. Errors, ids and messages are `Send` and `Sync`.
//!
//! <!-- This layer converts types and calls `broker`. It must not contain broker rules, or use `wasm`. -->

// A method or an option is in the file of its type.

/// Makes a builder awaitable, through its `async fn run(self)`.
macro_rules! awaitable {
    ($builder:ident $(<$($body:ident),+>)? => $output:ty) => {
        impl$(<$($body: 'static),+>)? IntoFuture for $builder$(<$($body),+>)? {
            type Output = crate::client::Result<$output>;
            type IntoFuture = std::pin::Pin<Box<dyn Future<Output = Self::Output>>>;

            fn into_future(self) -> Self::IntoFuture {
                Box::pin(self.run())
            }
        }
    };
}

mod archive;
mod body;
mod builder;
mod cancel;
mod connection;
mod contract;
mod conversation;
mod dead_letter;
mod delayed;
mod delayed_record;
mod delayed_store;
mod deserializer;
mod enqueue;
mod error;
mod failed;
mod failure;
mod format_rules;
mod group;
mod handle;
mod handler;
mod id;
mod info;
mod list;
mod live;
mod logging;
mod message;
#[cfg(target_arch = "wasm32")]
mod outbox;
mod outcome;
mod pending;
#[cfg_attr(target_arch = "wasm32", path = "browser/mod.rs")]
#[cfg_attr(not(target_arch = "wasm32"), path = "native/mod.rs")]
mod platform;
mod queue;
mod receive;
mod refusals;
mod release;
mod remote;
mod repeat;
mod retained;
mod saga;
mod scope;
mod select;
mod service;
mod settings;
mod shape;
mod signals;
mod stats;
pub mod testing;
mod time;
mod transaction;
mod transmission_queue;
mod variant;
mod watch;
mod worker;

pub use builder::ClientBuilder;
pub use contract::{Contract, Sends, Untyped};
pub use conversation::{BeginDialog, Conversation, EndConversation, SendMessage};
pub use dead_letter::DeadLetter;
pub use delayed::{DelayedDelivery, DelayedFilter, DelayedMessage};
pub use delayed_store::DelayedStore;
pub use enqueue::Enqueue;
pub use error::{ClientError, Result};
pub use failed::FailedFilter;
pub use failure::{AfterFailure, FailedStep, Failures, MessageFailure};
pub use handle::Client;
pub use handler::{HandlerError, HandlerOutput};
pub use id::{ConversationHandle, ConversationRef, GroupId, GroupRef, MessageId};
pub use info::{ConversationError, ConversationFilter, ConversationInfo, ConversationState};
pub use list::List;
pub use live::Live;
pub use message::{DialogEvent, Message, Row};
#[cfg(target_arch = "wasm32")]
pub use outbox::Outbox;
pub use outcome::{Outcome, OutcomeState};
pub use pending::{Filter, PendingMessage};
pub use queue::{Queue, QueueBuilder};
pub use receive::Receive;
pub use remote::*;
pub use repeat::Repeat;
pub use retained::Retained;
pub use saga::{
    Run, RunEvent, RunFilter, RunOutcome, Saga, SagaBuilder, StartRun, StepContext, StepName, UndoContext, Wait,
};
pub use select::RowFilter;
pub use service::{Service, ServiceBuilder};
pub use stats::Stats;
pub use transaction::Transaction;
pub use transmission_queue::{TransmissionFilter, UnsentMessage};
pub use watch::Watch;
pub use worker::{Drained, Finally, Worker, WorkerBuilder};

#[doc(inline)]
pub use crate::base::error::ErrorCode;
#[doc(inline)]
pub use crate::model::archive::DropCause;
#[doc(inline)]
pub use crate::model::definitions::SentBy;
#[doc(inline)]
pub use crate::model::delayed::store::TransactionMode;
#[doc(inline)]
pub use crate::model::message::Status as RowStatus;
#[doc(inline)]
pub use crate::model::pending::PendingState;
#[doc(inline)]
pub use crate::saga::RunState;
#[doc(inline)]
pub use crate::store::Durability;
