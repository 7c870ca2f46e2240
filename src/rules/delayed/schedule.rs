//! Schedules the messages of a delayed SEND or `enqueue`, and removes an endpoint's delayed messages at END.

use std::rc::Rc;

use uuid::Uuid;

use super::handoff::{self, Forgotten};
use super::runs::delete_marked;
use crate::base::{CollectVec, EndpointId, Error, ErrorCode, Role, Value};
use crate::model::countdown::Countdown;
use crate::model::delayed::run::{Mark, Run};
use crate::model::delayed::{Place, marks_of};
use crate::model::message::count;
use crate::model::{Conversation, Delay, Delayed, Handoff, Number, OutgoingMessage, RunKey, Status, To};
use crate::rules::archive;
use crate::rules::dropped::{Why, drop_unstored};
use crate::store::{Change, Key, StoreName};
use crate::work::{Interrupt, Purpose, VerbResult, Work, for_all};

/// Schedules messages for one time and returns their ids. For a conversation, the caller updates the endpoint's count.
/// `seen` is the dedupe key of a single message.
pub(crate) fn schedule(
    work: &mut Work<'_>,
    (delay, time_to_live): (Delay, f64),
    seen: Option<&Rc<str>>,
    messages: Vec<(To, Rc<str>, &OutgoingMessage)>,
) -> VerbResult<Vec<Uuid>> {
    let added = count(messages.len());
    let (now, is_built_in) = (work.now, work.context.host.delayed_store.is_none());
    let at = delay.due(now);
    let countdown = (is_built_in && matches!(delay, Delay::After(_))).then(|| Countdown::new(at - now));
    let first = work.change_numbers(|numbers| {
        numbers.delayed += added;
        if countdown.is_some() {
            numbers.waited = numbers.waited.max(now);
        }
        numbers.claim(Number::Stamp, added)
    })?;
    let mut ids = Vec::with_capacity(messages.len());
    for (stamp, (to, message_type, message)) in (first..).zip(messages) {
        let place = Place { at, stamp };
        // The id can encode the place only outside a transaction, where the application does not have it yet.
        let may_choose = is_built_in && work.purpose == Purpose::Commit;
        let chosen = if may_choose { place.id(message.id) } else { None };
        let delayed = Delayed {
            place,
            id: chosen.unwrap_or(message.id),
            is_named: chosen.is_none(),
            countdown,
            seen: seen.cloned(),
            handoff: (!is_built_in).then(Handoff::default),
            ..Delayed::new(to, message_type, message, time_to_live).rescheduled(at, now)
        };
        ids.push(delayed.id);
        work.shift(delayed.id, None, Some(delayed));
    }
    Ok(ids)
}

/// Refuses a time after the end of the conversation's lifetime.
pub(crate) fn check_lifetime(
    work: &Work<'_>,
    conversation: &Conversation,
    handle: &str,
    at: f64,
    what: &str,
) -> Result<(), Error> {
    let Some((end, _)) = conversation.lifetime.filter(|(end, _)| at > *end) else { return Ok(()) };
    let error = Error::new(
        ErrorCode::TimerBeyondLifetime,
        format!(
            "{what} after the lifetime of the conversation {handle} is over. Give a shorter time, or begin the dialog with a longer lifetime."
        ),
    );
    Err(work.at_commit(error.with("handle", handle).with("lifetime", end)))
}

/// Removes all delayed messages of an endpoint that ends. They are dropped for a reason, or deleted WITH CLEANUP.
pub(crate) fn forget_all(
    work: &mut Work<'_>,
    conversation: &Conversation,
    role: Role,
    why: Option<Why<'_>>,
) -> VerbResult<()> {
    let (id, side) = (conversation.id_of(role), conversation.require_side(role)?);
    // Changes by this unit of work may remain even if the count is 0.
    if side.delayed == 0 && work.changes.delayed.is_empty() {
        return Ok(());
    }
    let origin = archive::origin(work, conversation, role);
    let fate = why.map(|Why(cause, _)| (&origin, cause));
    let handed = if side.delayed > 0 { handoff::forget_all(work, id, fate)? } else { Forgotten::default() };
    let built_in = side.delayed.saturating_sub(handed.all);
    work.uncount_delayed(built_in + handed.in_handoff)?;
    let mut lost = handed.dropped;
    if !work.is_dry_run() {
        lost.extend(delete_runs(work, id, why.is_some())?);
        work.changes.notification.delayed |= side.delayed > 0;
    }
    for stored in lost.iter_mut().filter(|stored| stored.is_large()) {
        stored.body.value = work.unread_body(stored.body_key());
    }
    let own = work.changes.delayed.values().filter_map(|shift| shift.to.clone());
    let own: Vec<_> = own.filter(|own| own.side() == Some(id)).collect_vec();
    for delayed in own {
        if delayed.handoff.is_some() {
            handoff::withdraw(work, &delayed, true);
        }
        work.shift(delayed.id, None, None);
        lost.push(Delayed::clone(&delayed));
    }
    let Some(why) = why.filter(|_| !lost.is_empty()) else { return Ok(()) };
    let rows = lost.iter().map(|delayed| delayed.row(delayed.time)).collect_vec();
    drop_unstored(work, &origin, (side.next_send, rows), Status::Undelivered, why)
}

/// Deletes an endpoint's runs in the built-in store. With `reads`, returns the messages that they still had.
fn delete_runs(work: &mut Work<'_>, id: EndpointId, reads: bool) -> VerbResult<Vec<Delayed>> {
    let keys = work.get_keys(StoreName::Members, marks_of(id), None).map(<[Value]>::to_vec);
    let marks = work.read_range(StoreName::Members, marks_of(id), None, Mark::read);
    let (keys, marks) = (keys?, marks?);
    let mut messages = Vec::new();
    for_all(keys.iter().zip(marks), &mut |(key, mark)| {
        let run = RunKey::of_mark(key).map_err(|problem| {
            Interrupt::from(problem.at(StoreName::Members, &Key::from_value(key).unwrap_or(Key::Number(-1.0))))
        })?;
        if reads && let Some(record) = work.get(StoreName::Delayed, run.key())? {
            let read = Run::read(&run.key().to_value(), &record);
            messages.extend(read.map_err(|problem| problem.at(StoreName::Delayed, &run.key()))?.messages);
        }
        work.write(Change::Delete(StoreName::Delayed, run.key()));
        delete_marked(&mark, work);
        Ok(())
    })?;
    work.write(Change::DeleteRange(StoreName::Members, marks_of(id)));
    // This unit of work has cancelled, dispatched or moved the others.
    messages.retain(|delayed| !work.changes.delayed.contains_key(&delayed.id));
    Ok(messages)
}
