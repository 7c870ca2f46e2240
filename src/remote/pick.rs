//! Picks the messages to hand to a transport next: by priority, then by age.
//!
//! A waiting row gains one level of priority every 30 s, so none starves. A conversation's rows go in order, one batch at a
//! time. Until the remote broker has acknowledged something, only one row goes: the first message decides which broker it is.
//! The others follow early if the transport brings them to the same broker.

use std::collections::VecDeque;
use std::rc::Rc;

use num_traits::ToPrimitive;

use crate::base::{CollectVec, EndpointId, Error, ErrorCode, Instant, Role, sort};
use crate::model::message::count;
use crate::model::{Class, Conversation, History, OutgoingEntry, Run, Services};
use crate::remote::envelope::MessageEnvelope;
use crate::rules::pauses;
use crate::rules::run_reader::{copy_row, missing, read_sent};
use crate::store::{Bound, Key, StoreName};
use crate::work::{Interrupt, Needs, ReserveShare, Stores, Verb, VerbResult, Work};

/// The milliseconds of waiting in which a row gains one level of priority.
const LEVEL: f64 = 30_000.0;
/// The most bytes of bodies in one batch. A larger message goes alone.
const BYTES: f64 = 4_194_304.0;
/// The same for a transport that takes early messages. Its acknowledgements may come days later, so only the end of a
/// call records progress.
const QUEUED_BYTES: f64 = 524_288.0;
/// A batch with fewer bytes of bodies is small: it takes under a second on a slow link.
const LARGE: f64 = 10_000.0;
/// The most services examined in one storage transaction, and how many extra entries with a retry time are read for each.
const SERVICES: usize = 16;
const WAITING: u32 = 64;

/// A route's request for messages.
pub(crate) struct Pick {
    pub(crate) services: Services,
    /// The service examined last time. The search starts after it and wraps around.
    pub(crate) after: Option<Rc<str>>,
    /// The name of the route.
    pub(crate) via: Rc<str>,
    /// The services for which the route holds the leader role. `None` if it needs only its own role.
    pub(crate) claimed: Option<Vec<Rc<str>>>,
    /// Endpoints to skip: a transport call is in progress for them, or they are unreadable.
    pub(crate) except: Vec<EndpointId>,
    /// The most conversations, and the most messages of each.
    pub(crate) sides: usize,
    pub(crate) batch: u64,
    /// The most conversations with a large batch.
    pub(crate) large: usize,
    pub(crate) wants_pauses: bool,
    pub(crate) takes_early: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Picked {
    pub(crate) handed: Vec<Handed>,
    /// Endpoints that were passed over, because no further large batch may go.
    pub(crate) deferred: Vec<EndpointId>,
    /// The service examined last.
    pub(crate) after: Option<Rc<str>>,
    /// There may be services that were not looked at.
    pub(crate) is_partial: bool,
    /// The search began again at the first service.
    pub(crate) has_wrapped: bool,
    /// Nothing was picked, because these services have to be claimed first.
    pub(crate) unclaimed: Vec<Rc<str>>,
    /// An endpoint that was skipped, and why.
    pub(crate) problem: Option<(EndpointId, Error)>,
}

/// Messages of one conversation that are handed over together.
#[derive(Clone, Debug)]
pub(crate) struct Handed {
    pub(crate) side: EndpointId,
    /// The sequence number of the first envelope.
    pub(crate) first: u64,
    pub(crate) envelopes: Vec<MessageEnvelope>,
    pub(crate) history: History,
    pub(crate) is_early: bool,
    pub(crate) is_large: bool,
}

impl Verb for Pick {
    type Output = Picked;

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<Picked> {
        work.after_others()?;
        let mut picked = Picked::default();
        let services = self.services(work, &mut picked)?;
        let mut entries = self.entries(work, &services)?;
        entries.retain(|entry| entry.at <= work.now);
        entries.truncate(self.sides);
        if let Some(claimed) = &self.claimed {
            let mut unclaimed = services;
            unclaimed
                .retain(|service| !claimed.contains(service) && entries.iter().any(|entry| entry.service == *service));
            if !unclaimed.is_empty() {
                return Ok(Picked { unclaimed, ..Picked::default() });
            }
        }
        work.need(entries.iter().map(|entry| entry.side.conversation), [])?;
        let mut is_missing = false;
        let mut large = Vec::new();
        for entry in entries {
            match self.hand_over(work, entry.side, &mut large) {
                Err(Interrupt::NeedsRead) => is_missing = true,
                Err(Interrupt::Failed(error)) if error.is_corrupt() || error.code() == ErrorCode::VersionTooNew => {
                    picked.problem = Some((entry.side, error));
                }
                handed => picked.handed.extend(handed?),
            }
        }
        picked.deferred = large.into_iter().skip(self.large).collect_vec();
        if is_missing { Err(Interrupt::NeedsRead) } else { Ok(picked) }
    }
}

impl Pick {
    /// The services with messages to transmit, starting after `self.after`.
    fn services(&self, work: &mut Work<'_>, picked: &mut Picked) -> VerbResult<Vec<Rc<str>>> {
        if let Services::One(service) = &self.services {
            return Ok(vec![Rc::clone(service)]);
        }
        let mut services: Vec<Rc<str>> = Vec::new();
        let mut range = OutgoingEntry::by_service();
        if let Some(after) = &self.after {
            range.lower = Bound::Including(OutgoingEntry::after_service(after));
        }
        let mut is_second_round = self.after.is_none();
        // One read per service. That includes services with a route of their own, but there are no more of those than routes.
        while services.len() < SERVICES {
            let key = work.get_keys(StoreName::Turns, range.clone(), Some(1))?.first().and_then(Key::from_value);
            let Some((service, _)) = key.as_ref().and_then(OutgoingEntry::place) else {
                if std::mem::replace(&mut is_second_round, true) {
                    break;
                }
                range = OutgoingEntry::by_service();
                continue;
            };
            if services.contains(&service) {
                break;
            }
            range.lower = Bound::Including(OutgoingEntry::after_service(&service));
            if self.services.has(&service) {
                services.push(service);
            } else if is_second_round && self.after.as_ref() == Some(&service) {
                break;
            }
        }
        picked.after = services.last().cloned();
        (picked.is_partial, picked.has_wrapped) = (services.len() == SERVICES, is_second_round);
        Ok(services)
    }

