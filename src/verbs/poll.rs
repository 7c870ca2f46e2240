//! Does what is due: dispatches delayed messages, fires timers, expires messages, and ends lifetimes, retry delays, dedupe windows, retention
//! and the term of archived rows.

use std::rc::Rc;

use num_traits::ToPrimitive;

use crate::base::{Body, CollectVec, EndpointId, Error, Instant, Value};
use crate::model::due::timer_countdown;
use crate::model::{Due, DueKind, FIRST_QUEUE};
use crate::rules::clock_skew::Scan;
use crate::rules::delayed::due::{DueMessages, read_due};
use crate::rules::local_delivery::Progress;
use crate::rules::remote::closed;
use crate::rules::{
    archive, arrival, clock_skew, dedupe, dropped, expiry, lane, lifetime, local_delivery, outcomes, resume,
};
use crate::store::{Bound, Key, Range, StoreName};
use crate::work::{Interrupt, Needs, ReserveShare, Stores, Then, Verb, VerbResult, Work};

/// One batch of due work.
pub(crate) struct Poll {
    pub(crate) which: Which,
    /// The limit on due rows, and separately on delayed messages.
    pub(crate) rows: usize,
}

/// Which due work a poll does.
#[derive(Clone, Debug)]
pub(crate) enum Which {
    All,
    /// Only the due rows in this range.
    Due(Range),
    /// Only delayed messages. With `Some` they go to the error queue, with this error.
    Delayed(Option<Error>),
}

/// The result of a poll.
#[derive(Clone, Debug, Default)]
pub(crate) struct Polled {
    /// How many messages it produced.
    pub(crate) moved: u64,
    /// When the next row is due, which may be now.
    pub(crate) next: Option<Instant>,
    /// After the clock was set back: the waits that have yet to be checked.
    pub(crate) waits: Option<Scan>,
    /// Why a due row was skipped.
    pub(crate) problem: Option<Error>,
}

impl Polled {
    /// Moves the next poll forward to `at`, if that is earlier.
    pub(crate) fn again_by(&mut self, at: Option<Instant>) {
        self.next = [self.next, at].into_iter().flatten().reduce(f64::min);
    }
}

/// What a poll's first read phase has found.
struct Found {
    /// The first page of the due rows' keys.
    keys: Vec<Value>,
    delayed: Option<DueMessages>,
    clock_was_set_back: bool,
}

impl Verb for Poll {
    type Output = Polled;

    fn needs(&self) -> Needs {
        Needs { stores: Stores::All, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    /// Earliest first. The commit that deletes a due row also does its work, so it happens once, however many contexts poll.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<Polled> {
        work.after_others()?;
        let Found { keys, delayed, clock_was_set_back } = self.find_work(work)?;
        if clock_was_set_back {
            return Ok(Polled { waits: Some(Scan::default()), ..Polled::default() });
        }
        let (rows, next) = self.select_rows(work, keys, delayed.as_ref())?;
        let bodies = read_records(work, &rows)?;

        let mut polled = Polled { next, ..Polled::default() };
        expiry::when_due(work, &rows)?;
        let mut left: Vec<_> = rows.iter().zip(bodies).filter(|(due, _)| due.kind != DueKind::Expiry).collect_vec();
        if let Some(delayed) = delayed {
            polled.again_by(delayed.next);
            self.dispatch(work, delayed, &mut left, &mut polled)?;
        }
        for (due, body) in left {
            run_row(work, due, body, &mut polled)?;
        }
        if outcomes::expiry::when_due(work, &rows)? {
            polled.again_by(work.changes.notification.due);
        }
        if expiry::is_due(work) {
            polled.next = Some(work.now);
        }
        Ok(polled)
    }
}

impl Poll {
    fn find_work(&self, work: &mut Work<'_>) -> VerbResult<Found> {
        // Request all reads before the first `?`, so that they share one read phase.
        let keys = match &self.which {
            Which::All => self.read_page(work, Range::all()),
            Which::Due(range) => self.read_page(work, range.clone()),
            Which::Delayed(_) => Ok(Vec::new()),
        };
        let delayed = match self.which {
            Which::All | Which::Delayed(_) => read_due(work, self.limit()).map(Some),
            Which::Due(_) => Ok(None),
        };
        let was_set_back = if matches!(self.which, Which::All) { clock_skew::needs_scan(work) } else { Ok(false) };
        Ok(Found { keys: keys?, delayed: delayed?, clock_was_set_back: was_set_back? })
    }

