//! The records of a memory store, and how to undo what was done to them.

use std::ops;

use litemap::LiteMap;

use super::super::{Bound, Change, Direction, Key, ORDER_INDEX_PATH, Range, Source, StoreName};
use crate::base::Map;
use crate::base::body::Value;
use crate::base::error::Result;

/// A record as it was before a write; `None` where there was none.
pub(super) type Before = (StoreName, Key, Option<Value>);

#[derive(Debug, Default)]
pub(super) struct Tables {
    stores: LiteMap<StoreName, Map<Key, Value>>,
    /// The index `order`: index keys and the primary keys of `messages`.
    order: Map<Key, Map<Key, ()>>,
}

type Records<'a> = Box<dyn DoubleEndedIterator<Item = (&'a Key, &'a Value)> + 'a>;

impl Tables {
    pub(super) fn get(&self, store: StoreName, key: &Key) -> Result<Option<Value>> {
        self.record(store, key).map(Value::copy).transpose()
    }

    pub(super) fn get_range(
        &self,
        source: Source,
        range: &Range,
        limit: Option<u32>,
        direction: Direction,
    ) -> Result<Vec<Value>> {
        let records = self.records(source, range);
        let records: Records<'_> = match direction {
            Direction::Forward => records,
            Direction::Backward => Box::new(records.rev()),
        };
        records.take(most(limit)).map(|(_, value)| value.copy()).collect()
    }

    pub(super) fn get_keys(&self, source: Source, range: &Range, limit: Option<u32>) -> Vec<Key> {
        self.records(source, range).take(most(limit)).map(|(key, _)| key.clone()).collect()
    }

    pub(super) fn count(&self, source: Source, range: &Range) -> u64 {
        self.records(source, range).fold(0, |count, _| count + 1)
    }

    /// Writes, and notes in `undo` what was there before.
    pub(super) fn apply(&mut self, change: Change, undo: &mut Vec<Before>) {
        match change {
            Change::Put(store, key, value) => {
                let before = self.set(store, &key, Some(value));
                undo.push((store, key, before));
            }
            Change::Delete(store, key) => {
                let before = self.set(store, &key, None);
                undo.push((store, key, before));
            }
            Change::DeleteRange(store, range) => {
                for key in self.get_keys(store.into(), &range, None) {
                    self.apply(Change::Delete(store, key), undo);
                }
            }
        }
    }

    /// Puts everything back, the last write first.
    pub(super) fn revert(&mut self, undo: Vec<Before>) {
        for (store, key, before) in undo.into_iter().rev() {
            self.set(store, &key, before);
        }
    }

    fn record(&self, store: StoreName, key: &Key) -> Option<&Value> {
        self.stores.get(&store).and_then(|records| records.get(key))
    }

    fn records<'a>(&'a self, source: Source, range: &'a Range) -> Records<'a> {
        let Some(bounds) = bounds(range) else { return Box::new(std::iter::empty()) };
        match source {
            Source::Store(store) => {
                Box::new(self.stores.get(&store).map(|records| records.range(bounds)).into_iter().flatten())
            }
            Source::Order => {
                let keys = self.order.range(bounds).flat_map(|(_, keys)| keys.keys());
                Box::new(keys.filter_map(|key| Some((key, self.record(StoreName::Messages, key)?))))
            }
        }
    }

    /// Replaces or removes one record and returns the one that was there.
    fn set(&mut self, store: StoreName, key: &Key, value: Option<Value>) -> Option<Value> {
        let records = self.stores.entry(store).or_default();
        let before = match &value {
            Some(value) => records.insert(key.clone(), value.clone()),
            None => records.remove(key),
        };
        self.file(store, key, before.as_ref(), value.as_ref());
        before
    }

    /// Keeps the index in step with a record.
    fn file(&mut self, store: StoreName, key: &Key, before: Option<&Value>, after: Option<&Value>) {
        if let Some(entry) = before.and_then(|before| index_key(store, before))
            && let Some(keys) = self.order.get_mut(&entry)
        {
            keys.remove(key);
            if keys.is_empty() {
                self.order.remove(&entry);
            }
        }
        if let Some(entry) = after.and_then(|after| index_key(store, after)) {
            self.order.change(entry, |keys| _ = keys.insert(key.clone(), ()));
        }
    }
}

/// A range as a [`Map`] takes it. `None` for an empty range.
fn bounds(range: &Range) -> Option<(ops::Bound<&Key>, ops::Bound<&Key>)> {
    let ends = [&range.lower, &range.upper].map(|bound| match bound {
        Bound::Open => ops::Bound::Unbounded,
        Bound::Including(key) => ops::Bound::Included(key),
        Bound::Excluding(key) => ops::Bound::Excluded(key),
    });
    (!range.is_empty()).then(|| ends.into())
}

/// What the index `order` files a record under: nothing, unless all its fields are there.
pub(super) fn index_key(store: StoreName, value: &Value) -> Option<Key> {
    if store != StoreName::Messages {
        return None;
    }
    ORDER_INDEX_PATH
        .iter()
        .map(|name| value.field(name).number().map(Key::Number))
        .collect::<Option<_>>()
        .map(Key::List)
}

fn most(limit: Option<u32>) -> usize {
    limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX)
}
