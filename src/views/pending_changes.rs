//! Brings a list of pending messages up to date. It reads only what the queue's [change log](crate::model::change_log) names.
//!
//! A list's *version* is the stamp of the definitions, the start and the count of the log, and then a pair of numbers
//! from [`locked`] for each message that depends on a lock.

use std::rc::Rc;

use num_traits::ToPrimitive;

use super::pending::{PendingQuery, pending};
use super::{Extent, View, Viewpoint, waits};
use crate::base::{CollectVec, Result};
use crate::context::group_locks::cover::COVERED;
use crate::model::change_log::Changed;
use crate::model::message::ABOVE_ALL_ROWS;
use crate::model::record::float;
use crate::model::{Interval, Obstacles, PendingFilter, PendingMessage, PendingState};
use crate::rules::change_log;
use crate::runtime::driver::Driver;
use crate::store::StoreName;
use crate::views::waits::confirm_running;
use crate::work::VerbResult;

/// The difference between an earlier list of pending messages and the current one.
#[derive(Debug)]
pub struct PendingChanges {
    /// The current messages of the places in `changed`.
    pub(crate) rows: Vec<PendingMessage>,
    /// `None`: `rows` is the whole list.
    pub(crate) changed: Option<Vec<Changed>>,
    /// Lanes that have changed only at their ends, each with the id of the message that its others wait for.
    pub(crate) heads: Vec<(u64, Rc<str>)>,
    /// They apply to all waiting messages of the queue, whether those have changed or not.
    pub(crate) obstacles: Option<Rc<Obstacles>>,
    /// The start of the version. `None`: the next call reads everything.
    log: Option<[f64; 3]>,
}

impl PendingChanges {
    /// What to pass as `since` to the next call.
    pub fn version(&self) -> Vec<f64> {
        let Some(log) = self.log else { return Vec::new() };
        // A lock ends without a commit when its tab dies, or follows a cover without one. So these messages are always read again.
        let locked = self.rows.iter().filter_map(|row| match row.obstacles() {
            Some(obstacles) if obstacles.is_leased => Some(locked(row.place.source, None)),
            Some(obstacles) if obstacles.awaits_turn => Some(locked(row.place.source, row.place.row)),
            _ => (row.is_running() || row.reader >= COVERED).then(|| locked(row.place.source, row.place.row)),
        });
        let mut locked: Vec<_> = locked.collect_vec();
        locked.dedup();
        log.into_iter().chain(locked.into_iter().flatten()).collect_vec()
    }

    /// Updates the list whose version was passed as `since`.
    pub fn apply(self, list: &mut Vec<PendingMessage>) {
        let changed = self.changed.as_deref().unwrap_or(&[Changed::Anywhere]);
        list.retain(|row| !changed.iter().any(|changed| row.place.is_at(*changed)));
        for (lane, head) in self.heads {
            let waiting = list.iter_mut().filter(|row| row.place.is_in(lane) && row.blocked_by.is_some());
            for row in waiting {
                row.blocked_by = Some(Rc::clone(&head));
            }
        }
        for row in list.iter_mut().filter(|row| matches!(row.state, PendingState::Ready | PendingState::Retrying)) {
            row.obstacles.clone_from(&self.obstacles);
        }
        for row in self.rows {
            list.insert(list.partition_point(|other| other.place <= row.place), row);
        }
    }
}

/// What has changed in a list of pending messages since a version.
pub(crate) struct PendingSince(pub(crate) PendingQuery, pub(crate) Vec<f64>);

impl View for PendingSince {
    type Output = PendingChanges;

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        let mut found = from.read(&StoreName::ALL, async |driver| changes(driver, &self.0, &self.1).await).await?;
        confirm_running(from.core, &mut found.rows).await;
        Ok(found)
    }
}

async fn changes(driver: &mut Driver<'_>, query: &PendingQuery, since: &[f64]) -> VerbResult<PendingChanges> {
    let number = driver.look(|work| work.look_up(|catalog| catalog.queue(&query.queue))).await?.number;
    let log = driver.look(|work| change_log::of(work, number)).await?;
    let definitions = driver.catalog.stamp;
    let log = log.filter(|_| query.can_use_log(&driver.core.host) && !driver.omits_unreadable);
    let logged = log.as_ref().and_then(|log| log.since(definitions, since));
    let locked = since.get(3..).unwrap_or_default().chunks(2).filter_map(|pair| {
        let (number, from) = (pair.first()?.to_u64()?, pair.last()?.to_u64());
        Some(from.map_or(Changed::conversation(number), |from| {
            Changed::Conversation(number, Interval { from, to: ABOVE_ALL_ROWS })
        }))
    });
    let changed = logged.as_ref().map(|logged| joined(logged.iter().copied().chain(locked)));

    // The few changed messages are read without the filter, which may not let a lane's first message through.
    let unfiltered =
        |only| PendingQuery { only: Some(only), ..PendingQuery::new(&query.queue, &PendingFilter::default(), None) };
    let read = changed.clone().map_or_else(|| query.clone(), unfiltered);
    let mut rows = pending(driver, &read, None, Extent::All).await?.rows;
    let heads = joined(logged.into_iter().flatten()).into_iter().filter_map(|changed| match changed {
        Changed::Conversation(lane, same) if same.from < same.to => {
            Some((lane, Rc::clone(&rows.iter().find(|row| row.place.is_in(lane))?.message_id)))
        }
        _ => None,
    });
    let heads = heads.collect_vec();
    rows.retain(|row| query.has(row));
    let obstacles = driver.look(|work| waits::obstacles(work, &query.queue)).await?;
    Ok(PendingChanges { rows, changed, heads, obstacles, log: log.map(|log| log.version(definitions)) })
}

/// The part of a version that has a conversation read again: up to a row, or all of it.
pub(crate) fn locked(conversation: u64, last_row: Option<u64>) -> [f64; 2] {
    [float(conversation), last_row.map_or(-1.0, |row| float(row + 1))]
}

/// One change for each place.
fn joined(changes: impl Iterator<Item = Changed>) -> Vec<Changed> {
    let mut all: Vec<Changed> = Vec::new();
    for changed in changes {
        match all.iter_mut().find_map(|other| other.joined(changed).map(|both| (other, both))) {
            Some((other, both)) => *other = both,
            None => all.push(changed),
        }
    }
    all
}
