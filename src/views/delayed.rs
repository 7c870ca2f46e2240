//! What the database knows of delayed messages: which ones wait, and the next due time.

use std::rc::Rc;

use num_traits::ToPrimitive;
use uuid::Uuid;

use super::handoff::Backlog;
use super::{Extent, PAGE_BYTES, PAGE_RECORDS, PAGE_ROWS, Page, View, Viewpoint};
use crate::base::{CollectVec, Decoded, Instant, Result, sort};
use crate::model::delayed::run::Run;
use crate::model::delayed::{Place, all_messages};
use crate::model::message::count;
use crate::model::pending::delayed_lookups;
use crate::model::record::float;
use crate::model::time_units::check_instant;
use crate::model::{Delayed, DelayedFilter, DelayedMessage, NEVER, RunKey, To};
use crate::rules::by_key;
use crate::rules::delayed::dispatch::LONGEST_WAIT as LONGEST;
use crate::rules::delayed::handoff::whole;
use crate::rules::delayed::tombstones::recall;
use crate::runtime::driver::Driver;
use crate::store::{Bound, Direction, Key, Range, StoreName, Tx};
use crate::views::handoff::read_backlog;
use crate::work::bodies::read_body;
use crate::work::{VerbResult, Work, for_all};

/// The first read takes `FEW` records, since one run may fill a page. Each further read takes four times as many, up to
/// `RECORDS`.
const FEW: u32 = 2;
const RECORDS: u32 = 128;
/// The most lookups that are read.
const LOOKUPS: u32 = 1_024;
/// The most messages whose tombstones are read at once.
const TOMBSTONES: usize = 256;

impl View for DelayedFilter {
    type Output = Page<DelayedMessage>;

    fn check(&self, now: Instant) -> Result<()> {
        self.check().and_then(|()| check_instant("before", self.before, now))
    }

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        let listed = match from.core.delayed_backend.get() {
            _ if from.position.is_some() => Vec::new(),
            Some(backend) => backend.list(from, self).await?,
            None => read_backlog(from, Some(self)).await?.wanted,
        };
        let is_merged = !listed.is_empty() || (from.position.is_none() && from.core.host.delayed_store.is_some());
        let extent = if is_merged { Extent::All } else { from.extent };
        let stores = [StoreName::Meta, StoreName::Members, StoreName::Delayed, StoreName::Bodies, StoreName::Seen];
        from.read(&stores, async |driver| {
            let Page { rows, next } = select_delayed(driver, self, from.position, extent).await?;
            let mut rows: Vec<_> = rows.into_iter().map(Into::into).collect_vec();
            if !listed.is_empty() {
                rows.append(&mut still_waiting(driver, &listed, &|_| true, self.max_rows()).await?);
                DelayedMessage::sort(&mut rows);
                rows.truncate(self.max_rows());
            }
            Ok(Page { rows, next })
        })
        .await
    }
}

/// Messages in delivery order. `position` is the place of the last message examined, then the remaining limit.
pub(crate) async fn select_delayed(
    driver: &mut Driver<'_>,
    filter: &DelayedFilter,
    position: Option<&[f64]>,
    extent: Extent,
) -> VerbResult<Page<Delayed>> {
    let mut left = filter.limit.and_then(|limit| limit.to_u64()).unwrap_or(u64::MAX);
    let mut range = all_messages();
    let mut after = None;
    if let Some([at, stamp, rest]) = position {
        // Continues inside the run that contains this place.
        range.lower = Bound::Excluding(Key::list([(*at).into(), (*stamp).into(), Key::List(Vec::new())]));
        after = Some(Place { at: *at, stamp: stamp.to_u64().unwrap_or(u64::MAX) });
        left = rest.to_u64().unwrap_or(u64::MAX);
    }
    let mut page = Page { rows: Vec::new(), next: None };
    // A postponed message is stored later than its own time, but no later than this.
    let longest = driver.core.host.clock.now() + LONGEST;
    let is_behind = |at: Instant| filter.before.is_some_and(|before| at >= before.max(longest));
    let is_meant = |delayed: &Delayed| {
        let is_early = filter.before.is_none_or(|before| delayed.time < before);
        is_early
            && filter.destination.as_ref().is_none_or(|wanted| match &delayed.to {
                To::Conversation(handle) => wanted.eq_ignore_ascii_case(handle),
                To::Lane { queue, .. } => wanted == queue,
            })
    };
    let (mut looked_at, mut bytes, mut records) = (0, 0.0, FEW);
    let own = driver.look(|work| runs_for(work, filter.destination.as_ref())).await?;
    while left > 0 {
        let (keys, runs): (Vec<Key>, Vec<Run>) = match &own {
            Some(own) => {
                let own = own.iter().filter(|run| range.contains(&run.key())).take(records.to_usize().unwrap_or(1));
                let runs = driver.look(|work| by_key::runs(work, &mut own.clone().copied())).await?;
                driver.reads.clear();
                (own.map(|run| run.key()).collect_vec(), runs)
            }
            None => scan(driver.tx, &range, records).await?,
        };
        for run in runs {
            for mut delayed in run.messages {
                let place = delayed.place;
                if after.is_some_and(|after| place.at == after.at && place.stamp <= after.stamp) {
                    continue;
                }
                if is_behind(place.at) {
                    return Ok(page);
                }
                looked_at += 1;
                if is_meant(&delayed) {
                    if delayed.is_large() {
                        let body = read_body(driver.tx, &place.body()).await?;
                        delayed = whole(delayed, body);
                    }
                    bytes += delayed.body.size;
                    left -= 1;
                    page.rows.push(delayed);
                }
                let is_full = count(page.rows.len()) >= PAGE_ROWS || bytes >= PAGE_BYTES || looked_at >= PAGE_RECORDS;
                if left == 0 {
                    return Ok(page);
                }
                if extent == Extent::Page && is_full {
                    page.next = Some(vec![place.at, float(place.stamp), left.to_f64().unwrap_or(f64::MAX)]);
                    return Ok(page);
                }
            }
        }
        let Some(last) = keys.last().filter(|_| count(keys.len()) == u64::from(records)) else { return Ok(page) };
        range.lower = Bound::Excluding(last.clone());
        records = RECORDS.min(records * 4);
    }
    Ok(page)
}

