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
//! | Open a broker, with options | [`Client`], [`ClientBuilder`] |
//! | Store, list, cancel and retry messages | [`Queue`], [`Enqueue`] |
//! | Handle messages, and retry after a failure | [`WorkerBuilder`], [`HandlerError`] |
//! | Commit several changes together | [`Transaction`] |
//! | Take several steps, and undo them if one is refused | [`Saga`], [`SagaBuilder`] |
//! | Exchange messages between two services | [`Service`], [`Conversation`] |
//! | Configure delayed delivery | [`DelayedDelivery`], [`DelayedStore`] |
//! | Test without a browser | [`testing`] |
//!
//! # Cargo features
//!
//! `npm`, which is on by default, exports to JavaScript what the npm package of the same name needs. A Rust application
//! does not need it, and is smaller with `default-features = false`. `engine` is for the tests of this crate.

// Only the package's exports use some parts of the engine. The build that has them finds what nothing uses.
#![cfg_attr(
    not(all(feature = "npm", any(target_arch = "wasm32", feature = "engine"))),
    allow(dead_code, unused_imports)
)]
// The module `engine` is the only way to many public items.
#![cfg_attr(not(feature = "engine"), allow(unreachable_pub))]

mod activation;
mod base;
mod broker;
// Its items are documented at the root.
#[cfg_attr(doc, doc(hidden))]
pub mod client;
mod context;
mod custom_store;
#[cfg(feature = "engine")]
pub mod engine;
mod model;
mod outbox;
mod remote;
mod rules;
mod runtime;
mod saga;
mod store;
mod verbs;
mod views;
// Code depends on the target only here and in the `mod.rs` of `base`, `base::body`, `store`, `outbox` and `client`.
#[cfg(all(target_arch = "wasm32", feature = "npm"))]
mod wasm;
#[cfg(target_arch = "wasm32")]
mod web;
mod work;

#[doc(inline)]
pub use client::*;

/// What most applications need: `use pocket_broker::prelude::*;`.
pub mod prelude {
    #[doc(no_inline)]
    pub use std::time::Duration;

    #[doc(no_inline)]
    pub use crate::client::{
        Client, ClientError, Contract, Conversation, ConversationHandle, DialogEvent, ErrorCode, Filter, Finally,
        HandlerError, Message, MessageId, OutcomeState, PendingMessage, PendingState, Queue, Repeat, RunState, Saga,
        Service, StepContext, StepName, Transaction, UndoContext, Worker,
    };
}

/// The [`prelude`], and what a [`DelayedStore`] needs: `use pocket_broker::store_prelude::*;`.
// In `prelude`, `SystemTime` would be ambiguous beside `use web_time::*`.
pub mod store_prelude {
    #[doc(no_inline)]
    pub use std::time::SystemTime;

    #[doc(no_inline)]
    pub use crate::client::{DelayedDelivery, DelayedMessage, DelayedStore, TransactionMode};
    #[doc(no_inline)]
    pub use crate::prelude::*;
}
