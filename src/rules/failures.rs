//! Maintains and reads the [lookups of failed messages](crate::model::failure_lookup).

use std::rc::Rc;

use crate::base::ids::text;
use crate::base::{CollectVec, Value, sort};
use crate::model::failure_lookup::{self, FailureLookup};
use crate::model::message::count;
use crate::model::{Conversation, PendingState, record};
use crate::rules::run_reader::read_id;
use crate::store::{Key, Range, StoreName};
use crate::work::{VerbResult, Work, for_all, pass_over};

/// The most lookups that a verb or a page follows. Beyond that, it scans page by page.
pub(crate) const PAGE: u32 = 256;

/// Makes the lookups match the changed conversations. It must come before their new rows are written.
pub(crate) fn flush(work: &mut Work<'_>) -> VerbResult<()> {
    let changed = work.changes.conversations.values().filter(|cached| cached.dirty);
    let changed: Vec<_> = changed.map(|cached| (cached.stored.clone(), cached.current.clone())).collect_vec();
    for_all(changed.iter(), &mut |(stored, current)| update(work, stored.as_deref(), current.as_deref()))
}

fn update(work: &mut Work<'_>, before: Option<&Conversation>, after: Option<&Conversation>) -> VerbResult<()> {
    let (old, new) = (FailureLookup::all(before), FailureLookup::all(after));
    for lookup in old.iter().filter(|lookup| !new.contains(lookup)) {
        let id = work.get(StoreName::Members, lookup.by_source())?.and_then(|record| record.item(1).text());
        set(work, lookup, id.as_deref(), None);
    }
    for lookup in new.iter().filter(|lookup| !old.contains(lookup)) {
        let id = match work.changes.row(lookup.side, lookup.row.0, lookup.row.1) {
            Some(row) => Some(text(row.id)),
            None => pass_over(read_id(work, lookup.side, lookup.row), &mut None)?,
        };
        set(work, lookup, id.as_deref(), Some(FailureLookup::record(id.as_deref())));
    }
    Ok(())
}

fn set(work: &mut Work<'_>, lookup: &FailureLookup, id: Option<&str>, record: Option<Value>) {
    if let Some(id) = id {
        work.set_member(lookup.by_id(id), record.as_ref().map(|_| record::empty()));
    }
    work.set_member(lookup.by_source(), record);
}

/// Where failed messages are kept.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kept {
    InErrorQueue,
    /// Retrying or on hold.
    InPlace,
}

/// The conversations that may have the failed message with an id, or else the failed messages of a queue.
/// `None`: neither is given, or they are more than `most`.
pub(crate) fn conversations(
    work: &mut Work<'_>,
    (id, queue): (Option<&Rc<str>>, Option<&Rc<str>>),
    kept: Kept,
    most: u32,
) -> VerbResult<Option<Vec<u64>>> {
    let ranges = match (id, queue) {
        (Some(id), _) => vec![failure_lookup::of_id(id)],
        (_, Some(queue)) if kept == Kept::InErrorQueue => vec![failure_lookup::of_source(Key::Text(Rc::clone(queue)))],
        (_, Some(queue)) => in_place(work, queue)?,
        _ => return Ok(None),
    };
    let mut numbers = Vec::new();
    for_all(ranges.into_iter(), &mut |range| {
        let keys = work.get_keys(StoreName::Members, range, Some(most + 1))?;
        numbers.extend(keys.iter().filter_map(failure_lookup::conversation));
        Ok(())
    })?;
    Ok((count(numbers.len()) <= u64::from(most)).then(|| sort::distinct(numbers)))
}

/// Whether all messages of a queue in this state have lookups. One whose dependency was cancelled is failed, and has none.
pub(crate) fn cover(work: &mut Work<'_>, queue: &str, state: Option<PendingState>) -> VerbResult<bool> {
    let number = work.look_up(|catalog| catalog.queue(queue))?.number;
    Ok(match state {
        Some(PendingState::Failed) => !work.queue(number)?.has_dependents_on_hold,
        _ => state == Some(PendingState::Retrying),
    })
}

/// The lookups of each service of a queue.
fn in_place(work: &mut Work<'_>, queue: &str) -> VerbResult<Vec<Range>> {
    let number = work.catalog.queues.get(queue).map(|queue| queue.number);
    // Any queue's record shows whether the catalog is current.
    work.queue(number.unwrap_or(crate::model::FIRST_QUEUE))?;
    let services = number.into_iter().flat_map(|number| work.catalog.services_on(number));
    Ok(services.map(|service| failure_lookup::of_source(service.number.into())).collect_vec())
}
