//! The tasks that keep delayed messages in a custom store. One context, the [`leader`], runs them.
//!
//! The store is outside the broker's database, and must not be called inside a storage transaction. Each step is one commit
//! here and one call there, ordered so that either may be lost. The commit that sends a message puts it into the *handoff*;
//! the [`forwarder`] gives it to the store and then deletes it there. When it is due, [`fetch`] dispatches it in a commit
//! that also writes a tombstone, and then has the store remove it. A message that the store returns again is only removed. A
//! failing message backs off by itself; a failing store pauses the job through its circuit breaker.

pub(crate) mod api;
pub(crate) mod back_off;
pub(crate) mod calls;
pub(crate) mod clean;
pub(crate) mod fetch;
pub(crate) mod forwarder;
pub(crate) mod leader;
pub(crate) mod pending;
pub(crate) mod poller;
pub(crate) mod round;
pub(crate) mod views;
