//! `relay` has the waiting calls, `round` merges the passes, and `source` has their IndexedDB requests.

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
