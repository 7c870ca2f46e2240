//! Ends the waits of conversations whose handlers have postponed a message or failed: when they are due, or early, such
//! as when the browser comes back online.

use std::cell::RefCell;
use std::rc::Rc;

use crate::base::{CollectVec, Decoded, EndpointId, Error, Instant};
use crate::model::lane::ROLE;
use crate::model::message::count;
use crate::model::{Class, Due, NEVER, Reason, Retry, RowAddress};
use crate::rules::failures::{self, Kept};
use crate::rules::outcomes;
use crate::store::{Bound, Key, Range, StoreName};
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work, for_all, pass_over};

/// Which waits end early. A wait that a server asked for never does.
#[derive(Debug)]
pub(crate) enum Resume {
    /// Those of all postponed messages, and those of failed messages in these queues.
    All { failed_in: Vec<Rc<str>> },
    /// Those of postponed messages in the conversations with these handles.
    Conversations(Vec<Rc<str>>),
    /// Those that the runs of this saga have got in an outage.
    Parked(Rc<str>),
    /// None, but the outage of this destination of a queue is over.
    Destination { queue: Rc<str>, destination: Rc<str> },
}

impl Verb for Resume {
    /// Whether a wait has ended.
    type Output = bool;

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<bool> {
        // Earlier verbs of this storage transaction may have begun waits.
        work.after_others()?;
        let (sides, failed_in): (Vec<EndpointId>, &[Rc<str>]) = match self {
            Self::All { failed_in } => {
                // Holds are last, and are left out.
                let range = Range { upper: Bound::Excluding(Key::list([NEVER.into()])), ..Range::all() };
                (work.get_keys(StoreName::Due, range, None)?.iter().filter_map(Due::waiting).collect_vec(), failed_in)
            }
            Self::Destination { queue, destination } => {
                let number = work.look_up(|catalog| catalog.queue(queue))?.number;
                work.changes.notification.touch_all(queue);
                return end_outage(work, number, destination).map(|()| false);
            }
            Self::Parked(saga) => return parked(work, saga),
            Self::Conversations(handles) => {
                (handles.iter().filter_map(|handle| Some(Decoded::parse(handle)?.side)).collect_vec(), &[])
            }
        };
        Ok(!resume(work, &sides, failed_in)?.is_empty())
    }
}

/// [`Resume::Parked`] as a step of another verb.
pub(crate) fn parked(work: &mut Work<'_>, saga: &Rc<str>) -> VerbResult<bool> {
    let failing = failures::conversations(work, (None, Some(saga)), Kept::InPlace, u32::MAX - 1)?.unwrap_or_default();
    work.need(failing.iter().copied(), [])?;
    let is_meant = |retry: &Retry, _: &Rc<str>| !retry.is_firm && retry.reason.as_ref().is_some_and(Reason::is_outage);
    let mut has_ended = false;
    for conversation in failing {
        // An unreadable run must not hold up the others.
        if pass_over(work.conversation(conversation), &mut None)?.is_some() {
            has_ended |= !end_waits(work, &[EndpointId { conversation, role: ROLE }], &is_meant)?.is_empty();
        }
    }
    Ok(has_ended)
}

/// Forgets that a destination of a queue is down.
pub(crate) fn end_outage(work: &mut Work<'_>, queue: u32, destination: &str) -> VerbResult<()> {
    if work.queue(queue)?.outages.iter().any(|outage| *outage.destination == *destination) {
        work.change_queue(queue, |queue| queue.outages.retain(|outage| *outage.destination != *destination));
    }
    Ok(())
}

/// A [`Resume::All`] that came during an attempt, before there was a wait to end. It holds `failed_in`.
#[derive(Debug, Default)]
pub(crate) struct MissedResume(RefCell<Option<Vec<Rc<str>>>>);

impl MissedResume {
    pub(crate) fn note(&self, failed_in: &[Rc<str>]) {
        self.0.borrow_mut().get_or_insert_default().extend_from_slice(failed_in);
    }

    /// Applies it, if there was one, to the wait that the attempt has begun. Returns whether that has ended.
    pub(crate) fn catch_up(&self, work: &mut Work<'_>, handle: &str) -> VerbResult<bool> {
        let Some(failed_in) = &*self.0.borrow() else { return Ok(false) };
        let side = Decoded::parse(handle).map(|decoded| decoded.side);
        Ok(!resume(work, side.as_slice(), failed_in)?.is_empty())
    }
}

