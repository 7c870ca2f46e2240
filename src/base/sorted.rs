//! The ordered keys of a [`Map`](super::Map), as a sorted list in chunks. A `BTreeMap` would add 8 KB to the wasm for each
//! type of key.

use std::borrow::Borrow;
use std::ops::Bound;

/// A larger chunk is split. So an insert moves at most this many keys, and seldom the list of chunks.
const CHUNK: usize = if cfg!(test) { 4 } else { 128 };

/// The index of a chunk, and an index in it.
pub(super) type Place = (usize, usize);

/// Keys in ascending order, each with a number.
#[derive(Clone, Debug)]
pub(super) struct Sorted<K> {
    /// None is empty.
    chunks: Vec<Vec<(K, usize)>>,
}

impl<K> Sorted<K> {
    pub(super) const fn new() -> Self {
        Self { chunks: Vec::new() }
    }

    /// The place of a key, or else that of the first greater one.
    pub(super) fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Place, Place>
    where
        K: Borrow<Q>,
    {
        let chunk = self.chunks.partition_point(|chunk| chunk.last().is_some_and(|(last, _)| last.borrow() < key));
        match self.chunks.get(chunk).map_or(Err(0), |keys| keys.binary_search_by(|(other, _)| other.borrow().cmp(key)))
        {
            Ok(index) => Ok((chunk, index)),
            Err(index) => Err((chunk, index)),
        }
    }

    pub(super) fn at(&self, (chunk, index): Place) -> Option<&(K, usize)> {
        self.chunks.get(chunk)?.get(index)
    }

    /// Adds a key at the place that `find` has given for it.
    pub(super) fn insert(&mut self, (chunk, index): Place, entry: (K, usize)) {
        if let Some(keys) = self.chunks.get_mut(chunk) {
            keys.insert(index, entry);
            if keys.len() > CHUNK {
                let upper = keys.split_off(CHUNK / 2);
                self.chunks.insert(chunk + 1, upper);
            }
        } else if let Some(last) = self.chunks.last_mut().filter(|last| last.len() < CHUNK) {
            last.push(entry);
        } else {
            self.chunks.push(vec![entry]);
        }
    }

    pub(super) fn remove(&mut self, (chunk, index): Place) -> Option<(K, usize)> {
        let keys = self.chunks.get_mut(chunk).filter(|keys| index < keys.len())?;
        let entry = keys.remove(index);
        if keys.is_empty() {
            self.chunks.remove(chunk);
        }
        Some(entry)
    }

    pub(super) fn retain(&mut self, keeps: &mut dyn FnMut(&(K, usize)) -> bool) {
        self.chunks.retain_mut(|keys| {
            keys.retain(&mut *keeps);
            !keys.is_empty()
        });
    }

    pub(super) fn into_keys(self) -> impl Iterator<Item = K> {
        self.chunks.into_iter().flatten().map(|(key, _)| key)
    }

    pub(super) fn iter(&self) -> Entries<'_, K> {
        Entries { sorted: self, front: (0, 0), back: (self.chunks.len(), 0) }
    }

    pub(super) fn range(&self, lower: Bound<&K>, upper: Bound<&K>) -> Entries<'_, K>
    where
        K: Ord,
    {
        let place = |key, is_after| match self.find(key) {
            Ok(place) if is_after => self.after(place),
            Ok(place) | Err(place) => place,
        };
        let mut entries = self.iter();
        if let Bound::Included(key) | Bound::Excluded(key) = lower {
            entries.front = place(key, matches!(lower, Bound::Excluded(_)));
        }
        if let Bound::Included(key) | Bound::Excluded(key) = upper {
            entries.back = place(key, matches!(upper, Bound::Included(_)));
        }
        entries
    }

    fn after(&self, (chunk, index): Place) -> Place {
        if self.at((chunk, index + 1)).is_some() { (chunk, index + 1) } else { (chunk + 1, 0) }
    }
}

/// The entries from `front` up to, but without, `back`.
pub(super) struct Entries<'a, K> {
    sorted: &'a Sorted<K>,
    front: Place,
    back: Place,
}

impl<'a, K> Iterator for Entries<'a, K> {
    type Item = &'a (K, usize);

    fn next(&mut self) -> Option<Self::Item> {
        if self.front >= self.back {
            return None;
        }
        let entry = self.sorted.at(self.front);
        self.front = self.sorted.after(self.front);
        entry
    }
}

impl<K> DoubleEndedIterator for Entries<'_, K> {
    fn next_back(&mut self) -> Option<Self::Item> {
        if self.front >= self.back {
            return None;
        }
        self.back = match self.back {
            (chunk, 0) => (chunk - 1, self.sorted.chunks.get(chunk - 1)?.len() - 1),
            (chunk, index) => (chunk, index - 1),
        };
        self.sorted.at(self.back)
    }
}
