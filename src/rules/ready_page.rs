//! Reads a page of the ready index.

use crate::base::Error;
use crate::model::ReadyEntry;
use crate::model::message::count;
use crate::store::{Key, Range, StoreName};
use crate::work::{VerbResult, Work, pass_over};

#[derive(Debug)]
pub(super) struct Page {
    pub(super) entries: Vec<ReadyEntry>,
    /// The number of records, readable or not.
    pub(super) count: u64,
    /// The key of the last record, if any is unreadable.
    pub(super) last: Option<Key>,
    /// The error of the first unreadable record.
    pub(super) problem: Option<Error>,
}

/// Reads a range of ready entries, skipping unreadable ones.
pub(super) fn read_entries(work: &mut Work<'_>, range: Range, limit: Option<u32>) -> VerbResult<Page> {
    let records = work.get_range(StoreName::Turns, range.clone(), limit)?.to_vec();
    let mut page =
        Page { entries: Vec::with_capacity(records.len()), count: count(records.len()), last: None, problem: None };
    for (index, record) in records.iter().enumerate() {
        match ReadyEntry::read(record) {
            Ok(entry) => page.entries.push(entry),
            Err(problem) => {
                // An unreadable record does not reveal its key, so read the keys.
                let keys = work.get_keys(StoreName::Turns, range.clone(), limit)?;
                page.last = keys.last().and_then(Key::from_value);
                let key = keys.get(index).and_then(Key::from_value).unwrap_or(Key::Number(-1.0));
                pass_over::<()>(Err(problem.at(StoreName::Turns, &key).into()), &mut page.problem)?;
            }
        }
    }
    Ok(page)
}