/// The keys of the runs for a queue or a conversation, in due order. `None`: for any, or they are so many that a scan is better.
pub(super) fn runs_for(work: &mut Work<'_>, destination: Option<&Rc<str>>) -> VerbResult<Option<Vec<RunKey>>> {
    let Some(destination) = destination else { return Ok(None) };
    let lookups = work.get_keys(StoreName::Members, delayed_lookups(&[destination]), Some(LOOKUPS))?;
    let mut runs: Vec<RunKey> = lookups.iter().filter_map(RunKey::of_lookup).collect_vec();
    if let Some(handle) = Decoded::parse(destination) {
        let marks = Range::prefix(vec!["d".into(), float(handle.side.number()).into()]);
        let marks = work.get_keys(StoreName::Members, marks, Some(LOOKUPS))?;
        runs.extend(marks.iter().filter_map(|mark| RunKey::of_mark(mark).ok()));
    }
    sort::by(&mut runs, RunKey::order);
    Ok((count(runs.len()) < u64::from(LOOKUPS)).then_some(runs))
}

/// The first keys of a range, and their readable runs. An unreadable run goes to the error queue when it is due.
async fn scan(tx: &Tx, range: &Range, limit: u32) -> Result<(Vec<Key>, Vec<Run>)> {
    let keys = tx.get_keys(StoreName::Delayed, range, Some(limit)).await?;
    if keys.is_empty() {
        return Ok((keys, Vec::new()));
    }
    let records = tx.get_range(StoreName::Delayed, range, Some(limit), Direction::Forward).await?;
    let runs =
        keys.iter().zip(&records).filter_map(|(key, record)| Run::read(&key.to_value(), record).ok()).collect_vec();
    Ok((keys, runs))
}

/// The wanted messages without a tombstone. A custom store lists dispatched and cancelled ones until it has removed
/// them. The search ends once it has found at least `enough`.
pub(super) async fn still_waiting(
    driver: &mut Driver<'_>,
    listed: &[DelayedMessage],
    is_wanted: &dyn Fn(&DelayedMessage) -> bool,
    enough: usize,
) -> VerbResult<Vec<DelayedMessage>> {
    let mut waiting = Vec::new();
    for messages in listed.chunks(TOMBSTONES) {
        let without_tombstone = |work: &mut Work<'_>| {
            let mut found = Vec::new();
            for_all(messages.iter(), &mut |message| {
                let id = Uuid::try_parse(&message.message_id).unwrap_or_default();
                if is_wanted(message) && recall(work, id)?.is_none() {
                    found.push(message.clone());
                }
                Ok(())
            })?;
            Ok(found)
        };
        waiting.append(&mut driver.look(without_tombstone).await?);
        if waiting.len() >= enough {
            break;
        }
    }
    Ok(waiting)
}

pub(crate) struct CountDelayed;

impl View for CountDelayed {
    type Output = u64;

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        match from.core.delayed_backend.get() {
            Some(backend) => backend.count(from).await,
            None => from.look(|work| Ok(work.numbers()?.delayed)).await,
        }
    }
}

/// The time of the first delayed message.
pub(crate) struct NextDelayed;

impl View for NextDelayed {
    type Output = Option<Instant>;

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        match from.core.delayed_backend.get() {
            Some(backend) => backend.next_delayed(from).await,
            None => next_in_database(from, &read_backlog(from, None).await?).await,
        }
    }
}

/// When anything is due next: a delayed message, a timer, a lifetime, a retry.
pub(crate) struct NextDue;

impl View for NextDue {
    type Output = Option<Instant>;

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        match from.core.delayed_backend.get() {
            Some(backend) => backend.next_due(from).await,
            None => due_in_database(from).await,
        }
    }
}

/// The time of the first message in the built-in store or the handoff.
pub(crate) async fn next_in_database(from: Viewpoint<'_>, backlog: &Backlog) -> Result<Option<Instant>> {
    let own = from.read(&[StoreName::Meta, StoreName::Delayed, StoreName::Bodies], first_time).await?;
    Ok(backlog.handoff.iter().map(|row| row.time).chain(own).reduce(f64::min))
}

async fn first_time(driver: &mut Driver<'_>) -> VerbResult<Option<Instant>> {
    let keys = driver.tx.get_keys(StoreName::Delayed, &all_messages(), Some(1)).await?;
    Ok(keys.first().and_then(|key| key.to_value().item(0).number()))
}

/// The earliest time of any due row or delayed message.
pub(crate) async fn due_in_database(from: Viewpoint<'_>) -> Result<Option<Instant>> {
    from.read(&[StoreName::Meta, StoreName::Delayed, StoreName::Due, StoreName::Turns], async |driver| {
        let due = driver.tx.get_keys(StoreName::Due, &Range::all(), Some(1)).await?;
        let due = due.first().and_then(|key| key.to_value().item(0).number()).filter(|at| *at < NEVER);
        Ok([due, first_time(driver).await?].into_iter().flatten().reduce(f64::min))
    })
    .await
}
