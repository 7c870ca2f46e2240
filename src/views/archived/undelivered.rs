//! Leaves out the sender's copies of undelivered messages.
//!
//! Retention and `archive: true` copy a message at SEND, and the broker may drop it before or after that copy is archived.
//! Archive records never change, so the list shows only the undelivered row.

use std::rc::Rc;

use super::records::{LOOKUPS, name_in, records_of};
use crate::base::{CollectVec, Map, Result, sort};
use crate::model::archive::{Archived, lookups_of_undelivered};
use crate::model::message::count;
use crate::model::{RowQuery, Status};
use crate::rules::archive::Segments;
use crate::store::{Direction, Key, StoreName, Tx};

/// The undelivered messages of the endpoints that a list has met.
pub(super) struct Undelivered<'a> {
    tx: &'a Tx,
    /// The list meets many endpoints, so one read of all lookups is worth a try.
    may_read_all: bool,
    all_lookups: Option<Vec<Key>>,
    /// The message ids in ascending order, by handle.
    ids: Map<Rc<str>, Vec<Rc<str>>>,
}

impl<'a> Undelivered<'a> {
    pub(super) fn new(tx: &'a Tx, filter: &RowQuery) -> Self {
        Self { tx, may_read_all: name_in(filter).is_none(), all_lookups: None, ids: Map::default() }
    }

    /// What is left of these rows of a record.
    pub(super) async fn without_copies(&mut self, archived: &Archived, rows: Segments) -> Result<Segments> {
        if archived.status != Status::RetainedSent || rows.is_empty() {
            return Ok(rows);
        }
        let handle = &archived.origin.owner.handle;
        if !self.ids.contains_key(handle) {
            let ids = self.read(handle).await?;
            self.ids.insert(Rc::clone(handle), ids);
        }
        let Some(ids) = self.ids.get(handle).filter(|ids| !ids.is_empty()) else { return Ok(rows) };
        let mut left = Vec::new();
        for (mut from, end, status) in rows {
            for to in (from..end).filter(|index| ids.binary_search(&archived.run.id_of(*index)).is_ok()).chain([end]) {
                if from < to {
                    left.push((from, to, status));
                }
                from = to + 1;
            }
        }
        Ok(left)
    }

    async fn read(&mut self, handle: &str) -> Result<Vec<Rc<str>>> {
        let mut ids = Vec::new();
        for range in self.lookups(handle).await?.iter().filter_map(records_of) {
            let records = self.tx.get_range(StoreName::Archive, &range, None, Direction::Forward).await?;
            // The list reports an unreadable record when it gets there.
            for Archived { run, .. } in records.iter().flat_map(Archived::read) {
                ids.extend((0..run.count).map(|index| run.id_of(index)));
            }
        }
        Ok(sort::distinct(ids))
    }

    async fn lookups(&mut self, handle: &str) -> Result<Vec<Key>> {
        if std::mem::take(&mut self.may_read_all) {
            let all = self.tx.get_keys(StoreName::Archive, &lookups_of_undelivered(None), Some(LOOKUPS)).await?;
            self.all_lookups = (count(all.len()) < u64::from(LOOKUPS)).then_some(all);
        }
        let own = lookups_of_undelivered(Some(handle));
        match &self.all_lookups {
            Some(all) => Ok(all.iter().filter(|lookup| own.contains(lookup)).cloned().collect_vec()),
            None => self.tx.get_keys(StoreName::Archive, &own, None).await,
        }
    }
}
