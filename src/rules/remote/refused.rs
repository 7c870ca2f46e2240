//! A message that its transport has refused, and that is on hold in the transmission queue.
//!
//! It keeps its number, and the conversation's later messages wait behind it. The hold is a back-off without an end, so
//! its due row leads to it. [`holds`](crate::rules::holds) lists it after the messages whose handlers have failed.

use std::rc::Rc;

use super::acknowledge::release;
use crate::base::ids::text;
use crate::base::{Body, CollectVec, EndpointId, Role, Value};
use crate::model::message::count;
use crate::model::{Class, Conversation, Due, DueKind, FailedAt, NEVER, RETRY_KEY, Thrown};
use crate::rules::holds::Hold;
use crate::rules::run_reader::find_row;
use crate::store::{Change, Range, StoreName};
use crate::work::{VerbResult, Work, for_all, pass_over};

/// In the list of holds, a refused message has this stamp plus the number of its side.
const FIRST_STAMP: u64 = 1 << 51;

/// The hold of an endpoint's first unacknowledged message, if it has one.
pub(crate) fn hold_of(work: &Work<'_>, conversation: &Conversation, role: Role) -> Option<Hold> {
    let outgoing = conversation.side(role)?.outgoing.as_ref().filter(|outgoing| outgoing.is_on_hold())?;
    let (id, handle) = (conversation.id_of(role), conversation.handle(role));
    let failed = FailedAt {
        queue: Rc::clone(&handle),
        handle,
        lane: None,
        sequence: outgoing.acknowledged,
        attempts: outgoing.attempts,
        error: Thrown { name: "Refused".into(), message: Rc::clone(&outgoing.reason), code: outgoing.code.clone() },
        stack: "".into(),
        endpoint: Rc::clone(&work.context.host.name),
        at: outgoing.refused_since.unwrap_or_default(),
        was_delayed: true,
        reason: None,
        may_be_applied: outgoing.handed.saturating_sub(outgoing.unsent) > outgoing.acknowledged,
    };
    let row = (Class::Sent, outgoing.acknowledged);
    Some(Hold { id, row, stamp: FIRST_STAMP + id.number(), failed: Rc::new(failed) })
}

/// At most `limit` holds from the stamp `from` on, and the stamp of the next one.
pub(crate) fn page(work: &mut Work<'_>, from: u64, limit: u32) -> VerbResult<(Vec<Hold>, Option<u64>)> {
    let key = |kind, number| Due { at: NEVER, stamp: 0, kind, number }.key();
    let range = Range::up_to(key(DueKind::Transmit, from.saturating_sub(FIRST_STAMP)), key(DueKind::Expiry, 0));
    let mut rows: Vec<Due> =
        work.get_keys(StoreName::Due, range, Some(limit + 1))?.iter().filter_map(Due::read).collect_vec();
    let next = if count(rows.len()) > u64::from(limit) { rows.pop().map(|due| FIRST_STAMP + due.number) } else { None };
    let mut holds = Vec::new();
    for_all(rows.iter(), &mut |due| {
        let id = EndpointId::from_number(due.number);
        let conversation = pass_over(work.conversation(id.conversation), &mut None)?.flatten();
        holds.extend(conversation.and_then(|conversation| hold_of(work, &conversation, id.role)));
        Ok(())
    })?;
    Ok((holds, next))
}

/// Gives a sent row a new idempotency key, because a server may have stored its refusal, then these headers, and perhaps
/// another body. No context caches a sent run, so it may change.
pub(crate) fn rewrite(
    work: &mut Work<'_>,
    (id, number): (EndpointId, u64),
    headers: &Value,
    body: Option<&Body>,
) -> VerbResult<()> {
    let (run, index) = find_row(work, id, Class::Sent, number)?;
    let mut run = Rc::unwrap_or_clone(run);
    let set = |column: &Value, value: Value| {
        Value::list((0..run.count).map(|at| if at == index { value.clone() } else { column.item(at) }).collect_vec())
    };
    let key = Value::object(vec![(RETRY_KEY, Value::from(&*text(work.context.host.ids.uuid())))]);
    run.columns.headers = set(&run.columns.headers, run.columns.headers.item(index).merged(&key).merged(headers));
    if let Some(body) = body {
        // The new body is in the run however large it is, because no key of `bodies` is ever used twice.
        if run.large_between(index, index + 1).next().is_some() {
            work.write(Change::Delete(StoreName::Bodies, run.body_key(index)));
        }
        run.columns.size = (run.columns.size - run.size_of(index)).max(0.0) + body.size;
        run.columns.large.retain(|(large, _)| *large != index);
        run.columns.bodies = set(&run.columns.bodies, body.value.value());
        run.columns.packings = set(&run.columns.packings, body.packing.into());
    }
    work.write(Change::Put(StoreName::Messages, run.key(), run.record()));
    // A queue with retention shows the row.
    if let Some(queue) = run.service.and_then(|service| work.catalog.queue_of(service)) {
        work.changes.notification.touch_all(&queue.name);
    }
    Ok(())
}

/// Sends the message again, or deletes it. Either way its conversation goes on. Returns how many holds that has ended.
pub(crate) fn end_hold(work: &mut Work<'_>, (id, number): (EndpointId, u64), discard: bool) -> VerbResult<u64> {
    let mut conversation = work.require_conversation(id.conversation)?;
    let outgoing = conversation.require_side_mut(id.role)?.outgoing.as_mut();
    if !outgoing
        .is_some_and(|outgoing| outgoing.entry.is_some() && outgoing.acknowledged == number && outgoing.end_hold())
    {
        return Ok(0);
    }
    if discard {
        release(work, &mut conversation, id.role, number + 1)?;
    }
    work.save(conversation);
    Ok(1)
}
