//! Envelopes that are not stored in a queue. The sender keeps a refused one. It deletes an acknowledged one, so that is
//! archived here.

use std::rc::Rc;

use super::delivery::{Delivery, later};
use super::{Deliver, acknowledgement, receiver, row};
use crate::model::archive::{DropCause, Origin};
use crate::model::{Conversation, Dropped, Owner, Status};
use crate::remote::envelope::MessageEnvelope;
use crate::remote::inbound::{Refusal, Verdict};
use crate::rules::archive;
use crate::rules::dropped::{Why, drop_unstored};
use crate::work::{VerbResult, Work};

impl Deliver {
    pub(super) fn refuse(&self, work: &mut Work<'_>, refusal: &Refusal) -> Delivery {
        self.report(work, Why(DropCause::Refused, &refusal.0));
        Delivery::Refused { reason: Rc::clone(&refusal.0), reply: None }
    }

    /// Drops a message but acknowledges it, so that it is not sent again.
    pub(super) fn discard(
        &self,
        work: &mut Work<'_>,
        (message, verdict): (&MessageEnvelope, &Verdict),
        conversation: Option<&Conversation>,
        why: Why<'_>,
    ) -> VerbResult<Delivery> {
        let side = conversation.and_then(|conversation| conversation.side(receiver(message)));
        let has_arrived_before = side.is_some_and(|side| side.is_here(message.sequence));
        match verdict {
            _ if has_arrived_before => {}
            // The archive would lack the body.
            Verdict::Unchecked(problem) => return Ok(later(None, Rc::clone(problem))),
            _ => self.drop_message(work, message, conversation, why)?,
        }
        Ok(Delivery::Repeated(acknowledgement(work, message, Some(message.sequence))))
    }

    pub(super) fn drop_message(
        &self,
        work: &mut Work<'_>,
        message: &MessageEnvelope,
        conversation: Option<&Conversation>,
        why: Why<'_>,
    ) -> VerbResult<()> {
        let origin = match conversation {
            Some(conversation) => archive::origin(work, conversation, receiver(message)),
            None => origin_of(work, message),
        };
        let reported = work.changes.notification.dropped.len();
        let rows = vec![row(work, message)];
        drop_unstored(work, &origin, (message.sequence, rows), Status::Ready, why)?;
        for dropped in work.changes.notification.dropped.iter_mut().skip(reported) {
            dropped.envelope = Some(self.shown.clone());
        }
        Ok(())
    }

    pub(super) fn report(&self, work: &mut Work<'_>, Why(cause, reason): Why<'_>) {
        let envelope = Some(self.shown.clone());
        work.changes.notification.dropped.push(Dropped { cause, reason: reason.into(), message: Vec::new(), envelope });
        work.changes.counts.dropped += 1;
    }
}

/// The receiver of a message whose conversation is not here. It has no handle and no group.
fn origin_of(work: &Work<'_>, message: &MessageEnvelope) -> Origin {
    let queue =
        work.catalog.services.get(&message.to_service).and_then(|service| work.catalog.queue_of(service.number));
    let owner = Owner {
        priority: work.catalog.priority(&message.contract, &message.to_service, &message.from_service),
        conversation_id: Rc::clone(&message.conversation_id),
        service: Rc::clone(&message.to_service),
        far_service: Rc::clone(&message.from_service),
        contract: Rc::clone(&message.contract),
        ..Owner::default()
    };
    let is_kept = queue.is_some_and(|queue| queue.archive);
    Origin { is_kept, queue: queue.map(|queue| Rc::clone(&queue.name)).unwrap_or_default(), owner }
}
