//! Stores the value for a step that waits, and lets the run go on if it is waiting there.

use std::rc::Rc;

use super::history;
use super::rule::Rest;
use super::verbs::ChangeRun;
use crate::base::{Body, Error, ErrorCode, Instant};
use crate::model::Conversation;
use crate::model::lane::ROLE;
use crate::saga::{Event, EventKind, Plan, SagaRun};
use crate::work::{Purpose, VerbResult, Work};

/// False: the step takes no signal any more. A caller without a release can signal only the step at which the run waits.
pub(super) fn store(
    work: &mut Work<'_>,
    call: &ChangeRun,
    lane: Option<Box<Conversation>>,
    step: &Rc<str>,
    value: &Body,
) -> VerbResult<bool> {
    let ChangeRun { saga, id, plan: release, .. } = call;
    let refuse = |problem: &str| Err(Error::invalid_argument("step", &format!("\"{step}\" {problem}")).into());
    let run = match &lane {
        Some(lane) => history::outline(work, lane)?,
        None => None,
    };
    let is_awaited = run.as_ref().is_some_and(|run| run.history.waiting_for() == Some(step));
    let own = release.step(step).filter(|own| own.is_wait);
    if own.is_none() && !is_awaited {
        return if release.steps.is_empty() { Ok(false) } else { refuse("is no step of this saga that waits") };
    }
    let Some((lane, run)) = lane.zip(run) else {
        if call.claimed(work, "").is_some() {
            return Ok(call.claim(work, step, value)?.is_none());
        }
        let text = format!(
            "The run \"{id}\" of the saga \"{saga}\" was not started, or has ended longer ago than `keep`. Await `start` first."
        );
        return work.reject(Error::new(ErrorCode::ConversationNotFound, text).with("saga", &**saga).with("id", &**id));
    };
    let stored = own.map_or(Some(step), |own| run.history.name_of(own));
    let is_open = |stored: &&Rc<str>| takes_signal(&run, &lane, release, stored, work.now);
    let Some(stored) = stored.filter(is_open) else {
        if stored.is_none() && run.history.end().is_none() {
            return refuse(&format!("is no step of the run \"{id}\", which another release has started"));
        }
        // A transaction has been told that the signal counts, and its other changes may rest on that.
        if matches!(work.purpose, Purpose::CommitOf(_)) {
            let text = format!("The run \"{id}\" no longer takes a signal for \"{step}\". Run the transaction again.");
            return work.reject(Error::new(ErrorCode::Conflict, text));
        }
        return Ok(false);
    };
    if work.is_dry_run() {
        return Ok(call.claim(work, stored, value)?.is_none());
    }

    let number = lane.number;
    // Otherwise a reader has yet to begin the wait's timers.
    let is_at_rest = lane.require_side(ROLE)?.unread == 0;
    let mut events = vec![Event { body: value.clone(), ..Event::new(EventKind::Signalled, Some(stored), None) }];
    let waiting_for = run.history.waiting_for();
    if waiting_for == Some(stored) {
        events.push(Event::new(EventKind::Resumed, Some(stored), None));
    }
    history::append(work, lane, &events, None)?;
    if waiting_for == Some(stored) {
        history::settle(work, number, waiting_for, &Rest::Ready)?;
    } else if is_at_rest {
        history::retain(work, number, 0)?;
    }
    Ok(true)
}

fn takes_signal(run: &SagaRun, lane: &Conversation, release: &Plan, step: &Rc<str>, now: Instant) -> bool {
    let history = &run.history;
    let turns = (history.cause().is_some() || history.is_overdue(now)) && !run.is_pivot_in_doubt(release);
    // A timer that is due counts, even if no tab has fired it yet.
    let is_due = lane.side(ROLE).is_some_and(|side| side.timers.iter().any(|timer| timer.at <= now));
    // After a retry it waits again, even if no tab has recorded that yet.
    let is_renewed =
        run.was_stuck && history.is_past_pivot() && history.own(release, step).is_some_and(|own| !own.has_otherwise);
    let is_late = history.open_wait() == Some(step) && (is_due || history.has_timed_out()) && !is_renewed;
    let is_ahead = history.plan.steps.iter().skip(history.done()).any(|planned| planned.name == *step);
    let is_first = history.find(EventKind::Signalled, step).is_none();
    is_ahead && is_first && !is_late && !turns && !run.is_damaged && history.end().is_none()
}
