//! `enqueue` with `repeat`: begins the series of a key, or gives the one that it has the new message.
//!
//! Bodies are never compared, because a codec encodes the same body differently each time. The stored one is overwritten.

use std::rc::Rc;

use super::store::{Mode, note_duplicate};
use super::{Enqueue, EnqueueOptions, Enqueued};
use crate::base::{Error, Result};
use crate::model::series::{Rule, Series};
use crate::model::{DEFAULT, Delay, Delayed, OutgoingMessage, QueueDefinition, To};
use crate::rules::delayed::series;
use crate::work::{VerbResult, Work};

impl Enqueue {
    pub(super) fn check_repeat(&self) -> Result<()> {
        let EnqueueOptions { repeat: Some(repeat), key, dedupe_id, after, .. } = &self.options else { return Ok(()) };
        repeat.rule()?;
        let (argument, problem) = if key.is_none() {
            ("repeat", "needs a `key`, which names the series")
        } else if self.messages.len() != 1 {
            ("repeat", "is for one message: enqueue each series with its own key")
        } else if dedupe_id.is_some() {
            ("dedupeId", "can't be given with `repeat`. Leave it out: a key has only one series")
        } else if !after.is_empty() {
            ("after", "can't be given with `repeat`: an occurrence waits only for its time")
        } else {
            return Ok(());
        };
        Err(Error::invalid_argument(argument, problem))
    }

    pub(super) fn store_series(
        &self,
        work: &mut Work<'_>,
        queue: &QueueDefinition,
        rule: Rule,
        mode: Mode,
    ) -> VerbResult<Enqueued> {
        let (Some(message), Some(key)) = (self.messages.first(), &self.options.key) else {
            return Err(Error::internal("a series is one message with a key").into());
        };
        let Work { now, context, .. } = *work;
        let clock = &*context.host.clock;
        let first = Series::begin(rule, self.options.delay.map(|delay| delay.due(now)), now, clock);
        work.after_others()?;
        let found = if mode == Mode::Append { series::find(work, &self.queue, key, message.id)? } else { None };
        let Some(upcoming) = found else {
            let message = OutgoingMessage { headers: first.added_to(message.headers.as_ref()), ..message.clone() };
            let options = EnqueueOptions { delay: Some(Delay::At(first.slot)), ..self.options.clone() };
            let enqueued = Self::new(Rc::clone(&self.queue), vec![message], options).store(work, queue, mode)?;
            return series::note(work, first).map(|_| enqueued);
        };
        let is_new_rule = upcoming.series.rule != rule;
        let (series, time) = match upcoming.series.adjusted(upcoming.time, now, clock) {
            // An occurrence that is due arrives, whether this call or the poller comes first.
            _ if is_new_rule && upcoming.time <= now => (Series::begin(rule, Some(now), now, clock), upcoming.time),
            _ if is_new_rule => (first, first.slot),
            Some(adjusted) => (adjusted, adjusted.slot),
            None => (upcoming.series, upcoming.time),
        };
        let id = upcoming.id;
        let to = To::Lane { queue: Rc::clone(&self.queue), key: self.key(), priority: self.priority() };
        let delayed = Delayed::new(to, DEFAULT.into(), message, self.time_to_live(queue));
        upcoming.overwrite(work, delayed, series, time)?;
        note_duplicate(work, &self.message(message.id), id);
        Ok(Enqueued::Later(vec![id]))
    }
}
