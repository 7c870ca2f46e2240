//! A staged message of a conversation.

use std::rc::Rc;

use super::failures::{Cause, fail_send};
use super::{Relay, StagedRecord, Stays};
use crate::base::ErrorCode;
use crate::model::Thrown;
use crate::verbs::{Enqueue, Send, errors};
use crate::work::{Interrupt, Verb, VerbResult, Work};

impl Relay {
    /// Sends a record, or moves it to the error queue as a delayed message that can't be sent.
    pub(super) fn send(&self, work: &mut Work<'_>, record: &StagedRecord, mut enqueue: Enqueue) -> VerbResult<Stays> {
        if let Some(problem) = &record.problem {
            return fail_send(work, &enqueue, problem, Cause::Invalid);
        }
        let name = &record.message.message_type;
        let start = work.changes.savepoint();
        let outcome = enqueue.check(work.now).map_err(Interrupt::from).and_then(|()| {
            let validation = work.look_up(|catalog| catalog.message_type(name))?.validation;
            let then =
                self.validated_by.as_ref().map(|then| then.message_types.get(name).map(|known| known.validation));
            if then.is_some_and(|then| then != Some(validation)) {
                return work.reject(errors::altered_since_validation(name));
            }
            self.count_from_staging(record, &mut enqueue, work.now);
            let delay = enqueue.options.delay;
            let time_to_live = enqueue.options.time_to_live;
            let time_to_live = time_to_live.map(|time| time - enqueue.lived);
            Send { delay, time_to_live, ..Send::new(vec![Rc::clone(&record.queue)], enqueue.messages.clone()) }
                .run(work)
        });
        let error = match outcome {
            Err(Interrupt::Failed(error)) if !error.code().is_trouble() && error.code() != ErrorCode::Conflict => error,
            outcome => return outcome.map(|_| None),
        };
        work.changes.back_to(&start);
        if error.code() == ErrorCode::QueueDisabled || self.awaits_definition(&error) {
            return Ok(Some(error));
        }
        fail_send(work, &enqueue, &Thrown::from(&error), Cause::Refused)
    }
}
