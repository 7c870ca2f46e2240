//! Values, keys, errors, ids, time and small utilities that every other layer uses.
//!
//! This is the lowest layer. It must not use any other module of the crate.

mod backoff;
pub mod body;
#[cfg(target_arch = "wasm32")]
pub(crate) mod browser;
pub(crate) mod circuit_breaker;
pub mod clock;
mod collect;
pub mod error;
mod error_code;
pub mod ids;
mod join;
pub(crate) mod key;
mod map;
mod means;
pub(crate) mod notifier;
pub(crate) mod sort;

pub(crate) use backoff::doubled;
pub(crate) use body::{Body, LARGE_BODY, Part, Value};
pub(crate) use circuit_breaker::{BreakerState, CircuitBreaker, FailureRate};
pub(crate) use clock::{BLUR, Clock, Instant, RealTime, Timer};
pub(crate) use collect::CollectVec;
pub(crate) use error::{Error, ErrorCode, Result};
pub(crate) use ids::{Bits, Decoded, EndpointId, Ids, Role};
pub(crate) use join::join_all;
pub(crate) use map::Map;
pub(crate) use means::Means;
pub(crate) use notifier::Notifier;
