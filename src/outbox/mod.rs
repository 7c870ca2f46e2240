//! The relay of the transactional outbox, for both APIs. It moves staged records from the object stores of other
//! databases, its *sources*, into the broker.
//!
//! A committed record counts as enqueued. So the broker remembers its sources, and each call first waits for a *round*,
//! which makes a pass over each of them. A broker without a source has no round, no timer and no channel.
//!
//! `relay` has the waiting calls, `round` merges the passes, and `source` has their IndexedDB requests. The commit
//! is `verbs/relay.rs`. This layer builds on `web`, and only `client` and `wasm` may use it.

mod delete;
mod lost;
mod pass;
mod placeholders;
pub(crate) mod record;
mod relay;
mod round;
mod source;
mod wakes;

pub(crate) use self::delete::delete_broker;
pub(crate) use self::pass::{Prepare, Prepared};
pub(crate) use self::relay::Relay;
pub(crate) use self::source::Source;
pub(crate) use self::wakes::announce_staged;
