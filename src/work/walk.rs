//! How far a reader has got in the ready index. A transaction keeps that from one receive to the next.

use std::collections::VecDeque;

use crate::model::ReadyEntry;
use crate::model::ready_index::Place;
use crate::store::Key;

/// The state of `rules::receive_order`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Walk {
    /// The entries that were read and not passed, in receive order.
    pub(crate) entries: VecDeque<ReadyEntry>,
    /// The key of the last entry read.
    pub(crate) last: Option<Key>,
    pub(crate) is_complete: bool,
    /// The place of the last entry read. No unread entry precedes it.
    pub(crate) end: Option<Place>,
    /// The queue's `index_version` and `next_order`. While they stay the same, no entry has changed and no row has arrived.
    pub(crate) stamp: (u64, u64),
    /// How many endpoints the transaction had received from or ended.
    pub(crate) used: u64,
}

impl Walk {
    /// Inserts an entry in sort order.
    pub(crate) fn put(&mut self, entry: ReadyEntry) {
        let position = self.entries.partition_point(|other| other.place() <= entry.place());
        self.entries.insert(position, entry);
    }
}
