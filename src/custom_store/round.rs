//! The result of running a job once.

use crate::base::{Error, Instant};

/// What a round has done.
#[derive(Debug, Default)]
pub(crate) struct Round {
    pub(crate) moved: u64,
    /// When the job should run again.
    pub(crate) again: Option<Instant>,
    pub(crate) problem: Option<Error>,
}
