//! TODO

pub(crate) mod attempts;
pub(crate) mod call;
pub(crate) mod commit;
pub(crate) mod core;
pub(crate) mod driver;
pub(crate) mod election;
pub(crate) mod heartbeat;
pub(crate) mod poller;
pub(crate) mod repair;
pub(crate) mod store_calls;
pub(crate) mod store_poller;
pub(crate) mod suspend;
pub(crate) mod sweeper;
pub(crate) mod takeover;
pub(crate) mod transaction;
pub(crate) mod transmit;
pub(crate) mod wait_for;
