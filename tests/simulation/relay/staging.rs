//! The application's staging store, and the history of everything that was written to it.
//!
//! IndexedDB runs the transactions of one store in sequence, so each is a single step here.

use std::collections::BTreeMap;

use pocket_broker::engine::{Receipt, StagedRecord};

/// What has happened to a record's transaction, and to its store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Committed,
    Aborted,
    /// It was still staged when the application deleted the store. A relay may have read it before.
    Wiped,
}

#[derive(Default)]
pub(super) struct Staging {
    /// Every record in staging order. Its index is its number and its body.
    pub(super) history: Vec<(StagedRecord, Fate)>,
    /// The number of the record under each key.
    stored: BTreeMap<u64, usize>,
    last_key: u64,
}

impl Staging {
    /// Adds a record under the next auto-increment key.
    pub(super) fn add(&mut self, record: StagedRecord) {
        self.last_key += 1;
        self.stored.insert(self.last_key, self.history.len());
        self.history.push((StagedRecord { key: self.last_key as f64, ..record }, Fate::Committed));
    }

    /// Marks the last `count` records as aborted.
    pub(super) fn abort(&mut self, count: usize) {
        self.history.iter_mut().rev().take(count).for_each(|(_, fate)| *fate = Fate::Aborted);
    }

    /// Removes the last `count` records. Their keys are used again, as in IndexedDB.
    pub(super) fn roll_back(&mut self, count: usize) {
        self.last_key -= count as u64;
        self.stored.retain(|key, _| *key <= self.last_key);
    }

    /// Deletes the store and creates it again, so that keys restart at 1.
    pub(super) fn recreate(&mut self) {
        for number in std::mem::take(&mut self.stored).into_values() {
            self.history[number].1 = Fate::Wiped;
        }
        self.last_key = 0;
    }

    /// The stored records, oldest first.
    pub(super) fn records(&self) -> impl Iterator<Item = &StagedRecord> {
        self.stored.values().map(|number| &self.history[*number].0)
    }

    /// Whether the receipt's key now belongs to another record.
    pub(super) fn is_reused(&self, receipt: &Receipt) -> bool {
        self.stored.get(&(receipt.key as u64)).is_some_and(|number| self.history[*number].0.message.id != receipt.id)
    }

    /// Returns whether there was a record.
    pub(super) fn delete(&mut self, key: f64) -> bool {
        self.stored.remove(&(key as u64)).is_some()
    }
}
