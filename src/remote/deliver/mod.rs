//! Takes in envelopes from remote brokers, following the table under "Receiving" in spec/wire.md row by row. Each envelope is
//! one verb, and those that arrive together share a storage transaction. This file handles the messages of known
//! conversations; `opening.rs` handles unknown ones. Envelopes are untrusted. This folder must not await or call a transport.

mod acknowledgements;
pub(crate) mod delivery;
mod dropping;
pub(crate) mod fault;
pub(crate) mod opening;

use std::rc::Rc;

use crate::base::{Role, Value};
use crate::context::Context;
use crate::model::archive::DropCause;
use crate::model::message::system;
use crate::model::{Conversation, EndpointRecord, NEVER, Row, State};
use crate::remote::deliver::delivery::{DeliverContext, Delivery, later};
use crate::remote::deliver::fault::fault;
use crate::remote::envelope::{Acknowledgement, MessageEnvelope};
use crate::remote::inbound::{Envelope, Refusal, Verdict, refusal};
use crate::rules::dropped::{ENDED, FAILED, HAS_ENDED, Why, why_over};
use crate::rules::local_delivery::drop_outgoing;
use crate::rules::remote::arriving::{self, Number, SequencePosition};
use crate::rules::remote::name::{find, key};
use crate::rules::remote::{closed, failing};
use crate::store::StoreName;
use crate::work::{Needs, ReadSet, ReserveShare, Stores, Verb, VerbResult, Work};

/// Takes in one envelope.
pub(crate) struct Deliver {
    pub(crate) envelope: Envelope,
    /// Of a message: it was sent before its conversation's first was acknowledged, and may have overtaken it.
    pub(crate) is_early: bool,
    /// The envelope as it is reported if it is dropped.
    pub(crate) shown: Value,
    pub(crate) context: Rc<DeliverContext>,
    /// The most endpoints per queue that remote brokers may have open.
    pub(crate) max: u64,
}

impl Verb for Deliver {
    type Output = Delivery;

    fn needs(&self) -> Needs {
        let bytes = self.size();
        Needs { stores: Stores::Plain, bytes, reserve: ReserveShare::unless_it_adds(bytes) }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<Delivery> {
        match &self.envelope {
            Envelope::Message(message, verdict) => self.message(work, message, verdict),
            Envelope::TooLarge(message, refusal) => {
                Ok(match self.check_peer(work, &message.from_broker, message.to_broker.as_ref()) {
                    Ok(()) => self.refuse_and_reply(work, message, refusal, -9615, &refusal.0),
                    Err(refusal) => self.refuse(work, &refusal),
                })
            }
            Envelope::Acknowledgement(acknowledgement) => self.acknowledgement(work, acknowledgement),
        }
    }

    fn prefetch(&self, context: &Context, reads: &mut ReadSet) {
        let catalog = context.catalog();
        match &self.envelope {
            Envelope::Message(message, _) => {
                reads.want(StoreName::Members, key(&message.conversation_id, receiver(message)));
                let service = catalog.services.get(&message.to_service);
                if let Some(service) = service {
                    reads.want_queue(service.queue);
                }
                if message.from_initiator && message.sequence == 0 {
                    reads.want(StoreName::Seen, closed::key(&message.conversation_id));
                }
            }
            Envelope::TooLarge(..) => {}
            Envelope::Acknowledgement(acknowledgement) => {
                let role = if acknowledgement.from_initiator { Role::Initiator } else { Role::Target };
                reads.want(StoreName::Members, key(&acknowledgement.conversation_id, role));
            }
        }
    }
}

impl Deliver {
    pub(crate) fn size(&self) -> f64 {
        match &self.envelope {
            Envelope::Message(message, _) => message.body.size,
            Envelope::TooLarge(..) | Envelope::Acknowledgement(_) => 0.0,
        }
    }

    fn message(&self, work: &mut Work<'_>, message: &MessageEnvelope, verdict: &Verdict) -> VerbResult<Delivery> {
        if let Err(refusal) = self.check_peer(work, &message.from_broker, message.to_broker.as_ref()) {
            return Ok(self.refuse(work, &refusal));
        }
        match find(work, &message.conversation_id, receiver(message))? {
            Some(conversation) => self.known(work, conversation, message, verdict),
            None => self.unknown(work, message, verdict),
        }
    }

