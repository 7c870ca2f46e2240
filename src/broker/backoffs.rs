//! Ending back-offs early, and storing pauses.

use std::rc::Rc;

use super::Broker;
use crate::base::{Error, Instant, Result};
use crate::model::{Pause, Resumed};
use crate::rules::pauses::BeginPause;
use crate::rules::resume::Resume;
use crate::runtime::call::Execute;

impl Broker {
    /// [`resume`](Self::resume) for the conversations with these handles. A handle that names none is ignored.
    pub async fn resume_conversations(&self, handles: Vec<Rc<str>>) -> Result<()> {
        self.end_waits(Resume::Conversations(handles)).await
    }

    /// Ends an [`Outage`](crate::model::history::Outage) of a queue, because its destination has answered.
    ///
    /// # Errors
    /// `QueueNotFound`; storage errors.
    pub async fn end_outage(&self, queue: &str, destination: &str) -> Result<()> {
        self.core.announce_resumed(Resumed { queue: Some(queue.into()), destination: Some(destination.into()) });
        self.end_waits(Resume::Destination { queue: queue.into(), destination: destination.into() }).await
    }

    /// Stores a [`Pause`] that a destination of a queue has asked for, whatever becomes of the message that met it.
    ///
    /// # Errors
    /// `InvalidArgument`, `QueueNotFound`; storage errors.
    pub async fn pause_destination(&self, queue: &str, destination: &str, until: Instant) -> Result<()> {
        if !until.is_finite() {
            return Err(Error::invalid_instant("until"));
        }
        let pause = Pause { destination: destination.into(), since: self.core.host.clock.now(), until };
        self.call(BeginPause { queue: queue.into(), pause }).await
    }

    pub(crate) async fn end_waits(&self, which: Resume) -> Result<()> {
        if let Resume::All { failed_in } = &which {
            self.core.resume_running(failed_in);
            self.core.announce_resumed(Resumed::default());
        }
        self.call(which).await.map(drop)
    }

    /// Resets the back-off of every failed transmission, so that it is retried at once in whichever context transmits.
    /// So is one that is running in this context, if it fails.
    pub async fn reset_backoffs(&self) -> Result<()> {
        self.check_open()?;
        self.core.resume_transmissions();
        self.core.reset_backoffs().await
    }
}
