//! Adds rows to the receiving endpoint: messages in sequence, EndDialog, Error and DialogTimer.
//!
//! While its queue is off, rows are *held*: they are stored in their final place but hidden from the queue, and the
//! transmission queue shows them. An `own` system row is made by the broker, not the peer, so the peer's END leaves it.

use std::rc::Rc;

use crate::base::{Body, Role, Value};
use crate::model::conversation::endpoint::LastError;
use crate::model::message::{count, system};
use crate::model::{Class, Conversation, Expiry, Held, NEVER, Row, State, System, SystemRow};
use crate::rules::remote::closed;
use crate::rules::send::change_state;
use crate::work::{Pending, VerbResult, Work};

/// Appends rows in sequence, held if the queue is off. `ends`: the last row is an EndDialog.
pub(crate) fn arrive(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    rows: Vec<Row>,
    ends: bool,
) -> VerbResult<()> {
    let id = conversation.id_of(role);
    let side = conversation.require_side_mut(role)?;
    let service = side.service;
    let queue = work.queue_of(service)?;
    let added = count(rows.len());
    let first = side.next_expected;
    side.next_expected += added;
    for (number, row) in (first..).zip(&rows) {
        Expiry::add(&mut side.expiry, number, row.expires);
    }
    if queue.enqueue_enabled {
        side.unread += added;
        work.changes.counts.enqueued += added;
        work.count(service, |counters| counters.ready += added)?;
        work.changes.notification.enqueue(&queue.name);
        if ends {
            change_state(work, conversation, role, State::DisconnectedInbound)?;
        }
    } else {
        let held = side.held.get_or_insert(Held { from: first, ends });
        held.ends |= ends;
        work.changes.notification.transmission = true;
        work.count(service, |counters| counters.held += added)?;
    }
    work.append(Pending { side: id, class: Class::Received, service, is_visible: true, first, sequence: first, rows });
    Ok(())
}

/// Gives an endpoint an Error made by the broker, which puts it in state ER once it is in the queue.
pub(crate) fn fail(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    code: i32,
    description: &str,
) -> VerbResult<()> {
    let side = conversation.require_side(role)?;
    work.queue_of(side.service)?;
    if side.system.iter().any(|row| row.kind == System::Error && row.held) {
        // A held Error already reports the failure.
        return Ok(());
    }
    fail_anew(work, conversation, role, code, description)
}

/// Like [`fail`], even if an Error is already held.
pub(crate) fn fail_anew(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    code: i32,
    description: &str,
) -> VerbResult<()> {
    let row = error_row(work, f64::from(code), description);
    arrive_own(work, conversation, role, System::Error, row)
}

/// Adds the DialogTimer of an expired timer. It is received before all other rows.
pub(crate) fn time_out(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    name: Rc<str>,
    body: Body,
) -> VerbResult<()> {
    // A saga's run is its rows in sequence, so its timer becomes an event of the kind that it is named after.
    if work.queue_of(conversation.require_side(role)?.service)?.is_saga {
        let row = system_row(work, &name, body);
        return arrive(work, conversation, role, vec![row], false);
    }
    let row = system_row(work, system::DIALOG_TIMER, body);
    arrive_own(work, conversation, role, System::DialogTimer, row)?;
    if let Some(added) = conversation.side_mut(role).as_mut().and_then(|side| side.system.last_mut()) {
        added.timer = Some(name);
    }
    Ok(())
}

pub(crate) fn error_row(work: &Work<'_>, code: f64, description: &str) -> Row {
    let body = Value::object(vec![("code", Value::from(code)), ("description", Value::from(description))]);
    system_row(work, system::ERROR, Body::small(body))
}

/// A row made by the broker, with a new id.
pub(crate) fn system_row(work: &Work<'_>, message_type: &str, body: Body) -> Row {
    Row {
        message_type: message_type.into(),
        id: work.context.host.ids.uuid(),
        time: work.now,
        expires: NEVER,
        headers: None,
        body,
    }
}

/// Adds a row made by the broker. It shows the sequence number that the endpoint expects next.
fn arrive_own(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    kind: System,
    row: Row,
) -> VerbResult<()> {
    let sequence = conversation.require_side(role)?.next_expected;
    arrive_system(work, conversation, role, (kind, true), row, sequence)
}

/// Adds an Error from the peer. It is received before the messages, whatever its sequence number.
pub(crate) fn arrive_error(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    row: Row,
    sequence: u64,
) -> VerbResult<()> {
    arrive_system(work, conversation, role, (System::Error, false), row, sequence)
}

/// Adds a message redriven from the error queue. It is received before the others and keeps its sequence number.
pub(crate) fn give_back(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    row: Row,
    sequence: u64,
) -> VerbResult<()> {
    arrive_system(work, conversation, role, (System::Returned, true), row, sequence)
}

