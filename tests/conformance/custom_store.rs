//! Delayed messages in a store of the application's own.

mod change;
pub(crate) mod delivery;
mod failures;
mod races;
mod remove;
mod reschedule;
mod transaction_modes;
mod views;