    /// The rows of this batch, and when the first one after them is due.
    fn select_rows(
        &self,
        work: &mut Work<'_>,
        mut keys: Vec<Value>,
        delayed: Option<&DueMessages>,
    ) -> VerbResult<(Vec<Due>, Option<Instant>)> {
        let now = work.now;
        let mut rows: Vec<Due> = keys.iter().filter_map(Due::read).collect_vec();
        // Rows of kinds that only a newer build knows are skipped, so more pages may be needed.
        let mut later = self.next_page(&keys);
        while let Some((range, _)) = later.take_if(|(_, at)| rows.len() <= self.rows && *at <= now) {
            keys = self.read_page(work, range)?;
            rows.extend(keys.iter().filter_map(Due::read));
            later = self.next_page(&keys);
        }
        // Due rows wait for earlier delayed messages, so that a message is sent before its conversation's lifetime ends.
        let left = delayed.and_then(|delayed| delayed.next).filter(|next| *next <= now);
        let is_due = |due: &&Due| due.at <= now && left.is_none_or(|left| due.at < left);
        let count = rows.iter().take(self.rows).take_while(is_due).count();
        let next = rows.get(count).map(|due| due.at).or(later.map(|(_, at)| at));
        let next = next.or(keys.last().and_then(|key| key.item(0).number()).filter(|at| *at > now));
        rows.truncate(count);
        Ok((rows, next))
    }

    /// Also fires the timers that were due before a message, and takes them out of `rows`. So a handler sees which of
    /// them came first, even if both became due while no tab was open.
    fn dispatch(
        &self,
        work: &mut Work<'_>,
        delayed: DueMessages,
        rows: &mut Vec<(&Due, Option<Body>)>,
        polled: &mut Polled,
    ) -> VerbResult<()> {
        if let Which::Delayed(Some(error)) = &self.which {
            polled.moved += delayed.refuse(work, error)?;
            return Ok(());
        }
        let is_timer = |(due, _): &(&Due, Option<Body>)| due.kind == DueKind::Timer;
        let mut timers = rows.iter().filter(|row| is_timer(row));
        let times: Vec<Instant> = timers.clone().map(|(due, _)| due.at).collect_vec();
        let mut fired = 0;
        let moved = delayed.dispatch(work, &times, &mut |work| {
            let (due, body) = timers.next().ok_or_else(|| Error::internal("each time has its timer"))?;
            fired += 1;
            run_row(work, due, body.clone(), polled)
        })?;
        polled.moved += moved;
        rows.retain(|row| {
            let has_fired = fired > 0 && is_timer(row);
            fired -= u64::from(has_fired);
            !has_fired
        });
        Ok(())
    }

    fn limit(&self) -> u32 {
        self.rows.to_u32().unwrap_or(u32::MAX)
    }

    /// The keys that are due, and one more, which tells when to poll next.
    fn read_page(&self, work: &mut Work<'_>, range: Range) -> VerbResult<Vec<Value>> {
        if range.upper != Bound::Open {
            return Ok(work.get_keys(StoreName::Due, range, Some(self.limit() + 1))?.to_vec());
        }
        let end = Key::list([work.now.into(), Key::List(Vec::new())]);
        let due = Range { upper: Bound::Excluding(end.clone()), ..range };
        let due = work.get_keys(StoreName::Due, due, Some(self.limit() + 1)).map(<[Value]>::to_vec);
        let later = work.get_keys(StoreName::Due, Range::all().behind(end), Some(1))?;
        Ok(due?.iter().chain(later).take(self.rows + 1).cloned().collect_vec())
    }

    /// After a full page of keys: the range that follows it, and the time of its last key.
    fn next_page(&self, keys: &[Value]) -> Option<(Range, Instant)> {
        let last = keys.last().filter(|_| keys.len() > self.rows)?;
        let range = Range { lower: Bound::Excluding(Key::from_value(last)?), ..Range::all() };
        Some((range, last.item(0).number()?))
    }
}

/// Checks a page of waits after the clock was set back. Work that this makes due is left to the next poll.
pub(crate) struct ShortenWaits(pub(crate) Scan);

impl Verb for ShortenWaits {
    type Output = Polled;

