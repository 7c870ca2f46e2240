//! Rewrites a flush's writes so that a large body is deleted with its last row. [`crate::work::bodies`] has the records.

use crate::base::{CollectVec, Map, Result, sort};
use crate::model::record;
use crate::store::{Bound, Change, Key, Range, StoreName, Tx};
use crate::work::bodies::Reference;
use crate::work::pipeline;

/// Reads nothing unless the writes move or delete a large body.
pub(super) async fn resolve(tx: &Tx, writes: Vec<Change>) -> Result<Vec<Change>> {
    let sources = sort::distinct(writes.iter().filter_map(moved).map(|moved| moved.location).collect_vec());
    let deletes = writes.iter().filter_map(|change| change.deleted(StoreName::Bodies));
    let mut before = read(tx, deletes.chain(sources.iter().map(Range::only)).collect_vec()).await?;
    if before.is_empty() && sources.is_empty() {
        return Ok(writes);
    }
    // Other rows may share these bodies.
    before.extend(read(tx, before.iter().map(|reference| Range::only(&reference.location)).collect_vec()).await?);
    let before = sort::distinct(before);

    let mut locations = Map::default();
    locations.extend(sources.into_iter().map(|row| (row.clone(), row)));
    locations.extend(before.iter().cloned().map(|Reference { row, location }| (row, location)));
    let after = references_after(&writes, &locations);
    let needed = sort::distinct(after.iter().map(|reference| reference.location.clone()).collect_vec());

    let unneeded = difference(locations.values(), &needed).cloned();
    let mut resolved: Vec<Change> = unneeded.map(|location| Change::Delete(StoreName::Bodies, location)).collect_vec();
    let (removed, added) = (difference(before.iter(), &after), difference(after.iter(), &before));
    resolved.extend(removed.flat_map(Reference::keys).map(|key| Change::Delete(StoreName::Meta, key)));
    resolved.extend(added.flat_map(Reference::keys).map(|key| Change::Put(StoreName::Meta, key, record::empty())));
    for change in writes.into_iter().filter(|change| moved(change).is_none()) {
        match change.deleted(StoreName::Bodies) {
            Some(range) => resolved.extend(delete_except(range, &needed)),
            None => resolved.push(change),
        }
    }
    Ok(resolved)
}

/// The move that a write asks for. Its location is still the key of the row that the body was read from.
fn moved(change: &Change) -> Option<Reference> {
    if let Change::Put(StoreName::Meta, key, _) = change { Reference::from_key(key) } else { None }
}

fn difference<'a, T: Ord>(items: impl Iterator<Item = &'a T>, sorted: &'a [T]) -> impl Iterator<Item = &'a T> {
    items.filter(|item| sorted.binary_search(item).is_err())
}

async fn read(tx: &Tx, ranges: Vec<Range>) -> Result<Vec<Reference>> {
    let ranges = sort::distinct(ranges);
    Ok(pipeline(ranges.iter().map(|range| Reference::read(tx, range))).await?.into_iter().flatten().collect_vec())
}

/// Applies the moves and deletes in order. `locations` has those of the rows before the first write. The result
/// is sorted.
fn references_after(writes: &[Change], locations: &Map<Key, Key>) -> Vec<Reference> {
    let mut rows = locations.clone();
    for change in writes {
        if let Some(Reference { row, location: source }) = moved(change) {
            rows.insert(row, locations.get(&source).cloned().unwrap_or(source));
        } else if let Some(range) = change.deleted(StoreName::Bodies).filter(|range| !range.is_empty())
            && let Some((first, last)) = range.ends()
        {
            let inside = rows.range(first..=last).map(|(row, _)| row).filter(|row| range.contains(row));
            for row in &inside.cloned().collect_vec() {
                rows.remove(row);
            }
        }
    }
    rows.iter().map(|(row, location)| Reference { row: row.clone(), location: location.clone() }).collect_vec()
}

/// Deletes the bodies in a range, except those at the sorted locations.
fn delete_except(mut range: Range, needed: &[Key]) -> impl Iterator<Item = Change> {
    let mut parts = Vec::new();
    for location in needed.get(range.positions_in(needed)).unwrap_or_default() {
        parts.push(Range { upper: Bound::Excluding(location.clone()), ..range.clone() });
        range = range.behind(location.clone());
    }
    parts.push(range);
    parts.into_iter().filter(|part| !part.is_empty()).map(|part| Change::DeleteRange(StoreName::Bodies, part))
}
