//! Conversations with other brokers: what is sent to them, and what arrives from them.

mod answers;
mod bounds;
mod early;
mod election;
mod failures;
mod gaps;
mod held;
mod incoming;
mod incoming_ends;
#[cfg(not(target_arch = "wasm32"))]
pub(crate) mod incoming_fuzz;
mod incoming_refused;
mod incoming_repair;
pub(crate) mod outgoing;
mod remote;
