//! Keeps relative waits from growing when the clock is set back (L19). An absolute time never moves, and neither does a
//! limit whose end discards something: a time to live, a lifetime, a dedupe window or retention.
//!
//! A [`Scan`] runs when a context sees its clock go back, or when [`Numbers`] says that the latest wait began in the
//! future. It ends the back-offs that began in the future. Any other retry, delay or timer becomes due after its length,
//! less the time that this context has seen pass ([`crate::context::stamp_ages`]). That is never early, so any number of
//! contexts may scan. Leases are checked separately, by their expiry time ([`crate::context::lease`]).
//!
//! The same scan moves the message of a series whose time has changed with the clock or the time zone.
//!
//! The part of a wait that passed before a reload, or while the device slept, may therefore be waited again. A context
//! reads its clock at least once a minute, so it may miss a smaller change. A clock that is set forward can't be told
//! from sleep, so that counts as time that has passed.

use crate::base::{BLUR, Body, Clock, CollectVec, EndpointId, Instant, Result, Value};
use crate::model::countdown::Countdown;
use crate::model::delayed::run::Run;
use crate::model::delayed::{Place, all_messages};
use crate::model::due::{retry_record, timer_countdown};
use crate::model::{Delayed, Due, DueKind, NEVER, Number, Numbers};
use crate::rules::delayed::change::{self, Found};
use crate::rules::delayed::{runs, series};
use crate::rules::resume;
use crate::store::{Bound, Key, Range, StoreName, Tx};
use crate::work::{Interrupt, VerbResult, Work, for_all, pass_over};

/// The most due rows, runs, and bytes of moved bodies in one page.
const ROWS: u32 = 1_024;
const RUNS: u32 = 32;
const BYTES: f64 = 16_777_216.0;
/// How many due rows and messages end a storage transaction. Within one, no other context can reorder the waits by
/// moving some of them by another amount.
const TOGETHER: usize = 16_384;

/// Records that a wait begins now. Returns the stamp for its due row.
pub(crate) fn begin(work: &mut Work<'_>) -> VerbResult<u64> {
    let now = work.now;
    work.change_numbers(|numbers| {
        numbers.waited = numbers.waited.max(now);
        numbers.claim(Number::Stamp, 1)
    })
}

/// Allows for small differences between the clocks of two contexts.
fn is_in_future(since: Instant, now: Instant) -> bool {
    since > now + BLUR
}

/// Whether there may be waits that began in the future, or series that were planned in another time zone.
fn is_outdated(numbers: &Numbers, now: Instant, clock: &dyn Clock) -> bool {
    is_in_future(numbers.waited, now) || numbers.utc_offset.is_some_and(|offset| offset != clock.utc_offset(now))
}

pub(crate) fn needs_scan(work: &mut Work<'_>) -> VerbResult<bool> {
    let Work { now, context, .. } = *work;
    work.numbers().map(|numbers| is_outdated(&numbers, now, &*context.host.clock))
}

/// [`needs_scan`] for the poller, outside a unit of work. Returns `now` if a poll is needed, and the next stamp.
pub(crate) async fn next(tx: &Tx, clock: &dyn Clock) -> Result<(Option<Instant>, u64)> {
    let now = clock.now();
    let record = tx.get(StoreName::Meta, &Numbers::key()).await?;
    // An unreadable record is repaired by the next verb that needs it.
    let numbers = Numbers::read(record.as_ref()).unwrap_or_default();
    Ok((is_outdated(&numbers, now, clock).then_some(now), numbers.next_stamp()))
}

/// The position of a pass over all that is not due yet: first the delayed messages, then the due rows.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scan {
    is_at_due_rows: bool,
    after: Option<Key>,
    /// How many due rows and messages this storage transaction has examined.
    examined: usize,
    /// The wall clock minus the monotonic clock. Pages share one reading, so that equal times stay equal.
    offset: Option<f64>,
}

impl Scan {
    /// Whether the next page belongs into the storage transaction of the last.
    pub(crate) fn shares_commit(&self) -> bool {
        self.examined < TOGETHER
    }