fn resume(work: &mut Work<'_>, sides: &[EndpointId], failed_in: &[Rc<str>]) -> VerbResult<Vec<RowAddress>> {
    let is_meant = |retry: &Retry, queue: &Rc<str>| {
        !retry.is_firm && !retry.is_on_hold() && (retry.postponed > 0 || failed_in.contains(queue))
    };
    end_waits(work, sides, &is_meant)
}

/// Whether to end a wait, given the name of the endpoint's queue.
type IsMeant<'a> = &'a dyn Fn(&Retry, &Rc<str>) -> bool;

/// Ends the waits of some of these endpoints for `retryNow`, which also resets their server failures. Returns how many.
pub(crate) fn retry_now(work: &mut Work<'_>, sides: &[EndpointId], is_meant: IsMeant<'_>) -> VerbResult<u64> {
    let ended = end_waits(work, sides, is_meant)?;
    for_all(ended.iter(), &mut |(id, row)| {
        let mut conversation = work.require_conversation(id.conversation)?;
        let retry = conversation.require_side_mut(id.role)?.active_retries_mut().find(|retry| retry.row == *row);
        let retry = retry.ok_or_else(|| Error::internal("the retry state outlasts its wait"))?;
        retry.server_failures = 0;
        // Only the end of a hold clears the error.
        if retry.error.is_none() {
            outcomes::set_for_row(work, &conversation, *row, None)?;
        }
        work.save(conversation);
        Ok(())
    })?;
    Ok(count(ended.len()))
}

/// Returns the rows whose waits it has ended.
fn end_waits(work: &mut Work<'_>, sides: &[EndpointId], is_meant: IsMeant<'_>) -> VerbResult<Vec<RowAddress>> {
    work.need(sides.iter().map(|side| side.conversation), [])?;
    let mut ended = Vec::new();
    for side in sides {
        while let Some((row, until)) = end_wait(work, *side, is_meant)? {
            work.drop_due(&Due::retry(*side, until));
            ended.push((*side, row));
        }
    }
    Ok(ended)
}

/// Ends the wait that a due row stands for. The caller deletes the row.
pub(crate) fn when_due(work: &mut Work<'_>, due: &Due) -> VerbResult<()> {
    let is_meant = |retry: &Retry, _: &Rc<str>| retry.until == Some((due.at, due.stamp));
    end_wait(work, EndpointId::from_number(due.number), &is_meant).map(drop)
}

/// A row, and the time and stamp of its wait.
type Wait = ((Class, u64), (Instant, u64));

/// Ends the wait of one of a side's rows. It keeps its attempts, unless it was on hold.
fn end_wait(work: &mut Work<'_>, id: EndpointId, is_meant: IsMeant<'_>) -> VerbResult<Option<Wait>> {
    let Some(mut conversation) = work.conversation(id.conversation)? else { return Ok(None) };
    let Some(side) = conversation.side_mut(id.role).as_mut().filter(|side| side.waits()) else { return Ok(None) };
    let queue = work.queue_of(side.service)?;
    let found = side.active_retries_mut().find(|retry| retry.until.is_some() && is_meant(retry, &queue.name));
    let Some(retry) = found else { return Ok(None) };
    let (row, until, goes_last) = (retry.row, retry.until, retry.goes_last());
    if retry.is_on_hold() {
        // Like a redriven message, it starts over and keeps the headers of its failure.
        *retry = Retry { headers: retry.headers.clone(), was_on_hold: true, ..Retry::new(row) };
    }
    retry.until = None;
    // After a wait that ends early, such as on `online`, the message keeps its place.
    let is_due = until.is_some_and(|(at, _)| at <= work.now);
    if is_due && goes_last && side.goes_last() {
        work.reserve_orders(queue.number, 1)?;
        side.entry = Some(work.orders(side.service, 1)?);
    }
    work.changes.notification.enqueue(&queue.name);
    work.changes.notification.touch(&queue.name);
    work.save(conversation);
    Ok(until.map(|until| (row, until)))
}
