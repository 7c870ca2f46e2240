//! What the end of an attempt says about its destination, and what is therefore stored with a failure.

use std::rc::Rc;

use super::backoff::{Cause, EVERYWHERE, NOWHERE, long_wait, outage_text};
use super::{Activation, Call, Evidence, Failed, Request};
use crate::base::ids::text;
use crate::model::delayed::run::read_ids;
use crate::model::{FailedCall, FailureKind, Outage, Reason, Rows};

pub(crate) fn first_id(rows: &[Rows]) -> Rc<str> {
    text(rows.first().and_then(|rows| read_ids(&rows.ids).first().copied()).unwrap_or_default())
}

/// Each function of a saga is a destination, because they may wait for different servers.
fn destination_of(call: &FailedCall) -> Rc<str> {
    format!("{}\n{}", call.step, call.is_undo).into()
}

impl Evidence {
    fn request(&self, message_id: &str) -> Option<&Request> {
        self.requests.iter().find(|request| *request.message_id == *message_id)
    }
}

impl Activation {
    /// A message is done.
    pub(super) fn note_success(&self, call: &Call, evidence: &Evidence, message_id: &Rc<str>) {
        self.backlog.forget_failure(message_id);
        self.note_up(call, evidence.request(message_id), message_id);
        let was_parked = self.unpark(call);
        if let Some(function) = &evidence.assessment.call {
            self.backoffs.answered(&destination_of(function), was_parked);
        }
    }

    /// Returns whether the call is that of a saga's parked run.
    fn unpark(&self, call: &Call) -> bool {
        let parked =
            call.rows.first().filter(|rows| self.backoffs.parks.get() && rows.reason().is_some_and(Reason::is_outage));
        parked.inspect(|rows| self.backoffs.unpark(&rows.handle)).is_some()
    }

    /// The handler has dealt with a message, so neither it nor a server that has answered is down.
    fn note_up(&self, call: &Call, request: Option<&Request>, message_id: &Rc<str>) {
        self.backoffs.succeed(EVERYWHERE, message_id);
        let Some(precedents) = call.rows.first().and_then(Rows::precedents) else { return };
        for destination in &precedents.outages {
            let has_answered = request.is_some_and(|sent| sent.destination == *destination && sent.is_up == Some(true));
            if has_answered || **destination == *EVERYWHERE {
                let broker = Rc::clone(&self.broker);
                let queue = Rc::clone(&self.settings.queue);
                let destination = Rc::clone(destination);
                // If this fails, the next attempt tries again.
                let end = async move { drop(broker.end_outage(&queue, &destination).await) };
                (self.broker.core.host.spawn)(Box::pin(end));
            }
        }
    }

    /// The call's first message has failed. Returns the failure to store.
    pub(super) fn note_failure(&self, call: &Call, evidence: &Evidence, mut failed: Failed) -> Failed {
        let message_id = first_id(&call.rows);
        let request = evidence.request(&message_id);
        // A handler that names a time means this message, unless the device is offline.
        let is_general =
            matches!(failed.failure.kind, FailureKind::Later(after) if after.is_none() || evidence.is_offline);
        let destination: Rc<str> = if is_general && !evidence.has_results {
            let destination = failed.assessment.call.as_ref().map_or_else(|| EVERYWHERE.into(), destination_of);
            self.backoffs.fail(&destination, &message_id, Cause { is_deferral: true, is_own: false }, call.attempt);
            destination
        } else {
            self.note_up(call, request, &message_id);
            let unnamed = if evidence.is_batch_postponed { EVERYWHERE } else { NOWHERE };
            request.map_or(unnamed, |request| &request.destination).into()
        };
        let health = self.backoffs.health(&destination);
        failed.report.jitter = self.jitter;
        if self.backoffs.parks.get() {
            self.unpark(call);
            if is_general && health.is_down {
                self.park(call, &destination, &mut failed);
            }
            return failed;
        }
        let group = call.rows.first().map(|rows| &rows.group_id);
        let is_oldest = health.may_await_earlier && self.backlog.oldest(&destination).as_ref() == group;
        // A drain will not be there to end a long wait when a probe succeeds.
        if failed.failure.kind == FailureKind::Later(None)
            && health.probes > 0
            && !is_oldest
            && !self.state.get().is_drain
        {
            failed.failure.kind = FailureKind::Later(Some(long_wait(self.jitter)));
        }
        if health.is_down && request.is_none_or(|request| request.is_up.is_some()) {
            let mut reason = outage_text(&destination);
            if matches!(failed.failure.kind, FailureKind::Later(_)) {
                reason = format!("{reason} One of them reports: {}", failed.failure.error.message);
            }
            failed.assessment.outage = Some(Outage { destination: Rc::clone(&destination), reason: reason.into() });
        }
        self.backlog.note_failure(message_id, destination);
        failed
    }

    /// Gives a saga's run a long wait, unless a server has asked for the one that it has.
    fn park(&self, call: &Call, destination: &str, failed: &mut Failed) {
        if let (Some(rows), FailureKind::Later(after)) = (call.rows.first(), &mut failed.failure.kind)
            && !failed.report.is_firm
        {
            let waits = self.backoffs.park(destination, &rows.handle, rows.last_error().is_none(), call.attempt);
            *after = Some(after.unwrap_or(0.0).max(waits * long_wait(self.jitter)));
            failed.assessment.reason = Some(Reason::new(Reason::OUTAGE));
        }
    }

    /// The call's messages were postponed, and wait in these conversations.
    pub(super) fn note_postponed(&self, call: &Call, evidence: &Evidence, handles: Vec<Rc<str>>) {
        let request = evidence.request(&first_id(&call.rows));
        self.backoffs.postponed(request.map_or(EVERYWHERE, |request| &request.destination), handles);
    }
}
