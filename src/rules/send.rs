//! The sending endpoint's part of SEND and END: sequence numbers, retained copies, local delivery or transmission, and
//! state changes. Rows for a remote service are stored at the sender; the transmission queue has no store of its own.

use std::rc::Rc;

use crate::base::Role;
use crate::model::message::{self, count};
use crate::model::{Class, Conversation, EndpointRecord, Outgoing, Row, State};
use crate::rules::dropped::{drop_rows, drop_stored};
use crate::rules::local_delivery::{deliver, is_local};
use crate::rules::remote::arriving;
use crate::store::{Change, StoreName};
use crate::work::{Pending, Purpose, VerbResult, Work};

/// Sends rows on a conversation whose state allows it.
pub(crate) fn send(
    work: &mut Work<'_>,
    mut conversation: Box<Conversation>,
    role: Role,
    rows: Vec<Row>,
) -> VerbResult<()> {
    let side = conversation.require_side(role)?.clone();
    work.changes.counts.sends += count(rows.len());
    if conversation.local.is_none() {
        conversation.local = Some(is_local(work, &conversation)?);
    }
    let is_local = !conversation.transmits(role);
    let has_final_error = side.outgoing.as_ref().is_some_and(|outgoing| outgoing.is_last_word);
    // Nothing may follow a failed endpoint's Error, which may already be transmitted.
    if (is_local || has_final_error) && is_late(work, side.state) {
        // Detects a stale catalog. No other queue record is read on this path.
        work.queue_of(side.service)?;
        let reason = "the far side ended the conversation before the transaction committed";
        drop_rows(work, &conversation, role, &rows, reason);
        return Ok(());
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

/// Stores rows at the sender if its queue retains copies (status 3) or they must be transmitted. One row serves both.
fn keep_copies(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    sequence: u64,
    rows: &[Row],
    is_local: bool,
) -> VerbResult<()> {
    let id = conversation.id_of(role);
    let sender = conversation.require_side_mut(role)?;
    let service = sender.service;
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
    let may_go = sender.state.may_send();
    if sender.outgoing.is_none() && !work.context.transmission.leads_to(&far) {
        // Report it once, so that a misspelt service name is noticed.
        let reason = format!("There is no service \"{far}\" here, and this context has no route to it.");
        work.changes.notification.unsent.push((handle, reason.into()));
    }
    let outgoing = sender.outgoing.get_or_insert_with(Outgoing::default);
    if may_go {
        outgoing.entry = outgoing.entry.or(Some(now));
    }
    let service = sender.service;
    work.changes.notification.transmission |= may_go;
    work.count(service, |counters| counters.outgoing += if may_go { added } else { 0 })
}

/// Whether the peer ended or failed between a transaction's SEND and its commit. This does not fail the commit.
pub(crate) fn is_late(work: &Work<'_>, state: State) -> bool {
    matches!(work.purpose, Purpose::CommitOf(_)) && matches!(state, State::DisconnectedInbound | State::Error)
}

/// Queues an endpoint's final row for the peer, if there is one. With `drops`, the rows still awaiting transmission are
/// dropped, but their retained copies stay.
pub(crate) fn append_last_word(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    row: Option<Row>,
    drops: bool,
    reason: &str,
) -> VerbResult<()> {
    let (id, now, has_row) = (conversation.id_of(role), work.now, row.is_some());
    let side = conversation.require_side_mut(role)?;
    let (service, next) = (side.service, side.next_send);
    // After END, the last sequence number is the EndDialog's.
    let messages_end = next.saturating_sub(u64::from(side.state == State::DisconnectedOutbound));
    let outgoing = side.outgoing.get_or_insert_with(Outgoing::default);
    let first = outgoing.acknowledged;
    let waiting = if outgoing.entry.is_some() { next.saturating_sub(first) } else { 0 };
    if drops {
        outgoing.acknowledged = next;
        outgoing.is_last_word |= has_row;
        let copied: Vec<_> = side.copied_intervals.iter().map(|interval| (interval.from, interval.to)).collect();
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
    })?;
    if drops {
        drop_stored(work, conversation, role, (first, messages_end.saturating_sub(first)), reason);
    }
    Ok(())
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
        // The unsent rows lose their entry and leave the transmission queue. END deletes them.
        let waiting = next.saturating_sub(outgoing.acknowledged);
        work.changes.notification.transmission = true;
        work.count(service, |counters| counters.outgoing = counters.outgoing.saturating_sub(waiting))?;
    }
    if to == State::Error {
        arriving::drop_parked(work, conversation, role)?;
    }
    work.move_state(conversation, role, service, Some(from), Some(to))
}
