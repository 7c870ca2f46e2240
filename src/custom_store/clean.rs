//! The clean job: has the store remove cancelled messages, and dispatched ones whose removal failed or never happened.

use std::rc::Rc;

use uuid::Uuid;

use super::calls::{ask, commit_step};
use super::round::again_at;
use super::state::store_poller;
use crate::base::{Instant, Result};
use crate::custom_store::verbs::change::Settle;
use crate::model::{DelayedMessage, DelayedMessageStore};
use crate::rules::delayed::tombstones::{KNOWN_CANCELLED, Removal, Removed, gone, id_of, read};
use crate::runtime::core::Core;
use crate::store::{Bound, Direction, Key, Mode, StoreName};

/// Records that are read at once.
const ROWS: u32 = 32;
/// A round ends after this many failures.
const FAILURES: u32 = 8;
/// How long a message is left to the call that cancels it, in milliseconds. That call asks the store itself.
const ASKING: f64 = 60_000.0;

/// Returns when the job should run again.
pub(crate) async fn clean(core: &Rc<Core>, store: &Rc<dyn DelayedMessageStore>) -> Result<Option<Instant>> {
    let mut range = gone();
    let mut again: Option<Instant> = None;
    let (mut failed, mut failures) = (None, 0);
    while core.is_open() {
        let (keys, records) = core
            .transact(&[StoreName::Delayed], Mode::ReadOnly, async |tx| {
                let keys = tx.get_keys(StoreName::Delayed, &range, Some(ROWS)).await?;
                Ok((keys, tx.get_range(StoreName::Delayed, &range, Some(ROWS), Direction::Forward).await?))
            })
            .await?;
        let mut removed = Vec::new();
        for (key, record) in keys.iter().zip(&records) {
            let now = core.host.clock.now();
            // An unreadable tombstone still means that the message must be removed.
            let (removal, since) = read(record).unwrap_or((Removal::Cancelled, now));
            if removal == Removal::Asking && (now - since).abs() < ASKING {
                again_at(&mut again, since + ASKING);
                continue;
            }
            // The poller archives it when it is due. Long after that, the store must have lost it.
            if removal == Removal::Dropped && now - since < KNOWN_CANCELLED {
                continue;
            }
            let Some(id) = id_of(&key.to_value()) else { continue };
            let uuid = Uuid::try_parse(&id).ok();
            if uuid.is_some_and(|id| store_poller(core).dispatching.borrow().contains(&id)) {
                continue;
            }
            match ask(core, "remove", store.remove(DelayedMessage::with_id(Rc::clone(&id)))).await {
                // The store did not have it, so the cancellation must not count as successful.
                Ok(false) if removal == Removal::Asking => {
                    let Some(id) = uuid else { continue };
                    commit_step(core, Settle { id, was_there: Some(false) }).await?;
                }
                Ok(_) => {
                    // This completes a dispatch whose own `remove` failed, and nothing is left to fetch that could say so.
                    if removal == Removal::Dispatched {
                        store_poller(core).breakers.dispatch.success();
                    }
                    removed.extend(uuid);
                }
                // A message that cannot be removed blocks nothing. Many failures mean that the store is unreachable.
                Err(error) => {
                    failures += 1;
                    failed = failed.or(Some(error));
                    if failures >= FAILURES {
                        break;
                    }
                }
            }
        }
        if !removed.is_empty() {
            commit_step(core, Removed(removed)).await?;
        }
        match keys.last() {
            Some(last) if failures < FAILURES => range.lower = Bound::Excluding(Key::clone(last)),
            _ => break,
        }
    }
    failed.map_or(Ok(again), Err)
}
