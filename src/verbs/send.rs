//! SEND ON CONVERSATION. It takes no group lock, so it never waits for a reader.

use std::rc::Rc;

use uuid::Uuid;

use crate::base::{CollectVec, Decoded, EndpointId, Error, Instant, Result, Role};
use crate::context::Context;
use crate::model::expiry::check_time_to_live;
use crate::model::message::{count, system};
use crate::model::time_units::check_duration;
use crate::model::{Catalog, Conversation, Delay, EndpointRecord, FIRST_QUEUE, NEVER, OutgoingMessage, Row, To};
use crate::rules::delayed::schedule::{check_lifetime, schedule};
use crate::rules::send::{has_local_peer, is_late, send};
use crate::verbs::errors;
use crate::work::{Addressee, Needs, ReadSet, ReserveShare, Stores, Verb, VerbResult, Work};

/// SEND: many messages on one conversation, or one message, with an id each, on several.
#[derive(Clone, Debug)]
pub(crate) struct Send {
    /// Handles, all different.
    pub(crate) to: Vec<Rc<str>>,
    /// As many as handles, or any number for one handle.
    pub(crate) messages: Vec<OutgoingMessage>,
    /// When to send them; `None` is now.
    pub(crate) delay: Option<Delay>,
    /// Milliseconds from the commit, or from the end of the delay, after which an unread message moves to the error queue.
    pub(crate) time_to_live: Option<f64>,
    /// The catalog that the bodies were validated against, if they were validated.
    pub(crate) validated_by: Option<Rc<Catalog>>,
}

/// The ids under which messages were stored, if those are not their own: a delayed message gets another id, and a
/// duplicate that of the first.
pub(crate) type StoredIds = Option<Vec<Uuid>>;

/// A sending endpoint and its messages.
type Share<'a> = (EndpointId, &'a [OutgoingMessage]);

impl Verb for Send {
    type Output = StoredIds;

    fn check(&self, now: Instant) -> Result<()> {
        self.check_options()?;
        if let Some(delay) = self.delay {
            delay.check_units(now)?;
        }
        check_duration("timeToLive", self.time_to_live, now)
    }

    fn needs(&self) -> Needs {
        let bytes = self.messages.iter().map(|message| message.body.size).sum();
        Needs { stores: Stores::plain_if(self.delay.is_none()), bytes, reserve: ReserveShare::Nothing }
    }

    /// All or none: every conversation is checked before the first effect.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<StoredIds> {
        // Checked again with the current time, which may push the due time beyond the range of a Date.
        if let Some(delay) = self.delay {
            delay.check(work.now)?;
        }
        let shares = self.check_conversations(work)?;
        match self.delay {
            // A message whose delay is over goes now. As a delayed message, it could be overtaken by the next one.
            Some(delay) if !delay.is_over(work.now) => self.send_later(work, delay, &shares).map(Some),
            _ => self.send_now(work, &shares).map(|()| None),
        }
    }

    fn prefetch(&self, context: &Context, reads: &mut ReadSet) {
        if self.delay.is_some() {
            reads.want_numbers();
        }
        for Decoded { side, .. } in self.to.iter().filter_map(|handle| Decoded::parse(handle)) {
            reads.want_conversation(side.conversation);
            let peer = context.endpoint_queues.get(side.peer());
            // The sender's queue counts retained copies, and messages that await transmission.
            let retains = |queue: &u32| context.catalog().queue_by_number(*queue).is_some_and(|own| own.retention);
            let own = context.endpoint_queues.get(side).filter(|queue| peer.is_none() || retains(queue));
            for queue in own.into_iter().chain(peer) {
                reads.want_queue(queue);
            }
        }
    }

    fn addressees(&self) -> Vec<Addressee<'_>> {
        self.to.iter().map(|name| Addressee { name, delay: self.delay, after: &[] }).collect_vec()
    }
}

impl Send {
    /// Without a delay or a time to live.
    pub(crate) fn new(to: Vec<Rc<str>>, messages: Vec<OutgoingMessage>) -> Self {
        Self { to, messages, delay: None, time_to_live: None, validated_by: None }
    }

    /// [`Verb::check`] without the units of times.
    pub(crate) fn check_options(&self) -> Result<()> {
        check_time_to_live(self.time_to_live)?;
        if let Some(delay) = self.delay { delay.check(0.0) } else { Ok(()) }
    }

