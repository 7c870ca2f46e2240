//! Stores a transport's result for each message: acknowledged, accepted, to be retried, or refused.

use std::rc::Rc;

use super::backoff;
use crate::base::ids::{is_id, text};
use crate::base::{EndpointId, Error, Instant, Role, Value};
use crate::model::archive::DropCause;
use crate::model::message::{header_object, system};
use crate::model::{Class, Conversation, FIRST_QUEUE, FailedAt, NEVER, Next, Report, Row, State, Status, Thrown};
use crate::remote::route::MissedWakeUps;
use crate::remote::transport::{Refusal, Reply, SendResult};
use crate::rules::dropped::{FAILED, Why, drop_rows, drop_unstored};
use crate::rules::remote::acknowledge::{acknowledge, release};
use crate::rules::remote::{failing, refused};
use crate::rules::run_reader::{copy_row, read_runs};
use crate::rules::{archive, arrival, clock_skew, error_queue, pauses};
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work};

/// The default, minimum and maximum delay before an accepted message is offered again, in milliseconds.
const OFFER_AGAIN: f64 = 60_000.0;
const SOONEST: f64 = 10.0;
const LATEST: f64 = 2_592_000_000.0;

/// The results of one call of a transport.
pub(crate) struct Settle {
    pub(crate) side: EndpointId,
    /// The sequence number of the first envelope.
    pub(crate) first: u64,
    /// In the order of the envelopes.
    pub(crate) results: Vec<SendResult>,
    /// These results replace the transport's own, which could not be stored.
    pub(crate) is_failure: bool,
    /// What the transport says about the first result that is a retry.
    pub(crate) report: Report,
    pub(crate) reported_at: Instant,
    pub(crate) missed: MissedWakeUps,
}

impl Verb for Settle {
    type Output = u64;

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: self.size(), reserve: ReserveShare::Whole }
    }

    /// Applies the results in order, up to the first retry. Returns how many messages were acknowledged or accepted.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<u64> {
        let mut sent = 0;
        let mut settled_before = None;
        let mut results = (self.first..).zip(&self.results).peekable();
        while let Some((number, result)) = results.next() {
            if results.peek().is_some_and(|(_, next)| covers(next, result)) {
                continue;
            }
            // Read again each time: the endpoint may be gone.
            let Some(mut conversation) = work.conversation(self.side.conversation)? else { return Ok(sent) };
            let Some(side) = conversation.side(self.side.role) else { return Ok(sent) };
            let Some(outgoing) = side.outgoing.as_ref() else { return Ok(sent) };
            let (handed, is_known) = (outgoing.handed, number < outgoing.acknowledged);
            // A message that an earlier result of this call acknowledged still counts as new, so that its reply is taken.
            let is_new = number >= *settled_before.get_or_insert(outgoing.acknowledged);
            let role = self.side.role;
            let goes_on = match result {
                SendResult::Acknowledged { up_to, from_broker, reply } => {
                    let end = up_to.unwrap_or(number).saturating_add(1).min(handed);
                    // The acknowledgement covers only earlier messages, so this one counts as accepted.
                    let is_behind = end <= number && !is_known;
                    match pin(work, &mut conversation, from_broker.as_ref()) {
                        Ok(()) => {
                            sent += acknowledge(work, &mut conversation, role, end)?;
                            // Only the first acknowledgement delivers the reply: another context may have got the same result.
                            if let Some(reply) = reply.as_ref().filter(|_| is_new && !is_behind) {
                                take_reply(work, &mut conversation, role, reply)?;
                            }
                            if is_behind {
                                clock_skew::begin(work)?;
                                accept(work, &mut conversation, role, number, OFFER_AGAIN);
                            }
                            true
                        }
                        Err(reason) => put_off(work, &mut conversation, role, None, &reason)?,
                    }
                }
                _ if is_known => true,
                SendResult::Accepted(again) => {
                    sent += 1;
                    clock_skew::begin(work)?;
                    accept(work, &mut conversation, role, number, *again);
                    true
                }
                SendResult::Retry { after, reason } => {
                    self.store_report(work, &mut conversation)?;
                    put_off(work, &mut conversation, role, *after, reason)?
                }
                SendResult::Refused(refusal) | SendResult::Held(refusal) => {
                    // The messages before this one count as sent, unless the transport knows of more.
                    let sent_end = number.max(self.first.saturating_add(self.report.sent.unwrap_or(0)));
                    let holds = matches!(result, SendResult::Held(_)).then_some(sent_end);
                    refuse(work, &mut conversation, role, number, refusal, holds)?
                }
            };
            work.save(conversation);
            if !goes_on {
                // Records that a back-off has begun, so that it expires if the clock is set back.
                clock_skew::begin(work)?;
                break;
            }
        }
        self.missed.catch_up(work, self.side, self.report.is_firm)?;
        Ok(sent)
    }
}

