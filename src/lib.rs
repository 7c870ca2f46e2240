//! Durable queues, conversations and delayed delivery for Rust in the browser. Messages are stored in IndexedDB, and
//! all tabs and workers of an origin share them.
//!
//! ```
//! use pocket_broker::prelude::*;
//!
//! #[derive(serde::Serialize, serde::Deserialize)]
//! struct Order { dish: String }
//!
//! # async fn send(_: Order) -> std::io::Result<()> { Ok(()) }
//! # async fn start() -> Result<(), ClientError> {
//! let client = Client::builder("shop").open().await?;
//! let orders = client.queue::<Order>("orders").await?;
//! orders.enqueue(&Order { dish: "soup".into() }).key("table-7").await?;
//!
//! // An order stays stored until `send` succeeds. Dropping the worker stops it.
//! let worker = orders.activate(async |order| send(order).await.map_err(HandlerError::retry_later));
//!
//! let mut unsent = orders.watch();
//! while let Some(list) = unsent.next().await { println!("{} unsent", list?.len()); }
//! # Ok(()) }
//! ```
//!
//! | To | See |
//! |---|---|
//! | Open a broker, with options | [`Client`], [`ClientBuilder`](client::ClientBuilder) |
//! | Store, list, cancel and retry messages | [`Queue`](client::Queue), [`Enqueue`](client::Enqueue) |
//! | Handle messages, and retry after a failure | [`WorkerBuilder`](client::WorkerBuilder), [`HandlerError`](client::HandlerError) |
//! | Commit several changes together | [`Transaction`](client::Transaction) |
//! | Exchange messages between two services | [`Service`](client::Service), [`Conversation`](client::Conversation) |
//! | Configure delayed delivery | [`DelayedDelivery`](client::DelayedDelivery), [`DelayedStore`](client::DelayedStore) |
//! | Test without a browser | [`testing`] |
//!
//! # Cargo features
//!
//! `npm`, which is on by default, exports to JavaScript what the npm package of the same name needs. A Rust application
//! does not need it, and is smaller with `default-features = false`.

// Only the package's exports use some parts of the engine. The default build finds what nothing uses.
#![cfg_attr(not(feature = "npm"), allow(dead_code))]

mod activation;
mod base;
mod broker;
pub mod client;
mod context;
mod features;
mod model;
mod rules;
mod runtime;
#[doc(hidden)]
pub mod store;
mod verbs;
// Code depends on the target only here and in the `mod.rs` of `base`, `base::body`, `store` and `client`.
#[cfg(all(target_arch = "wasm32", feature = "npm"))]
#[doc(hidden)]
pub mod wasm;
#[cfg(target_arch = "wasm32")]
mod web;
mod work;

#[doc(no_inline)]
pub use client::{Client, testing};

/// What most applications need: `use pocket_broker::prelude::*;`.
pub mod prelude {
    #[doc(no_inline)]
    pub use std::time::Duration;

    #[doc(no_inline)]
    pub use crate::client::{
        Client, ClientError, Contract, Conversation, ConversationHandle, DialogEvent, ErrorCode, Filter, Finally,
        HandlerError, Message, MessageId, OutcomeState, PendingMessage, PendingState, Queue, Service, Transaction,
        Worker,
    };
}

/// The [`prelude`], and what a [`DelayedStore`](client::DelayedStore) needs: `use pocket_broker::store_prelude::*;`.
// In `prelude`, these names would be ambiguous beside `use pocket_broker::*` or `use web_time::*`.
pub mod store_prelude {
    #[doc(no_inline)]
    pub use std::time::SystemTime;

    #[doc(no_inline)]
    pub use crate::client::{DelayedDelivery, DelayedMessage, DelayedStore, TransactionMode};
    #[doc(no_inline)]
    pub use crate::prelude::*;
}

// The engine's own API. These paths are released, so they stay public.
#[doc(hidden)]
pub use self::{
    base::circuit_breaker::BreakerState,
    base::{body, clock, error, ids},
    broker::deliver::MAX_INBOUND_CONVERSATIONS,
    broker::transmit::Transmitted,
    broker::{Broker, LOCK_TIMEOUT},
    context::host::Host,
    context::locks::{Guard, Locks, Sharing},
    features::views::endpoints::{Endpoint, EndpointFilter},
    features::views::groups::{ConversationGroup, HeldBy},
    features::views::outcomes::OutcomeChanges,
    features::views::pending_changes::PendingChanges,
    features::views::queues::QueueInfo,
    features::views::stats::{BrokerStats, Gauges},
    features::views::transmission::TransmissionRow,
    features::views::{Extent, Page},
    model::archive::DropCause,
    model::delayed::Delay,
    model::delayed::settings::DelayedSettings,
    model::delayed::store::{DelayedFilter, DelayedMessage, DelayedMessageStore, Fetched, TransactionMode},
    model::dependency::Dependency,
    model::failure::{Failure, FailureKind, Finally, Next, Recoverability, Recovered, Thrown},
    model::history::{Assessment, History, Outage, Pause, Precedents, Report},
    model::message::OutgoingMessage,
    model::notification::{Critical, Dropped, ElectionMessage, Failed, Notification, Resumed, RoleKind, Subjects},
    model::outcome::{MessageOutcome, OutcomeState},
    model::pending::{Awaited, Obstacles, PendingFilter, PendingMessage, PendingState},
    model::reason::Reason,
    model::relay::{Receipt, RelayCheckpoint},
    model::row_filter::RowFilter,
    model::rows::{Message, Rows},
    model::stats::Counts,
    model::transmission::envelope::{Acknowledgement, MessageEnvelope},
    model::transmission::inbound::{GivenBody, GivenEnvelope},
    model::transmission::transport::{Refusal, Reply, SendResult, Transport},
    model::{conversation, definitions, message},
    runtime::batch::Cancelled,
    runtime::core::Listener,
    runtime::transaction::Transaction,
    verbs::begin_dialog::{BeginDialog, ConversationInfo},
    verbs::deliver::delivery::{DeliverContext, Delivery},
    verbs::end_conversation::{EndError, EndOptions, EndResult},
    verbs::enqueue::{DEDUPE_WINDOW, EnqueueOptions, PendingOptions},
    verbs::move_conversation::Destination,
    verbs::receive::ReceiveOptions,
    verbs::redrive::FailedFilter,
    verbs::relay::{Relayed, StagedRecord},
    verbs::send::Send,
    verbs::timer::TimerOptions,
};
#[expect(deprecated)]
#[doc(hidden)]
pub use broker::deprecated::{MOST_FROM_OUTSIDE, Notice, RoleNotice};
#[cfg(feature = "audit")]
#[doc(hidden)]
pub use features::audit::audit;
#[cfg(target_arch = "wasm32")]
#[doc(hidden)]
pub use web::browser_broker::BrowserBroker;

/// Without the feature `npm`, only this released path is left.
#[cfg(all(target_arch = "wasm32", not(feature = "npm")))]
#[doc(hidden)]
pub mod wasm {
    pub use crate::BrowserBroker;
}

/// For the host of the tests, which keeps this sleep apart from heartbeats.
#[cfg(feature = "audit")]
#[doc(hidden)]
pub const POLLER_IDLE: f64 = runtime::poller::IDLE;
