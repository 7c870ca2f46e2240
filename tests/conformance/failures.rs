//! Handlers that fail: retries, poison messages and the error queue.

mod error_queue;
mod error_queue_named;
mod history;
mod holds;
mod navigation;
mod order;
mod poison;
pub(crate) mod recoverability;
mod resume_running;
mod retries;
