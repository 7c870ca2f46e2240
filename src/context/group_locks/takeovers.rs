//! The locks of other contexts that `runtime::takeover` is watching.

use std::cell::RefCell;
use std::rc::Rc;

use futures_channel::oneshot;

use crate::base::Map;

/// The watched locks by name. Dropping a sender cancels its watch.
#[derive(Debug, Default)]
pub(crate) struct Takeovers(pub(crate) RefCell<Map<Rc<str>, oneshot::Sender<()>>>);

impl Takeovers {
    pub(crate) fn clear(&self) {
        drop(self.0.take());
    }

    /// Stops watching a lock. Needed when this context gets it, or the context would steal from itself.
    pub(crate) fn cancel(&self, group: &str) {
        let takeover = self.0.borrow_mut().remove(group);
        drop(takeover);
    }
}
