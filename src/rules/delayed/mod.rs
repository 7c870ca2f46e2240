//! Delayed messages: scheduling, changing and dispatching them. Must not call a custom store, which is async: `handoff`
//! and `tombstones` only keep the broker's records about one. [`crate::model::delayed`] describes places and ids.
//!
//! The commit that deletes a message from the built-in store also sends it, so it is sent once, whichever tab polls
//! first. Cancelling rewrites the same run, so exactly one of cancel and dispatch succeeds. A run's key holds its
//! message count and sending endpoint, so the counters stay right even if the record is unreadable.

pub(crate) mod change;
pub(crate) mod dispatch;
pub(crate) mod due;
pub(crate) mod handoff;
pub(crate) mod pending;
pub(crate) mod runs;
pub(crate) mod schedule;
pub(crate) mod series;
pub(crate) mod tombstones;
