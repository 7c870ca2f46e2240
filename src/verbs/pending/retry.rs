//! Makes retrying and failed messages ready. Those in the error queue go back first, so that they are handled before
//! the later messages of their key.

use std::rc::Rc;

use super::{PAGE, Part, Scope, after_key, page};
use crate::base::{CollectVec, EndpointId, Role};
use crate::model::lane::ROLE;
use crate::model::{Class, Conversation, Due, PendingState, Retry, RowAddress};
use crate::rules::dependencies::release;
use crate::rules::failures::{self, Kept};
use crate::rules::{by_key, lane_rows, removal, resume};
use crate::store::{Key, Range, StoreName};
use crate::verbs::redrive::{self, FailedFilter};
use crate::work::{VerbResult, Work};

pub(super) const PARTS: [Part; 3] = [all_dependents, all_failed, all_waiting];

pub(super) fn key(work: &mut Work<'_>, scope: &Scope<'_>, key: &Rc<str>) -> VerbResult<u64> {
    let lanes = by_key::lanes(work, Some(scope.service), key)?;
    let sides: Vec<EndpointId> = lanes.iter().map(|lane| lane.id_of(ROLE)).collect_vec();
    Ok(dependents(work, scope, &lanes, lane_rows::ALL)?
        + give_back(work, scope, lanes)?
        + resume::retry_now(work, &sides, &|retry, queue| scope.has_waiting(retry, queue))?)
}

pub(super) fn row(work: &mut Work<'_>, scope: &Scope<'_>, (id, row): RowAddress) -> VerbResult<u64> {
    let lanes = by_key::read_all(work, &[id.conversation])?;
    let is_meant = |retry: &Retry, queue: &Rc<str>| retry.row == row && scope.has_waiting(retry, queue);
    let rows = row.1..row.1 + u64::from(row.0 == Class::Received);
    Ok(dependents(work, scope, &lanes, rows)?
        + give_back(work, scope, lanes)?
        + resume::retry_now(work, &[id], &is_meant)?)
}

/// Ends the pauses that servers asked for, and the outages.
pub(super) fn end_pauses(work: &mut Work<'_>, scope: &Scope<'_>) -> VerbResult<()> {
    let queue = work.queue_of(scope.service)?.number;
    let record = work.queue(queue)?;
    if !record.pauses.is_empty() || !record.outages.is_empty() {
        work.change_queue(queue, |queue| (queue.pauses, queue.outages) = Default::default());
        work.changes.notification.touch_all(scope.queue);
    }
    Ok(())
}

/// Redrives the messages of those lanes that failed in the queue, in the order in which they failed.
fn give_back(work: &mut Work<'_>, scope: &Scope<'_>, lanes: Vec<Conversation>) -> VerbResult<u64> {
    let mut numbers = Vec::new();
    for lane in lanes.iter().filter(|lane| scope.has(PendingState::Failed) && scope.has_failed(lane)) {
        let cursor = lane.side(ROLE).map_or(0, |side| side.cursor);
        if removal::first_free(work, lane, Class::Received)? <= cursor {
            numbers.push(lane.number);
        }
    }
    let mut count = 0;
    for candidate in redrive::candidates(work, &numbers, &FailedFilter::default(), false)? {
        count += u64::from(candidate.give_back(work, &scope.size_limit)?);
    }
    Ok(count)
}

/// Retries those of these rows whose dependency was cancelled.
fn dependents(
    work: &mut Work<'_>,
    scope: &Scope<'_>,
    lanes: &[Conversation],
    rows: std::ops::Range<u64>,
) -> VerbResult<u64> {
    if scope.has(PendingState::Failed) { Ok(release::end_holds(work, lanes, &rows)?.0) } else { Ok(0) }
}

fn all_dependents(work: &mut Work<'_>, scope: &Scope<'_>, after: Option<&Key>) -> VerbResult<(u64, Option<Key>)> {
    let queue = work.queue_of(scope.service)?.number;
    if !scope.has(PendingState::Failed) || (after.is_none() && !work.queue(queue)?.has_dependents_on_hold) {
        return Ok((0, None));
    }
    let (lanes, last) = scope.lanes(work, after)?;
    let (ended, has_invalid) = release::end_holds(work, &lanes, &lane_rows::ALL)?;
    let had_invalid = after.is_some() && work.queue(queue)?.has_dependents_on_hold;
    work.change_queue(queue, |queue| queue.has_dependents_on_hold = had_invalid || has_invalid);
    Ok((ended, last))
}

fn all_failed(work: &mut Work<'_>, scope: &Scope<'_>, after: Option<&Key>) -> VerbResult<(u64, Option<Key>)> {
    let (lanes, last) = scope.failed(work, after)?;
    Ok((give_back(work, scope, lanes)?, last))
}

fn all_waiting(work: &mut Work<'_>, scope: &Scope<'_>, after: Option<&Key>) -> VerbResult<(u64, Option<Key>)> {
    let own = failures::conversations(work, (None, after.is_none().then_some(scope.queue)), Kept::InPlace, PAGE)?;
    let (sides, last): (Vec<EndpointId>, _) = match own {
        Some(numbers) => {
            let both = |conversation| [Role::Initiator, Role::Target].map(|role| EndpointId { conversation, role });
            (numbers.into_iter().flat_map(both).collect_vec(), None)
        }
        None => {
            let (keys, last) = page(work, StoreName::Due, &after_key(Range::all(), after), PAGE)?;
            (keys.iter().filter_map(Due::waiting).collect_vec(), last)
        }
    };
    Ok((resume::retry_now(work, &sides, &|retry, queue| scope.has_waiting(retry, queue))?, last))
}
