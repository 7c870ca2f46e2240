//! Dispatches a message that was fetched from the custom store, unless it was already dispatched, cancelled or rescheduled.

use std::ops::ControlFlow;
use std::rc::Rc;

use uuid::Uuid;

use crate::base::{Body, EndpointId, Error, Instant};
use crate::model::{Delayed, Status, TransactionMode};
use crate::rules::delayed::change::free_dedupe_key;
use crate::rules::delayed::dispatch::{dispatch, fail_one, lane_of, leave, needs_retry};
use crate::rules::delayed::handoff;
use crate::rules::delayed::tombstones::{self, Known, Removal, Removed, recall, recall_dropped, remember};
use crate::rules::dropped::{ENDED, Why, drop_unstored};
use crate::rules::lane;
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work};

#[derive(Clone, Debug)]
pub(crate) enum Incoming {
    Message(Rc<Delayed>),
    /// It can't be read: it goes to the error queue as it is.
    Unreadable {
        raw: Body,
        id: Option<Uuid>,
        problem: Rc<str>,
    },
}

/// Dispatches one fetched message.
pub(crate) struct Arrive {
    pub(crate) incoming: Incoming,
    /// If it is to be dead-lettered: the error, and the number of attempts.
    pub(crate) refused: Option<(Error, u64)>,
    /// Whether the store has counted a failure, and so has changed the message's time.
    pub(crate) was_postponed: bool,
    pub(crate) mode: TransactionMode,
    /// The messages that the store has removed since the previous dispatch.
    pub(crate) removed: Removed,
    /// When it was fetched, in real time, and how often the page had been suspended by then.
    pub(crate) fetched: (Instant, u64),
}

/// For this many milliseconds of real time after a fetch, the store surely gives the message to no other instance.
/// A message that was fetched longer ago is not dispatched.
const SURELY_HELD: f64 = 50_000.0;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Arrived {
    /// The store is to remove it. The number is how many messages it produced.
    Done(u64),
    /// It is due at another time. If it was rescheduled, the forwarder updates the store.
    Moved,
    /// It is not due until this time. The store has an earlier one, because a dispatch failed while the clock was set back.
    Early(Instant),
    /// Its queue is missing. The store is to count a failure, and to give it again later.
    Retry,
    /// It was fetched too long ago, or before the page was suspended: another instance may have it by now.
    Stale,
}

impl Verb for Arrive {
    type Output = Arrived;

