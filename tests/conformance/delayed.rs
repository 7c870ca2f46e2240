//! Delayed messages in the broker's own database.

mod breakers;
mod change;
mod clock_set_back;
pub(crate) mod delivery;
mod poller;
mod retries;
mod runs;
mod runs_changed;
mod storage_errors;
mod undeliverable;
