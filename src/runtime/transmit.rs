//! Commits the steps of transmission, and resets back-offs. The transmitter itself is in `features::transmitter`.

use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;

use crate::base::{Error, Result};
use crate::model::Services;
use crate::runtime::core::Core;
use crate::verbs::transmit::reset_backoff::ResetBackoff;
use crate::verbs::transmit::{Step, StepResult};
use crate::verbs::{Answer, Verb};
use crate::work::Purpose;

impl Core {
    /// Signals to the transmitters that there may be something to send.
    pub(crate) fn transmit_by(&self) {
        self.transmission.want();
    }

    /// Commits a step through group commit. If it meets a corrupt record, repairs that and tries again.
    pub(crate) fn transmission_step(self: &Rc<Self>, step: Step) -> LocalBoxFuture<'static, Result<StepResult>> {
        let (core, verb) = (Rc::clone(self), Rc::new(Verb::Transmit(step)));
        // Issued now: steps that are issued together share a storage transaction.
        let mut attempt = core.commit(Rc::clone(&verb), Purpose::Commit, 0, None, None).boxed_local();
        async move {
            let mut repaired = None;
            loop {
                match attempt.await.map_err(Error::from) {
                    Ok(Answer::Transmission(result)) => return Ok(result),
                    Ok(_) => return Err(crate::runtime::call::unexpected()),
                    Err(error) if core.repair(&error, &mut repaired).await? => {}
                    Err(error) => return Err(error),
                }
                attempt = core.commit(Rc::clone(&verb), Purpose::Commit, 0, None, None).boxed_local();
            }
        }
        .boxed_local()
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
            let StepResult::BackoffReset(next) = self.transmission_step(Step::ResetBackoff(page)).await? else {
                return Err(crate::runtime::call::unexpected());
            };
            if next.is_none() {
                return Ok(());
            }
            after = next;
        }
    }
}
