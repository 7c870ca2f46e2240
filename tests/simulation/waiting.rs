//! What the delayed store has, as the journal sees it: when it is due, and for how long it has been.

use std::cell::RefCell;
use std::collections::BTreeMap;

use pocket_broker::engine::store::{Change, Key};

/// The longest sleep of a poller.
pub(crate) const LONGEST: f64 = 60_000.0;

/// A number in the key of a run.
fn part(key: &Key, index: usize) -> f64 {
    match key {
        Key::List(parts) => match parts.get(index) {
            Some(Key::Number(number)) => *number,
            _ => panic!("{key:?} has no number at {index}"),
        },
        key => panic!("{key:?} is no list"),
    }
}

fn time_of(key: &Key) -> f64 {
    part(key, 0)
}

/// How many messages it has.
fn count_of(key: &Key) -> usize {
    part(key, 2) as usize
}

/// Delayed messages that wait together.
#[derive(Clone, Debug)]
pub(crate) struct Stored {
    at: f64,
    /// For how long it has been due while nothing was wrong and nobody had anything else to do.
    waited: f64,
}

#[derive(Default)]
pub(crate) struct Waiting(RefCell<BTreeMap<Key, Stored>>);

impl Waiting {
    /// A commit has changed this. Gives how many messages have gone in ranges, as a dispatch deletes them.
    pub(crate) fn change(&self, changes: Vec<Change>) -> usize {
        let mut waiting = self.0.borrow_mut();
        let mut gone = 0;
        let mut before: Option<Stored> = None;
        for change in changes {
            match change {
                Change::Put(_, key, _) => {
                    let at = time_of(&key);
                    // What is left of a run waits as it did.
                    let left = before.take().filter(|before| before.at == at);
                    waiting.insert(key, left.unwrap_or(Stored { at, waited: 0.0 }));
                }
                Change::Delete(_, key) => before = waiting.remove(&key),
                Change::DeleteRange(_, range) => {
                    gone += waiting.keys().filter(|key| range.contains(key)).map(count_of).sum::<usize>();
                    waiting.retain(|key, _| !range.contains(key));
                }
            }
        }
        gone
    }

    /// A fault: lateness counts from here.
    pub(crate) fn excuse(&self) {
        self.0.borrow_mut().values_mut().for_each(|stored| stored.waited = 0.0);
    }

    /// Time passes on the wall clock. Gives what has waited for longer than a poller sleeps.
    pub(crate) fn pass(&self, from: f64, to: f64) -> Option<Stored> {
        let mut waiting = self.0.borrow_mut();
        for stored in waiting.values_mut().take_while(|stored| stored.at < to) {
            stored.waited += to - from.max(stored.at);
        }
        waiting.values().find(|stored| stored.waited > LONGEST).cloned()
    }
}
