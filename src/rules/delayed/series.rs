//! Keeps each [series](crate::model::series) at one delayed message, and at no more than one occurrence in its lane.
//!
//! The commit that dispatches an occurrence stores the next one. So a series does not depend on its handler, and whatever
//! removes a key's delayed messages ends it.

use std::borrow::Cow;
use std::rc::Rc;

use uuid::Uuid;

use super::change::Found;
use super::handoff;
use crate::base::ids::text;
use crate::base::{EndpointId, Error, Instant};
use crate::model::delayed::Place;
use crate::model::series::{Rule, Series, as_occurrence};
use crate::model::{Class, Delayed, Handoff, Lane, OutcomeState};
use crate::rules::{by_key, clock_skew, lane, lane_rows, outcomes};
use crate::store::{Change, StoreName};
use crate::work::{VerbResult, Work};

/// The delayed message of a series.
pub(crate) struct Upcoming {
    pub(crate) id: Uuid,
    pub(crate) series: Series,
    /// When it is due.
    pub(crate) time: Instant,
    /// `None`: only the custom store has it.
    found: Option<Found>,
}

impl Upcoming {
    fn of(found: Found) -> Option<Self> {
        let Delayed { id, time, ref headers, .. } = *found.delayed;
        Some(Self { id, series: Series::of(headers.as_ref())?, time, found: Some(found) })
    }

    /// Stores `message` in its place, under the same id. That keeps its dependents, and whoever waits for its outcome.
    pub(crate) fn overwrite(
        self,
        work: &mut Work<'_>,
        message: Delayed,
        series: Series,
        time: Instant,
    ) -> VerbResult<()> {
        let place = Place { at: time, stamp: note(work, series)? };
        let mut from = None;
        let handoff = match self.found {
            Some(found) => {
                if found.stored.is_some() && found.delayed.is_large() {
                    work.write(Change::Delete(StoreName::Bodies, found.delayed.body_key()));
                }
                if found.delayed.handoff.is_some() {
                    handoff::withdraw(work, &found.delayed, false);
                }
                from = found.in_run();
                found.delayed.handoff
            }
            None => {
                work.change_numbers(|numbers| numbers.delayed += 1)?;
                Some(Handoff::default())
            }
        };
        // The custom store may have the old message, and must remove that first.
        let handoff = handoff.map(Handoff::moved);
        let message = Delayed { id: self.id, handoff, ..planned(message, series, place) };
        work.shift(self.id, from, Some(message));
        Ok(())
    }
}

/// The series of a key, apart from the message `except`.
pub(crate) fn find(work: &mut Work<'_>, queue: &Rc<str>, key: &Rc<str>, except: Uuid) -> VerbResult<Option<Upcoming>> {
    // Both are requested before the first `?`, so that they share one read phase. A series that is in a custom store would
    // never arrive here without that store.
    let names = if work.context.host.delayed_store.is_some() { handoff::names(work) } else { Ok(Vec::new()) };
    let runs = by_key::delayed(work, queue, key)?;
    let changed = &work.changes.delayed;
    let is_current = |id: &Uuid| *id != except && !changed.contains_key(id);
    let stored = runs.into_iter().flat_map(|run| run.messages).filter(|delayed| is_current(&delayed.id));
    let added = changed.values().filter_map(|shift| shift.to.clone());
    let added = added.filter(|delayed| delayed.to.queue_and_key() == Some((queue, Some(key))));
    let added = added.map(|delayed| Found { delayed, stored: None });
    let here = stored.map(Found::stored).chain(added).find_map(Upcoming::of);
    let own = Some((Rc::clone(queue), Some(Rc::clone(key))));
    let handed = names?.into_iter().find(|(id, name)| name.lane == own && name.series.is_some() && is_current(id));
    Ok(match (here, handed) {
        (None, Some((id, name))) if name.is_in_store => {
            name.series.map(|series| Upcoming { id, series, time: name.place.at, found: None })
        }
        (None, Some((_, name))) => handoff::find(work, name.place.stamp)?.map(Found::stored).and_then(Upcoming::of),
        (found, _) => found,
    })
}

/// Lets a later change of the clock or the time zone be noticed. Returns the stamp for the series' message.
pub(crate) fn note(work: &mut Work<'_>, series: Series) -> VerbResult<u64> {
    if let Rule::Daily { .. } = series.rule {
        let offset = work.context.host.clock.utc_offset(work.now);
        work.change_numbers(|numbers| numbers.utc_offset = numbers.utc_offset.or(Some(offset)))?;
    }
    clock_skew::begin(work)
}

