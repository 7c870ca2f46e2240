//! How a reader leaves a message to another release of the application, which may run in another tab.
//!
//! The reader receives the message like any other, and gives it back at once, with no attempt and no wait. Its later
//! receives pass over the rest of that conversation, until the message is gone.

use std::fmt;
use std::rc::Rc;

use crate::base::Instant;
use crate::context::skips::Skip;
use crate::model::message::count;
use crate::model::{Notification, Rows};
use crate::runtime::core::Core;
use crate::runtime::transaction::Transaction;

/// A message of a receive that this release can't take.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Unknown {
    /// Its place among the received messages.
    pub(crate) index: usize,
    pub(crate) reason: Rc<str>,
}

/// A reader's share of the context's skips. Two releases can run in one context, so each has its own.
pub(crate) struct Skipper {
    core: Rc<Core>,
    pub(crate) number: u64,
}

impl Skipper {
    pub(crate) fn new(core: &Rc<Core>) -> Self {
        Self { core: Rc::clone(core), number: core.unique() }
    }

    /// Ends `tx`, which has received `rows`. At the time `until`, the reader gets the message again.
    pub(crate) async fn skip(
        &self,
        tx: &Transaction,
        queue: &Rc<str>,
        rows: &[Rows],
        unknown: Unknown,
        until: Instant,
    ) {
        let core = &self.core;
        let all = || rows.iter().flat_map(|rows| rows.addresses().flatten().map(move |address| (address, rows)));
        let Some(((id, _), _)) = all().nth(unknown.index) else { return tx.put_back() };
        let mut own = all().take(unknown.index + 1).filter(|((other, _), _)| *other == id);
        let Some(((_, row), first)) = own.next() else { return tx.put_back() };
        let preceding = count(own.count());
        core.warnings.once(&unknown.reason, &format!("In the queue \"{queue}\": {}", unknown.reason));
        let skip = Skip {
            queue: core.catalog().queues.get(queue).map_or(0, |queue| queue.number),
            row,
            is_first: preceding == 0,
            reason: unknown.reason,
            at: core.host.clock.now(),
            number: core.unique(),
            until,
            arrivals: first.arrivals,
            mark: tx.mark(),
            skippers: vec![(self.number, preceding)],
            checked_at: None,
        };
        core.skips.add(id, skip, first.is_in_lane && first.key.is_none());
        tx.give_back(id).await;
        // For live views, and for the readers that have found its group locked.
        let mut notification = Notification { failures: true, ..Notification::default() };
        notification.touch(queue);
        for subject in rows.iter().flat_map(|rows| rows.key.iter().chain([&rows.handle, &rows.group_id])) {
            notification.subjects.add(subject);
        }
        core.announce(&notification);
    }

    /// In how many milliseconds a skip ends by itself.
    pub(crate) fn due_in(&self) -> f64 {
        (self.core.skips.next_end(self.number) - self.core.host.clock.now()).max(0.0)
    }
}

impl Drop for Skipper {
    fn drop(&mut self) {
        self.core.skips.forget(|skipper| skipper == self.number);
    }
}

impl fmt::Debug for Skipper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Skipper").field(&self.number).finish()
    }
}