    /// The entries of the endpoints that can transmit now or later, in the order of transmission.
    fn entries(&self, work: &mut Work<'_>, services: &[Rc<str>]) -> VerbResult<Vec<OutgoingEntry>> {
        let limit = (self.sides + self.except.len()).to_u32().unwrap_or(u32::MAX).saturating_add(1);
        let (mut found, mut is_missing) = (Vec::new(), false);
        let mut read = |work: &mut Work<'_>, range, limit| match work.read_range(
            StoreName::Turns,
            range,
            Some(limit),
            OutgoingEntry::read,
        ) {
            Ok(entries) => {
                let read = entries.len().to_u32().unwrap_or(u32::MAX);
                found.extend(entries);
                Ok(read)
            }
            // Keep going, so that all missing records are read in one phase.
            Err(Interrupt::NeedsRead) => {
                is_missing = true;
                Ok(0)
            }
            Err(interrupt) => Err(interrupt),
        };
        // Usually one read gets all entries. If not, each priority is read too: low ones may have waited long enough to come first.
        let mut is_full = Vec::new();
        for service in services {
            is_full.push(read(work, OutgoingEntry::ready(service), limit)? >= limit);
            read(work, OutgoingEntry::waiting(service), WAITING.saturating_add(limit))?;
        }
        for (service, _) in services.iter().zip(is_full).filter(|(_, is_full)| *is_full) {
            for priority in 1..=10 {
                read(work, OutgoingEntry::ready_of(service, priority), limit)?;
            }
        }
        if is_missing {
            return Err(Interrupt::NeedsRead);
        }
        sort::by_key(&mut found, |entry| entry.side);
        found.dedup_by_key(|entry| entry.side);
        let now = work.now;
        found.retain(|entry| !self.except.contains(&entry.side));
        // Stable, so entries of one level and time stay in the order of their endpoints.
        sort::by(&mut found, |one, other| {
            level(other, now).total_cmp(&level(one, now)).then(one.time.total_cmp(&other.time))
        });
        Ok(found)
    }