/// Its time to live counts from its time, even if that is past.
fn planned(message: Delayed, series: Series, place: Place) -> Delayed {
    let headers = series.added_to(message.headers.as_ref());
    Delayed { place, headers, is_named: true, ..message.rescheduled(place.at, place.at) }
}

/// Moves a stored message if it belongs to a series, and the clock or the time zone has changed.
pub(crate) fn adjust(work: &mut Work<'_>, delayed: Delayed) -> VerbResult<()> {
    let clock = &*work.context.host.clock;
    let series = Series::of(delayed.headers.as_ref());
    let Some(series) = series.and_then(|series| series.adjusted(delayed.time, work.now, clock)) else { return Ok(()) };
    let found = Found::stored(delayed);
    let moved = found.delayed_to(work, series.slot)?;
    let place = moved.place;
    work.shift(moved.id, found.in_run(), Some(planned(moved, series, place)));
    Ok(())
}

/// Stores the next message of each series among the due ones. Returns those that enter the lane.
pub(super) fn when_due<'a>(work: &mut Work<'_>, lane: &Lane, due: &'a [Delayed]) -> VerbResult<Cow<'a, [Delayed]>> {
    if lane.key.text().is_none() || due.iter().all(|delayed| Series::of(delayed.headers.as_ref()).is_none()) {
        return Ok(due.into());
    }
    let mut entering = Vec::new();
    for delayed in due {
        let Some(series) = Series::of(delayed.headers.as_ref()) else {
            entering.push(delayed.clone());
            continue;
        };
        let clock = &*work.context.host.clock;
        let later = series.adjusted(delayed.time, work.now, clock).filter(|later| later.slot > work.now);
        let enters = later.is_none() && !has_occurrence(work, lane)?;
        // One that has expired does not stand for those that were missed since and are still alive.
        let covered = if delayed.expires <= work.now { work.now - delayed.time_to_live } else { work.now };
        store_next(work, delayed, later.unwrap_or_else(|| series.following(covered, clock)), enters)?;
        if enters {
            let headers = as_occurrence(delayed.headers.as_ref(), delayed.time);
            entering.push(Delayed { headers, ..delayed.clone() });
        }
    }
    Ok(entering.into())
}

/// A message that does not enter its lane is itself the next one, unless a custom store is about to remove its id.
fn store_next(work: &mut Work<'_>, due: &Delayed, series: Series, enters: bool) -> VerbResult<()> {
    let message = due.message().ok_or_else(|| Error::internal("a series is for a queue"))?;
    // Only a message of a custom store has no stamp.
    let is_fetched = due.place.stamp == 0;
    if is_fetched
        && let Some(key) = &message.key
        && find(work, &message.queue, key, due.id)?.is_some_and(|other| other.time > work.now)
    {
        // The store has kept it while this database was lost, or has returned it twice.
        return Ok(());
    }
    let mut next = due.clone();
    if enters || is_fetched {
        next.id = work.context.host.ids.uuid();
        next.handoff = work.context.host.delayed_store.is_some().then(Handoff::default);
    }
    if is_fetched && !enters {
        outcomes::set(work, &message, Some(OutcomeState::Replaced { by: text(next.id) }));
    }
    let place = Place { at: series.slot, stamp: note(work, series)? };
    work.change_numbers(|numbers| numbers.delayed += 1)?;
    work.shift(next.id, None, Some(planned(next, series, place)));
    Ok(())
}

/// Whether an earlier occurrence still waits, runs or is retried.
fn has_occurrence(work: &mut Work<'_>, lane: &Lane) -> VerbResult<bool> {
    let Some(lane) = lane::find(lane, work)? else { return Ok(false) };
    let mut rows = lane_rows::without_bodies(work, &lane, Class::System, lane_rows::ALL)?;
    rows.append(&mut lane_rows::without_bodies(work, &lane, Class::Received, lane_rows::ALL)?);
    Ok(rows.iter().any(|(_, row)| row.expires > work.now && Series::of(row.headers.as_ref()).is_some()))
}

/// Whether an unread row is an occurrence in the lane of its key.
pub(crate) fn is_occurrence(work: &mut Work<'_>, id: EndpointId, (class, number): (Class, u64)) -> VerbResult<bool> {
    let lane = work.require_conversation(id.conversation)?;
    if lane.lane.as_ref().is_none_or(|lane| lane.key.text().is_none()) {
        return Ok(false);
    }
    let rows = lane_rows::without_bodies(work, &lane, class, number..number + 1)?;
    Ok(rows.iter().any(|(_, row)| Series::of(row.headers.as_ref()).is_some()))
}
