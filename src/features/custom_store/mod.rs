//! Delayed messages in a store of the application's own.
//!
//! Such a store is outside of the broker's database, so nothing is done in both at once. On its way in a message lies in the broker's database first,
//! in the *hop* ([`hop`]), with the commit that sends it; the pump ([`pump`]) gives it to the store and then takes it out of the hop. On its way out
//! the poller ([`poller`]) fetches it, dispatches it ([`dispatch`]) and then has the store remove it. What was dispatched is remembered ([`memory`])
//! in the commit that does it, so a message that the store gives again is only removed.
//!
//! One context does both, the leader ([`crate::role`]).

pub(crate) mod api;
pub(crate) mod calls;
pub(crate) mod clean;
pub(crate) mod fetch;
pub(crate) mod forwarder;
pub(crate) mod leader;
pub(crate) mod poller;
pub(crate) mod views;
