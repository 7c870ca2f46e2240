//! Stores outcomes. Verbs only note them, and the flush writes them, so that a batch needs one read phase for all.
//!
//! | Outcome | Noted by |
//! |---|---|
//! | done, cancelled | `rules::finish` |
//! | replaced | `verbs::enqueue::store`, or `rules::replaced` if the message was running |
//! | failed | `rules::recoverability`, `rules::error_queue` and `rules::dependencies::release` |
//!
//! An outcome is in the list of its queue and in that of its key. Only a queue with `keepOutcomes` has any.

pub(crate) mod expiry;

use std::rc::Rc;

use crate::base::ids::text;
use crate::base::{BLUR, CollectVec};
use crate::context::Context;
use crate::model::change_log::Changed;
use crate::model::message::count;
use crate::model::outcome::{Entry, OutcomeChange, OutcomeKeys};
use crate::model::{
    Catalog, Class, Conversation, Dependency, Due, MessageOutcome, MessageRef, NEVER, Number, OutcomeState,
    QueueDefinition, record,
};
use crate::rules::consume::Consume;
use crate::rules::{change_log, lane_rows};
use crate::store::{Change, StoreName};
use crate::work::{Needs, ReadSet, ReserveShare, Stores, Verb, VerbResult, Work, for_all};

pub(crate) fn are_kept(work: &Work<'_>, queue: &str) -> bool {
    work.catalog.keeps_outcomes(queue)
}

/// Sets or withdraws the outcome of a message, if its queue keeps any.
pub(crate) fn set(work: &mut Work<'_>, message: &MessageRef, state: Option<OutcomeState>) {
    if are_kept(work, &message.queue) && !work.is_dry_run() {
        let is_final = !matches!(state, None | Some(OutcomeState::Failed { .. }));
        work.changes.note_outcome(OutcomeChange::Set(message.clone(), state));
        announce(work, &message.queue, message.key.as_ref(), &text(message.id));
        if let Some(key) = &message.dependency().filter(|_| is_final) {
            unused(work, key);
        }
    }
}

fn announce(work: &mut Work<'_>, queue: &Rc<str>, key: Option<&Rc<str>>, id: &Rc<str>) {
    work.changes.notification.touch(queue);
    for subject in key.into_iter().chain([id]) {
        work.changes.notification.subjects.add(subject);
    }
}

/// [`set`] for a message that was never enqueued, and so has no dependents.
pub(crate) struct RecordOutcome(pub(crate) MessageRef, pub(crate) OutcomeState);

impl Verb for RecordOutcome {
    type Output = ();

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let Self(message, state) = self;
        work.catalog.queue(&message.queue)?;
        set(work, message, Some(state.clone()));
        Ok(())
    }
}

/// [`set`] for an unread row.
pub(crate) fn set_for_row(
    work: &mut Work<'_>,
    lane: &Conversation,
    (class, number): (Class, u64),
    state: Option<OutcomeState>,
) -> VerbResult<()> {
    // A message in the error queue stays failed, whatever a handler of that queue does.
    if !lane.has_failed()
        && lane.enqueued_to().is_some_and(|queue| are_kept(work, queue))
        && let Some((_, message)) = lane_rows::messages(work, lane, class, number..number + 1)?.pop()
    {
        set(work, &message, state);
    }
    Ok(())
}

/// Notes the end of a message that kept the outcomes of a key.
pub(crate) fn unused(work: &mut Work<'_>, key: &Dependency) {
    if are_kept(work, &key.queue) {
        work.changes.note_outcome(OutcomeChange::Unused(key.clone()));
    }
}

/// Requests what [`flush`] reads for the outcomes of received messages, which saves their commit a read phase.
pub(crate) fn prefetch(context: &Context, reads: &mut ReadSet, consume: &Consume) {
    let catalog = context.catalog();
    let queue = context.endpoint_queues.get(consume.side).and_then(|number| catalog.queue_by_number(number));
    let Some(keys) = queue.filter(|queue| queue.keep_outcomes > 0.0).map(|queue| OutcomeKeys(queue.number)) else {
        return;
    };
    for id in &consume.ids {
        reads.want_numbers();
        reads.want(StoreName::Members, keys.due(None));
        reads.want(StoreName::Members, keys.outcome(&text(*id)));
    }
}

