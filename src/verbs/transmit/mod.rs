//! The database steps of transmission: `pick` chooses the messages for a transport, `settle` stores its results, and
//! `reset_backoff` ends the waits that `backoff` computes. This folder must not await or call a transport.
//!
//! Like `rules::resume` for handlers, `reset_backoff` also applies to attempts that are running.

pub(crate) mod backoff;
pub(crate) mod pick;
pub(crate) mod reset_backoff;
pub(crate) mod settle;
