//! TODO

#[cfg(feature = "audit")]
pub(crate) mod audit;
pub(crate) mod custom_store;
pub(crate) mod transmitter;
pub(crate) mod views;