/// Adds a system row, held if the queue is off. System rows are received before rows in sequence.
fn arrive_system(
    work: &mut Work<'_>,
    conversation: &mut Conversation,
    role: Role,
    (kind, own): (System, bool),
    row: Row,
    sequence: u64,
) -> VerbResult<()> {
    let id = conversation.id_of(role);
    let side = conversation.require_side_mut(role)?;
    let service = side.service;
    let queue = work.queue_of(service)?;
    let held = !queue.enqueue_enabled;
    let number = side.next_system;
    side.next_system += 1;
    if kind == System::Error {
        side.error = Some(Rc::new(LastError::of(&row.body.value.value())));
    }
    side.system.push(SystemRow { kind, number, held, own, timer: None });
    if held {
        work.changes.notification.transmission = true;
        work.count(service, |counters| counters.held += 1)?;
    } else {
        side.unread += 1;
        work.changes.counts.enqueued += 1;
        work.count(service, |counters| counters.ready += 1)?;
        work.changes.notification.enqueue(&queue.name);
        if kind == System::Error {
            change_state(work, conversation, role, State::Error)?;
        }
    }
    work.append(Pending {
        side: id,
        class: Class::System,
        service,
        is_visible: true,
        first: number,
        sequence,
        rows: vec![row],
    });
    Ok(())
}

/// Moves held rows into a queue that is on again. A peer that has ENDed and has nothing else to send is finished.
pub(crate) fn release(work: &mut Work<'_>, conversation: &mut Conversation, role: Role) -> VerbResult<()> {
    // The caller has the endpoint from the ready index, where damage may have left an entry behind.
    let Some(side) = conversation.side_mut(role).as_mut() else { return Ok(()) };
    let released = side.held_count();
    let ends = side.held.take().is_some_and(|held| held.ends);
    let fails = side.system.iter().any(|row| row.held && row.kind == System::Error);
    for row in &mut side.system {
        row.held = false;
    }
    side.unread += released;
    let held_entry = side.held_entry.take();
    side.entry = side.entry.or(held_entry);
    let service = side.service;
    let queue = work.queue_of(service)?;
    work.changes.counts.enqueued += released;
    work.count(service, |counters| {
        counters.held = counters.held.saturating_sub(released);
        counters.ready += released;
    })?;
    work.changes.notification.enqueue(&queue.name);
    work.changes.notification.transmission = true;
    if fails {
        change_state(work, conversation, role, State::Error)?;
    } else if ends {
        change_state(work, conversation, role, State::DisconnectedInbound)?;
    }
    // Late delivery may have moved only some of the peer's messages: see `local_delivery`.
    if conversation.side(role.other()).is_some_and(|peer| peer.outgoing.is_none()) {
        finish_outbound(work, conversation, role.other())?;
    }
    Ok(())
}

/// Finishes an endpoint if it is in state DO. Call it when none of its rows is held or awaits transmission.
pub(crate) fn finish_outbound(work: &mut Work<'_>, conversation: &mut Conversation, role: Role) -> VerbResult<()> {
    let is_over = conversation.side(role).is_some_and(|side| side.state == State::DisconnectedOutbound);
    if is_over { closed::finish(work, conversation, role) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{Bits, Error, ErrorCode};
    use crate::context::Context;
    use crate::context::test_host::{NOW, test_host};
    use crate::model::{Catalog, DEFAULT, EndpointRecord};
    use crate::rules::send::send;
    use crate::work::{ChangeSet, Purpose, ReadSet};

    fn dialog_without_target() -> Conversation {
        Conversation {
            number: 1,
            bits: Bits::from_halves(1, 1),
            id: "id".into(),
            contract: DEFAULT.into(),
            created_at: NOW,
            lifetime: None,
            initiator_service: "shop".into(),
            target_service: "kitchen".into(),
            to_broker: None,
            far_broker: None,
            local: Some(true),
            initiator: Some(EndpointRecord::new(1, State::Conversing, 5, None)),
            target: None,
            reuse: None,
            lane: None,
            closes: None,
        }
    }

    /// Runs a step with a row for the missing target, and expects an internal error without an effect.
    fn assert_internal_error(step: impl FnOnce(&mut Work<'_>, &mut Conversation, Row) -> VerbResult<()>) {
        let context = Context::new(test_host(), Rc::default(), "instance".into(), Catalog::default());
        let mut work = Work {
            context: &context,
            catalog: context.catalog(),
            is_fresh: true,
            now: NOW,
            purpose: Purpose::Commit,
            call: 0,
            reads: &mut ReadSet::default(),
            changes: &mut ChangeSet::default(),
        };
        let row = system_row(&work, DEFAULT, Body::none());
        let result = step(&mut work, &mut dialog_without_target(), row);
        let error = Error::from(result.expect_err("the row would be lost"));
        assert_eq!(error.code(), ErrorCode::Terminated);
        assert!(error.details().iter().any(|(name, _)| *name == "invariant"));
        assert_eq!(work.changes.effects, 0);
    }

    #[test]
    fn a_message_for_a_missing_endpoint_is_an_internal_error() {
        assert_internal_error(|work, dialog, row| arrive(work, dialog, Role::Target, vec![row], false));
    }

    #[test]
    fn a_system_row_for_a_missing_endpoint_is_an_internal_error() {
        assert_internal_error(|work, dialog, row| give_back(work, dialog, Role::Target, row, 0));
    }

    #[test]
    fn a_message_from_a_missing_endpoint_is_an_internal_error() {
        assert_internal_error(|work, dialog, row| send(work, dialog.boxed(), Role::Target, vec![row]));
    }
}
