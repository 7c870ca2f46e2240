//! Replaces many deletes of neighbouring records by a few range deletes. Reading a key costs far less than a request.

use num_traits::ToPrimitive;

use crate::base::{CollectVec, Result};
use crate::store::{Change, Key, Range, StoreName, Tx};
use crate::work::pipeline;

/// With fewer deletes in an object store, the read would cost more than it saves.
const MANY: usize = 6;

/// The part of an object store that has all of its deletes.
struct Span {
    store: StoreName,
    range: Range,
    /// The most keys to read. If the deleted records are far apart, these are only the start of the range.
    limit: usize,
}

/// Writes that have the same effect as `writes`.
pub(super) async fn merge(tx: &Tx, mut writes: Vec<Change>) -> Result<Vec<Change>> {
    if writes.iter().filter(|change| !matches!(change, Change::Put(..))).count() < MANY {
        return Ok(writes);
    }
    let spans: Vec<Span> = StoreName::ALL.into_iter().filter_map(|store| Span::of(&writes, store)).collect_vec();
    let stored = pipeline(spans.iter().map(|span| span.read_keys(tx))).await?;
    for (span, stored) in spans.iter().zip(stored) {
        if let Some(stored) = stored {
            span.join_deletes(&mut writes, stored);
        }
    }
    Ok(writes)
}

impl Span {
    /// `None` if the deletes are few, or if their order matters because of a put.
    fn of(writes: &[Change], store: StoreName) -> Option<Self> {
        let ranges: Vec<Range> = writes.iter().filter_map(|change| change.deleted(store)).collect_vec();
        let ends: Vec<(&Key, &Key)> = ranges.iter().map(Range::ends).collect::<Option<_>>()?;
        let (first, last) = (ends.iter().map(|(first, _)| *first).min()?, ends.iter().map(|(_, last)| *last).max()?);
        let range = Range::between(first.clone(), last.clone());
        let has_put =
            |change: &Change| matches!(change, Change::Put(own, key, _) if *own == store && range.contains(key));
        (ranges.len() >= MANY && !writes.iter().any(has_put)).then_some(Self { store, range, limit: 2 * ranges.len() })
    }

    /// `None` if a key is unreadable.
    async fn read_keys(&self, tx: &Tx) -> Result<Option<Vec<Key>>> {
        match tx.get_keys(self.store, &self.range, self.limit.to_u32()).await {
            Err(error) if error.is_corrupt() => Ok(None),
            keys => keys.map(Some),
        }
    }

    fn join_deletes(&self, writes: &mut Vec<Change>, stored: Vec<Key>) {
        let Self { store, limit, .. } = *self;
        let mut is_deleted = vec![false; stored.len()];
        writes.retain(|change| {
            let Some(range) = change.deleted(store) else { return true };
            let found = range.positions_in(&stored);
            // Records after the last key that was read are unknown.
            let stays = stored.len() == limit && found.end == limit;
            is_deleted.get_mut(found).unwrap_or_default().fill(true);
            stays
        });
        let marked: Vec<(Key, bool)> = stored.into_iter().zip(is_deleted).collect_vec();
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
}
