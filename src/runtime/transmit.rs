//! What every context does for transmission, also one without a route: it resets the stored back-offs.

use std::rc::Rc;

use crate::base::Result;
use crate::model::Services;
use crate::runtime::call::calling;
use crate::runtime::core::Core;
use crate::store::Key;
use crate::verbs::reset_backoff::ResetBackoff;

impl Core {
    /// Signals to the transmitters that there may be something to send.
    pub(crate) fn transmit_by(&self) {
        if let Some(router) = self.router.get() {
            router.wake(false);
        }
    }

    /// The transport calls in flight skip their back-off if they fail.
    pub(crate) fn resume_transmissions(&self) {
        if let Some(router) = self.router.get() {
            router.resume_running();
        }
    }

    /// Makes failed transmissions due at once, in whichever context transmits them.
    pub(crate) async fn reset_backoffs(self: &Rc<Self>) -> Result<()> {
        self.reset_backoffs_of(None).await
    }

    /// Goes through all conversations, a page at a time. `None` resets back-offs; `Some` resends what was accepted for
    /// those services.
    pub(crate) async fn reset_backoffs_of(self: &Rc<Self>, accepted: Option<Services>) -> Result<()> {
        let mut after = None;
        loop {
            let page = ResetBackoff { accepted: accepted.clone(), after };
            let next: Option<Key> = calling(self.commit_repaired(Rc::new(page))).await?;
            if next.is_none() {
                return Ok(());
            }
            after = next;
        }
    }
}
