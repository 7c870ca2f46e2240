//! TODO

pub(crate) mod change;
pub(crate) mod dispatch;
pub(crate) mod due;
pub(crate) mod handoff;
pub(crate) mod pending;
pub(crate) mod runs;
pub(crate) mod schedule;
pub(crate) mod tombstones;
