//! The pauses that servers ask for, as an activation or a route knows them. `rules/pauses.rs` stores them for other tabs
//! and reloads.

use std::rc::Rc;

use super::{Backoff, Backoffs};
use crate::base::{BLUR, Instant};
use crate::model::Pause;

/// A pause that could not be stored is written again after so many milliseconds.
const STORE_AGAIN: f64 = 1_000.0;

/// `since` is by the broker's clock, the other times by [`Backoffs::now`].
pub(super) struct KnownPause {
    queue: Rc<str>,
    end: f64,
    since: Instant,
    store_at: f64,
}

impl Backoffs {
    /// A server has asked for a pause. A route names the queue by its service.
    pub(crate) fn pause(self: &Rc<Self>, queue: &Rc<str>, destination: &str, length: f64) {
        self.add_pause(queue, destination, length, f64::NEG_INFINITY);
        self.pause_left(destination);
    }

    /// Adds a stored pause that came with a message.
    pub(crate) fn load_pause(&self, queue: &Rc<str>, Pause { destination, since, until }: &Pause) {
        let now = self.broker.core.host.clock.now();
        self.add_pause(queue, destination, until - if *since > now + BLUR { *since } else { now }, f64::INFINITY);
    }

    /// A pause never shortens an earlier one.
    fn add_pause(&self, queue: &Rc<str>, destination: &str, length: f64, store_at: f64) {
        let end = self.now() + length;
        let since = self.broker.core.host.clock.now();
        self.change(destination, &mut |backoff| {
            if backoff.pause.as_ref().is_none_or(|known| end > known.end) {
                backoff.pause = Some(KnownPause { queue: Rc::clone(queue), end, since, store_at });
            }
        });
    }

    /// What is left of a pause. Stores it if the database lacks it, or ignores it because the clock was set back.
    pub(crate) fn pause_left(self: &Rc<Self>, destination: &str) -> f64 {
        let is_paused = |backoff: &Backoff| *backoff.destination == *destination && backoff.pause.is_some();
        if !self.all.borrow().iter().any(is_paused) {
            return 0.0;
        }
        let now = self.now();
        let instant = self.broker.core.host.clock.now();
        let mut left = 0.0;
        let mut unstored = None;
        self.change(destination, &mut |backoff| {
            let Some(pause) = &mut backoff.pause else { return };
            left = (pause.end - now).round().max(0.0);
            if left > 0.0 && (pause.store_at <= now || pause.since > instant + BLUR) {
                pause.since = instant;
                pause.store_at = f64::INFINITY;
                unstored = Some(Rc::clone(&pause.queue));
            }
        });
        if let Some(queue) = unstored {
            let store = Rc::clone(self).store_pause(queue, destination.into(), instant + left);
            (self.broker.core.host.spawn)(Box::pin(store));
        }
        left
    }

    async fn store_pause(self: Rc<Self>, queue: Rc<str>, destination: Rc<str>, until: Instant) {
        if self.broker.pause_destination(&queue, &destination, until).await.is_err() {
            let again = self.now() + STORE_AGAIN;
            self.change(&destination, &mut |backoff| {
                if let Some(pause) = &mut backoff.pause {
                    pause.store_at = again;
                }
            });
        }
    }
}
