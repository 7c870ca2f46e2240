//! Browser adapters for the ports in `Host`: clock, timer, randomness, Web Locks and notifications between contexts.
//! `registry` wires them and the page's lifecycle events into a connection. Compiled for wasm32 only; the IndexedDB
//! adapter is in `store`.
//!
//! This layer must not use `client` or `wasm`, and must not contain broker rules.
//!
//! When a page is frozen or cached, `page` passes the events of `lifecycle` to `broker::lifecycle`, which closes
//! `context::gate`. `wake` carries each `model::notification` to the other contexts, and `pkg/src/broker/client/events.ts` makes
//! the application's events from it.

pub(crate) mod abort;
pub(crate) mod blobs;
#[cfg(feature = "engine")]
pub(crate) mod browser_broker;
pub(crate) mod clock;
pub(crate) mod convert;
pub(crate) mod ids;
pub(crate) mod lifecycle;
pub(crate) mod locks;
pub(crate) mod notification;
mod page;
mod persistence;
pub(crate) mod registry;
pub(crate) mod settings;
pub(crate) mod timer;
pub(crate) mod wake;