    /// Pairs each endpoint with its messages, and checks that it may send them.
    fn check_conversations(&self, work: &mut Work<'_>) -> VerbResult<Vec<Share<'_>>> {
        let shares =
            if self.to.len() == 1 { vec![self.messages.as_slice()] } else { self.messages.chunks(1).collect_vec() };
        let mut checked: Vec<Share<'_>> = Vec::with_capacity(self.to.len());
        for (handle, messages) in self.to.iter().zip(shares) {
            let (conversation, role) = work.endpoint(handle)?;
            let id = conversation.id_of(role);
            if checked.iter().any(|(other, _)| *other == id) {
                let problem = "names a conversation twice: each gets the message once";
                return Err(Error::invalid_argument("to", problem).into());
            }
            let side = sending_side(work, &conversation, role)?;
            self.check_types(work, &conversation.contract, role, messages)?;
            check_retention(work, side.service)?;
            if self.time_to_live() < NEVER {
                check_local(work, &conversation, role)?;
            }
            if let Some(delay) = self.delay {
                check_lifetime(work, &conversation, handle, delay.due(work.now), "The message would be delivered")?;
            }
            checked.push((id, messages));
        }
        Ok(checked)
    }

    /// Consecutive messages of one type are checked once.
    fn check_types(
        &self,
        work: &mut Work<'_>,
        contract: &str,
        role: Role,
        messages: &[OutgoingMessage],
    ) -> VerbResult<()> {
        let mut last = None;
        for OutgoingMessage { message_type, .. } in messages {
            if last.replace(message_type) != Some(message_type) {
                self.check_type(work, contract, role, message_type)?;
            }
        }
        Ok(())
    }

    /// Checks that the contract lets this end send the message type.
    fn check_type(&self, work: &mut Work<'_>, contract: &str, role: Role, message_type: &Rc<str>) -> VerbResult<()> {
        if system::is_system(message_type) {
            return Err(errors::system_type(contract, message_type).into());
        }
        let definition = work.look_up(|catalog| catalog.contract(contract))?;
        work.look_up(|catalog| catalog.message_type(message_type))?;
        let Some((_, sent_by)) = definition.entries.iter().find(|(name, _)| name == message_type) else {
            // Another context may have extended the contract. Reading a queue record detects a stale catalog.
            work.queue(FIRST_QUEUE)?;
            return work.reject(errors::not_in_contract(contract, message_type));
        };
        if !sent_by.lets(role) {
            return work.reject(errors::wrong_direction(contract, message_type, *sent_by, role));
        }
        // A type that was defined after the bodies were validated counts as unknown: its validation has not run.
        if let Some(catalog) = &self.validated_by {
            catalog.message_type(message_type)?;
        }
        Ok(())
    }

    /// Counts the messages as pending for their endpoints, and schedules them.
    fn send_later(&self, work: &mut Work<'_>, delay: Delay, shares: &[Share<'_>]) -> VerbResult<Vec<Uuid>> {
        let mut delayed = Vec::with_capacity(self.messages.len());
        for (side, messages) in shares {
            let mut conversation = work.require_conversation(side.conversation)?;
            let handle = conversation.handle(side.role);
            conversation.require_side_mut(side.role)?.delayed += count(messages.len());
            work.save(conversation);
            let to = To::Conversation(handle);
            delayed.extend(messages.iter().map(|message| (to.clone(), Rc::clone(&message.message_type), message)));
        }
        schedule(work, (delay, self.time_to_live()), None, delayed)
    }

    fn send_now(&self, work: &mut Work<'_>, shares: &[Share<'_>]) -> VerbResult<()> {
        let now = work.now;
        let expires = work.now + self.time_to_live();
        let row = |message: &OutgoingMessage| Row { expires, ..row(now, Rc::clone(&message.message_type), message) };
        for (side, messages) in shares {
            // Read again: two handles may be the two ends of one conversation.
            let conversation = work.require_conversation(side.conversation)?;
            send(work, conversation, side.role, messages.iter().map(row).collect_vec())?;
        }
        Ok(())
    }

    fn time_to_live(&self) -> f64 {
        self.time_to_live.map_or(NEVER, f64::ceil)
    }
}

/// The endpoint, unless it is a lane or its state forbids SEND.
fn sending_side<'a>(work: &Work<'_>, conversation: &'a Conversation, role: Role) -> VerbResult<&'a EndpointRecord> {
    let Some(side) = conversation.side(role) else {
        return Err(work.not_found(&conversation.handle(role)).into());
    };
    if conversation.lane.is_some() {
        return work.reject(errors::send_on_lane(conversation, role, side.state));
    }
    if !side.state.may_send() && !is_late(work, side.state) {
        return work.reject(errors::may_not_send(conversation, role, side.state));
    }
    Ok(side)
}

/// A queue with retention keeps a copy of each sent message, which it can't do while it is off.
fn check_retention(work: &mut Work<'_>, service: u32) -> VerbResult<()> {
    let own = work.catalog.queue_of(service).cloned();
    let Some(queue) = own.filter(|queue| queue.retention && !queue.enqueue_enabled) else { return Ok(()) };
    work.queue(queue.number)?;
    work.reject(errors::cannot_retain(&queue.name))
}

/// An envelope has no expiry time, and a remote broker waits for every sequence number. So only a local message can expire.
fn check_local(work: &mut Work<'_>, conversation: &Conversation, role: Role) -> VerbResult<()> {
    if has_local_peer(work, conversation)? {
        return Ok(());
    }
    let far = conversation.service(role.other());
    let problem = format!(
        "works only within one broker, and this conversation with \"{far}\" goes through the transmission queue. Give the dialog a `lifetime` instead"
    );
    work.reject(Error::invalid_argument("timeToLive", &problem).with("handle", &*conversation.handle(role)))
}

pub(crate) fn row(now: Instant, message_type: Rc<str>, message: &OutgoingMessage) -> Row {
    Row {
        message_type,
        id: message.id,
        time: now,
        expires: NEVER,
        headers: message.headers.clone(),
        body: message.body.clone(),
    }
}