impl Settle {
    /// Roughly how many bytes it stores.
    pub(crate) fn size(&self) -> f64 {
        let reply = |result: &SendResult| match result {
            SendResult::Acknowledged { reply: Some(reply), .. } => reply.body.size,
            _ => 0.0,
        };
        self.results.iter().map(reply).sum()
    }

    fn store_report(&self, work: &mut Work<'_>, conversation: &mut Conversation) -> VerbResult<()> {
        let side = conversation.require_side_mut(self.side.role)?;
        if let (Some(outgoing), Some(sent)) = (&mut side.outgoing, self.report.sent) {
            outgoing.unsent = outgoing.handed.saturating_sub(self.first.saturating_add(sent));
            outgoing.refused_since = self.report.refused_since;
        }
        pauses::store_reported(work, side.service, &self.report, self.reported_at)
    }
}

/// Whether a result makes the one before it redundant. Settling each would cost a read per message.
fn covers(next: &SendResult, result: &SendResult) -> bool {
    matches!(
        (result, next),
        (
            SendResult::Acknowledged { up_to: None, reply: None, from_broker },
            SendResult::Acknowledged { up_to: None, from_broker: same, .. },
        ) if from_broker == same
    )
}

/// Binds the conversation to the broker that answered. `Err` says why that broker is not acceptable.
fn pin(work: &mut Work<'_>, conversation: &mut Conversation, from: Option<&Rc<str>>) -> Result<(), Rc<str>> {
    let Some(from) = from else { return Ok(()) };
    let from: Rc<str> = from.to_ascii_lowercase().into();
    if !is_id(&from) {
        return Err(
            format!("The transport says that \"{from}\" has answered, which is no broker's instance id.").into()
        );
    }
    if *from == *work.context.instance_id {
        return Err("The transport says that this very broker has answered: its messages come back to it.".into());
    }
    let asked = conversation.to_broker.as_ref().filter(|broker| ***broker != *"current");
    match conversation.far_broker.as_ref().or(asked) {
        Some(known) if *known != from => {
            Err(format!("The broker {from} has answered, and the conversation is with {known}.").into())
        }
        _ => {
            conversation.far_broker = Some(from);
            Ok(())
        }
    }
}

/// The transport has accepted the message. It is offered again unless it is acknowledged within `again` milliseconds.
fn accept(work: &Work<'_>, conversation: &mut Conversation, role: Role, number: u64, again: f64) {
    // The acknowledgement that came with this result may have finished the endpoint.
    let Some(outgoing) = conversation.side_mut(role).as_mut().and_then(|side| side.outgoing.as_mut()) else { return };
    let at = work.now + if again.is_nan() { OFFER_AGAIN } else { again.clamp(SOONEST, LATEST) };
    outgoing.accepted = outgoing.accepted.max(number + 1);
    outgoing.offer_again_by(at);
    (outgoing.attempts, outgoing.retry_at, outgoing.reason) = (0, None, "".into());
}

