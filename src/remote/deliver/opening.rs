//! Messages of unknown conversations: a valid first message creates the target endpoint, early ones wait for it,
//! and the rest are dropped or refused.

use std::rc::Rc;

use super::delivery::{Delivery, later};
use super::fault::fault;
use super::{Deliver, acknowledgement, is_error, is_off, row};
use crate::base::{Body, ErrorCode, Role, Value};
use crate::model::message::system;
use crate::model::{Conversation, Due, EndpointRecord, Number, Outgoing, ServiceDefinition, State, due};
use crate::remote::envelope::MessageEnvelope;
use crate::remote::inbound::{Refusal, Verdict, refusal};
use crate::rules::dropped::ENDED;
use crate::rules::lifetime;
use crate::rules::remote::failing::{self, Fault};
use crate::rules::remote::{arriving, closed};
use crate::work::{Interrupt, VerbResult, Work};

/// The retry delay, in milliseconds, when remote brokers have too many conversations open.
const WAIT: f64 = 60_000.0;
/// The same for an early message that has overtaken the first.
const OVERTAKEN: f64 = 1_000.0;

impl Deliver {
    pub(super) fn unknown(
        &self,
        work: &mut Work<'_>,
        message: &MessageEnvelope,
        verdict: &Verdict,
    ) -> VerbResult<Delivery> {
        let is_first = message.from_initiator && message.sequence == 0;
        if !is_first && self.is_early {
            return self.early(work, message, verdict);
        }
        if !is_first {
            if message.from_initiator && is_error(message) {
                // The first message may still be in transit, and would begin a conversation that is never ended.
                closed::remember(work, &message.conversation_id)?;
            }
            return self.discard(work, (message, verdict), None, ENDED);
        }
        if closed::is_remembered(work, &message.conversation_id)? {
            // The conversation began with this very message.
            return Ok(Delivery::Repeated(acknowledgement(work, message, Some(0))));
        }
        if system::is_system(&message.message_type) {
            let problem = refusal("malformed", "a conversation does not begin with an EndDialog or an Error");
            return Ok(self.refuse(work, &problem));
        }
        let service = match self.accepting(work, message)? {
            Ok(service) => service,
            Err(fault) => return Ok(self.refuse_with(work, message, &fault)),
        };
        match fault(work, &message.contract, message, verdict)? {
            None => {}
            Some(Ok(fault)) => return Ok(self.refuse_with(work, message, &fault)),
            Some(Err(later)) => return Ok(later),
        }
        if let Some(later) = self.held_up(work, &service)? {
            return Ok(later);
        }

        self.open(work, &service, message)?;
        Ok(Delivery::Stored(acknowledgement(work, message, Some(0))))
    }

    /// An early message waits for its conversation's first, because its acknowledgement would cover that one too. It is
    /// given a time only if nothing here holds the first up, which may then never come.
    fn early(&self, work: &mut Work<'_>, message: &MessageEnvelope, verdict: &Verdict) -> VerbResult<Delivery> {
        if closed::is_remembered(work, &message.conversation_id)? {
            return self.discard(work, (message, verdict), None, ENDED);
        }
        let service = match self.accepting(work, message)? {
            Ok(service) => service,
            // The first message gets the Error.
            Err(fault) => return Ok(self.refuse(work, &refusal_for(&fault))),
        };
        let after = self.held_up(work, &service)?.is_none().then_some(OVERTAKEN);
        Ok(later(after, "the conversation's first message is not stored yet"))
    }

    /// Why a service takes no new conversation now.
    fn held_up(&self, work: &mut Work<'_>, service: &ServiceDefinition) -> VerbResult<Option<Delivery>> {
        if let Some(later) = is_off(work, service.number)? {
            return Ok(Some(later));
        }
        let queue = work.queue_of(service.number)?.number;
        let is_full = work.queue(queue)?.total(|counters| counters.from_outside) >= self.max;
        Ok(is_full
            .then(|| later(Some(WAIT), format!("{} conversations that were begun from outside are open", self.max))))
    }

