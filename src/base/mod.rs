//! Values, keys, errors, ids, time and small utilities that every other layer uses.
//!
//! This is the lowest layer. It must not use any other module of the crate.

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

pub(crate) use algorithms::{clamp, first_of, join_all, pipeline, sort_by_key};
pub(crate) use body::{Body, LARGE_BODY, Part, Value, decimal};
pub(crate) use circuit_breaker::{BreakerState, CircuitBreaker, FailureRate};
pub(crate) use clock::{BLUR, Clock, Instant, RealTime, Timer};
pub(crate) use error::{Error, ErrorCode, Result};
pub(crate) use ids::{Bits, Decoded, EndpointId, Ids, Role};
pub(crate) use map::Map;
pub(crate) use notifier::Notifier;
