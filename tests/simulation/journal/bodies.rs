//! Follows large bodies through the storage transactions, and checks that no move writes one again.

use std::cell::RefCell;
use std::collections::BTreeMap;

use pocket_broker::engine::body::Value;
use pocket_broker::engine::store::{Change, Key, StoreName};

/// The large bodies that one storage transaction has read, by their keys.
#[derive(Default)]
pub(super) struct ReadBodies(RefCell<BTreeMap<Key, Value>>);

impl ReadBodies {
    pub(super) fn note(&self, store: StoreName, key: Key, found: Option<&Value>) {
        self.0.borrow_mut().extend(found.filter(|_| store == StoreName::Bodies).map(|body| (key, body.clone())));
    }

    /// Every message of a run has its own text, so a body that is read and then written is a copy.
    pub(super) fn check(&self, change: &Change) {
        if let Change::Put(StoreName::Bodies, key, body) = change {
            assert!(!self.0.borrow().values().any(|read| read == body), "a move has copied {body:?} to {key}");
        }
    }

    /// If the write gives a row a reference to a body: the write that would give it the body itself.
    pub(super) fn referred(&self, change: &Change) -> Option<Change> {
        let Change::Put(StoreName::Meta, Key::List(parts), _) = change else { return None };
        let [_, row, Key::Number(0.0), location] = parts.as_slice() else { return None };
        let body = self.0.borrow().get(location).filter(|_| row != location)?.clone();
        Some(Change::Put(StoreName::Bodies, row.clone(), body))
    }
}
