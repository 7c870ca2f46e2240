//! Where a message has failed, and why.

use std::time::SystemTime;

use super::id::ConversationHandle;
use super::time::system_time;
use crate::base::ErrorCode;
use crate::model::FailedAt;

/// Where a message has failed, and why. It is in the error queue or on hold.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeadLetter {
    /// The queue that it was in, or was meant for. `None` if it could not be sent on its conversation.
    pub queue: Option<String>,
    /// The end that received it or, without a `queue`, the end that tried to send it. `None` if it was enqueued.
    pub conversation: Option<ConversationHandle>,
    /// Why it failed.
    pub error: String,
    /// The code of that error, if it is the broker's. The application's own error and an expiry have none.
    pub code: Option<ErrorCode>,
    /// How many attempts had failed.
    pub attempts: u64,
    /// When it moved to the error queue, or was put on hold.
    pub failed_at: SystemTime,
}

impl DeadLetter {
    pub(super) fn new(failed: &FailedAt) -> Self {
        Self {
            // For an unsent message, the engine stores the handle in place of a queue.
            queue: (failed.queue != failed.handle).then(|| failed.queue.to_string()),
            conversation: failed.handle.parse().ok().filter(|_| failed.lane.is_none()),
            error: failed.error.message.to_string(),
            code: failed.error.code.as_deref().and_then(ErrorCode::named),
            attempts: failed.attempts,
            failed_at: system_time(failed.at),
        }
    }
}