    /// A conversation's next messages. The handover is committed before it happens, so that an acknowledgement of a
    /// message that was never handed over can be refused. `large` collects the endpoints whose batch is large.
    fn hand_over(
        &self,
        work: &mut Work<'_>,
        id: EndpointId,
        large: &mut Vec<EndpointId>,
    ) -> VerbResult<Option<Handed>> {
        // An entry that damage has left behind must not hold up the other conversations.
        let Some(mut conversation) = work.conversation(id.conversation)? else { return Ok(None) };
        let Some(side) = conversation.side(id.role) else { return Ok(None) };
        let Some(before) = side.outgoing.as_ref().filter(|outgoing| outgoing.entry.is_some()) else {
            return Ok(None);
        };
        let mut outgoing = before.clone();
        outgoing.sends_early = self.takes_early && !outgoing.is_confirmed;
        // Accepted messages are offered again when their time has come, or when nothing new may be sent.
        let is_over = outgoing.offer_again_at.is_some_and(|at| at <= work.now);
        if is_over || outgoing.next() >= outgoing.window_end(side.next_send) {
            (outgoing.accepted, outgoing.offer_again_at) = (outgoing.acknowledged, None);
        }
        let first = outgoing.next();
        let end = outgoing.window_end(side.next_send).min(first.saturating_add(self.batch.max(1)));
        if first >= end {
            return Ok(None);
        }
        // Both reads are requested before either interrupts the verb, so that they share one read phase.
        let pauses = if self.wants_pauses {
            work.queue_of(side.service).and_then(|queue| pauses::current(work, queue.number))
        } else {
            Ok(Vec::new())
        };
        let about = |interrupt: Interrupt| interrupt.about(&conversation.handle(id.role));
        let runs = read_sent(work, id, first, end - first).map_err(about)?;
        let rows = self.batch_in(&runs, first, end);
        let is_large = rows.iter().map(|(run, index)| run.size_of(*index)).sum::<f64>() >= LARGE;
        if is_large {
            large.push(id);
            if large.len() > self.large {
                return Ok(None);
            }
        }
        let envelopes = envelopes(work, &conversation, id, first, &rows).map_err(about)?;
        let sent_end = outgoing.handed.saturating_sub(outgoing.unsent);
        let history =
            History { sent: sent_end.saturating_sub(first), refused_since: outgoing.refused_since, pauses: pauses? };
        let handed = first + count(envelopes.len());
        outgoing.handed = outgoing.handed.max(handed);
        outgoing.unsent = outgoing.handed.saturating_sub(sent_end.max(handed));
        outgoing.via = Some(Rc::clone(&self.via));
        let is_early = outgoing.is_early();
        if outgoing != *before
            && let Some(side) = conversation.side_mut(id.role)
        {
            side.outgoing = Some(outgoing);
            work.save(conversation);
        }
        Ok(Some(Handed { side: id, first, envelopes, history, is_early, is_large }))
    }

    /// The rows from `first` to `end` that fit one batch, each as its run and its index there.
    fn batch_in<'a>(&self, runs: &'a VecDeque<Rc<Run>>, first: u64, end: u64) -> Vec<(&'a Run, usize)> {
        let most = if self.takes_early { QUEUED_BYTES } else { BYTES };
        let mut rows = Vec::new();
        let mut bytes = 0.0;
        let mut next = first;
        for run in runs {
            // A missing run ends the batch.
            let Some(from) = next.checked_sub(run.first()).and_then(|from| from.to_usize()) else { break };
            for index in from..run.count {
                if next >= end || (bytes > 0.0 && bytes + run.size_of(index) > most) {
                    return rows;
                }
                bytes += run.size_of(index).max(1.0);
                rows.push((&**run, index));
                next += 1;
            }
        }
        rows
    }
}

/// The envelopes of a batch's rows, of which the first has the number `first`.
fn envelopes(
    work: &mut Work<'_>,
    conversation: &Conversation,
    id: EndpointId,
    first: u64,
    rows: &[(&Run, usize)],
) -> VerbResult<Vec<MessageEnvelope>> {
    let mut envelopes = Vec::new();
    let mut is_missing = false;
    for (number, (run, index)) in (first..).zip(rows) {
        match copy_row(run, work, *index) {
            Ok(row) => envelopes.push(envelope(work, conversation, id.role, number, row)),
            // Keep going, so that all missing records are read in one phase.
            Err(Interrupt::NeedsRead) => is_missing = true,
            // The rows before an unreadable one can still go.
            Err(Interrupt::Failed(error)) if error.is_corrupt() && number > first => break,
            Err(interrupt) => return Err(interrupt),
        }
    }
    if is_missing {
        return Err(Interrupt::NeedsRead);
    }
    if envelopes.is_empty() {
        return Err(missing((id, Class::Sent), first).into());
    }
    Ok(envelopes)
}

/// An entry's priority, raised by the time that it has waited.
fn level(entry: &OutgoingEntry, now: Instant) -> f64 {
    (f64::from(entry.priority) + ((now - entry.time).max(0.0) / LEVEL).floor()).min(10.0)
}

fn envelope(
    work: &Work<'_>,
    conversation: &Conversation,
    role: Role,
    sequence: u64,
    row: crate::model::Row,
) -> MessageEnvelope {
    let asked = conversation.to_broker.clone().filter(|broker| **broker != *"current");
    MessageEnvelope {
        message_id: row.id,
        conversation_id: Rc::clone(&conversation.id),
        from_initiator: role == Role::Initiator,
        sequence,
        from_service: Rc::clone(conversation.service(role)),
        from_broker: Rc::clone(&work.context.instance_id),
        to_service: Rc::clone(conversation.service(role.other())),
        to_broker: conversation.far_broker.clone().or(asked),
        contract: Rc::clone(&conversation.contract),
        message_type: row.message_type,
        lifetime: conversation.lifetime.map(|(at, _)| (at - work.now).max(0.0)),
        headers: row.headers,
        body: row.body,
    }
}
