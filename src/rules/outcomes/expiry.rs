//! Deletes outcomes after `keepOutcomes`.
//!
//! One due row walks through the queue's list. It passes outcomes that pending messages still need, and marks their key.
//! The end of such a message adds a due row for that key's list, so nothing polls while the messages wait.
//!
//! It also passes outcomes that were stored while the clock was ahead, and leaves a due row that brings it back to them.

use std::rc::Rc;

use super::{delete, entries, schedule};
use crate::base::BLUR;
use crate::model::dependency::WAITS;
use crate::model::message::count;
use crate::model::outcome::{Entry, OutcomeKeys};
use crate::model::{Dependency, Due, DueKind, FIRST_QUEUE, NEVER, QueueDefinition, record};
use crate::rules::by_key;
use crate::work::{VerbResult, Work, for_all, pass_over};

/// The outcomes of one list that a commit examines.
const PAGE: u32 = 256;
/// The least time between two walks, as a share of `keepOutcomes`, so that outcomes are deleted in batches.
const PAUSE: f64 = 0.001;

/// Handles the due rows of outcomes, which the caller has deleted. Returns whether there were any.
pub(crate) fn when_due(work: &mut Work<'_>, rows: &[Due]) -> VerbResult<bool> {
    if !rows.iter().any(|due| matches!(due.kind, DueKind::Outcomes(_))) {
        return Ok(false);
    }
    // Detects a stale catalog.
    work.queue(FIRST_QUEUE)?;
    let catalog = Rc::clone(&work.catalog);
    for_all(rows.iter(), &mut |due| match (
        &due.kind,
        u32::try_from(due.number).ok().and_then(|number| catalog.queue_by_number(number)),
    ) {
        (DueKind::Outcomes(list), Some(queue)) => walk(work, queue, list.as_ref(), due.stamp),
        _ => Ok(()),
    })?;
    Ok(true)
}

fn walk(work: &mut Work<'_>, queue: &QueueDefinition, list: Option<&Rc<str>>, mut from: u64) -> VerbResult<()> {
    let (keys, now, keep) = (OutcomeKeys(queue.number), work.now, queue.keep_outcomes);
    if is_needed(work, queue, list)? {
        return Ok(());
    }
    if list.is_none()
        && let Some(current) = work.member(keys.due(None))?.as_ref().and_then(Due::read)
        && (current.at > now || current.stamp != from)
    {
        // The walk comes back, and continues from here.
        work.drop_due(&current);
        from = from.min(current.stamp);
    }
    let mut page = entries(work, keys, (list, from), PAGE)?;
    let more = page.last().filter(|_| count(page.len()) == u64::from(PAGE)).map(|last| (now, last.stamp + 1));
    page.retain(|entry| entry.since < NEVER);
    for_all(page.extract_if(.., |entry| entry.since + keep <= now), &mut |entry| {
        if !is_needed(work, queue, entry.key.as_ref())? {
            delete(work, queue, &entry);
        }
        Ok(())
    })?;
    let (future, later): (Vec<_>, Vec<_>) = page.into_iter().partition(|entry| entry.since > now + BLUR);
    let next = |entries: &[Entry]| {
        let since = entries.iter().map(|entry| entry.since).fold(NEVER, f64::min);
        entries.first().map(|first| ((since + keep).max(now + keep * PAUSE), first.stamp))
    };
    let due = |(at, from)| (at < NEVER).then(|| Due::outcomes(queue.number, list.cloned(), at, from));
    if let Some(due) = &next(&future).and_then(due) {
        work.put_due(due, record::empty());
    }
    let due = next(&later).or(more).and_then(due);
    match list {
        None => schedule(work, keys, due),
        Some(_) => {
            if let Some(due) = &due {
                work.put_due(due, record::empty());
            }
        }
    }
    Ok(())
}

/// Whether a pending message has the key or names it in `after`. If so, marks the key.
fn is_needed(work: &mut Work<'_>, queue: &QueueDefinition, key: Option<&Rc<str>>) -> VerbResult<bool> {
    let Some(key) = key.filter(|_| queue.keep_outcomes > 0.0) else { return Ok(false) };
    let named = Dependency { queue: Rc::clone(&queue.name), key: Rc::clone(key) };
    let is_needed = !work.member_keys(named.all(WAITS), Some(1))?.is_empty()
        || pass_over(by_key::pending(work, &named), &mut None)?.is_none_or(|pending| !pending.is_empty());
    if is_needed {
        work.set_member(OutcomeKeys(queue.number).due(Some(key)), Some(record::empty()));
    }
    Ok(is_needed)
}
