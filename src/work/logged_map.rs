//! A map with an undo log.

use std::ops::Deref;

use crate::base::Map;

/// It reads as a [`Map`]. No change can pass its log unnoticed.
#[derive(Debug)]
pub(crate) struct LoggedMap<K, V> {
    map: Map<K, V>,
    /// Each changed key, and the value that it had.
    undo: Vec<(K, Option<V>)>,
}

impl<K, V> Default for LoggedMap<K, V> {
    fn default() -> Self {
        Self { map: Map::default(), undo: Vec::new() }
    }
}

impl<K, V> Deref for LoggedMap<K, V> {
    type Target = Map<K, V>;

    fn deref(&self) -> &Map<K, V> {
        &self.map
    }
}

impl<K: Clone + Ord, V> LoggedMap<K, V> {
    pub(crate) fn insert(&mut self, key: K, value: V) {
        let before = self.map.insert(key.clone(), value);
        self.undo.push((key, before));
    }

    pub(crate) fn remove(&mut self, key: &K) {
        self.undo.push((key.clone(), self.map.remove(key)));
    }

    /// Changes the value of a key, which begins as the default.
    pub(crate) fn change(&mut self, key: K, change: impl FnOnce(&mut V))
    where
        V: Clone + Default,
    {
        let mut value = self.map.get(&key).cloned().unwrap_or_default();
        change(&mut value);
        self.insert(key, value);
    }

    /// Makes the changes so far final, and gives the map for more of that kind. Call it only between verbs.
    pub(crate) fn settle(&mut self) -> &mut Map<K, V> {
        self.undo.clear();
        &mut self.map
    }

    pub(super) fn savepoint(&self) -> usize {
        self.undo.len()
    }

    pub(super) fn back_to(&mut self, savepoint: usize) {
        while self.undo.len() > savepoint
            && let Some((key, before)) = self.undo.pop()
        {
            match before {
                Some(value) => self.map.insert(key, value),
                None => self.map.remove(&key),
            };
        }
    }
}
