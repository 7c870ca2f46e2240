//! Counts the transport calls in flight. Large and small batches have their own limits, so that a backlog on a slow link
//! does not hold up a small message of another conversation.

use crate::base::EndpointId;

/// The most calls of each size. While the transport is slow (offline, say), there is one call in all.
const CALLS: usize = 6;
/// The most conversations that a pick looks past. Each makes it read one more record.
const DEFERRED: usize = 256;

#[derive(Debug, Default)]
pub(super) struct Slots {
    small: Vec<EndpointId>,
    large: Vec<EndpointId>,
    /// Conversations whose large batch has found no free slot.
    deferred: Vec<EndpointId>,
}

impl Slots {
    /// How many conversations the next pick may look at.
    pub(super) fn free(&self, is_slow: bool) -> usize {
        if is_slow {
            usize::from(self.small.is_empty() && self.large.is_empty())
        } else {
            CALLS.saturating_sub(self.small.len())
        }
    }

    /// How many of them may have a large batch.
    pub(super) fn free_for_large(&self) -> usize {
        CALLS.saturating_sub(self.large.len())
    }

    /// The conversations that the next pick skips.
    pub(super) fn skipped(&self) -> Vec<EndpointId> {
        let deferred = if self.free_for_large() == 0 { self.deferred.as_slice() } else { &[] };
        [&self.small, &self.large, deferred].concat()
    }

    pub(super) fn take(&mut self, side: EndpointId, is_large: bool) {
        self.deferred.retain(|other| *other != side);
        if is_large {
            self.large.push(side);
        } else {
            self.small.push(side);
        }
    }

    pub(super) fn release(&mut self, side: EndpointId) {
        self.small.retain(|other| *other != side);
        self.large.retain(|other| *other != side);
    }

    /// Notes the conversations that a pick has passed over. Returns whether to look behind them for a small batch.
    pub(super) fn defer(&mut self, sides: &[EndpointId]) -> bool {
        for side in sides {
            if self.deferred.len() < DEFERRED && !self.deferred.contains(side) {
                self.deferred.push(*side);
            }
        }
        !sides.is_empty() && self.deferred.len() < DEFERRED
    }
}
