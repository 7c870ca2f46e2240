//! Reads from a commit's writes which messages it has expired. The model then says whether that was right.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use pocket_broker::engine::body::Value;
use pocket_broker::engine::store::{Change, Key, StoreName};

/// The writes of one commit, by conversation number.
#[derive(Default)]
pub(super) struct Expired {
    /// Lanes of the error queue whose error is "Expired".
    lanes: RefCell<BTreeSet<u64>>,
    /// The first body that was stored for each conversation.
    bodies: RefCell<BTreeMap<u64, String>>,
}

impl Expired {
    pub(super) fn note(&self, change: &Change) {
        match change {
            Change::Put(StoreName::Conversations, Key::Number(number), record) if says_expired(record) => {
                self.lanes.borrow_mut().insert(*number as u64);
            }
            Change::Put(store @ (StoreName::Messages | StoreName::Bodies), Key::List(parts), record) => {
                let body = if *store == StoreName::Bodies { record.text() } else { record.field("b").item(0).text() };
                // The key begins with the endpoint's number, and a conversation has two of those. Class 1 is received rows.
                if let (Some(body), [Key::Number(side), Key::Number(1.0), Key::Number(0.0)]) = (body, parts.as_slice())
                {
                    self.bodies.borrow_mut().insert(*side as u64 / 2, body);
                }
            }
            _ => {}
        }
    }

    /// In the order in which they expired. A lane's row is written only by the commit that creates the lane.
    pub(super) fn bodies(&self) -> Vec<String> {
        self.lanes.borrow().iter().filter_map(|lane| self.bodies.borrow().get(lane).cloned()).collect()
    }
}

fn says_expired(value: &Value) -> bool {
    match value {
        Value::Text(text) => **text == *"Expired",
        Value::List(items) => items.iter().any(says_expired),
        Value::Object(fields) => fields.iter().any(|(_, value)| says_expired(value)),
        _ => false,
    }
}