/// Starts a back-off, which also holds up the conversation's later messages. Returns false: the remaining results are ignored.
fn put_off(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    after: Option<f64>,
    reason: &Rc<str>,
) -> VerbResult<bool> {
    let handle = conversation.handle(role);
    let outgoing = conversation.require_side_mut(role)?.outgoing.as_mut();
    let outgoing = outgoing.ok_or_else(|| Error::internal("only a transmitting endpoint backs off"))?;
    let reason: Rc<str> = if reason.is_empty() {
        "The transport could not take it, and did not say why.".into()
    } else {
        Rc::clone(reason)
    };
    outgoing.attempts += 1;
    outgoing.retry_at = Some(work.now + backoff::wait(&*work.context.host.ids, outgoing.attempts, after));
    if outgoing.reason != reason {
        work.changes.notification.unsent.push((handle, Rc::clone(&reason)));
    }
    outgoing.reason = reason;
    work.changes.notification.transmission = true;
    Ok(false)
}

/// Dead-letters a refused message, fails the conversation, or both. Returns whether the remaining results still apply.
/// With `holds`, the number after the last message that may be applied, the message goes on hold instead.
fn refuse(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    number: u64,
    refusal: &Refusal,
    holds: Option<u64>,
) -> VerbResult<bool> {
    let side = conversation.require_side(role)?;
    if side.outgoing.as_ref().is_some_and(|outgoing| outgoing.acknowledged != number) {
        // Earlier messages are unacknowledged, and an endpoint stores only one number up to which all are settled.
        let reason = format!("{} What was handed over before it is not acknowledged yet.", refusal.description);
        return put_off(work, conversation, role, None, &reason.into());
    }
    let handle = conversation.handle(role);
    let (id, attempts) = (conversation.id_of(role), side.outgoing.as_ref().map_or(0, |outgoing| outgoing.attempts) + 1);
    let runs = read_runs(work, (id, Class::Sent), number, 1).map_err(|interrupt| interrupt.about(&handle))?;
    let run = runs.front().filter(|run| run.first() <= number);
    // If the run was lost, the next pick meets that and starts the repair.
    let Some((run, index)) = run.and_then(|run| Some((run, usize::try_from(number - run.first()).ok()?))) else {
        return Ok(false);
    };
    let row = copy_row(run, work, index)?;
    let refused = format!("the far side refused it: {}", refusal.description);
    let why = Why(DropCause::Refused, &refused);
    if system::is_system(&row.message_type) {
        // A system message would be of no use in the error queue.
        drop_rows(work, conversation, role, (number, vec![row]), why)?;
        release(work, conversation, role, number + 1)?;
        return Ok(true);
    }
    if refusal.ends {
        // The Error replaces everything that awaits transmission, this message included.
        failing::end(work, conversation, role, (refusal.code, &refusal.description), why)?;
        return Ok(false);
    }
    let failed = FailedAt {
        queue: Rc::clone(&handle),
        handle: Rc::clone(&handle),
        lane: None,
        sequence: number,
        attempts,
        error: Thrown {
            name: "Refused".into(),
            message: Rc::clone(&refusal.description),
            code: Some(refusal.code.to_string().into()),
        },
        stack: "".into(),
        endpoint: Rc::clone(&work.context.host.name),
        at: work.now,
        was_delayed: true,
        reason: None,
        may_be_applied: false,
    };
    let (mut notice, headers) = (failed.notification(text(row.id)), header_object(&refusal.headers));
    // A broker could not do without the message, so it must not be discarded later.
    if let Some(sent_end) = holds.filter(|_| conversation.far_broker.is_none())
        && let Some(outgoing) = &mut conversation.require_side_mut(role)?.outgoing
    {
        (outgoing.attempts, outgoing.retry_at, outgoing.refused_since) = (attempts, Some(NEVER), Some(work.now));
        (outgoing.reason, outgoing.code) = (failed.error.message, failed.error.code);
        (outgoing.accepted, outgoing.offer_again_at) = (number, None);
        outgoing.unsent = outgoing.handed.saturating_sub(sent_end);
        notice.recovered.next = Next::Delayed;
        work.changes.notification.failed.push(notice);
        refused::rewrite(work, (id, number), &headers, None)?;
        return Ok(false);
    }
    work.changes.notification.failed.push(notice);
    error_queue::put(work, failed, row.with_headers(&headers))?;
    release(work, conversation, role, number + 1)?;
    if conversation.far_broker.is_some() {
        // A remote broker would wait for this sequence number for ever, so the conversation fails on both sides.
        failing::end(work, conversation, role, (refusal.code, &refusal.description), FAILED)?;
        return Ok(false);
    }
    Ok(true)
}

