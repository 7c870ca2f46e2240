//! pocket-broker: queues, services, contracts and conversations for the browser, on IndexedDB.
//!
//! JavaScript applications use the npm package of the same name. A Rust application in the browser starts with
//! `BrowserBroker::open("shop").await?` (wasm32 only).
//!
//! The crate has the rules of SQL Server's Service Broker in plain Rust,
//! ports for what they need, and adapters for the browser. The rules know no browser, so they run natively as well, where they are tested.
//!
//! # Terms
//!
//! A *service* is an address; it has a *queue* and the *contracts* that it accepts. A contract says which end of a conversation may send which
//! *message type*. A *dialog* is a conversation of two services: each end is an *endpoint* with a handle, and messages arrive once and in
//! order. Endpoints that belong together are in one *conversation group*, which one reader at a time receives from. With *retention* a queue
//! keeps what was received and sent until its side ENDs the conversation.
//!
//! # The API
//!
//! - [`Broker`] and [`Transaction`] take verbs. A broker's verb is committed when its future resolves, and a transaction's when
//!   [`Transaction::commit`] does. Verbs that are issued together share one storage transaction.
//! - [`Host`] holds the ports: a [`store::Store`], a [`clock::Clock`], a [`clock::Timer`], [`ids::Ids`], a way to run tasks, and a way
//!   to notify other contexts.
//! - [`store`] has the storage port and its adapters: memory, IndexedDB (wasm32 only), and one that fails on purpose.
//! - `wasm` (wasm32 only) is the boundary to the package's TypeScript.
//!
//! ARCHITECTURE.md in the repository describes the layers behind them.
//!
//! # An example
//!
//! A conversation natively, in memory:
//!
//! ```
//! use std::rc::Rc;
//!
//! use futures_executor::LocalPool;
//! use futures_util::future::{FutureExt, LocalBoxFuture};
//! use futures_util::task::LocalSpawn;
//! use pocket_broker::body::{Body, Value};
//! use pocket_broker::definitions::{Definitions, QueueOptions, ServiceOptions};
//! use pocket_broker::error::Error;
//! use pocket_broker::store::MemoryStore;
//! use pocket_broker::{BeginDialog, Broker, Host, OutgoingMessage, ReceiveOptions, Sharing, clock, ids};
//!
//! struct NoTime;
//! impl clock::Clock for NoTime {
//!     fn now(&self) -> clock::Instant { 0.0 }
//! }
//! impl clock::Timer for NoTime {
//!     fn sleep(&self, _ms: f64) -> LocalBoxFuture<'static, ()> { std::future::pending().boxed_local() }
//! }
//! struct Fixed;
//! impl ids::Ids for Fixed {
//!     fn fill(&self, bytes: &mut [u8]) { bytes.fill(7) } // yours must be random
//! }
//!
//! let mut pool = LocalPool::new();
//! let spawner = pool.spawner();
//! let host = Host {
//!     name: "shop".into(),
//!     store: Rc::new(MemoryStore::new()),
//!     clock: Rc::new(NoTime),
//!     timer: Rc::new(NoTime),
//!     ids: Rc::new(Fixed),
//!     sharing: Sharing::Alone,
//!     pulse: clock::RealTime { clock: Rc::new(NoTime), timer: Rc::new(NoTime) },
//!     delayed: Default::default(),
//!     delayed_store: None,
//!     is_hidden: Rc::new(|| false),
//!     spawn: Rc::new(move |task| spawner.spawn_local_obj(task.into()).expect("the pool runs")),
//!     wake: Rc::new(|_| {}),
//! };
//! let received = pool.run_until(async {
//!     let broker = Broker::open(host).await?;
//!     let service = |queue: &str| ServiceOptions { queue: Some(queue.into()), contracts: vec!["DEFAULT".into()] };
//!     broker.define(Definitions {
//!         queues: vec![("counter".into(), QueueOptions::default()), ("kitchen".into(), QueueOptions::default())],
//!         services: vec![("Counter".into(), service("counter")), ("Kitchen".into(), service("kitchen"))],
//!         ..Definitions::default()
//!     }).await?;
//!     let dialog = broker.begin_dialog(BeginDialog { from: "Counter".into(), to: "Kitchen".into(), ..BeginDialog::default() }).await?;
//!     let soup = OutgoingMessage { message_type: "DEFAULT".into(), id: Default::default(), headers: None, body: Body::small("soup".into()) };
//!     broker.send(vec![dialog.handle], vec![soup], None).await?;
//!
//!     let transaction = broker.begin()?;
//!     let rows = transaction.receive("kitchen", ReceiveOptions::default()).await?;
//!     transaction.commit().await?;
//!     Ok::<_, Error>(rows)
//! })?;
//! assert_eq!(received[0].messages()[0].body, Value::from("soup"));
//! # Ok::<(), Error>(())
//! ```