    /// Checks one page. Returns the rest of the scan, if any.
    pub(crate) fn page(&self, work: &mut Work<'_>) -> VerbResult<Option<Self>> {
        let (now, clock) = (work.now, &work.context.host.clock);
        let mut scan = Self { examined: if self.shares_commit() { self.examined } else { 0 }, ..self.clone() };
        // The wall clock is rounded down to a millisecond.
        let offset = clock.monotonic().map(|monotonic| clock.now() + 1.0 - monotonic);
        scan.offset = offset.map(|new| self.offset.filter(|old| (old - new).abs() < BLUR).unwrap_or(new));
        let lower = scan.after.take().map_or_else(|| Bound::Including(Key::list([now.into()])), Bound::Excluding);
        if !scan.is_at_due_rows {
            scan.after = scan.delayed_messages(work, Range { lower, ..all_messages() })?;
            scan.is_at_due_rows = scan.after.is_none();
            return Ok(Some(scan));
        }
        scan.after = scan.due_rows(work, Range { lower, ..Range::all() })?;
        if scan.after.is_none() {
            work.change_numbers(|numbers| {
                numbers.waited = now;
                numbers.utc_offset = numbers.utc_offset.and(Some(clock.utc_offset(now)));
            })?;
            return Ok(None);
        }
        Ok(Some(scan))
    }

    /// The earlier due time of the wait at `place`, if it has grown.
    fn shortened(&self, work: &Work<'_>, place: Place, countdown: Option<Countdown>) -> Option<(Instant, Countdown)> {
        let seen = work.context.stamp_ages.seen_at(place.stamp).zip(self.offset);
        countdown?.shortened(place.at, seen.map_or(work.now, |(at, offset)| work.now.min(at + offset)), work.now)
    }

    /// Returns the last key of the page, unless it is empty.
    fn delayed_messages(&mut self, work: &mut Work<'_>, range: Range) -> VerbResult<Option<Key>> {
        // Request both in one read phase.
        let keys = work.get_keys(StoreName::Delayed, range.clone(), Some(RUNS)).map(<[Value]>::to_vec);
        let records = work.get_range(StoreName::Delayed, range, Some(RUNS))?.to_vec();
        let (mut last, mut bytes, mut grown) = (None, 0.0, Vec::new());
        for (key, record) in keys?.iter().zip(&records) {
            last = Key::from_value(key);
            // An unreadable run is quarantined when it is due.
            let Ok(run) = Run::read(key, record) else { continue };
            self.examined += run.messages.len();
            let Some(to) = run.messages.last().and_then(|last| self.shortened(work, last.place, last.countdown)) else {
                for_all(run.messages.into_iter(), &mut |delayed| series::adjust(work, delayed))?;
                continue;
            };
            runs::delete(work, &run)?;
            bytes += run.messages.iter().map(|delayed| delayed.body.size).sum::<f64>();
            grown.extend(run.messages.into_iter().map(|delayed| (delayed, to)));
            if bytes > BYTES {
                break;
            }
        }
        for_all(grown.into_iter(), &mut |(delayed, (time, countdown))| {
            let moved = Found::stored(delayed).delayed_to(work, time)?;
            work.shift(moved.id, None, Some(Delayed { time, countdown: Some(countdown), ..moved }));
            Ok(())
        })?;
        Ok(last)
    }

    /// Returns the last key of the page, if it is full.
    fn due_rows(&mut self, work: &mut Work<'_>, range: Range) -> VerbResult<Option<Key>> {
        let keys = work.get_keys(StoreName::Due, range, Some(ROWS))?;
        self.examined += keys.len();
        let last = keys.last().filter(|_| u32::try_from(keys.len()) == Ok(ROWS)).and_then(Key::from_value);
        let is_wait = |due: &Due| {
            due.at < NEVER && matches!(due.kind, DueKind::Retry | DueKind::PutBack | DueKind::Delivery | DueKind::Timer)
        };
        let waits: Vec<Due> = keys.iter().filter_map(Due::read).filter(is_wait).collect_vec();
        let records = read(work, StoreName::Due, waits.iter().map(Due::key))?;
        // If a conversation is unreadable, its repair deletes the due row.
        for_all(waits.iter().zip(records), &mut |(due, record)| {
            pass_over(self.due_row(work, due, record), &mut None).map(drop)
        })?;
        Ok(last)
    }

