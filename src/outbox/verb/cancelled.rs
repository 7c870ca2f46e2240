//! The records of a batch that a `cancel` has named since they were staged.

use std::rc::Rc;

use super::{Origin, Relay, Staged, Step};
use crate::base::Instant;
use crate::rules::dependencies::cancel_calls::{self, Call, Calls};
use crate::work::{VerbResult, Work};

pub(super) struct Cancelled<'a>(Vec<(&'a Staged, Call)>);

impl<'a> Cancelled<'a> {
    pub(super) fn prefetch(work: &mut Work<'_>, relay: &Relay) {
        for same in relay.records.chunk_by(|a, b| a.record.queue == b.record.queue) {
            if let Some(Staged { record, .. }) = same.first().filter(|_| relay.origin != Origin::Fetch) {
                cancel_calls::prefetch(work, &record.queue);
            }
        }
    }

    pub(super) fn find(work: &mut Work<'_>, relay: &'a Relay) -> VerbResult<Self> {
        let mut found = Vec::new();
        let is_new = |staged: &&Staged| {
            relay.origin != Origin::Fetch && matches!(staged.step, Step::Enqueue | Step::Placeholder)
        };
        let since = relay.records.iter().map(|staged| staged.at).fold(f64::INFINITY, f64::min);
        for queue in Rc::clone(&work.catalog).queues.keys() {
            let mut own = relay.records.iter().filter(is_new).filter(|staged| staged.record.queue == *queue).peekable();
            if own.peek().is_none() {
                continue;
            }
            let calls = Calls::since(work, queue, since)?;
            for staged in own {
                let key = staged.record.options.key.as_deref();
                let id = staged.record.message.id;
                found.extend(calls.find(work, key, id, staged.at).map(|call| (staged, call)));
            }
            calls.end_future(work, queue, since)?;
        }
        Ok(Self(found))
    }

    /// When a record was cancelled, by the staging clock.
    pub(super) fn at(&self, staged: &Staged) -> Option<Instant> {
        self.0.iter().find(|(own, _)| std::ptr::eq(*own, staged)).map(|(_, (_, at))| *at)
    }
}
