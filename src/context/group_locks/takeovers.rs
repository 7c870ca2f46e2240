//! TODO

use std::cell::RefCell;
use std::rc::Rc;

use futures_channel::oneshot;

use crate::base::Map;

/// The groups under siege. Dropping a sender gives one up.
#[derive(Debug, Default)]
pub(crate) struct Takeovers(pub(crate) RefCell<Map<Rc<str>, oneshot::Sender<()>>>);

impl Takeovers {
    /// Gives all of them up.
    pub(crate) fn clear(&self) {
        drop(self.0.take());
    }

    /// This context has got the group: who goes on watching would besiege himself.
    pub(crate) fn cancel(&self, group: &str) {
        let takeover = self.0.borrow_mut().remove(group);
        drop(takeover);
    }
}