    /// Refuses an envelope whose sender is not the authenticated peer, or that is addressed to another broker.
    fn check_peer(&self, work: &Work<'_>, from: &Rc<str>, to: Option<&Rc<str>>) -> Result<(), Refusal> {
        if self.context.from.as_ref().is_some_and(|proved| !proved.eq_ignore_ascii_case(from)) {
            return Err(refusal("wrong sender", "`fromBroker` is not the peer that the transport has proved"));
        }
        if to.is_some_and(|to| *to != work.context.instance_id) {
            return Err(refusal("wrong receiver", "`toBroker` is another broker"));
        }
        Ok(())
    }

    // ── known conversations ──

    fn known(
        &self,
        work: &mut Work<'_>,
        conversation: Box<Conversation>,
        message: &MessageEnvelope,
        verdict: &Verdict,
    ) -> VerbResult<Delivery> {
        let role = receiver(message);
        let side = conversation.require_side(role)?.clone();
        let partner = self.check_partner(work, &conversation, role, &message.from_broker);
        if let Err(refusal) = partner.and_then(|()| check_names(&conversation, role, message)) {
            return Ok(self.refuse(work, &refusal));
        }
        let (number, is_error) = (message.sequence, is_error(message));
        if number == failing::UNNUMBERED && is_error {
            let is_over = side.outgoing.as_ref().is_none_or(|sent| sent.is_last_word || sent.entry.is_none());
            return if is_over { Ok(Delivery::Repeated(None)) } else { fail(work, conversation, message) };
        }
        match side.state {
            State::Closed => return self.discard(work, (message, verdict), Some(&conversation), ENDED),
            State::DisconnectedOutbound => return self.to_ended(work, conversation, message, verdict),
            _ => {}
        }
        if side.is_here(number) {
            return Ok(Delivery::Repeated(acknowledgement(work, message, side.arrived())));
        }
        let has_ended = side.state == State::DisconnectedInbound;
        // An Error may follow the sender's last message: it replaces whatever was not acknowledged.
        if !is_error && (has_ended || side.ahead.last.is_some_and(|last| number > last)) {
            return Ok(self.refuse(work, &behind_the_last(number)));
        }
        if let Some(why) = why_over(&side) {
            return self.discard(work, (message, verdict), Some(&conversation), why);
        }
        if let Some(later) = is_off(work, side.service)? {
            return Ok(later);
        }
        if system::is_system(&message.message_type) && side.ahead.has_behind(number) {
            return Ok(self.refuse(work, &behind_the_last(number)));
        }
        self.store(work, conversation, message, verdict)
    }

    /// Stores a new message in its endpoint. One that breaks the contract or is invalid fails the conversation instead.
    fn store(
        &self,
        work: &mut Work<'_>,
        mut conversation: Box<Conversation>,
        message: &MessageEnvelope,
        verdict: &Verdict,
    ) -> VerbResult<Delivery> {
        let (role, number) = (receiver(message), message.sequence);
        let is_system = system::is_system(&message.message_type);
        let fault = if is_system { None } else { fault(work, &conversation.contract, message, verdict)? };
        let mut up_to = Some(number);
        pin(&mut conversation, &message.from_broker);
        match fault {
            Some(Err(later)) => return Ok(later),
            Some(Ok(fault)) => {
                failing::fail(work, &mut conversation, role, &fault)?;
                self.drop_message(work, message, Some(&conversation), Why(DropCause::Refused, &fault.text))?;
            }
            None if is_error(message) => arriving::error(work, &mut conversation, role, row(work, message), number)?,
            None => {
                match arriving::place(work, &conversation, role, Number { number, size: message.body.size })? {
                    Ok(SequencePosition::Ahead) => {
                        arriving::park(work, &mut conversation, role, row(work, message), number)?
                    }
                    Ok(SequencePosition::Next(rest)) => {
                        arriving::next(work, &mut conversation, role, row(work, message), rest)?
                    }
                    Err(reason) => return Ok(later(Some(WAIT), reason)),
                }
                up_to = conversation.side(role).and_then(EndpointRecord::arrived);
            }
        }
        work.save(conversation);
        Ok(Delivery::Stored(acknowledgement(work, message, up_to)))
    }

