//! The sorted keys of a [`Map`](super::Map), each with the slot of its value.
//!
//! They are in chunks, so an insert moves at most one chunk. `BTreeMap` would do the same work, but each type of key
//! would add 6 KB to the wasm, which has to stay under the 2 MiB that Workbox precaches.

use std::borrow::Borrow;
use std::ops::Bound::{self, Excluded, Included, Unbounded};

/// A longer chunk is halved.
const LONGEST: usize = 64;

#[derive(Clone, Debug)]
pub(super) struct Index<K> {
    /// None is empty.
    chunks: Vec<Vec<(K, usize)>>,
    /// The slots of removed keys.
    pub(super) free: Vec<usize>,
}

/// A chunk, and an entry in it. After the last entry, it is the number of chunks and 0.
type Place = (usize, usize);

impl<K> Default for Index<K> {
    fn default() -> Self {
        Self { chunks: Vec::new(), free: Vec::new() }
    }
}

impl<K: Ord> Index<K> {
    /// That of the first key which is not less than this one, and the slot if the two are equal.
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> (Place, Option<usize>)
    where
        K: Borrow<Q>,
    {
        let is_less = |(other, _): &(K, usize)| other.borrow() < key;
        let number = self.chunks.partition_point(|chunk| chunk.last().is_some_and(is_less));
        let chunk = self.chunks.get(number).map(Vec::as_slice).unwrap_or_default();
        let at = chunk.partition_point(is_less);
        ((number, at), chunk.get(at).filter(|(other, _)| other.borrow() == key).map(|(_, slot)| *slot))
    }

    pub(super) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<usize>
    where
        K: Borrow<Q>,
    {
        self.find(key).1
    }

    /// The slot of a key. A new key gets a free slot, or else `next`.
    pub(super) fn assign(&mut self, key: K, next: usize) -> usize {
        let ((number, at), found) = self.find(&key);
        if let Some(slot) = found {
            return slot;
        }
        let slot = self.free.pop().unwrap_or(next);
        if let Some(chunk) = self.chunks.get_mut(number) {
            chunk.insert(at, (key, slot));
            if chunk.len() > LONGEST {
                let half = chunk.split_off(LONGEST / 2);
                self.chunks.insert(number + 1, half);
            }
        } else if let Some(last) = self.chunks.last_mut().filter(|last| last.len() < LONGEST) {
            last.push((key, slot));
        } else {
            self.chunks.push(vec![(key, slot)]);
        }
        slot
    }

    pub(super) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, usize)>
    where
        K: Borrow<Q>,
    {
        let ((number, at), slot) = self.find(key);
        self.free.push(slot?);
        let chunk = self.chunks.get_mut(number)?;
        let entry = chunk.remove(at);
        if chunk.is_empty() {
            self.chunks.remove(number);
        }
        Some(entry)
    }

    pub(super) fn retain(&mut self, keeps: &mut dyn FnMut(&K, usize) -> bool) {
        self.chunks.retain_mut(|chunk| {
            chunk.retain(|(key, slot)| {
                let is_kept = keeps(key, *slot);
                if !is_kept {
                    self.free.push(*slot);
                }
                is_kept
            });
            !chunk.is_empty()
        });
    }

    pub(super) fn into_keys(self) -> impl Iterator<Item = K> {
        self.chunks.into_iter().flatten().map(|(key, _)| key)
    }

    pub(super) fn entries(&self) -> Entries<'_, K> {
        Entries { chunks: &self.chunks, from: (0, 0), to: (self.chunks.len(), 0) }
    }

    pub(super) fn range(&self, start: Bound<&K>, end: Bound<&K>) -> Entries<'_, K> {
        let all = self.entries();
        let place = |key, is_after| match self.find(key) {
            (place, Some(_)) if is_after => all.after(place),
            (place, _) => place,
        };
        let from = match start {
            Included(key) => place(key, false),
            Excluded(key) => place(key, true),
            Unbounded => all.from,
        };
        let to = match end {
            Included(key) => place(key, true),
            Excluded(key) => place(key, false),
            Unbounded => all.to,
        };
        Entries { from, to, ..all }
    }
}

/// Keys with their slots, in order.
pub(super) struct Entries<'a, K> {
    chunks: &'a [Vec<(K, usize)>],
    from: Place,
    to: Place,
}

impl<'a, K> Entries<'a, K> {
    fn at(&self, (number, at): Place) -> Option<&'a (K, usize)> {
        self.chunks.get(number)?.get(at)
    }

    fn after(&self, (number, at): Place) -> Place {
        if self.at((number, at + 1)).is_some() { (number, at + 1) } else { (number + 1, 0) }
    }
}

impl<'a, K> Iterator for Entries<'a, K> {
    type Item = &'a (K, usize);

    fn next(&mut self) -> Option<Self::Item> {
        if self.from >= self.to {
            return None;
        }
        let entry = self.at(self.from);
        self.from = self.after(self.from);
        entry
    }
}

impl<K> DoubleEndedIterator for Entries<'_, K> {
    fn next_back(&mut self) -> Option<Self::Item> {
        if self.from >= self.to {
            return None;
        }
        self.to = match self.to {
            (number, 0) => (number - 1, self.chunks.get(number - 1)?.len() - 1),
            (number, at) => (number, at - 1),
        };
        self.at(self.to)
    }
}