    fn needs(&self) -> Needs {
        Needs { stores: Stores::All, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<Polled> {
        work.after_others()?;
        Ok(Polled { waits: self.0.page(work)?, next: Some(f64::NEG_INFINITY), ..Polled::default() })
    }

    fn then(polled: &Polled) -> Then {
        let rest = polled.waits.clone().filter(Scan::shares_commit);
        rest.map_or(Then::Keep, |rest| Then::NextPage(Rc::new(Self(rest))))
    }
}

/// Deletes a due row and does its work. Only a timer has a `body`.
fn run_row(work: &mut Work<'_>, due: &Due, body: Option<Body>, polled: &mut Polled) -> VerbResult<()> {
    work.drop_timer(due, body.as_ref().is_some_and(Body::is_large));
    if let Some(body) = body {
        polled.moved += fire_timer(work, due, body)?;
        return Ok(());
    }
    match due.kind {
        DueKind::Dedupe(_) => dedupe::expire(work, due),
        DueKind::Retention => age_retained(work, due)?,
        DueKind::Delivery => match local_delivery::deliver_batch(work, due)? {
            Progress::Done(rows) => polled.moved += rows,
            Progress::Partial(rows) => {
                polled.moved += rows;
                polled.again_by(Some(due.at));
            }
        },
        DueKind::Retry => resume::when_due(work, due)?,
        DueKind::Archive => archive::expire(work, due)?,
        DueKind::PutBack | DueKind::Outcomes(_) => {}
        DueKind::Transmit => work.changes.notification.outgoing = true,
        DueKind::Closed => remove_ended(work, due)?,
        _ => polled.moved += end_lifetime(work, due)?,
    }
    Ok(())
}

/// Reads the rows' conversations and timer bodies in one phase. Returns the bodies.
fn read_records(work: &mut Work<'_>, rows: &[Due]) -> VerbResult<Vec<Option<Body>>> {
    let bodies = read_bodies(work, rows);
    work.need(rows.iter().filter_map(Due::conversation), [])?;
    for due in rows.iter().filter(|due| due.kind == DueKind::Lifetime) {
        if let Some(conversation) = work.conversation(due.number)? {
            dropped::want_unsent(work, &conversation);
        }
    }
    bodies
}

/// The bodies of the timers among the rows.
fn read_bodies(work: &mut Work<'_>, rows: &[Due]) -> VerbResult<Vec<Option<Body>>> {
    let mut bodies = Vec::with_capacity(rows.len());
    let mut is_missing = false;
    for due in rows {
        bodies.push(match due.kind {
            DueKind::Timer => match work.timer_body(due) {
                Ok(body) => Some(body.map_err(|problem| problem.at(StoreName::Due, &due.key()))?),
                // Keep going, so that all missing records are read in one phase.
                Err(Interrupt::NeedsRead) => {
                    is_missing = true;
                    None
                }
                Err(interrupt) => return Err(interrupt),
            },
            _ => None,
        });
    }
    if is_missing { Err(Interrupt::NeedsRead) } else { Ok(bodies) }
}

/// Fires a timer: enqueues a DialogTimer for its endpoint.
fn fire_timer(work: &mut Work<'_>, due: &Due, body: Body) -> VerbResult<u64> {
    let countdown = work.get(StoreName::Due, due.key())?.as_ref().and_then(timer_countdown);
    if let Some(original) = countdown.and_then(|countdown| countdown.restored(due.at, work.now)) {
        return clock_skew::move_timer(work, due, &body, original).map(|()| 0);
    }
    let id = EndpointId::from_number(due.number);
    // A due row that no timer refers to must not fail the poll. It is only deleted.
    let Some(mut conversation) = work.conversation(id.conversation)? else { return Ok(0) };
    let Some(side) = conversation.side_mut(id.role) else { return Ok(0) };
    let Some(index) = side.timers.iter().position(|timer| (timer.at, timer.stamp) == (due.at, due.stamp)) else {
        return Ok(0);
    };
    let timer = side.timers.remove(index);
    arrival::time_out(work, &mut conversation, id.role, timer.name, body)?;
    work.changes.counts.timers += 1;
    work.save(conversation);
    Ok(1)
}

/// Marks the queue as changed, so that the flush drops its retained rows that are too old.
fn age_retained(work: &mut Work<'_>, due: &Due) -> VerbResult<()> {
    let queue = work.catalog.queues.values().find(|queue| u64::from(queue.number) == due.number).cloned();
    // An unknown queue may be new. Reading any queue record detects a stale catalog.
    let number = queue.map_or(FIRST_QUEUE, |queue| queue.number);
    work.queue(number)?;
    if u64::from(number) == due.number {
        work.change_queue(number, |queue| queue.oldest_due = queue.oldest_due.filter(|at| *at != due.at));
    }
    Ok(())
}

/// Removes a target in state CD, or a saga's run that has been kept long enough.
fn remove_ended(work: &mut Work<'_>, due: &Due) -> VerbResult<()> {
    match work.conversation(due.number)?.filter(|ended| ended.closes == Some((due.at, due.stamp))) {
        Some(run) if run.lane.is_some() => lane::remove_closed(work, run),
        Some(conversation) => closed::expire(work, conversation),
        None => Ok(()),
    }
}

fn end_lifetime(work: &mut Work<'_>, due: &Due) -> VerbResult<u64> {
    let Some(mut conversation) = work.conversation(due.number)? else { return Ok(0) };
    if conversation.lifetime != Some((due.at, Some(due.stamp))) {
        return Ok(0);
    }
    let moved = lifetime::end(work, &mut conversation, due.at)?;
    work.save(conversation);
    Ok(moved)
}
