//! Messages that have failed for good and are on hold in their conversation.
//!
//! A hold is a back-off without an end, so its due row sorts after all others, and one range lists the holds of every
//! queue in the order in which they began. That row also keeps what only a list of failures needs, such as the stack.
//! Messages that a transport has [`refused`] follow in the list.

use std::rc::Rc;

use crate::base::{CollectVec, EndpointId, Error, Role, sort};
use crate::model::lane::{named, names_of_key};
use crate::model::message::count;
use crate::model::record::{self, float};
use crate::model::{Class, Due, DueKind, EndpointRecord, FIRST_QUEUE, FailedAt, Failure, Lane, NEVER, Thrown, due};
use crate::rules::dependencies::invalid;
use crate::rules::failures::{self, Kept};
use crate::rules::remote::refused;
use crate::rules::{by_key, discard, finish, removal, resume, skips};
use crate::store::{Bound, Key, Range, StoreName};
use crate::work::{VerbResult, Work, for_all, pass_over};

/// The most holds in a page.
const PAGE: u32 = 256;
/// The due rows of refused messages have the stamp 0.
const FIRST_STAMP: u64 = 1;

/// A message on hold.
pub(crate) struct Hold {
    pub(crate) id: EndpointId,
    pub(crate) row: (Class, u64),
    /// The stamp of its due row.
    pub(crate) stamp: u64,
    pub(crate) failed: Rc<FailedAt>,
}

/// Adds the failure to the due row of a hold that has just begun.
pub(crate) fn describe(work: &mut Work<'_>, handle: &str, row: (Class, u64), failure: &Failure) -> VerbResult<()> {
    let (conversation, role) = work.endpoint(handle)?;
    let retry = conversation.require_side(role)?.active_retries().find(|retry| retry.row == row);
    let until = retry.and_then(|retry| retry.until);
    let until = until.ok_or_else(|| Error::internal("a hold is stored before it is described"))?;
    let Failure { error, stack, endpoint, .. } = failure;
    let details = [Some(&*error.name), error.code.as_deref(), Some(&**stack), Some(&**endpoint)];
    let id = conversation.id_of(role);
    work.put_due(&Due::retry(id, until), due::hold_record(id, work.now, details.map(record::optional)));
    Ok(())
}

/// The due rows of the holds, from this stamp on.
fn due_rows(work: &mut Work<'_>, from: u64, limit: Option<u32>) -> VerbResult<Vec<Due>> {
    let range = Range { lower: Bound::Including(Key::list([NEVER.into(), float(from).into()])), ..Range::all() };
    Ok(work.get_keys(StoreName::Due, range, limit)?.iter().filter_map(Due::read).collect_vec())
}

/// How many there are. It reads only their keys.
pub(crate) fn total(work: &mut Work<'_>) -> VerbResult<u64> {
    Ok(count(
        due_rows(work, 0, None)?.iter().filter(|due| matches!(due.kind, DueKind::Retry | DueKind::Transmit)).count(),
    ))
}

/// Whether there is one from this stamp on.
pub(crate) fn any_from(work: &mut Work<'_>, from: u64) -> VerbResult<bool> {
    Ok(!due_rows(work, from.max(FIRST_STAMP), Some(1))?.is_empty()
        || refused::page(work, from, 0)?.1.is_some()
        || !unstored(work, None, from)?.is_empty())
}

/// The holds from the stamp `from` on, and the stamp at which the next page begins. With a key, those of its lanes. It
/// may leave out those that lack the `wanted` id or queue. The last page also has the [`unstored`] ones.
pub(crate) fn page(
    work: &mut Work<'_>,
    key: Option<&Rc<str>>,
    wanted: (Option<&Rc<str>>, Option<&Rc<str>>),
    from: u64,
) -> VerbResult<(Vec<Hold>, Option<u64>)> {
    // Both are requested before the first `?`, so that they share one read phase.
    let sent = if key.is_none() { refused::page(work, from, PAGE) } else { Ok((Vec::new(), None)) };
    let (mut holds, mut next) = stored_page(work, key, wanted, from.max(FIRST_STAMP))?;
    let (sent, next_sent) = sent?;
    if next.is_none() {
        holds.extend(sent);
        next = next_sent;
    }
    if next.is_none() {
        holds.extend(unstored(work, key, from)?);
    }
    Ok((holds, next))
}

/// The holds without a due row: invalid staged messages, and those that this context has skipped.
fn unstored(work: &mut Work<'_>, key: Option<&Rc<str>>, from: u64) -> VerbResult<Vec<Hold>> {
    let mut holds = invalid::as_holds(work, key, from)?;
    holds.append(&mut skips::as_holds(work, key, from)?);
    Ok(holds)
}

