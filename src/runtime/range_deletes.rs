//! Replaces many deletes of neighbouring records by a few range deletes. Reading a key costs far less than a request.

use num_traits::ToPrimitive;

use crate::base::Result;
use crate::store::{Change, Key, Range, StoreName, Tx};

/// With fewer deletes in an object store, the read would cost more than it saves.
const MANY: usize = 32;

/// Writes that have the same effect as `writes`.
pub(super) async fn merge(tx: &Tx, mut writes: Vec<Change>) -> Result<Vec<Change>> {
    if writes.len() < MANY {
        return Ok(writes);
    }
    for store in StoreName::ALL {
        let Some((span, deletes)) = span(&writes, store) else { continue };
        // If the deleted records are far apart, this reads only the start of their span.
        let limit = 2 * deletes;
        let stored = match tx.get_keys(store, &span, limit.to_u32()).await {
            Err(error) if error.is_corrupt() => continue,
            stored => stored?,
        };
        let mut is_deleted = vec![false; stored.len()];
        writes.retain(|change| {
            let Some(range) = change.deleted(store) else { return true };
            let found = range.positions_in(&stored);
            // Records after the last key that was read are unknown.
            let stays = stored.len() == limit && found.end == limit;
            is_deleted.get_mut(found).unwrap_or_default().fill(true);
            stays
        });
        let marked: Vec<(Key, bool)> = stored.into_iter().zip(is_deleted).collect();
        for neighbours in marked.chunk_by(|one, next| one.1 == next.1) {
            writes.extend(match neighbours {
                [(key, true)] => Some(Change::Delete(store, key.clone())),
                [(first, true), .., (last, _)] => {
                    Some(Change::DeleteRange(store, Range::between(first.clone(), last.clone())))
                }
                _ => None,
            });
        }
    }
    Ok(writes)
}

/// The range of all deletes in a store, and their number. `None` if they are few, or if their order matters because of a put.
fn span(writes: &[Change], store: StoreName) -> Option<(Range, usize)> {
    let ranges: Vec<Range> = writes.iter().filter_map(|change| change.deleted(store)).collect();
    let ends: Vec<(&Key, &Key)> = ranges.iter().map(Range::ends).collect::<Option<_>>()?;
    let (first, last) = (ends.iter().map(|(first, _)| *first).min()?, ends.iter().map(|(_, last)| *last).max()?);
    let span = Range::between(first.clone(), last.clone());
    let has_put = |change: &Change| matches!(change, Change::Put(own, key, _) if *own == store && span.contains(key));
    (ranges.len() >= MANY && !writes.iter().any(has_put)).then_some((span, ranges.len()))
}
