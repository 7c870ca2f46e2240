//! TODO

pub(crate) mod algorithms;
pub mod body;
#[cfg(target_arch = "wasm32")]
pub(crate) mod browser;
pub(crate) mod circuit_breaker;
pub mod clock;
pub mod error;
pub mod ids;
pub(crate) mod key;
pub(crate) mod map;
pub(crate) mod notifier;
