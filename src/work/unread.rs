//! Unread rows that a unit of work has received or removed, but that its stored records still have.

use super::ChangeSet;
use crate::base::EndpointId;
use crate::model::message::count;
use crate::model::{Class, EndpointRecord, Run};
use crate::store::{Change, StoreName};

impl ChangeSet {
    /// Whether the next flush deletes this system row. Until then it would pass for a retained one.
    pub(crate) fn deletes_system_row(&self, run: &Run) -> bool {
        if run.class != Class::System {
            return false;
        }
        let key = run.key();
        self.writes.iter().any(|change| matches!(change, Change::Delete(StoreName::Messages, other) if *other == key))
    }

    /// In a dry run: how many of an endpoint's unread rows the transaction has received, or removed with their timers.
    pub(crate) fn count_taken(&self, id: EndpointId, side: &EndpointRecord) -> u64 {
        let Some(taken) = self.taken.get(&id) else { return 0 };
        let cancelled =
            side.system.iter().filter(|row| taken.has(row) && !taken.system.contains(&(row.kind, row.number)));
        taken.rows + count(cancelled.count())
    }
}
