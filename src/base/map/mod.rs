//! An ordered map for what grows with a batch or with the user's data. A map that stays small is a `LiteMap`, whose
//! insert is linear.

mod index;

use std::borrow::Borrow;
use std::ops::RangeBounds;

use self::index::Index;

/// It keeps its values beside the keys. So the wasm has the code of its [`Index`] once for each type of key, and not for
/// each type of value too.
#[derive(Clone, Debug)]
pub(crate) struct Map<K, V> {
    index: Index<K>,
    slots: Vec<Option<V>>,
}

impl<K, V> Default for Map<K, V> {
    fn default() -> Self {
        Self { index: Index::default(), slots: Vec::new() }
    }
}

impl<K: Ord, V> Map<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.slots.len() - self.index.free.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.index.get(key).is_some()
    }

    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.slots.get(self.index.get(key)?)?.as_ref()
    }

    pub(crate) fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        self.slots.get_mut(self.index.get(key)?)?.as_mut()
    }

    /// Changes the value of a key, which begins as the default.
    pub(crate) fn change(&mut self, key: K, change: impl FnOnce(&mut V))
    where
        V: Default,
    {
        if let Some(slot) = self.slot(key) {
            change(slot.get_or_insert_default());
        }
    }

    /// Returns the value that the key had.
    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        self.slot(key)?.replace(value)
    }

    pub(crate) fn extend(&mut self, entries: impl Iterator<Item = (K, V)>) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }

    /// The slot of a key, which the caller must fill. Never `None`.
    fn slot(&mut self, key: K) -> Option<&mut Option<V>> {
        let slot = self.index.assign(key, self.slots.len());
        if slot == self.slots.len() {
            self.slots.push(None);
        }
        self.slots.get_mut(slot)
    }

    pub(crate) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.remove_entry(key).map(|(_, value)| value)
    }

    pub(crate) fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let (key, slot) = self.index.remove(key)?;
        Some((key, self.slots.get_mut(slot)?.take()?))
    }

    pub(crate) fn remove_first(&mut self)
    where
        K: Clone,
    {
        if let Some((first, _)) = self.index.entries().next() {
            self.remove(&first.clone());
        }
    }

    pub(crate) fn retain(&mut self, mut keeps: impl FnMut(&K, &mut V) -> bool) {
        self.index.retain(&mut |key, slot| {
            self.slots.get_mut(slot).is_some_and(|slot| slot.take_if(|value| !keeps(key, value)).is_none())
        });
        // Or `values_mut` would for ever cost as much as the map was large.
        if self.is_empty() {
            self.clear();
        }
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    pub(crate) fn keys(&self) -> impl DoubleEndedIterator<Item = &K> {
        self.index.entries().map(|(key, _)| key)
    }

    pub(crate) fn into_keys(self) -> impl Iterator<Item = K> {
        self.index.into_keys()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.index.entries().filter_map(|entry| self.entry(entry))
    }

    pub(crate) fn range<R: RangeBounds<K>>(
        &self,
        range: R,
    ) -> impl DoubleEndedIterator<Item = (&K, &V)> + use<'_, K, V, R> {
        self.index.range(range.start_bound(), range.end_bound()).filter_map(|entry| self.entry(entry))
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    /// Unlike the other iterators, it is not in the order of the keys.
    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.slots.iter_mut().flatten()
    }

    fn entry<'a>(&'a self, (key, slot): &'a (K, usize)) -> Option<(&'a K, &'a V)> {
        Some((key, self.slots.get(*slot)?.as_ref()?))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::ops::Bound::{Excluded, Included};

    use super::*;

    #[test]
    fn a_map_agrees_with_a_btree_map_and_reuses_its_slots() {
        let (mut map, mut expected) = (Map::default(), BTreeMap::new());
        let mut random = 1_u64;
        for step in 0..5_000_u64 {
            random = random * 48_271 % 2_147_483_647;
            let key = random / 1_000 % 400;
            match random % 1_000 {
                0..500 => assert_eq!(map.insert(key, step), expected.insert(key, step)),
                500..700 => {
                    map.change(key, |value| *value += 1);
                    *expected.entry(key).or_default() += 1;
                }
                700..998 => assert_eq!(map.remove(&key), expected.remove(&key)),
                _ => {
                    map.retain(|other, _| *other < key);
                    expected.retain(|other, _| *other < key);
                }
            }
            assert_eq!(map.get(&key), expected.get(&key));
            assert!(map.iter().eq(&expected) && map.range(key..).eq(expected.range(key..)));
            for range in [(Excluded(key / 2), Included(key)), (Included(key / 2), Excluded(key + 1))] {
                assert!(map.range(range).rev().eq(expected.range(range).rev()));
            }
            assert_eq!(map.range(key + 1..key).count() + map.range((Excluded(key), Excluded(key))).count(), 0);
            assert_eq!((map.len(), map.values_mut().count()), (expected.len(), expected.len()));
            assert!(map.slots.len() <= 400);
        }
    }
}
