//! Reads the archive records of the endpoints that a filter names.

use std::rc::Rc;
use std::vec;

use crate::base::{CollectVec, Result, Value};
use crate::model::RowQuery;
use crate::model::archive::{Archived, PART_IN_KEY, lookups_of, target};
use crate::model::message::count;
use crate::store::{Bound, Direction, Key, Range, StoreName, Tx};

/// Records that are read at once.
const RECORDS: u32 = 32;
/// The most lookups that are followed one by one. A name with more is found by a scan.
pub(super) const LOOKUPS: u32 = 1_024;

/// A walk over those records.
pub(super) struct Records<'a> {
    tx: &'a Tx,
    filter: &'a RowQuery,
    direction: Direction,
    /// The keys that it has not passed.
    rest: Range,
    /// The records of each stamp that the filter may select, with the one to read next at the end. `None`: any may be selected.
    stamps: Option<Vec<Range>>,
    /// The range of the last read, and its records that have not been looked at.
    part: Range,
    ahead: vec::IntoIter<Value>,
    /// The last read has reached the end of `part`.
    is_part_over: bool,
}

impl<'a> Records<'a> {
    pub(super) async fn open(tx: &'a Tx, filter: &'a RowQuery, rest: Range, direction: Direction) -> Result<Self> {
        let mut stamps = None;
        if let Some(name) = name_in(filter) {
            let lookups = tx.get_keys(StoreName::Archive, &lookups_of(name), Some(LOOKUPS)).await?;
            let mut found: Vec<Range> = lookups.iter().filter_map(records_of).collect_vec();
            if direction == Direction::Forward {
                found.reverse();
            }
            stamps = (count(lookups.len()) < u64::from(LOOKUPS)).then_some(found);
        }
        let ahead = vec::IntoIter::default();
        Ok(Self { tx, filter, direction, part: rest.clone(), rest, stamps, ahead, is_part_over: false })
    }

    pub(super) async fn next(&mut self) -> Result<Option<Archived>> {
        let is_reverse = self.direction == Direction::Backward;
        while let Some(record) = self.next_value().await? {
            let archived = match Archived::read(&record) {
                Ok(archived) => archived,
                Err(problem) => {
                    // The rest begins with this record.
                    let keys = self.tx.get_keys(StoreName::Archive, &within(&self.part, &self.rest), None).await?;
                    let key = if is_reverse { keys.last() } else { keys.first() };
                    return Err(problem.at(StoreName::Archive, key.unwrap_or(&Key::Number(-1.0))));
                }
            };
            let is_wanted = is_wanted(self.filter, &archived);
            let mut key = archived.key;
            if !is_wanted && let Some(part) = key.get_mut(PART_IN_KEY) {
                // The other parts of this copy are of the same endpoint, so the next read skips them.
                *part = if is_reverse { f64::MIN } else { f64::MAX };
            }
            if is_reverse {
                self.rest.upper = behind(&key);
            } else {
                self.rest.lower = behind(&key);
            }
            if is_wanted {
                return Ok(Some(archived));
            }
        }
        Ok(None)
    }

    async fn next_value(&mut self) -> Result<Option<Value>> {
        while self.ahead.as_slice().is_empty() {
            if self.is_part_over && self.stamps.as_mut().and_then(Vec::pop).is_none() {
                return Ok(None);
            }
            let part = match &mut self.stamps {
                Some(stamps) => next_part(stamps, &self.rest),
                None => Some(self.rest.clone()).filter(|rest| !rest.is_empty()),
            };
            let Some(part) = part else { return Ok(None) };
            let records = self.tx.get_range(StoreName::Archive, &part, Some(RECORDS), self.direction).await?;
            self.is_part_over = count(records.len()) < u64::from(RECORDS);
            self.ahead = records.into_iter();
            self.part = part;
        }
        Ok(self.ahead.next())
    }
}

/// The bound of the keys that a walk meets after this one.
pub(super) fn behind(key: &[f64]) -> Bound {
    Bound::Excluding(Key::List(key.iter().copied().map(Key::Number).collect_vec()))
}

/// The keys of the records that a lookup leads to.
pub(super) fn records_of(lookup: &Key) -> Option<Range> {
    target(lookup).map(|(at, stamp)| Range::prefix(vec![at.into(), stamp.into()]))
}

/// The narrowest name that the filter's records can be looked up by.
pub(super) fn name_in(filter: &RowQuery) -> Option<&Rc<str>> {
    let names = [&filter.conversation, &filter.conversation_id, &filter.group, &filter.key, &filter.queue];
    names.into_iter().flatten().next()
}

fn is_wanted(filter: &RowQuery, archived: &Archived) -> bool {
    let same = |wanted: &Option<Rc<str>>, value: &str| {
        wanted.as_deref().is_none_or(|wanted| wanted.eq_ignore_ascii_case(value))
    };
    let owner = &archived.origin.owner;
    filter.queue.as_deref().is_none_or(|queue| *queue == *archived.origin.queue)
        && filter.has_key(owner.lane.as_ref())
        && same(&filter.conversation, &owner.handle)
        && same(&filter.group, &owner.group_id)
        && same(&filter.conversation_id, &owner.conversation_id)
}

/// What is left of the next stamp, after dropping those that lie outside `rest`.
fn next_part(stamps: &mut Vec<Range>, rest: &Range) -> Option<Range> {
    while stamps.pop_if(|stamp| within(stamp, rest).is_empty()).is_some() {}
    stamps.last().map(|stamp| within(stamp, rest))
}

/// The part of a range that lies in `rest`, whose bounds exclude their keys.
fn within(range: &Range, rest: &Range) -> Range {
    let mut part = range.clone();
    let Some((first, last)) = range.ends() else { return rest.clone() };
    if matches!(&rest.lower, Bound::Excluding(key) if key >= first) {
        part.lower = rest.lower.clone();
    }
    if matches!(&rest.upper, Bound::Excluding(key) if key <= last) {
        part.upper = rest.upper.clone();
    }
    part
}
