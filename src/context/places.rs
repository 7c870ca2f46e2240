//! Where this context has last stored or listed a message, so that a call by id need not scan its queue. A stored lookup
//! would cost every message a write. A place is only a guess: the caller reads the row, and compares the id.

use std::cell::RefCell;
use std::collections::VecDeque;

use uuid::Uuid;

use crate::model::RowAddress;

/// The most places kept.
const PLACES: usize = 8_192;

/// Half of each id, with the row and its queuing order. The latest is last.
#[derive(Debug, Default)]
pub(crate) struct Places(RefCell<VecDeque<(u64, RowAddress, u64)>>);

impl Places {
    pub(crate) fn put(&self, id: Uuid, address: RowAddress, order: u64) {
        let mut places = self.0.borrow_mut();
        if places.len() == PLACES {
            places.pop_front();
        }
        // All at once, because the wasm's memory never shrinks, and growing would leave each smaller buffer behind.
        if places.is_empty() {
            places.reserve_exact(PLACES);
        }
        places.push_back((id.as_u64_pair().1, address, order));
    }

    pub(crate) fn get(&self, id: Uuid) -> Option<(RowAddress, u64)> {
        let places = self.0.borrow();
        places.iter().rfind(|(half, ..)| *half == id.as_u64_pair().1).map(|(_, address, order)| (*address, *order))
    }
}
