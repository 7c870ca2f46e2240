//! The sending endpoint's part of SEND and END: sequence numbers, retained copies, local delivery or transmission, and
//! state changes. Rows for a remote service are stored at the sender; the transmission queue has no store of its own.

use std::rc::Rc;

use crate::base::{CollectVec, Role};
use crate::model::message::{self, count};
use crate::model::{Class, Conversation, EndpointRecord, Outgoing, Row, State, Status};
use crate::rules::archive::{self, Term};
use crate::rules::dropped::{self, Tail, Why, drop_rows};
use crate::rules::local_delivery::{deliver, is_local};
use crate::rules::remote::arriving;
use crate::store::{Change, StoreName};
use crate::work::{Pending, Purpose, VerbResult, Work};

/// Sends rows on a conversation whose state allows it, or drops them if they are [late](is_late).
pub(crate) fn send(
    work: &mut Work<'_>,
    mut conversation: Box<Conversation>,
    role: Role,
    rows: Vec<Row>,
) -> VerbResult<()> {
    let side = conversation.require_side(role)?.clone();
    work.changes.counts.sends += count(rows.len());
    conversation.local = Some(has_local_peer(work, &conversation)?);
    let is_local = !conversation.transmits(role);
    if let Some(why) = dropped::why_over(&side) {
        // Detects a stale catalog. No other queue record is read on this path.
        work.queue_of(side.service)?;
        return drop_rows(work, &conversation, role, (side.next_send, rows), why);
    }

    let sequence = side.next_send;
    conversation.require_side_mut(role)?.next_send = sequence + count(rows.len());
    keep_copies(work, &mut conversation, role, sequence, &rows, is_local)?;
    if side.state == State::StartedOutbound {
        change_state(work, &mut conversation, role, State::Conversing)?;
    }
    if is_local {
        deliver(work, &mut conversation, role, rows)?;
    } else {
        transmit(work, &mut conversation, role, count(rows.len()))?;
    }
    work.save(conversation);
    Ok(())
}

/// Whether a SEND would stay in this broker. The conversation's first SEND settles that.
pub(crate) fn has_local_peer(work: &mut Work<'_>, conversation: &Conversation) -> VerbResult<bool> {
    conversation.local.map_or_else(|| is_local(work, conversation), Ok)
}

/// Stores rows at the sender if its queue retains copies (status 3) or they must be transmitted. One row serves both.
fn keep_copies(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    sequence: u64,
    rows: &[Row],
    is_local: bool,
) -> VerbResult<()> {
    let (id, service) = (conversation.id_of(role), conversation.require_side(role)?.service);
    if archive::is_immediate(work, service) {
        let origin = archive::origin(work, conversation, role);
        let copies = archive::of_rows(work, &origin, rows.to_vec(), sequence, Status::RetainedSent)?;
        archive::put(work, &origin, &copies, Term::UntilPurged)?;
    }
    let sender = conversation.require_side_mut(role)?;
    let retains = work.catalog.queue_of(service).is_some_and(|queue| queue.retention);
    if !retains && is_local {
        return Ok(());
    }
    if retains {
        let added = count(rows.len());
        EndpointRecord::add_interval(&mut sender.copied_intervals, sequence, sequence + added);
        sender.copies += added;
        work.count(service, |counters| counters.copies += added)?;
    }
    work.append(Pending {
        side: id,
        class: Class::Sent,
        service,
        is_visible: retains,
        first: sequence,
        sequence,
        rows: rows.to_vec(),
    });
    Ok(())
}

/// Marks `added` stored rows as awaiting transmission to a service that is not in this broker.
fn transmit(work: &mut Work<'_>, conversation: &mut Conversation, role: Role, added: u64) -> VerbResult<()> {
    let now = work.now;
    let (handle, far) = (conversation.handle(role), Rc::clone(conversation.service(role.other())));
    let sender = conversation.require_side_mut(role)?;
    if sender.outgoing.is_none() && !work.context.routes.leads_to(&far) {
        // Report it once, so that a misspelt service name is noticed.
        let reason = format!("There is no service \"{far}\" here, and this context has no route to it.");
        work.changes.notification.unsent.push((handle, reason.into()));
    }
    let outgoing = sender.outgoing.get_or_insert_with(Outgoing::default);
    outgoing.entry = outgoing.entry.or(Some(now));
    let service = sender.service;
    work.changes.notification.transmission = true;
    work.count(service, |counters| counters.outgoing += added)
}

