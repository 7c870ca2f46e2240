//! Ends the broker's own waits when the clock is set back, so that no retry or back-off lasts longer than intended
//! (L19). A time that the application asked for never comes early.
//!
//! Each wait's due row says when it began, and [`Numbers`] says when the latest one did. Only if that is in the future
//! does a poll scan the due rows, and it ends every wait that began in the future. Leases are checked separately, by
//! their expiry time ([`crate::context::lease`]).

use crate::base::{BLUR, Instant, Result, Value};
use crate::model::delayed::Place;
use crate::model::{Due, DueKind, NEVER, Number, Numbers};
use crate::rules::delayed::{change, runs};
use crate::rules::resume;
use crate::store::{Bound, Key, Range, StoreName, Tx};
use crate::work::{Interrupt, Outcome, UnitOfWork, pass_over};

/// The most due rows scanned in one storage transaction.
const PAGE: u32 = 1_024;

/// Records that a wait begins now. Returns the stamp for its due row.
pub(crate) fn begin(work: &mut UnitOfWork<'_>) -> Outcome<u64> {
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

/// Whether there may be waits that began in the future.
pub(crate) fn are_too_long(work: &mut UnitOfWork<'_>) -> Outcome<bool> {
    let now = work.now;
    work.numbers().map(|numbers| is_in_future(numbers.waited, now))
}

/// [`are_too_long`] for the poller, outside a unit of work. Returns `now` if a poll is needed.
pub(crate) async fn next(tx: &Tx, now: Instant) -> Result<Option<Instant>> {
    let record = tx.get(StoreName::Meta, &Numbers::key()).await?;
    // An unreadable record is repaired by the next verb that needs it.
    let numbers = Numbers::read(record.as_ref()).unwrap_or_default();
    Ok(is_in_future(numbers.waited, now).then_some(now))
}

/// The range of due rows that may hold such waits.
pub(crate) fn ahead(now: Instant) -> Range {
    Range { lower: Bound::Including(Key::list([now.into()])), ..Range::all() }
}

/// Ends the waits that began in the future, in the first page of `range`. Returns the rest of the range, if any.
pub(crate) fn expire_backoffs(work: &mut UnitOfWork<'_>, range: Range) -> Outcome<Option<Range>> {
    let now = work.now;
    let keys = work.get_keys(StoreName::Due, range, Some(PAGE))?;
    let last = keys.last().filter(|_| u32::try_from(keys.len()) == Ok(PAGE)).and_then(Key::from_value);
    let rest = last.map(|last| Range { lower: Bound::Excluding(last), ..Range::all() });
    let waits = keys.iter().filter_map(Due::read).filter(|due| due.at < NEVER);
    let waits: Vec<Due> =
        waits.filter(|due| matches!(due.kind, DueKind::Retry | DueKind::PutBack | DueKind::Delivery)).collect();
    let mut too_long = Vec::new();
    let records = read(work, StoreName::Due, waits.iter().map(Due::key))?;
    for (due, record) in waits.into_iter().zip(records) {
        let since = match due.kind {
            DueKind::Retry => record.item(2).number(),
            DueKind::PutBack => record.item(1).number(),
            // A delivery is due at the time it was created.
            _ => Some(due.at),
        };
        if since.is_some_and(|since| is_in_future(since, now)) {
            too_long.push((due, record));
        }
    }
    // Request the runs and the conversations in one read phase.
    let put_back = too_long.iter().filter(|(due, _)| due.kind == DueKind::PutBack).map(|(due, _)| place(due));
    let put_back = runs::read_ahead(work, put_back);
    work.need(too_long.iter().filter_map(|(due, _)| due.conversation()), [])?;
    put_back?;
    for (due, record) in too_long {
        match due.kind {
            DueKind::Retry => {
                let resumed = resume::when_due(work, &due);
                // If the conversation is unreadable, its repair deletes the due row.
                if pass_over(resumed, &mut None)?.is_none() {
                    continue;
                }
            }
            DueKind::PutBack => change::resume(work, place(&due))?,
            _ => work.put_due(&Due { at: now, ..due.clone() }, record),
        }
        work.drop_due(&due);
    }
    if rest.is_none() {
        work.change_numbers(|numbers| numbers.waited = now)?;
    }
    Ok(rest)
}

/// The place of the delayed message that a `PutBack` row refers to.
fn place(due: &Due) -> Place {
    Place { at: due.at, stamp: due.stamp }
}

/// Reads records in one read phase.
fn read(work: &mut UnitOfWork<'_>, store: StoreName, keys: impl Iterator<Item = Key>) -> Outcome<Vec<Value>> {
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
