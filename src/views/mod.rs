//! The views: each is a type that implements [`View`].
//!
//! A live list is kept up to date from its queue's change log. `model::change_log` says what is logged, and
//! `rules::change_log` writes it. [`pending_changes`] reads the places that it names, and [`outcomes`] learns from it
//! which outcomes were deleted. So in a queue with a log, each commit that changes a pending message must log that
//! message's place, and each that deletes an outcome must log its stamp. The simulations check that.

pub(crate) mod archived;
pub(crate) mod delayed;
pub(crate) mod endpoints;
pub(crate) mod failed;
pub(crate) mod groups;
pub(crate) mod handoff;
#[cfg(target_arch = "wasm32")]
pub(crate) mod inspection;
pub(crate) mod outcomes;
pub(crate) mod pending;
pub(crate) mod pending_changes;
pub(crate) mod pending_count;
mod pending_places;
pub(crate) mod previews;
pub(crate) mod queues;
pub(crate) mod select;
pub(crate) mod stats;
mod streams;
pub(crate) mod transmission;
mod waits;

pub(crate) use crate::runtime::view::{Extent, Page, Position, View, Viewpoint};

/// The most rows, and bytes of bodies, in a page.
pub(crate) const PAGE_ROWS: u64 = 256;
pub(crate) const PAGE_BYTES: f64 = 4_194_304.0;
/// The most records that a page examines. With a selective filter, a page before the last may be short or empty.
pub(crate) const PAGE_RECORDS: u64 = 4_096;