fn stored_page(
    work: &mut Work<'_>,
    key: Option<&Rc<str>>,
    wanted: (Option<&Rc<str>>, Option<&Rc<str>>),
    from: u64,
) -> VerbResult<(Vec<Hold>, Option<u64>)> {
    let is_narrow = key.or(wanted.0).or(wanted.1).is_some();
    if due_rows(work, from, Some(if is_narrow { 1 } else { PAGE + 1 }))?.is_empty() {
        return Ok((Vec::new(), None));
    }
    let numbers = match key {
        Some(key) => Some(lanes_of_key(work, key)?),
        None => failures::conversations(work, wanted, Kept::InPlace, PAGE)?,
    };
    let mut rows = match numbers {
        Some(numbers) => due_rows_of(work, &numbers, from)?,
        None => due_rows(work, from, Some(PAGE + 1))?,
    };
    let next = if count(rows.len()) > u64::from(PAGE) { rows.pop().map(|due| due.stamp) } else { None };
    let mut holds = Vec::new();
    for_all(rows.iter().filter(|due| due.kind == DueKind::Retry), &mut |due| {
        // An unreadable conversation must not hide the other holds.
        holds.extend(pass_over(read(work, due), &mut None)?.flatten());
        Ok(())
    })?;
    Ok((holds, next))
}

fn lanes_of_key(work: &mut Work<'_>, key: &Rc<str>) -> VerbResult<Vec<u64>> {
    // Detects a stale catalog, which could lack a queue.
    work.queue(FIRST_QUEUE)?;
    let catalog = Rc::clone(&work.catalog);
    let mut numbers = Vec::new();
    for_all(catalog.queues.keys().filter_map(|name| catalog.services.get(name)), &mut |service| {
        numbers.extend(work.read_range(StoreName::Members, names_of_key(service.number, key), None, named)?);
        Ok(())
    })?;
    Ok(numbers)
}

fn due_rows_of(work: &mut Work<'_>, numbers: &[u64], from: u64) -> VerbResult<Vec<Due>> {
    let mut rows = Vec::new();
    for conversation in by_key::read_all(work, numbers)? {
        for role in [Role::Initiator, Role::Target] {
            let retries = conversation.side(role).into_iter().flat_map(EndpointRecord::active_retries);
            let holds = retries.filter_map(|retry| retry.until).filter(|(at, stamp)| *at == NEVER && *stamp >= from);
            rows.extend(holds.map(|until| Due::retry(conversation.id_of(role), until)));
        }
    }
    sort::by_key(&mut rows, |due| due.stamp);
    Ok(rows)
}

/// The hold of a due row. `None` if damage has left the row without one.
pub(crate) fn read(work: &mut Work<'_>, due: &Due) -> VerbResult<Option<Hold>> {
    let id = EndpointId::from_number(due.number);
    // Both are requested before the first `?`, so that they share one read phase.
    let (record, conversation) = (work.get(StoreName::Due, due.key()), work.conversation(id.conversation));
    let (Some(record), Some(conversation)) = (record?, conversation?) else { return Ok(None) };
    let Some(side) = conversation.side(id.role) else { return Ok(None) };
    let Some(retry) = side.active_retries().find(|retry| retry.until == Some((NEVER, due.stamp))) else {
        return Ok(None);
    };
    // Builds up to 0.5 store only the time.
    let (at, [name, code, stack, endpoint]) = due::read_hold(&record);
    let failed = FailedAt {
        queue: work.queue_of(side.service)?.name,
        handle: conversation.handle(id.role),
        lane: Lane::of(&conversation).map(|lane| (lane.key, lane.priority)),
        sequence: retry.row.1,
        attempts: retry.attempts,
        error: Thrown {
            name: name.unwrap_or_else(|| "Error".into()),
            message: retry.error.clone().unwrap_or_default(),
            code,
        },
        stack: stack.unwrap_or_default(),
        endpoint: endpoint.unwrap_or_default(),
        at,
        was_delayed: false,
        may_be_applied: side.may_be_applied(retry.row),
        reason: retry.reason.clone(),
    };
    Ok(Some(Hold { id, row: retry.row, stamp: due.stamp, failed: Rc::new(failed) }))
}

impl Hold {
    /// Gives the message a new set of attempts, in its place. Returns how many holds that has ended.
    pub(crate) fn retry(&self, work: &mut Work<'_>) -> VerbResult<u64> {
        if let (Class::Sent, number) = self.row {
            return refused::end_hold(work, (self.id, number), false);
        }
        resume::retry_now(work, &[self.id], &|retry, _| retry.row == self.row && retry.is_on_hold())
    }

    /// Deletes the message, so that its conversation goes on. Returns how many messages it has removed.
    pub(crate) fn discard(&self, work: &mut Work<'_>) -> VerbResult<u64> {
        let (class, number) = self.row;
        if class == Class::Sent {
            return refused::end_hold(work, (self.id, number), true);
        }
        let conversation = work.require_conversation(self.id.conversation)?;
        let side = conversation.require_side(self.id.role)?;
        // Only `abandon` gives up on a stuck run.
        if work.catalog.is_saga(side.service) {
            return Ok(0);
        }
        if side.is_timer_or_error(self.row) {
            return removal::remove_timer_or_error(work, self.id, &|row| row.number == number);
        }
        if conversation.lane.is_none() {
            return removal::remove(work, self.id, class, number, number + 1);
        }
        finish::cancelled(work, &conversation, class, number..number + 1)?;
        discard::rows(work, &conversation, class, number, number + 1)
    }
}
