//! Keeps a transaction from reading a Blob that it has written.
//!
//! If such a transaction aborts, Chromium's SQLite store can take the next Blob that anyone stores for the aborted one.
//! That Blob then reads as empty, and a copy of it is all zeros. So a record with a Blob is read back from memory. Before
//! a range is read, a stand-in takes the record's place until the commit.

use js_sys::{ArrayBuffer, Set};
use litemap::LiteMap;
use num_traits::ToPrimitive;
use wasm_bindgen::prelude::*;
use web_sys::Blob;

use super::super::{Change, Key, ORDER_INDEX_PATH, Range, Source, StoreName};
use crate::base::CollectVec;
use crate::base::body::Value;
use crate::base::browser::parts;
use crate::base::error::Result;

/// The field of a stand-in that has its position in [`OwnBlobs::hidden`].
const STAND_IN: &str = "pocket-broker:stand-in";

/// What one transaction has written.
#[derive(Default)]
pub(super) struct OwnBlobs {
    /// Most writes are never followed by a read of their store, so they are searched for Blobs only then.
    unsearched: LiteMap<StoreName, Vec<Change>>,
    records: Vec<Record>,
    hidden: Vec<Value>,
}

/// A written record with a Blob, which no searched write has replaced.
struct Record {
    store: StoreName,
    key: Key,
    value: Value,
    has_stand_in: bool,
}

impl OwnBlobs {
    pub(super) fn note(&mut self, change: Change) {
        match self.unsearched.get_mut(&change.store()) {
            Some(changes) => changes.push(change),
            None => _ = self.unsearched.insert(change.store(), vec![change]),
        }
    }

    /// The value under a key, if it must not be read from the store.
    pub(super) fn get(&mut self, store: StoreName, key: &Key) -> Option<Value> {
        self.search(store);
        self.records.iter().find(|record| record.store == store && record.key == *key).map(|own| own.value.clone())
    }

    /// The writes of the stand-ins that must come before a read of the range.
    pub(super) fn hide(&mut self, source: Source, range: &Range) -> Vec<Change> {
        self.search(source.store());
        let mut changes = Vec::new();
        for Record { store, key, value, has_stand_in } in &mut self.records {
            if *store == source.store() && !*has_stand_in && (source == Source::Order || range.contains(key)) {
                let mut fields = Vec::from(ORDER_INDEX_PATH.map(|name| (name, index_field(*store, value, name))));
                fields.push((STAND_IN, self.hidden.len().to_f64().unwrap_or_default().into()));
                changes.push(Change::Put(*store, key.clone(), Value::object(fields)));
                self.hidden.push(value.clone());
                *has_stand_in = true;
            }
        }
        changes
    }

    /// Replaces the stand-ins among values that were read.
    pub(super) fn reveal(&self, mut values: Vec<Value>) -> Result<Vec<Value>> {
        if self.hidden.is_empty() {
            return Ok(values);
        }
        for value in &mut values {
            let position = value.field(STAND_IN).number().and_then(|position| position.to_usize());
            if let Some(hidden) = position.and_then(|position| self.hidden.get(position)) {
                *value = hidden.copy()?;
            }
        }
        Ok(values)
    }

    /// The writes that replace the stand-ins before the commit.
    pub(super) fn restore(&mut self) -> Vec<Change> {
        for store in StoreName::ALL {
            // A later write may have replaced the stand-in.
            if self.records.iter().any(|record| record.store == store && record.has_stand_in) {
                self.search(store);
            }
        }
        let hidden = self.records.drain(..).filter(|record| record.has_stand_in);
        hidden.map(|Record { store, key, value, .. }| Change::Put(store, key, value)).collect_vec()
    }

    fn search(&mut self, store: StoreName) {
        for change in self.unsearched.remove(&store).unwrap_or_default() {
            self.records.retain(|record| record.store != store || !replaces(&change, &record.key));
            if let Change::Put(_, key, value) = change
                && holds_blob(&value.0)
            {
                self.records.push(Record { store, key, value, has_stand_in: false });
            }
        }
    }
}

/// A stand-in has its record's place in the index.
fn index_field(store: StoreName, value: &Value, name: &'static str) -> Value {
    if store == Source::Order.store() { value.field(name) } else { Value::undefined() }
}

fn replaces(change: &Change, key: &Key) -> bool {
    match change {
        Change::Put(_, own, _) | Change::Delete(_, own) => own == key,
        Change::DeleteRange(_, range) => range.contains(key),
    }
}

fn holds_blob(value: &JsValue) -> bool {
    let seen = Set::default();
    let mut left = vec![value.clone()];
    while let Some(value) = left.pop() {
        if !value.is_object() || ArrayBuffer::is_view(&value) || seen.has(&value) {
            continue;
        }
        if value.is_instance_of::<Blob>() {
            return true;
        }
        seen.add(&value);
        left.extend(parts(&value));
        // The cause of an Error is stored, although it is not enumerable.
        left.push(Value(value).field("cause").0);
    }
    false
}