pub(crate) fn flush(work: &mut Work<'_>) -> VerbResult<()> {
    if work.changes.outcomes.is_empty() {
        return Ok(());
    }
    let (changes, catalog) = (work.changes.outcomes.clone(), Rc::clone(&work.catalog));
    // Its `?` comes last, so that all reads share one phase.
    let first = work.claim(Number::Stamp, count(changes.len()));
    for_all((*first.as_ref().unwrap_or(&0)..).zip(changes), &mut |(stamp, change)| match change {
        OutcomeChange::Set(message, state) => write(work, catalog.queue(&message.queue)?, (message, state), stamp),
        OutcomeChange::Unused(Dependency { queue, key }) => {
            let queue = catalog.queue(&queue)?.number;
            let overdue = OutcomeKeys(queue).due(Some(&key));
            if work.member(overdue.clone())?.is_some() {
                work.set_member(overdue, None);
                work.put_due(&Due::outcomes(queue, Some(key), work.now, 0), record::empty());
            }
            Ok(())
        }
    })?;
    first.map(drop)
}

fn write(
    work: &mut Work<'_>,
    queue: &QueueDefinition,
    (message, state): (MessageRef, Option<OutcomeState>),
    stamp: u64,
) -> VerbResult<()> {
    let (keys, message_id) = (OutcomeKeys(queue.number), text(message.id));
    let (due, before) = (work.member(keys.due(None)), work.member(keys.outcome(&message_id))?);
    if let Some((_, entry)) = before.and_then(|record| MessageOutcome::read(&record).ok()) {
        delete(work, queue, &entry);
    }
    let (due, Some(state)) = (due?, state) else { return Ok(()) };
    let outcome = MessageOutcome { message_id, key: message.key, at: work.now, state, stamp };
    let entry = outcome.entry();
    work.set_member(keys.outcome(&entry.id), Some(outcome.record()));
    for key in keys.entries(&entry) {
        work.set_member(key, Some(record::empty()));
    }
    let expires = entry.since + queue.keep_outcomes;
    match due.as_ref().and_then(Due::read) {
        None if expires < NEVER => schedule(work, keys, Some(Due::outcomes(queue.number, None, expires, stamp))),
        // The walk waits for an outcome that was stored while the clock was ahead.
        Some(due) if due.at > expires + BLUR => {
            work.drop_due(&due);
            schedule(work, keys, Some(Due { at: work.now, ..due }));
        }
        _ => {}
    }
    Ok(())
}

fn delete(work: &mut Work<'_>, queue: &QueueDefinition, entry: &Entry) {
    let keys = OutcomeKeys(queue.number);
    change_log::note(work, &queue.name, Changed::Outcome(entry.stamp));
    announce(work, &queue.name, entry.key.as_ref(), &entry.id);
    work.set_member(keys.outcome(&entry.id), None);
    for key in keys.entries(entry) {
        work.set_member(key, None);
    }
}

/// Sets the due row of the queue's list.
fn schedule(work: &mut Work<'_>, keys: OutcomeKeys, due: Option<Due>) {
    work.set_member(keys.due(None), due.as_ref().map(|due| due.key().to_value()));
    if let Some(due) = &due {
        work.put_due(due, record::empty());
    }
}

/// A page of a list, from a stamp on.
pub(crate) fn entries(
    work: &mut Work<'_>,
    keys: OutcomeKeys,
    (list, from): (Option<&Rc<str>>, u64),
    limit: u32,
) -> VerbResult<Vec<Entry>> {
    Ok(work
        .member_keys(keys.list(list, from), Some(limit))?
        .iter()
        .filter_map(|key| Entry::read(key).ok())
        .collect_vec())
}

/// Applies the `keepOutcomes` of new definitions to the stored outcomes.
pub(crate) fn reconfigure(work: &mut Work<'_>, new: &Catalog) -> VerbResult<()> {
    let keep_in = |catalog: &Catalog, number| catalog.queue_by_number(number).map_or(0.0, |queue| queue.keep_outcomes);
    if new.queues.values().any(|queue| queue.keep_outcomes != keep_in(&work.catalog, queue.number)) {
        work.change_numbers(|numbers| numbers.outcomes_stamp = new.stamp)?;
    }
    for old in Rc::clone(&work.catalog).queues.values().filter(|old| old.keep_outcomes > 0.0) {
        let keep = keep_in(new, old.number);
        if keep == old.keep_outcomes {
            continue;
        }
        let keys = OutcomeKeys(old.number);
        if let Some(due) = &work.member(keys.due(None))?.and_then(|key| Due::read(&key)) {
            work.drop_due(due);
        }
        schedule(work, keys, (keep > 0.0).then(|| Due::outcomes(old.number, None, work.now, 0)));
        if keep == 0.0 {
            work.write(Change::DeleteRange(StoreName::Members, keys.all()));
        }
    }
    Ok(())
}