    /// The service that a first message is for, if it accepts the contract.
    fn accepting(
        &self,
        work: &mut Work<'_>,
        message: &MessageEnvelope,
    ) -> VerbResult<Result<Rc<ServiceDefinition>, Fault>> {
        let unknown = || Fault { code: -8490, text: format!("There is no service \"{}\" here.", message.to_service) };
        let service = match work.look_up(|catalog| catalog.service(&message.to_service)) {
            // A queue's own service is only for `enqueue`.
            Ok(service) if service.implicit => {
                // Another context may have defined it explicitly. Reading the queue record detects a stale catalog.
                work.queue_of(service.number)?;
                return Ok(Err(unknown()));
            }
            Ok(service) => service,
            Err(Interrupt::Failed(error)) if error.code() == ErrorCode::ServiceNotFound => return Ok(Err(unknown())),
            Err(interrupt) => return Err(interrupt),
        };
        // Detects a stale catalog, in case the service's contracts have changed.
        work.queue_of(service.number)?;
        if !service.contracts.contains(&message.contract) {
            let text = format!(
                "The service \"{}\" does not accept the contract \"{}\".",
                message.to_service, message.contract
            );
            return Ok(Err(Fault { code: -8409, text }));
        }
        Ok(Ok(Rc::new(service)))
    }

    /// Makes the target endpoint, with a group and a priority of its own, and enqueues the first message.
    fn open(&self, work: &mut Work<'_>, service: &ServiceDefinition, message: &MessageEnvelope) -> VerbResult<()> {
        let role = Role::Target;
        let number = work.conversation_number()?;
        let is_expired = message.lifetime.is_some_and(|left| left <= 0.0);
        let lifetime = match message.lifetime {
            Some(left) if !is_expired => Some((work.now + left, Some(work.claim(Number::Stamp, 1)?))),
            _ => None,
        };
        let priority = work.catalog.priority(&message.contract, &message.to_service, &message.from_service);
        let via = self.context.via.as_ref().and_then(|routes| routes.first().cloned());
        let mut target = EndpointRecord::new(service.number, State::Conversing, priority, None);
        target.outgoing = Some(Outgoing { is_confirmed: true, via, ..Outgoing::default() });
        let mut conversation = Box::new(Conversation {
            number,
            bits: work.context.host.ids.bits(),
            id: Rc::clone(&message.conversation_id),
            contract: Rc::clone(&message.contract),
            created_at: work.now,
            lifetime,
            initiator_service: Rc::clone(&message.from_service),
            target_service: Rc::clone(&message.to_service),
            to_broker: None,
            far_broker: Some(Rc::clone(&message.from_broker)),
            local: Some(false),
            initiator: None,
            target: Some(target),
            reuse: None,
            lane: None,
            closes: None,
        });
        work.move_state(&conversation, role, service.number, None, Some(State::Conversing))?;
        work.count(service.number, |counters| counters.from_outside += 1)?;
        if let Some(due) = Due::lifetime(&conversation) {
            work.put_due(&due, due::lifetime_record(number));
        }
        arriving::next(work, &mut conversation, role, row(work, message), Vec::new())?;
        if is_expired {
            // Left to the poller, a reader could get the message before the Error.
            lifetime::end(work, &mut conversation, work.now)?;
        }
        work.save(conversation);
        Ok(())
    }

    /// Refuses a first message, and replies with the fault as an Error.
    fn refuse_with(&self, work: &mut Work<'_>, message: &MessageEnvelope, fault: &Fault) -> Delivery {
        self.refuse_and_reply(work, message, &refusal_for(fault), fault.code, &fault.text)
    }

    /// Refuses a message, with an Error for its sender. Nothing is stored.
    pub(super) fn refuse_and_reply(
        &self,
        work: &mut Work<'_>,
        message: &MessageEnvelope,
        refusal: &Refusal,
        code: i32,
        text: &str,
    ) -> Delivery {
        let is_first = message.from_initiator && message.sequence == 0;
        let reply = MessageEnvelope {
            message_id: work.context.host.ids.uuid(),
            conversation_id: Rc::clone(&message.conversation_id),
            from_initiator: !message.from_initiator,
            sequence: if is_first { 0 } else { failing::UNNUMBERED },
            from_service: Rc::clone(&message.to_service),
            from_broker: Rc::clone(&work.context.instance_id),
            to_service: Rc::clone(&message.from_service),
            to_broker: Some(Rc::clone(&message.from_broker)),
            contract: Rc::clone(&message.contract),
            message_type: system::ERROR.into(),
            lifetime: message.lifetime,
            headers: None,
            body: Body::small(Value::object(vec![
                ("code", Value::from(f64::from(code))),
                ("description", Value::from(text)),
            ])),
        };
        self.refuse(work, refusal);
        Delivery::Refused { reason: Rc::clone(&refusal.0), reply: Some(Box::new(reply)) }
    }
}

fn refusal_for(fault: &Fault) -> Refusal {
    let name = match fault.code {
        -8490 => "no such service",
        -8409 => "contract not accepted",
        -9615 => "invalid body",
        _ => "not in the contract",
    };
    refusal(name, &fault.text)
}
