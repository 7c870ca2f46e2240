//! Finds a delayed message by id or place, to cancel it or move it to another time.

use std::rc::Rc;

use uuid::Uuid;

use super::tombstones::{Removal, remember};
use super::{handoff, runs};
use crate::base::{Instant, Value};
use crate::model::delayed::Place;
use crate::model::{Delayed, Fields, MessageRef, Number, Read, To};
use crate::rules::dedupe::holders;
use crate::rules::finish;
use crate::store::{Change, StoreName};
use crate::work::{Interrupt, VerbResult, Work, pass_over};

/// Ends the back-off of the message at `place`. It becomes due now, but not before its own time.
pub(crate) fn resume(work: &mut Work<'_>, place: Place) -> VerbResult<()> {
    // An unreadable run is quarantined when it is due.
    let run = pass_over(runs::at(work, place), &mut None)?.flatten();
    let delayed = run.and_then(|run| run.messages.into_iter().find(|delayed| delayed.place == place));
    let Some(found) = delayed.map(Found::stored) else { return Ok(()) };
    let at = found.delayed.time.max(work.now).ceil();
    let moved = found.delayed_to(work, at)?;
    work.shift(moved.id, found.in_run(), Some(moved));
    Ok(())
}

/// A delayed message that is not dispatched yet.
pub(crate) struct Found {
    pub(crate) delayed: Rc<Delayed>,
    /// Its stored place; `None` if this unit of work has scheduled or moved it.
    pub(crate) stored: Option<Place>,
}

impl Found {
    pub(crate) fn stored(delayed: Delayed) -> Self {
        Self { stored: Some(delayed.place), delayed: Rc::new(delayed) }
    }

    /// Its place in a stored run; `None` if it is in the handoff or not stored yet.
    pub(crate) fn in_run(&self) -> Option<Place> {
        self.stored.filter(|_| self.delayed.handoff.is_none())
    }

    /// Returns the message at a new place. A large body is keyed by the stamp, so it moves too.
    pub(crate) fn delayed_to(&self, work: &mut Work<'_>, at: Instant) -> VerbResult<Delayed> {
        let mut moved = Delayed::clone(&self.delayed);
        if let Some(place) = self.stored.filter(|_| moved.is_large() && !work.is_dry_run()) {
            moved.body.value = work.body(place.body())?.unwrap_or(moved.body.value);
            work.write(Change::Delete(StoreName::Bodies, place.body()));
        }
        (moved.place, moved.is_named) = (Place { at, stamp: work.claim(Number::Stamp, 1)? }, true);
        Ok(moved)
    }

    /// `None` if this unit of work has ended the sending endpoint, which discards its delayed messages.
    fn if_wanted(self, work: &mut Work<'_>) -> VerbResult<Option<Self>> {
        if let To::Conversation(handle) = &self.delayed.to {
            let found = work.find(handle)?;
            let waiting = found.and_then(|(conversation, role)| Some(conversation.side(role)?.delayed));
            return Ok(waiting.filter(|waiting| *waiting > 0).map(|_| self));
        }
        Ok(Some(self))
    }
}

/// Finds a message by id in the built-in store or the handoff.
pub(crate) fn find(work: &mut Work<'_>, id: &str) -> VerbResult<Option<Found>> {
    let Ok(id) = Uuid::try_parse(id) else { return Ok(None) };
    if let Some(known) = work.changes.delayed.get(&id) {
        return Ok(known.to.clone().map(|delayed| Found { delayed, stored: None }));
    }
    work.after_others()?;
    // Request all three in one read phase.
    let run = Place::of(id).map(|place| runs::at(work, place));
    let name = work.get(StoreName::Members, Delayed::name(id));
    let in_handoff = handoff::find_by_id(work, id);
    if matches!(name, Err(Interrupt::NeedsRead)) {
        return Err(Interrupt::NeedsRead);
    }
    if let Some(in_handoff) = in_handoff? {
        return Found::stored(in_handoff).if_wanted(work);
    }
    let run = match name? {
        Some(name) => {
            let place = read_name(&name).map_err(|problem| problem.at(StoreName::Members, &Delayed::name(id)))?;
            runs::at(work, place)?
        }
        None => run.transpose()?.flatten(),
    };
    run.and_then(|run| run.take(id)).map_or(Ok(None), |delayed| Found::stored(delayed).if_wanted(work))
}

/// Where a message of the built-in store was before this unit of work. Its run is not read.
pub(crate) fn place_of(work: &mut Work<'_>, id: Uuid) -> VerbResult<Option<Place>> {
    let key = Delayed::name(id);
    let Some(name) = work.get(StoreName::Members, key.clone())? else { return Ok(Place::of(id)) };
    Ok(Some(read_name(&name).map_err(|problem| problem.at(StoreName::Members, &key))?))
}

fn read_name(name: &Value) -> Read<Place> {
    let mut fields = Fields::open(name)?;
    Ok(Place { at: fields.float()?, stamp: fields.number()? })
}

/// Cancels a message that went through the handoff, wherever it is now. Returns whether it was still pending.
pub(crate) fn cancel_handed_off(work: &mut Work<'_>, id: Uuid) -> VerbResult<bool> {
    if work.changes.delayed.contains_key(&id) {
        return Ok(false);
    }
    let Some(name) = handoff::find_name(work, id)? else { return Ok(false) };
    if let Some(side) = name.side {
        let conversation = work.conversation(side.conversation)?;
        // If its endpoint has ended in this unit of work, END has already cancelled it.
        let Some(mut conversation) = conversation else { return Ok(false) };
        let Some(side) = conversation.side_mut(side.role) else { return Ok(false) };
        if side.delayed == 0 {
            return Ok(false);
        }
        side.delayed -= 1;
        work.save(conversation);
    }
    let mut headers = None;
    if name.is_in_store {
        handoff::forget(work, id, name.side, name.place.stamp);
        remember(work, id, Removal::Cancelled, name.place.at);
    } else {
        let Some(delayed) = handoff::find(work, name.place.stamp)? else { return Ok(false) };
        handoff::withdraw(work, &delayed, true);
        work.uncount_delayed(1)?;
        headers = delayed.headers;
    }
    free_dedupe_key(work, id, &name)?;
    finish::cancelled_delayed(work, name.lane.map(|(queue, key)| MessageRef { queue, key, id }), headers.as_ref())?;
    work.shift(id, None, None);
    Ok(true)
}

pub(crate) fn free_dedupe_key(work: &mut Work<'_>, id: Uuid, name: &handoff::Location) -> VerbResult<()> {
    let Some((queue, dedupe_id)) = &name.seen else { return Ok(()) };
    let key = name.lane.as_ref().and_then(|(_, key)| key.clone());
    holders::free_delayed(work, Some(MessageRef { queue: Rc::clone(queue), key, id }), Some(dedupe_id))
}
