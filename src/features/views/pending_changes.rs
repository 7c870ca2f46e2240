//! Brings a list of pending messages up to date. It reads only what the queue's [change log](crate::model::change_log) names.

use std::rc::Rc;

use num_traits::ToPrimitive;

use super::pending::{PendingQuery, pending};
use super::{Extent, waits};
use crate::model::change_log::Changed;
use crate::model::record::float;
use crate::model::{Obstacles, PendingMessage, PendingState};
use crate::rules::change_log;
use crate::runtime::driver::Driver;
use crate::work::Outcome;

/// The difference between an earlier list of pending messages and the current one.
#[derive(Debug)]
pub struct PendingChanges {
    /// The current messages of the places in `changed`.
    pub(crate) rows: Vec<PendingMessage>,
    /// `None`: `rows` is the whole list.
    pub(crate) changed: Option<Vec<Changed>>,
    /// They apply to all waiting messages of the queue, whether those have changed or not.
    pub(crate) obstacles: Option<Rc<Obstacles>>,
    /// The stamp of the definitions, and the start and count of the log. `None`: the next call reads everything.
    log: Option<[f64; 3]>,
}

impl PendingChanges {
    /// What to pass as `since` to the next call.
    pub fn version(&self) -> Vec<f64> {
        let Some(log) = self.log else { return Vec::new() };
        // A lock ends without a commit when its tab dies, so these conversations are always read again.
        let is_locked = |row: &&PendingMessage| row.is_running() || row.obstacles().is_some_and(|own| own.is_leased);
        let mut locked: Vec<f64> = self.rows.iter().filter(is_locked).map(|row| float(row.place.source)).collect();
        locked.dedup();
        log.into_iter().chain(locked).collect()
    }

    /// Updates the list whose version was passed as `since`.
    pub fn apply(self, list: &mut Vec<PendingMessage>) {
        list.retain(|row| {
            self.changed.as_ref().is_some_and(|changed| !changed.iter().any(|one| row.place.is_at(*one)))
        });
        for row in list.iter_mut().filter(|row| matches!(row.state, PendingState::Ready | PendingState::Retrying)) {
            row.obstacles.clone_from(&self.obstacles);
        }
        for row in self.rows {
            list.insert(list.partition_point(|other| other.place <= row.place), row);
        }
    }
}

pub(super) async fn changes(driver: &mut Driver<'_>, query: &PendingQuery, since: &[f64]) -> Outcome<PendingChanges> {
    let number = driver.look(|work| work.look_up(|catalog| catalog.queue(&query.queue))).await?.number;
    let log = driver.look(|work| change_log::of(work, number)).await?;
    let current = float(driver.catalog.stamp);
    let log = log.filter(|_| query.can_use_log(&driver.core.host) && !driver.omits_unreadable);
    let changed = match (since, &log) {
        ([stamp, began, count, locked @ ..], Some(log)) if (*stamp, *began) == (current, log.began) => {
            let locked = locked.iter().filter_map(ToPrimitive::to_u64).map(Changed::Conversation);
            count.to_u64().and_then(|count| log.since(count)).map(|changed| distinct(changed.into_iter().chain(locked)))
        }
        _ => None,
    };
    let query = PendingQuery { only: changed, ..query.clone() };
    let rows = pending(driver, &query, None, Extent::All).await?.rows;
    let obstacles = driver.look(|work| waits::obstacles(work, &query.queue)).await?;
    let log = log.map(|log| [current, log.began, float(log.count)]);
    Ok(PendingChanges { rows, changed: query.only, obstacles, log })
}

fn distinct(changes: impl Iterator<Item = Changed>) -> Vec<Changed> {
    let mut distinct = Vec::new();
    for changed in changes {
        if !distinct.contains(&changed) {
            distinct.push(changed);
        }
    }
    distinct
}
