//! Reads and writes runs of delayed messages, and their marks: the records by which END finds an endpoint's runs.

use std::rc::Rc;

use crate::base::Value;
use crate::model::delayed::Place;
use crate::model::delayed::run::{Mark, Run, record};
use crate::model::message::count;
use crate::model::record::{empty, float};
use crate::model::{Delayed, RUN_ROWS, RunKey};
use crate::rules::change_log::note_delayed;
use crate::store::{Bound, Change, Key, Range, StoreName};
use crate::work::{Interrupt, VerbResult, Work, for_all};

/// Reads a mark's large bodies in one read phase, omitting missing ones.
pub(crate) fn marked_bodies(mark: &Mark, work: &mut Work<'_>) -> VerbResult<Vec<Value>> {
    let mut bodies = Vec::new();
    for_all(mark.large.iter(), &mut |stamp| {
        work.get(StoreName::Bodies, Place { at: 0.0, stamp: *stamp }.body()).map(|body| bodies.extend(body))
    })?;
    Ok(bodies)
}

/// Deletes the name records and large bodies that a mark lists.
pub(crate) fn delete_marked(mark: &Mark, work: &mut Work<'_>) {
    for id in &mark.names {
        work.write(Change::Delete(StoreName::Members, Delayed::name(*id)));
    }
    for stamp in &mark.large {
        work.write(Change::Delete(StoreName::Bodies, Place { at: 0.0, stamp: *stamp }.body()));
    }
}

/// Writes a run, and its mark or lookup.
pub(crate) fn put(work: &mut Work<'_>, messages: &[Rc<Delayed>]) -> VerbResult<()> {
    let Some(key) = RunKey::of(messages) else { return Ok(()) };
    count_by_queue(work, &mut messages.iter().map(Rc::as_ref), 1)?;
    if let Some(mark) = key.mark() {
        work.write(Change::Put(StoreName::Members, mark, Mark::of(messages).record()));
    }
    if let Some(lookup) = messages.first().and_then(|first| key.lookup(&first.to)) {
        work.write(Change::Put(StoreName::Members, lookup, empty()));
    }
    for delayed in messages {
        note_delayed(work, delayed);
    }
    work.write(Change::Put(StoreName::Delayed, key.key(), record(messages)));
    Ok(())
}

/// Deletes a run, and its mark or lookup.
pub(crate) fn delete(work: &mut Work<'_>, run: &Run) -> VerbResult<()> {
    count_by_queue(work, &mut run.messages.iter(), -1)?;
    if let Some(mark) = run.key.mark().or_else(|| run.lookup()) {
        work.write(Change::Delete(StoreName::Members, mark));
    }
    for delayed in &run.messages {
        note_delayed(work, delayed);
    }
    work.write(Change::Delete(StoreName::Delayed, run.key.key()));
    Ok(())
}

/// Adds `by` to the count of each enqueued message's queue, for `pending(queue).count()`.
pub(super) fn count_by_queue(
    work: &mut Work<'_>,
    messages: &mut dyn Iterator<Item = &Delayed>,
    by: i64,
) -> VerbResult<()> {
    let mut queues = messages.filter_map(|delayed| delayed.to.queue_and_key()).peekable();
    if queues.peek().is_none() {
        return Ok(());
    }
    work.change_numbers(|numbers| {
        let Some(counts) = &mut numbers.delayed_by_queue else { return };
        for (queue, _) in queues {
            counts.change(queue, by);
        }
    })
}

/// The first stored run that ends at or after `place`, which is the only one that can contain it.
pub(crate) fn at(work: &mut Work<'_>, Place { at, stamp }: Place) -> VerbResult<Option<Run>> {
    let end = Key::list([at.into(), float(stamp + count(RUN_ROWS)).into()]);
    let range =
        Range { lower: Bound::Including(Key::list([at.into(), float(stamp).into()])), upper: Bound::Excluding(end) };
    // Request both in one read phase.
    let key = work.get_keys(StoreName::Delayed, range.clone(), Some(1)).map(|keys| keys.first().cloned());
    let record = work.get_range(StoreName::Delayed, range, Some(1)).map(|records| records.first().cloned());
    let (key, record) = (key?, record?);
    let Some((key, record)) = key.zip(record) else { return Ok(None) };
    Run::read(&key, &record).map(Some).map_err(|problem| Interrupt::from(problem.of_delayed(&key)))
}