    /// Ends or moves the wait of a due row, if it has grown.
    fn due_row(&self, work: &mut Work<'_>, due: &Due, record: Value) -> VerbResult<()> {
        let now = work.now;
        let began_in_future = |field| record.item(field).number().is_some_and(|since| is_in_future(since, now));
        match due.kind {
            DueKind::Retry if began_in_future(2) => resume::when_due(work, due)?,
            DueKind::Retry => {
                let countdown = record.item(2).number().map(|since| Countdown::new(due.at - since));
                let Some((at, _)) = self.shortened(work, place(due), countdown) else { return Ok(()) };
                move_retry(work, due, at)?;
            }
            DueKind::Timer => {
                let Some(to) = self.shortened(work, place(due), timer_countdown(&record)) else { return Ok(()) };
                // An unreadable row is repaired when it is due.
                let Ok(body) = work.timer_body(due)? else { return Ok(()) };
                move_timer(work, due, &body, to)?;
                work.drop_timer(due, body.is_large());
                return Ok(());
            }
            DueKind::PutBack if began_in_future(1) => change::resume(work, place(due))?,
            // A delivery is due at the time it was created.
            DueKind::Delivery if is_in_future(due.at, now) => work.put_due(&Due { at: now, ..due.clone() }, record),
            _ => return Ok(()),
        }
        work.drop_due(due);
        Ok(())
    }
}

/// Gives the timer of a due row another time. The caller deletes the row.
pub(crate) fn move_timer(
    work: &mut Work<'_>,
    due: &Due,
    body: &Body,
    (at, countdown): (Instant, Countdown),
) -> VerbResult<()> {
    let id = EndpointId::from_number(due.number);
    // Damage may have left a due row without its timer. That row is only deleted.
    let Some(mut conversation) = work.conversation(id.conversation)? else { return Ok(()) };
    let Some(side) = conversation.side_mut(id.role) else { return Ok(()) };
    side.has_bodies |= body.is_large();
    let Some(timer) = side.timers.iter_mut().find(|timer| Due::timer(id, timer) == *due) else { return Ok(()) };
    (timer.at, timer.stamp) = (at, begin(work)?);
    work.put_timer(id, timer, body, Some(countdown));
    work.save(conversation);
    Ok(())
}

/// The same for a retry.
fn move_retry(work: &mut Work<'_>, due: &Due, at: Instant) -> VerbResult<()> {
    let id = EndpointId::from_number(due.number);
    let Some(mut conversation) = work.conversation(id.conversation)? else { return Ok(()) };
    let Some(side) = conversation.side_mut(id.role) else { return Ok(()) };
    let service = side.service;
    let Some(retry) = side.active_retries_mut().find(|retry| retry.until == Some((due.at, due.stamp))) else {
        return Ok(());
    };
    let (queue, until) = (work.queue_of(service)?, (at, begin(work)?));
    retry.until = Some(until);
    work.put_due(&Due::retry(id, until), retry_record(id, work.now));
    work.changes.notification.touch_all(&queue.name);
    work.save(conversation);
    Ok(())
}

/// A row's time and stamp. For a `PutBack` row, that is the place of its delayed message.
fn place(due: &Due) -> Place {
    Place { at: due.at, stamp: due.stamp }
}

/// Reads records in one read phase.
fn read(work: &mut Work<'_>, store: StoreName, keys: impl Iterator<Item = Key>) -> VerbResult<Vec<Value>> {
    let (mut records, mut is_missing) = (Vec::new(), false);
    for key in keys {
        match work.get(store, key) {
            Ok(record) => records.push(record.unwrap_or_default()),
            Err(Interrupt::NeedsRead) => is_missing = true,
            Err(interrupt) => return Err(interrupt),
        }
    }
    if is_missing { Err(Interrupt::NeedsRead) } else { Ok(records) }
}
