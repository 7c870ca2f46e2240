//! The released names of public items that were renamed. `tests/released_names.rs` uses each of them.

use std::rc::Rc;

use super::Broker;
use super::deliver::MAX_INBOUND_CONVERSATIONS;
use crate::base::Result;
use crate::model::{ElectionMessage, Notification};

/// The released name of [`Notification`].
#[deprecated(note = "renamed to `Notification`")]
pub type Notice = Notification;

/// The released name of [`ElectionMessage`].
#[deprecated(note = "renamed to `ElectionMessage`")]
pub type RoleNotice = ElectionMessage;

/// The released name of [`MAX_INBOUND_CONVERSATIONS`].
#[deprecated(note = "renamed to `MAX_INBOUND_CONVERSATIONS`")]
pub const MOST_FROM_OUTSIDE: u64 = MAX_INBOUND_CONVERSATIONS;

#[expect(missing_docs, reason = "each deprecation note names the documented method")]
impl Broker {
    #[deprecated(note = "renamed to `with_max_inbound_conversations`")]
    #[must_use]
    pub fn with_most_from_outside(self, most: u64) -> Self {
        self.with_max_inbound_conversations(most)
    }

    #[deprecated(note = "renamed to `reset_backoffs`")]
    pub async fn hurry(&self) -> Result<()> {
        self.reset_backoffs().await
    }

    #[deprecated(note = "renamed to `on_commit`")]
    pub fn hear(&self, queues: &[Rc<str>]) {
        self.on_commit(queues);
    }

    #[deprecated(note = "renamed to `on_election_message`")]
    pub fn hear_of_role(&self, message: &ElectionMessage) {
        self.on_election_message(message);
    }

    #[deprecated(note = "renamed to `on_release`")]
    pub fn released_elsewhere(&self) {
        self.on_release();
    }

    #[deprecated(note = "renamed to `on_due`")]
    pub fn due_elsewhere(&self, at: f64) {
        self.on_due(at);
    }

    #[deprecated(note = "renamed to `on_handoff`")]
    pub fn hop_elsewhere(&self) {
        self.on_handoff();
    }

    #[deprecated(note = "renamed to `on_outgoing`")]
    pub fn transmission_elsewhere(&self) {
        self.on_outgoing();
    }
}
