//! `archive`: the archived rows.

use std::rc::Rc;

use num_traits::ToPrimitive;

use super::{Extent, PAGE_BYTES, PAGE_ROWS, Page};
use crate::base::Result;
use crate::model::archive::{Archived, PART_IN_KEY, all_records, body_key, lookups_of};
use crate::model::message::count;
use crate::model::{Owner, RowQuery, Rows, Status};
use crate::runtime::driver::Driver;
use crate::store::{Bound, Key, Range, StoreName, Tx};
use crate::work::VerbResult;
use crate::work::bodies::read_body;

/// Records that are read at once.
const RECORDS: u32 = 32;
/// The most lookups that are followed one by one. A name with more is found by a scan.
const LOOKUPS: u32 = 1_024;

/// Archived rows, oldest first. `position` is the key of the last record read, then the remaining limit.
pub(crate) async fn select_archive(
    driver: &mut Driver<'_>,
    filter: &RowQuery,
    position: Option<&[f64]>,
    extent: Extent,
) -> VerbResult<Page<Rows>> {
    let direction = filter.direction();
    let mut range = all_records();
    let mut left = filter.limit().unwrap_or(u64::MAX);
    if let Some([key @ .., rest]) = position {
        let key = Bound::Excluding(Key::List(key.iter().map(|part| Key::Number(*part)).collect()));
        left = rest.to_u64().unwrap_or(u64::MAX);
        if filter.reverse { range.upper = key } else { range.lower = key }
    }
    let is_wanted = |archived: &Archived| {
        let same = |wanted: &Option<Rc<str>>, value: &str| {
            wanted.as_deref().is_none_or(|wanted| wanted.eq_ignore_ascii_case(value))
        };
        let owner = &archived.origin.owner;
        filter.queue.as_deref().is_none_or(|queue| *queue == *archived.origin.queue)
            && filter.has_key(owner.lane.as_ref())
            && same(&filter.conversation, &owner.handle)
            && same(&filter.group, &owner.group_id)
            && same(&filter.conversation_id, &owner.conversation_id)
    };
    let mut page = Page { rows: Vec::new(), next: None };
    let (mut rows, mut bytes) = (0, 0.0);
    let mut stamps = looked_up(driver.tx, filter).await?;
    loop {
        let Some(wanted) = stamps.as_mut().map_or_else(|| Some(range.clone()), |stamps| next_part(stamps, &range))
        else {
            return Ok(page);
        };
        let records = driver.tx.get_range(StoreName::Archive, &wanted, Some(RECORDS), direction).await?;
        let is_last = count(records.len()) < u64::from(RECORDS);
        for record in records {
            let archived = match Archived::read(&record) {
                Ok(archived) => archived,
                Err(problem) => {
                    // The range has shrunk up to this record.
                    let keys = driver.tx.get_keys(StoreName::Archive, &within(&wanted, &range), None).await?;
                    let key = if filter.reverse { keys.last() } else { keys.first() };
                    return Err(problem.at(StoreName::Archive, key.unwrap_or(&Key::Number(-1.0))).into());
                }
            };
            let mut key = archived.key.to_vec();
            if is_wanted(&archived) {
                let mut stretches = filter.cut(&archived.run, 0, archived.run.count, archived.status, None);
                if filter.reverse {
                    stretches.reverse();
                }
                for stretch in stretches {
                    let (from, to, status) = filter.limited(stretch, left);
                    if from >= to {
                        return Ok(page);
                    }
                    let mut part = Rows::of(&driver.catalog, &archived.origin.owner, &archived.run, from, to, status);
                    for index in archived.run.large_between(from, to) {
                        match read_body(driver.tx, &body_key(&key, index)).await? {
                            Some(body) => part = part.with_body(index - from, body),
                            // A lost body is undefined, with nothing to decode.
                            None => part.packings = part.packings.with_item(index - from, 0u32.into()),
                        }
                    }
                    part.is_reversed = filter.reverse;
                    part.archived = Some((archived.at(), Rc::clone(&archived.origin.queue)));
                    part.cause = archived.cause;
                    let Owner { service, far_service, .. } = &archived.origin.owner;
                    part.from_service =
                        Some(Rc::clone(if status == Status::RetainedSent { service } else { far_service }));
                    rows += count(part.count);
                    left -= count(part.count);
                    bytes += archived.run.columns.size;
                    page.rows.push(part);
                    if left == 0 {
                        return Ok(page);
                    }
                }
            } else if let Some(part) = key.get_mut(PART_IN_KEY) {
                // The other parts of this copy are of the same endpoint, so the next read skips them.
                *part = if filter.reverse { f64::MIN } else { f64::MAX };
            }
            let next = Key::List(key.iter().map(|part| Key::Number(*part)).collect());
            if filter.reverse {
                range.upper = Bound::Excluding(next)
            } else {
                range.lower = Bound::Excluding(next)
            }
            if extent == Extent::Page && (rows >= PAGE_ROWS || bytes >= PAGE_BYTES) {
                let mut position = key;
                position.push(left.to_f64().unwrap_or(f64::MAX));
                page.next = Some(position);
                return Ok(page);
            }
        }
        if is_last && stamps.as_mut().and_then(Vec::pop).is_none() {
            return Ok(page);
        }
    }
}

/// The records of each stamp that the filter may select, with the one to read first at the end. `None`: any may be selected.
async fn looked_up(tx: &Tx, filter: &RowQuery) -> Result<Option<Vec<Range>>> {
    let names = [&filter.conversation, &filter.conversation_id, &filter.group, &filter.key, &filter.queue];
    let Some(name) = names.into_iter().flatten().next() else { return Ok(None) };
    let lookups = tx.get_keys(StoreName::Archive, &lookups_of(name), Some(LOOKUPS)).await?;
    let records = |lookup: &Key| if let Key::List(parts) = lookup { parts.get(1..).map(<[Key]>::to_vec) } else { None };
    let mut stamps: Vec<Range> = lookups.iter().filter_map(records).map(Range::prefix).collect();
    if !filter.reverse {
        stamps.reverse();
    }
    Ok((count(lookups.len()) < u64::from(LOOKUPS)).then_some(stamps))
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
