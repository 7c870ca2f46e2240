//! What the present time means for a verb's arguments.

use crate::base::Instant;
use crate::verbs::{Enqueue, EnqueueOptions, Send, Verb};

impl Verb {
    /// Whether it has a message whose delay is over at once.
    pub(crate) fn skips_delay(&self, now: Instant) -> bool {
        match self {
            Self::Send(Send { delay, .. }) | Self::Enqueue(Enqueue { options: EnqueueOptions { delay, .. }, .. }) => {
                delay.is_some_and(|delay| delay.is_over(now))
            }
            Self::All(verbs, _) => verbs.iter().any(|verb| verb.skips_delay(now)),
            _ => false,
        }
    }
}
