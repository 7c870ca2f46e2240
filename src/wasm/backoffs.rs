//! `RawBackoffs`: how the requests of a handler or a transport reach the back-offs of their destinations.

use std::rc::Rc;

use futures_util::FutureExt;
use js_sys::Math;
use num_traits::ToPrimitive;
use wasm_bindgen::prelude::*;

use super::broker::RawBroker;
use super::transmit::resume_transmission;
use crate::activation::SharedBroker;
use crate::activation::backoff::{Backoffs, Cause, long_wait, outage_text};
use crate::base::CollectVec;
use crate::model::Pause;
use crate::model::record::float;

/// The back-offs of an activation or a route. An `attempt` is a number from `begin`, or from the call of a handler.
#[wasm_bindgen]
#[expect(missing_debug_implementations, reason = "no Rust code holds one")]
pub struct RawBackoffs(pub(super) Rc<Backoffs>);

#[wasm_bindgen]
impl RawBroker {
    /// The back-offs of a route. When a destination answers again, failed transmissions are retried at once.
    pub fn backoffs(&self) -> RawBackoffs {
        let broker: SharedBroker = self.member.clone();
        let core = Rc::clone(&broker.core);
        // If this fails, the conversations are retried at their own times.
        let resume = move || (core.host.spawn)(Box::pin(resume_transmission(Rc::clone(&core)).map(drop)));
        RawBackoffs(Backoffs::new(&broker, None, Math::random, Box::new(resume)))
    }
}

#[wasm_bindgen]
impl RawBackoffs {
    /// Returns the number of a new attempt.
    pub fn begin(&self) -> f64 {
        float(self.0.begin())
    }

    /// Lets another attempt probe.
    pub fn end(&self, attempt: f64) {
        self.0.end(number(attempt));
    }

    /// Why the attempt must not send to a destination that is down. If a probe is due, it becomes the probe.
    pub fn claim(&self, destination: &str, attempt: f64) -> Option<String> {
        (!self.0.claim(destination, number(attempt))).then(|| outage_text(destination))
    }

    /// A destination has answered.
    pub fn succeed(&self, destination: &str, message_id: &str) {
        self.0.succeed(destination, message_id);
    }

    /// Counts a failure against a destination.
    pub fn fail(&self, destination: &str, message_id: &str, is_deferral: bool, is_own: bool, attempt: f64) {
        self.0.fail(destination, &message_id.into(), Cause { is_deferral, is_own }, number(attempt));
    }

    /// A server has asked for a pause of so many milliseconds.
    pub fn pause(&self, queue: &str, destination: &str, length: f64) {
        self.0.pause(&queue.into(), destination, length);
    }

    /// Adds a stored pause that came with a message for a transport.
    #[wasm_bindgen(js_name = loadPause)]
    pub fn load_pause(&self, queue: &str, destination: &str, since: f64, until: f64) {
        self.0.load_pause(&queue.into(), &Pause { destination: destination.into(), since, until });
    }

    /// The milliseconds for which a request to a destination must wait. From now on, an activation heeds its pauses too.
    #[wasm_bindgen(js_name = pauseLeft)]
    pub fn pause_left(&self, destination: &str) -> f64 {
        self.0.has_requests.set(true);
        self.0.pause_left(destination)
    }

    /// For each destination: in how many milliseconds it is probed, or -1 if it is up.
    pub fn probes(&self) -> Vec<f64> {
        let health = self.0.destinations().into_iter().map(|destination| self.0.health(&destination));
        health
            .map(|health| if health.is_down { (health.next_probe - self.0.now()).max(0.0) } else { -1.0 })
            .collect_vec()
    }

    /// The wait of a message whose probe has failed.
    #[wasm_bindgen(js_name = longWait)]
    pub fn long_wait(&self) -> f64 {
        long_wait(self.0.jitter())
    }

    /// Every destination counts as up again.
    pub fn resume(&self) {
        self.0.resume(false);
    }
}

fn number(attempt: f64) -> u64 {
    attempt.to_u64().unwrap_or_default()
}
