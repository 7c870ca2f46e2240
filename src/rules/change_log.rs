//! Writes the [change logs](crate::model::change_log) of queues.
//!
//! The flush finds the changed conversations itself. A rule calls [`note`] only if it changes a pending message without
//! changing its endpoint's record.

use std::rc::Rc;

use crate::base::{CollectVec, Role};
use crate::model::change_log::{ChangeLog, Changed};
use crate::model::{Conversation, Delayed, EndpointRecord, FIRST_QUEUE, Interval};
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work};

/// The log of a queue. It counts only while the sequences' record knows of logs, because the flush relies on that.
pub(crate) fn of(work: &mut Work<'_>, queue: u32) -> VerbResult<Option<ChangeLog>> {
    // Both are requested before the first `?`, so that they share one read phase.
    let (numbers, log) = (work.numbers(), work.queue(queue).map(|queue| queue.log.clone()));
    let has_logs = numbers?.has_logs;
    Ok(log?.filter(|_| has_logs))
}

/// Gives a queue a log, unless it has one.
pub(crate) struct BeginChangeLog(pub(crate) Rc<str>);

impl Verb for BeginChangeLog {
    type Output = ();

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let number = work.look_up(|catalog| catalog.queue(&self.0))?.number;
        let now = work.now;
        if of(work, number)?.is_none() {
            work.change_numbers(|numbers| numbers.has_logs = true)?;
            work.change_queue(number, |queue| queue.log = Some(ChangeLog::new(now)));
        }
        Ok(())
    }
}

pub(crate) fn note(work: &mut Work<'_>, queue: &Rc<str>, changed: Changed) {
    if !work.is_dry_run() {
        work.changes.logged.push((Rc::clone(queue), changed));
    }
}

/// For a message that enters or leaves the built-in delayed store.
pub(crate) fn note_delayed(work: &mut Work<'_>, delayed: &Delayed) {
    if let Some((queue, key)) = delayed.to.queue_and_key() {
        for subject in key.into_iter().chain([queue]) {
            work.changes.notification.subjects.add(subject);
        }
        note(work, queue, Changed::Delayed(delayed.place));
    }
}

pub(crate) fn flush(work: &mut Work<'_>) -> VerbResult<()> {
    // Changes of delayed messages have read this record, and often no queue's.
    if work.changes.numbers.as_ref().is_some_and(|numbers| !numbers.has_logs) {
        return Ok(());
    }
    let mut all = [work.changes.logged.clone(), changed_conversations(work)].concat();
    // A queue that the catalog lacks may be new. Any queue's record shows whether the catalog is current.
    let catalog = Rc::clone(&work.catalog);
    let number_of = |name: &Rc<str>| catalog.queues.get(name).map_or(FIRST_QUEUE, |queue| queue.number);
    work.need([], all.iter().map(|(name, _)| number_of(name)))?;
    while let Some((name, _)) = all.first().cloned() {
        let mut changes: Vec<Changed> = all.extract_if(.., |(own, _)| *own == name).map(|(_, one)| one).collect_vec();
        changes.dedup();
        if work.queue(number_of(&name))?.log.is_some() && catalog.queues.contains_key(&name) {
            work.change_queue(number_of(&name), |queue| {
                if let Some(log) = &mut queue.log {
                    log.add(&changes);
                }
            });
            work.changes.notification.touch(&name);
        }
    }
    Ok(())
}

/// The conversations whose pending messages may have changed, once for each queue that lists them.
fn changed_conversations(work: &Work<'_>) -> Vec<(Rc<str>, Changed)> {
    let mut found = Vec::new();
    for (number, cached) in work.changes.changed() {
        for role in [Role::Initiator, Role::Target] {
            let [before, after] = [&cached.stored, &cached.current].map(|one| receiving(one.as_deref(), role));
            let compared =
                [&before, &after].map(|one| one.as_ref().map(|(conversation, side)| (conversation.bits, side)));
            if matches!(compared, [old, new] if old == new) {
                continue;
            }
            let changed = before.as_ref().zip(after.as_ref()).and_then(|(before, after)| unchanged_rows(before, after));
            let changed = changed.map_or(Changed::conversation(*number), |rows| Changed::Conversation(*number, rows));
            for (conversation, side) in before.into_iter().chain(after) {
                // A message in the error queue is also pending in the queue where it failed.
                let own = work.catalog.queue_of(side.service).map(|queue| &queue.name);
                let queues = own.into_iter().chain(conversation.failed().map(|failed| &failed.queue));
                found.extend(queues.map(|queue| (Rc::clone(queue), changed)));
            }
        }
    }
    found
}

/// Usually a lane changes only at its ends. These are the rows in between.
fn unchanged_rows((old, before): &Receiving<'_>, (new, after): &Receiving<'_>) -> Option<Interval> {
    let is_same =
        before.group == after.group && (old.bits, before.fence, &before.gaps) == (new.bits, after.fence, &after.gaps);
    let from = before.first_untouched()?.max(after.first_untouched()?);
    (new.lane.is_some() && is_same).then_some(Interval { from, to: before.next_expected.min(after.next_expected) })
}

/// An endpoint that has pending messages, without the fields that sending and timers change.
type Receiving<'a> = (&'a Conversation, EndpointRecord);

fn receiving(conversation: Option<&Conversation>, role: Role) -> Option<Receiving<'_>> {
    let side = conversation?.side(role).filter(|side| side.unread + side.held_count() > 0)?.clone();
    Some((conversation?, EndpointRecord { next_send: 0, outgoing: None, delayed: 0, timers: Vec::new(), ..side }))
}
