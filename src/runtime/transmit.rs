//! Commits the steps of transmission, and resets back-offs. The transmitter itself is in `features::transmitter`.

use std::rc::Rc;

use crate::base::Result;
use crate::model::Services;
use crate::runtime::call::calling;
use crate::runtime::core::Core;
use crate::store::Key;
use crate::verbs::transmit::reset_backoff::ResetBackoff;

impl Core {
    /// Signals to the transmitters that there may be something to send.
    pub(crate) fn transmit_by(&self) {
        self.transmission.want();
    }

    /// Makes failed transmissions due at once, in whichever context transmits them.
    pub(crate) async fn reset_backoffs(self: &Rc<Self>) -> Result<()> {
        self.reset_backoffs_of(None).await
    }

    /// Makes a route resend the messages that were accepted but not acknowledged.
    pub(crate) async fn offer_again(self: &Rc<Self>, number: u64) -> Result<()> {
        let routes = self.transmission.routes();
        let Some(route) = routes.iter().find(|route| route.number == number) else { return Ok(()) };
        route.wake_ups.offers.update(|count| count + 1);
        self.reset_backoffs_of(Some(self.transmission.services(route))).await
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