/// Enqueues the reply that came with an acknowledgement, as if the peer had sent it.
fn take_reply(work: &mut Work<'_>, conversation: &mut Conversation, role: Role, reply: &Reply) -> VerbResult<()> {
    let peer = role.other();
    let state = conversation.side(role).map(|side| side.state);
    let is_numbered = conversation.side(role).is_some_and(|side| side.parked > 0);
    let row = Row {
        message_type: Rc::clone(&reply.message_type),
        id: work.context.host.ids.uuid(),
        time: work.now,
        expires: NEVER,
        headers: None,
        body: reply.body.clone(),
    };
    let is_error = *reply.message_type == *system::ERROR;
    let says_why = |body: &Value| body.field("code").number().is_some() && body.field("description").text().is_some();
    let refused: Option<Rc<str>> = match state {
        _ if is_error && !says_why(&reply.body.value.value()) => Some("an Error has a code and a description".into()),
        _ if is_numbered => Some("the far side numbers what it sends itself".into()),
        Some(State::Conversing | State::DisconnectedInbound | State::Error) => match &reply.problem {
            Some(problem) => Some(Rc::clone(problem)),
            None => why_not(work, conversation, peer, &reply.message_type)?,
        },
        _ => Some("the conversation has ended here".into()),
    };
    if let Some(reason) = refused {
        let is_open = state.is_some_and(|state| !state.is_over());
        let reason = format!("the answer to a message could not be taken: {reason}");
        let why = Why(if is_open { DropCause::Refused } else { DropCause::Ended }, &reason);
        let origin = archive::origin(work, conversation, role);
        return drop_unstored(work, &origin, (0, vec![row]), Status::Ready, why);
    }
    let ends = *reply.message_type == *system::END_DIALOG;
    if is_error {
        return arrival::arrive_error(work, conversation, role, row, 0);
    }
    arrival::arrive(work, conversation, role, vec![row], ends)
}

/// Why the peer may not send this type, or `None` if it may.
fn why_not(
    work: &mut Work<'_>,
    conversation: &Conversation,
    peer: Role,
    message_type: &str,
) -> VerbResult<Option<Rc<str>>> {
    if conversation.side(peer.other()).is_none_or(|side| side.state != State::Conversing) {
        return Ok(Some("the far side has ended the conversation before".into()));
    }
    if matches!(message_type, system::END_DIALOG | system::ERROR) {
        return Ok(None);
    }
    let contract = work.look_up(|catalog| catalog.contract(&conversation.contract))?;
    let entry = contract.entries.iter().find(|(name, _)| **name == *message_type);
    if entry.is_some_and(|(_, sent_by)| sent_by.lets(peer)) {
        return Ok(None);
    }
    if entry.is_none() {
        // Another context may have extended the contract. Reading a queue record detects a stale catalog.
        work.queue(FIRST_QUEUE)?;
    }
    Ok(Some(
        format!("the contract \"{}\" does not let the far side send \"{message_type}\"", conversation.contract).into(),
    ))
}
