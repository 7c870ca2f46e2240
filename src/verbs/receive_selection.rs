//! Chooses what RECEIVE reads: the conversation or group that the caller names, or else the first free group in receive order.

use crate::base::{Error, Role};
use crate::model::{Conversation, Owner, QueueDefinition};
use crate::rules::message_reader::{Allowance, read_rows, ready_count};
use crate::rules::reading_order::Reader;
use crate::rules::receive_order::{ReceiveOrder, Sides};
use crate::rules::{membership, skips};
use crate::verbs::errors;
use crate::verbs::receive::{ReceiveOptions, Received};
use crate::work::{Interrupt, VerbResult, Work, pass_over};

/// Locks the chosen group and reads its ready rows. The result is empty if another reader holds the named group.
pub(super) fn select(
    work: &mut Work<'_>,
    queue: &QueueDefinition,
    options: &ReceiveOptions,
    top: Option<u64>,
) -> VerbResult<Received> {
    let &ReceiveOptions { activated: is_handler, skipper, .. } = options;
    let reader = Reader { is_handler, is_named: options.conversation.is_some(), skipper };
    if !skips::check(work, queue, skipper)? {
        return Ok(Received::default());
    }
    let sides = match (&options.conversation, &options.group) {
        (Some(handle), _) => one_conversation(work, queue, handle, reader)?,
        (None, Some(group)) => one_group(work, queue, group, reader, top)?,
        (None, None) => return first_ready(work, queue, reader, top),
    };
    read_sides(work, sides, reader, top)
}

fn one_conversation(work: &mut Work<'_>, queue: &QueueDefinition, handle: &str, reader: Reader) -> VerbResult<Sides> {
    let (conversation, role) = work.endpoint(handle)?;
    if !is_on(work, queue, &conversation, role) {
        return Err(work.not_found(handle).into());
    }
    let id = conversation.id_of(role);
    // The lock would keep a skipped message from other readers for as long as this one waits.
    let is_available = !work.context.skips.stops(id, reader.skipper) && work.try_lock(&conversation.group(role))?;
    Ok(Sides::One(is_available.then_some(id)))
}

fn one_group(
    work: &mut Work<'_>,
    queue: &QueueDefinition,
    id: &str,
    reader: Reader,
    top: Option<u64>,
) -> VerbResult<Sides> {
    let id = id.to_ascii_lowercase();
    let member = membership::any_member(work, &id)?;
    let Some((conversation, role)) = member.filter(|(conversation, role)| is_on(work, queue, conversation, *role))
    else {
        return Err(errors::group_not_in_queue(&id, &queue.name).into());
    };
    let group = conversation.group(role);
    if !work.try_lock(&group)? {
        return Ok(Sides::One(None));
    }
    match membership::stored_alone(work, &group)? {
        None => Sides::of_group(work, (queue.number, &group), reader, top),
        alone => Ok(Sides::One(alone)),
    }
}

/// Reads the first group in receive order that is free and readable. A transaction holds the group from here on. Also
/// records which entry comes next and which groups were held, so that the next RECEIVE can prefetch its records and lock.
pub(super) fn first_ready(
    work: &mut Work<'_>,
    queue: &QueueDefinition,
    reader: Reader,
    top: Option<u64>,
) -> VerbResult<Received> {
    let mut order = ReceiveOrder::for_reader(queue.number, reader).resume(work)?;
    while let Some(entry) = order.next(work)? {
        let sides = Sides::of(work, &entry, reader, top)?;
        let received = pass_over(read_sides(work, sides, reader, top), &mut order.problem)?.unwrap_or_default();
        if received.consumes.is_empty() {
            continue;
        }
        match work.try_lock(&entry.group) {
            Ok(true) => {
                order.keep(work);
                note_passed_over(work, order.problem.take());
                let left = received
                    .consumes
                    .iter()
                    .rfind(|consume| consume.side == entry.side)
                    .and_then(|consume| consume.left);
                work.context.heads.expect(queue.number, order.after(entry, left));
                return Ok(received);
            }
            Ok(false) => {}
            Err(wanted) => {
                work.context.heads.expect(queue.number, order.before(entry));
                return Err(wanted);
            }
        }
    }
    order.keep(work);
    let (expected, problem) = order.after_all();
    work.context.heads.expect(queue.number, expected);
    problem.map_or_else(|| Ok(Received::default()), |problem| Err(problem.into()))
}

/// Reads one endpoint after another, up to the allowance. An unreadable one is skipped, unless nothing else was received.
fn read_sides(work: &mut Work<'_>, mut sides: Sides, reader: Reader, top: Option<u64>) -> VerbResult<Received> {
    let mut allowance = Allowance::new(top);
    let (mut received, mut problem, mut is_missing) = (Received::default(), None, false);
    while !allowance.is_used_up()
        && let Some(side) = sides.next(work)?
    {
        let conversation = pass_over(work.stored(side.conversation), &mut problem)?.flatten();
        let Some(conversation) = conversation else { continue };
        let (owner, wanted) = (Owner::of(&conversation, side.role), allowance.rows);
        match read_rows(work, &conversation, (side, reader), &owner, &mut allowance, &mut received.rows) {
            // It goes on, so that the rows of a group's conversations are read in one phase.
            Err(Interrupt::NeedsRead) => {
                is_missing = true;
                allowance.rows = wanted.saturating_sub(ready_count(work, &conversation, side));
            }
            _ if is_missing => {}
            consumes => received.consumes.extend(pass_over(consumes, &mut problem)?.unwrap_or_default()),
        }
    }
    if is_missing {
        return Err(Interrupt::NeedsRead);
    }
    match sides.finish(work).or(problem) {
        Some(problem) if received.consumes.is_empty() => Err(problem.into()),
        problem => {
            note_passed_over(work, problem);
            Ok(received)
        }
    }
}

/// Leaves an unreadable record for a background repair, so that it does not delay this RECEIVE.
pub(super) fn note_passed_over(work: &Work<'_>, problem: Option<Error>) {
    if problem.is_some() {
        work.context.passed_over.replace(problem);
    }
}

fn is_on(work: &Work<'_>, queue: &QueueDefinition, conversation: &Conversation, role: Role) -> bool {
    conversation
        .side(role)
        .and_then(|side| work.catalog.service_by_number(side.service))
        .is_some_and(|service| service.queue == queue.number)
}
