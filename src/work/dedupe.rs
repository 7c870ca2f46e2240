//! What a unit of work notes about dedupe keys. `rules::dedupe` has the rules.

use uuid::Uuid;

use crate::base::Instant;

/// The message that has a dedupe key.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct DedupeRecord {
    pub(crate) message: Uuid,
    pub(crate) expires_at: Instant,
    /// How long the message had been staged when it was enqueued.
    pub(crate) age: f64,
    /// The message waits or runs, and keeps the key even after `expires_at`.
    pub(crate) is_pending: bool,
    /// The transaction whose commit finishes the message. It is not stored.
    pub(crate) done_in: Option<u64>,
}

/// What has become of a message that may have a dedupe key. `Failed` and `Returned` refer to the error queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    Done,
    Removed,
    Failed,
    Returned,
}
