//! Writes a unit of work's changes to delayed messages when it flushes. So messages from different verbs can share a run,
//! a run is rewritten once for all messages that leave it, and one that is cancelled before the flush is never stored.

use std::rc::Rc;

use super::{handoff, runs};
use crate::base::{CollectVec, Map, Value};
use crate::model::columns::run_length;
use crate::model::delayed::Place;
use crate::model::delayed::run::Run;
use crate::model::{Delayed, record};
use crate::store::{Change, Key, StoreName};
use crate::work::{Interrupt, VerbResult, Work};

pub(crate) fn flush_delayed(work: &mut Work<'_>) -> VerbResult<()> {
    if work.changes.delayed.is_empty() {
        return Ok(());
    }
    for run in runs_to_change(work)? {
        runs::delete(work, &run)?;
        let is_left = |delayed: &Delayed| !work.changes.delayed.contains_key(&delayed.id);
        let left: Vec<_> = run.messages.into_iter().filter(is_left).map(Rc::new).collect_vec();
        runs::put(work, &left)?;
    }
    let mut stored: Map<Key, Rc<Delayed>> = Map::default();
    let changed: Vec<Rc<Delayed>> = work.changes.delayed.values().filter_map(|shift| shift.to.clone()).collect_vec();
    for delayed in changed {
        match delayed.handoff {
            Some(handoff) => {
                put_apart(work, &delayed);
                handoff::put(work, &delayed, handoff);
            }
            None => _ = stored.insert(delayed.place.key(), delayed),
        }
    }
    let stored: Vec<Rc<Delayed>> = stored.values().cloned().collect_vec();
    let mut rest = stored.as_slice();
    while !rest.is_empty() {
        let (together, others) = rest.split_at(length(rest));
        for delayed in together {
            put_apart(work, delayed);
        }
        runs::put(work, together)?;
        rest = others;
    }
    Ok(())
}

/// The runs that lose messages, except those of ended endpoints, which are already deleted.
fn runs_to_change(work: &mut Work<'_>) -> VerbResult<Vec<Run>> {
    let from: Vec<Place> = work.changes.delayed.values().filter_map(|shift| shift.from).collect_vec();
    let (mut runs, mut is_missing) = (Vec::<Run>::new(), false);
    for place in from {
        let has_it = |run: &Run| run.messages.iter().any(|delayed| delayed.place == place);
        if runs.iter().any(has_it) {
            continue;
        }
        match runs::at(work, place) {
            Ok(run) => runs.extend(run),
            Err(Interrupt::NeedsRead) => is_missing = true,
            Err(interrupt) => return Err(interrupt),
        }
    }
    runs.retain(|run| run.key.side.is_none_or(|side| !work.changes.ended.contains(&side)));
    if is_missing { Err(Interrupt::NeedsRead) } else { Ok(runs) }
}

/// Writes the records kept outside a message's run: its large body and its name.
fn put_apart(work: &mut Work<'_>, delayed: &Delayed) {
    // A missing body stays missing.
    if delayed.is_large() && !delayed.body.value.value().is_undefined() {
        work.put_body(delayed.body_key(), &delayed.body.value);
    }
    if delayed.is_named && delayed.handoff.is_none() {
        let Place { at, stamp } = delayed.place;
        let place = Value::list(vec![Value::from(1u32), Value::from(at), record::value(stamp)]);
        work.write(Change::Put(StoreName::Members, Delayed::name(delayed.id), place));
    }
}

/// How many leading messages form one run: consecutive stamps, and equal in every field that a run stores once.
fn length(messages: &[Rc<Delayed>]) -> usize {
    let Some(first) = messages.first().filter(|first| first.seen.is_none()) else { return 1 };
    let is_like_first = |(delayed, stamp): &(&Rc<Delayed>, u64)| {
        delayed.place == Place { stamp: *stamp, ..first.place }
            && delayed.to == first.to
            && (delayed.is_named, delayed.time, delayed.waits) == (first.is_named, first.time, first.waits)
            && (delayed.expires, delayed.time_to_live) == (first.expires, first.time_to_live)
            && delayed.countdown == first.countdown
            && delayed.seen.is_none()
    };
    let alike = messages.iter().zip(first.place.stamp..).take_while(is_like_first);
    run_length(alike.map(|(delayed, _)| &delayed.body))
}
