//! The pauses that servers ask for with `Retry-After`. Each applies to one destination, for all messages of a queue.
//!
//! This only stores them. `activation/backoff/` decides what they hold back.

use std::rc::Rc;

use crate::base::Instant;
use crate::model::{Pause, Report};
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work};

/// Stores a pause by itself, so that it does not depend on what becomes of the message whose request got it.
pub(crate) struct BeginPause {
    /// A queue, or one of its services.
    pub(crate) queue: Rc<str>,
    /// Its `since` is the time of the call.
    pub(crate) pause: Pause,
}

impl Verb for BeginPause {
    type Output = ();

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let queue = match work.catalog.service(&self.queue).map(|service| service.number) {
            Ok(service) => work.queue_of(service)?,
            Err(_) => work.look_up(|catalog| catalog.queue(&self.queue))?,
        };
        store(work, queue.number, self.pause.clone())?;
        work.changes.notification.touch_all(&queue.name);
        Ok(())
    }
}

/// The pauses of a queue that have not ended.
pub(crate) fn current(work: &mut Work<'_>, queue: u32) -> VerbResult<Vec<Pause>> {
    let now = work.now;
    let mut pauses = work.queue(queue)?.pauses.clone();
    pauses.retain(|pause| pause.lasts_at(now));
    Ok(pauses)
}

/// For Rust callers that set [`Report::pause`]. The package uses only [`BeginPause`].
pub(crate) fn store_reported(work: &mut Work<'_>, service: u32, report: &Report, since: Instant) -> VerbResult<()> {
    let Some((destination, until)) = report.pause.clone() else { return Ok(()) };
    let queue = work.queue_of(service)?.number;
    store(work, queue, Pause { destination, since, until })
}

/// A pause never shortens an earlier one.
fn store(work: &mut Work<'_>, queue: u32, Pause { destination, since, until }: Pause) -> VerbResult<()> {
    // If the clock was set back since the pause began, it would grow by as much.
    let until = until - (since - work.now).max(0.0);
    let mut pauses = current(work, queue)?;
    match pauses.iter_mut().find(|pause| pause.destination == destination) {
        Some(pause) => pause.until = pause.until.max(until),
        None => pauses.push(Pause { destination, since: work.now, until }),
    }
    work.change_queue(queue, |queue| queue.pauses = pauses);
    Ok(())
}
