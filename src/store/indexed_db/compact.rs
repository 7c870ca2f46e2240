//! Makes the browser give back the space of deleted and overwritten records.
//!
//! Chromium's SQLite store frees that space at the commit. Its older store has one LevelDB for each origin, whose log
//! counts toward the quota and grows with every commit. It compacts only after 4 MiB of writes, which a full quota
//! prevents, or when a database is deleted. The first deletion turns the log into a table, and the second merges the
//! tables. Empty databases can be created without room.

use std::time::Duration;

use super::open::{create_empty, delete_database};
use super::sys::is_firefox;
use crate::base::browser::sleep;
use crate::base::error::Result;

const SCRATCH: [&str; 2] = ["pocket-broker:scratch:1", "pocket-broker:scratch:2"];
/// The compaction runs in the background, and no event reports its end.
const PAUSE: Duration = Duration::from_millis(300);

pub(super) async fn compact() -> Result<()> {
    // Firefox compacts by itself, in the first write transaction after a quota error.
    if is_firefox() {
        return Ok(());
    }
    let mut outcome = Ok(());
    for name in SCRATCH {
        outcome = outcome.and(create_empty(name).await);
    }
    for name in SCRATCH.into_iter().rev() {
        outcome = outcome.and(delete_database(name).await);
    }
    sleep(PAUSE).await;
    outcome
}