    fn needs(&self) -> Needs {
        let bytes = match &self.incoming {
            Incoming::Message(delayed) => delayed.body.size,
            Incoming::Unreadable { raw, .. } => raw.size,
        };
        Needs { stores: Stores::Lookups, bytes, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<Arrived> {
        work.after_others()?;
        if self.is_stale(work) {
            return Ok(Arrived::Stale);
        }
        let delayed = match &self.incoming {
            Incoming::Message(delayed) => Rc::clone(delayed),
            Incoming::Unreadable { raw, id, problem } => return self.quarantine(work, raw, *id, problem),
        };
        let id = delayed.id;
        // Both are requested before the first `?`, so that they share one read phase.
        let (known, name) = (recall(work, id), handoff::find_name(work, id));
        let (known, name) = (known?, name?);
        self.removed.run(work)?;
        if let Some(known) = known {
            if let Known::Gone(Removal::Cancelled | Removal::Asking, time) = known {
                remember(work, id, Removal::Spared, time);
            } else if let Some((origin, cause)) = recall_dropped(work, id)? {
                let rows = vec![delayed.row(delayed.time)];
                drop_unstored(work, &origin, (0, rows), Status::Undelivered, Why(cause, ENDED.1))?;
                remember(work, id, Removal::Dispatched, delayed.time);
            }
            return Ok(Arrived::Done(0));
        }
        if let Some(answer) = self.not_due(&delayed, name.as_ref(), work.now) {
            return Ok(answer);
        }
        if self.refused.is_none() && needs_retry(work, &delayed)? {
            return Ok(Arrived::Retry);
        }
        if let ControlFlow::Break(answer) = claim(work, &delayed, name.as_ref())? {
            return Ok(answer);
        }
        let moved = self.deliver(work, &delayed)?;
        if self.mode.remembers() {
            remember(work, id, Removal::Dispatched, delayed.time);
        } else {
            tombstones::forget(work, id);
        }
        work.changes.notification.delayed = true;
        Ok(Arrived::Done(moved))
    }
}

impl Arrive {
    fn is_stale(&self, work: &Work<'_>) -> bool {
        let (fetched_at, closings) = self.fetched;
        let held_for = work.context.host.pulse.clock.now() - fetched_at;
        work.context.gate.closings() != closings || held_for.abs() > SURELY_HELD
    }

    /// The answer for a message that is not due after all.
    fn not_due(&self, delayed: &Delayed, name: Option<&handoff::Location>, now: Instant) -> Option<Arrived> {
        let due = name.filter(|name| name.is_in_store).map(|name| name.place.at).filter(|at| *at > now);
        if let Some(at) = due.filter(|_| self.was_postponed) {
            return Some(Arrived::Early(at));
        }
        if delayed.time > now || due.is_some() {
            // The clock was set back, or the message was rescheduled, after the fetch.
            return Some(Arrived::Moved);
        }
        None
    }

    /// Dispatches or dead-letters the message. Returns how many messages were delivered.
    fn deliver(&self, work: &mut Work<'_>, delayed: &Delayed) -> VerbResult<u64> {
        if let Some((error, attempts)) = &self.refused {
            leave_all(work, delayed)?;
            fail_one(work, delayed, error, *attempts)?;
            return Ok(0);
        }
        let own = lane_of(work, &delayed.to).map(|(lane, _)| lane);
        lane::read_ahead(work, own.iter())?;
        dispatch(work, std::slice::from_ref(delayed))
    }

    fn quarantine(&self, work: &mut Work<'_>, raw: &Body, id: Option<Uuid>, problem: &str) -> VerbResult<Arrived> {
        let known = if let Some(id) = id { recall(work, id)? } else { None };
        self.removed.run(work)?;
        if known.is_none() {
            if let Some(id) = id
                && let Some(name) = handoff::find_name(work, id)?
                && name.is_in_store
            {
                handoff::forget(work, id, name.side, name.place.stamp);
                free_dedupe_key(work, id, &name)?;
                if let Some(side) = name.side {
                    leave_side(work, side)?;
                }
            }
            crate::rules::repair::quarantine_foreign(work, raw, problem)?;
            if let Some(id) = id.filter(|_| self.mode.remembers()) {
                remember(work, id, Removal::Dispatched, 0.0);
            }
        }
        Ok(Arrived::Done(0))
    }
}

/// Deletes the broker's records of a pending message. Breaks if they show that the fetched copy is out of date.
fn claim(work: &mut Work<'_>, delayed: &Delayed, name: Option<&handoff::Location>) -> VerbResult<ControlFlow<Arrived>> {
    if let Some(name) = name.filter(|name| !name.is_in_store) {
        // It is also in the handoff: the forwarder has not yet recorded that the store has it, or it was rescheduled.
        // Without a row, repair has quarantined the message and could not read its id to delete the name.
        let Some(row) = handoff::find(work, name.place.stamp)? else { return Ok(ControlFlow::Break(Arrived::Done(0))) };
        if row.handoff.is_some_and(|handoff| handoff.replaces) {
            return Ok(ControlFlow::Break(Arrived::Moved));
        }
        handoff::withdraw(work, &row, true);
        work.uncount_delayed(1)?;
    } else if let Some(handle) = delayed.handle()
        && name.is_none()
        && work.find(handle)?.is_some()
    {
        // A pending message of a conversation always has a location record, so this one was already dispatched or cancelled.
        return Ok(ControlFlow::Break(Arrived::Done(0)));
    }
    if let Some(name) = name {
        handoff::forget(work, delayed.id, delayed.side(), name.place.stamp);
    }
    Ok(ControlFlow::Continue(()))
}

/// Decrements an endpoint's count of delayed messages.
pub(crate) fn leave_side(work: &mut Work<'_>, side: EndpointId) -> VerbResult<()> {
    let Some(mut conversation) = work.conversation(side.conversation)? else { return Ok(()) };
    if let Some(side) = conversation.side_mut(side.role) {
        side.delayed = side.delayed.saturating_sub(1);
    }
    work.save(conversation);
    Ok(())
}

/// Decrements that count for the endpoint that sends this message, if there is one.
pub(crate) fn leave_all(work: &mut Work<'_>, delayed: &Delayed) -> VerbResult<()> {
    let Some(handle) = delayed.handle() else { return Ok(()) };
    leave(work, delayed.side(), 1).map_err(|interrupt| interrupt.about(handle))
}