mod base;
mod broker;
mod context;
mod features;
mod model;
mod rules;
mod runtime;
pub mod store;
mod verbs;
// Code depends on the target only here and in the `mod.rs` of `base`, `base::body` and `store`.
#[cfg(target_arch = "wasm32")]
pub mod wasm;
#[cfg(target_arch = "wasm32")]
mod web;
mod work;

pub use base::circuit_breaker::BreakerState;
pub use base::{body, clock, error, ids};
pub use broker::deliver::MAX_INBOUND_CONVERSATIONS;
#[expect(deprecated)]
pub use broker::deprecated::{MOST_FROM_OUTSIDE, Notice, RoleNotice};
pub use broker::transmit::Transmitted;
pub use broker::{Broker, LOCK_TIMEOUT};
pub use context::host::Host;
pub use context::locks::{Guard, Locks, Sharing};
#[cfg(feature = "audit")]
pub use features::audit::audit;
pub use features::views::endpoints::{Endpoint, EndpointFilter};
pub use features::views::groups::{ConversationGroup, HeldBy};
pub use features::views::pending_changes::PendingChanges;
pub use features::views::queues::QueueInfo;
pub use features::views::stats::{BrokerStats, Gauges};
pub use features::views::transmission::TransmissionRow;
pub use features::views::{Extent, Page};
pub use model::delayed::Delay;
pub use model::delayed::settings::DelayedSettings;
pub use model::delayed::store::{DelayedFilter, DelayedMessage, DelayedMessageStore, Fetched, TransactionMode};
pub use model::dependency::Dependency;
pub use model::failure::{Failure, FailureKind, Finally, Next, Recoverability, Recovered, Thrown};
pub use model::history::{Assessment, History, Outage, Pause, Precedents, Report};
pub use model::message::OutgoingMessage;
pub use model::notification::{Critical, Dropped, ElectionMessage, Failed, Notification, RoleKind};
pub use model::outcome::{MessageOutcome, OutcomeState};
pub use model::pending::{Obstacles, PendingFilter, PendingMessage, PendingState};
pub use model::relay::{Receipt, RelayCheckpoint};
pub use model::row_filter::RowFilter;
pub use model::rows::{Message, Rows};
pub use model::stats::Counts;
pub use model::transmission::envelope::{Acknowledgement, MessageEnvelope};
pub use model::transmission::inbound::{GivenBody, GivenEnvelope};
pub use model::transmission::transport::{Refusal, Reply, SendResult, Transport};
pub use model::{conversation, definitions, message};
pub use runtime::batch::Cancelled;
pub use runtime::core::Listener;
pub use runtime::transaction::Transaction;
pub use verbs::begin_dialog::{BeginDialog, ConversationInfo};
pub use verbs::deliver::delivery::{DeliverContext, Delivery};
pub use verbs::end_conversation::{EndError, EndOptions, EndResult};
pub use verbs::enqueue::{DEDUPE_WINDOW, EnqueueOptions, PendingOptions};
pub use verbs::move_conversation::Destination;
pub use verbs::receive::ReceiveOptions;
pub use verbs::redrive::FailedFilter;
pub use verbs::relay::{Relayed, StagedRecord};
pub use verbs::send::Send;
pub use verbs::timer::TimerOptions;
#[cfg(target_arch = "wasm32")]
#[doc(inline)]
pub use wasm::BrowserBroker;

/// For the host of the tests, which keeps this sleep apart from heartbeats.
#[cfg(feature = "audit")]
#[doc(hidden)]
pub const POLLER_IDLE: f64 = runtime::poller::IDLE;
