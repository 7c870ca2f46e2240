//! The relay of the transactional outbox. It moves staged records from the object stores of other
//! databases, its *sources*, into the broker.
//!
//! A committed record counts as enqueued. So the broker remembers its sources, and each call first waits for a *round*,
//! which makes a pass over each of them. A broker without a source has no round, no timer and no channel.
//!
//! `verb` commits a batch. `browser` finds and reads the sources, for both APIs.

#[cfg(target_arch = "wasm32")]
mod browser;
pub(crate) mod verb;

#[cfg(target_arch = "wasm32")]
pub(crate) use self::browser::*;