/// Whether the peer ended or failed before a handler's SEND, or between another transaction's SEND and its commit.
/// Neither could have known, so the message is dropped and the rest of the work commits.
pub(crate) fn is_late(work: &Work<'_>, state: State) -> bool {
    (work.changes.is_of_handler || matches!(work.purpose, Purpose::CommitOf(_)))
        && matches!(state, State::DisconnectedInbound | State::Error)
}

/// What becomes of the rows that still await transmission. Their retained copies stay in any case.
#[derive(Clone, Copy)]
pub(crate) enum Unsent<'a> {
    Transmitted,
    Dropped(Why<'a>),
    /// WITH CLEANUP names their removal.
    Deleted,
}

/// Queues an endpoint's final row for the peer, if there is one.
pub(crate) fn append_last_word(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    row: Option<Row>,
    unsent: Unsent<'_>,
) -> VerbResult<()> {
    let (id, now, has_row) = (conversation.id_of(role), work.now, row.is_some());
    if let Unsent::Dropped(why) = unsent
        && let Some(tail) = Tail::unsent(id, conversation.require_side(role)?)
    {
        tail.drop(work, conversation, role, why)?;
    }
    let drops = !matches!(unsent, Unsent::Transmitted);
    let side = conversation.require_side_mut(role)?;
    let (service, next) = (side.service, side.next_send);
    let outgoing = side.outgoing.get_or_insert_with(Outgoing::default);
    let first = outgoing.acknowledged;
    let waiting = if outgoing.entry.is_some() { next.saturating_sub(first) } else { 0 };
    if drops {
        outgoing.acknowledged = next;
        outgoing.end_hold();
        outgoing.is_last_word |= has_row;
        let copied: Vec<_> = side.copied_intervals.iter().map(|interval| (interval.from, interval.to)).collect_vec();
        let is_copied = |number: u64| copied.iter().any(|(from, to)| (*from..*to).contains(&number));
        work.changes
            .drop_rows(&|pending| pending.side == id && pending.class == Class::Sent && !is_copied(pending.first));
        // Delete the gaps between copies, but not number `next`, which the Error takes.
        let mut from = 0;
        for (copy, end) in copied.iter().copied().chain([(next, next)]) {
            if from < copy {
                let range = message::keys_between(id, Class::Sent, from, copy - 1);
                if side.has_bodies {
                    work.write(Change::DeleteRange(StoreName::Bodies, range.clone()));
                }
                work.write(Change::DeleteRange(StoreName::Messages, range));
            }
            from = end;
        }
    }
    outgoing.entry = has_row.then(|| outgoing.entry.unwrap_or(now));
    if let Some(row) = row {
        side.next_send += 1;
        work.append(Pending {
            side: id,
            class: Class::Sent,
            service,
            is_visible: false,
            first: next,
            sequence: next,
            rows: vec![row],
        });
    }
    work.changes.notification.transmission = true;
    work.count(service, |counters| {
        if drops {
            counters.outgoing = counters.outgoing.saturating_sub(waiting);
        }
        counters.outgoing += u64::from(has_row);
    })
}

/// Drops the rows that a failed endpoint can never transmit, without waiting for its END.
pub(crate) fn drop_unsent(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    why: Why<'_>,
) -> VerbResult<()> {
    let side = conversation.require_side(role)?;
    if side.has_last_word() || Tail::unsent(conversation.id_of(role), side).is_none() {
        return Ok(());
    }
    append_last_word(work, conversation, role, None, Unsent::Dropped(why))
}

/// Changes an endpoint's state. DI and ER stop its transmission, except of a final Error; ER also drops parked rows.
pub(crate) fn change_state(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    to: State,
) -> VerbResult<()> {
    let side = conversation.require_side_mut(role)?;
    let from = std::mem::replace(&mut side.state, to);
    let (service, next) = (side.service, side.next_send);
    let goes = side.has_last_word();
    if matches!(to, State::DisconnectedInbound | State::Error)
        && let Some(outgoing) = side.outgoing.as_mut().filter(|_| !goes)
        && outgoing.entry.take().is_some()
    {
        // The unsent rows lose their entry and leave the transmission queue. END drops them.
        let waiting = next.saturating_sub(outgoing.acknowledged);
        work.changes.notification.transmission = true;
        work.count(service, |counters| counters.outgoing = counters.outgoing.saturating_sub(waiting))?;
    }
    if to == State::Error {
        arriving::drop_parked(work, conversation, role)?;
    }
    work.move_state(conversation, role, service, Some(from), Some(to))
}