    /// The receiving endpoint has ended (DO). Only the sender's EndDialog or Error still has an effect.
    fn to_ended(
        &self,
        work: &mut Work<'_>,
        mut conversation: Box<Conversation>,
        message: &MessageEnvelope,
        verdict: &Verdict,
    ) -> VerbResult<Delivery> {
        let (role, is_error) = (receiver(message), is_error(message));
        if !is_error && *message.message_type != *system::END_DIALOG {
            return self.discard(work, (message, verdict), Some(&conversation), ENDED);
        }
        if is_error {
            self.drop_message(work, message, Some(&conversation), ENDED)?;
        }
        // The peer has ended too, so it would discard whatever is still to be transmitted.
        drop_outgoing(work, &mut conversation, role, HAS_ENDED)?;
        work.changes.notification.transmission = true;
        if is_error {
            closed::remove(work, &mut conversation, role)?;
        } else {
            closed::finish(work, &mut conversation, role)?;
        }
        work.save(conversation);
        let acknowledgement = acknowledgement(work, message, Some(message.sequence));
        Ok(if is_error { Delivery::Repeated(acknowledgement) } else { Delivery::Stored(acknowledgement) })
    }

    /// Refuses an envelope from another broker than the conversation's, or by another transport. The transport is not
    /// checked if the conversation's route no longer exists in this context.
    fn check_partner(
        &self,
        work: &Work<'_>,
        conversation: &Conversation,
        role: Role,
        from: &Rc<str>,
    ) -> Result<(), Refusal> {
        let asked = conversation.to_broker.as_ref().filter(|_| role == Role::Initiator);
        if conversation.far_broker.as_ref().or(asked).is_some_and(|partner| partner != from) {
            return Err(refusal("wrong sender", "the conversation is another broker's"));
        }
        let via = conversation.side(role).and_then(|side| side.outgoing.as_ref()?.via.as_ref());
        if let (Some(via), Some(routes)) = (via, &self.context.via)
            && !routes.contains(via)
            && work.context.routes.has(via)
        {
            return Err(refusal("wrong transport", "the conversation goes through another transport"));
        }
        Ok(())
    }
}

/// The retry delay, in milliseconds, for a sender with too many out-of-order messages parked here.
const WAIT: f64 = 1_000.0;

/// Fails the endpoint with an unnumbered Error, by which the remote broker refuses a message.
fn fail(work: &mut Work<'_>, mut conversation: Box<Conversation>, error: &MessageEnvelope) -> VerbResult<Delivery> {
    let body = error.body.value.value();
    let (code, text) = (body.field("code").number(), body.field("description").text());
    let (code, text) = (code.unwrap_or_default(), text.unwrap_or_default());
    failing::end(work, &mut conversation, receiver(error), (code, &text), FAILED)?;
    work.save(conversation);
    Ok(Delivery::Stored(None))
}

/// The first envelope from the peer fixes which remote broker the conversation is with.
fn pin(conversation: &mut Conversation, from: &Rc<str>) {
    conversation.far_broker.get_or_insert_with(|| Rc::clone(from));
}

fn is_error(message: &MessageEnvelope) -> bool {
    *message.message_type == *system::ERROR
}

fn receiver(message: &MessageEnvelope) -> Role {
    if message.from_initiator { Role::Target } else { Role::Initiator }
}

fn row(work: &Work<'_>, message: &MessageEnvelope) -> Row {
    Row {
        message_type: Rc::clone(&message.message_type),
        id: message.message_id,
        time: work.now,
        expires: NEVER,
        headers: message.headers.clone(),
        body: message.body.clone(),
    }
}

/// Acknowledges every sequence number through `up_to`. `None` if nothing has arrived in order.
fn acknowledgement(work: &Work<'_>, message: &MessageEnvelope, up_to: Option<u64>) -> Option<Acknowledgement> {
    Some(Acknowledgement {
        conversation_id: Rc::clone(&message.conversation_id),
        from_initiator: message.from_initiator,
        sequence: up_to?,
        from_broker: Rc::clone(&work.context.instance_id),
        to_broker: Rc::clone(&message.from_broker),
    })
}

fn behind_the_last(number: u64) -> Refusal {
    refusal("behind the end", format_args!("nothing comes behind an EndDialog or an Error, and number {number} would"))
}

/// Asks the sender to retry later if the service's queue is off.
fn is_off(work: &mut Work<'_>, service: u32) -> VerbResult<Option<Delivery>> {
    let queue = work.queue_of(service)?;
    let reason = || format!("the queue \"{}\" is off", queue.name);
    Ok((!queue.enqueue_enabled).then(|| later(None, reason())))
}

/// A conversation has the services and the contract that it was begun with.
fn check_names(conversation: &Conversation, role: Role, message: &MessageEnvelope) -> Result<(), Refusal> {
    let is_its = conversation.contract == message.contract
        && *conversation.service(role) == message.to_service
        && *conversation.service(role.other()) == message.from_service;
    if is_its {
        return Ok(());
    }
    Err(refusal("malformed", "the conversation has other services or another contract"))
}
