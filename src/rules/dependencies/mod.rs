//! The rules of `after`. [`crate::model::dependency`] describes the records.
//!
//! `link` finds what a new message waits for, `arrival` puts it into its lane, and `release` ends the wait.

pub(crate) mod arrival;
pub(crate) mod cancellations;
pub(crate) mod cycles;
pub(crate) mod hand_over;
pub(crate) mod link;
pub(crate) mod nodes;
pub(crate) mod relayed;
pub(crate) mod release;
