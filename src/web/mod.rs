//! Browser adapters for the ports in `Host`: clock, timer, randomness, Web Locks and notifications between contexts.
//! Also the page's lifecycle events. Compiled for wasm32 only; the IndexedDB adapter is in `store`.
//!
//! This layer must not use `wasm`, which wires it up, and must not contain broker rules.

pub(crate) mod abort;
pub(crate) mod blobs;
pub(crate) mod clock;
pub(crate) mod ids;
pub(crate) mod lifecycle;
pub(crate) mod locks;
pub(crate) mod timer;
pub(crate) mod wake;
