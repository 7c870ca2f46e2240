//! The handoff: delayed messages on their way to a custom store. It may have rows without one, if the broker was opened with
//! one before.

use std::rc::Rc;

use crate::base::{CollectVec, Decoded, Result, Value, sort};
use crate::model::{Delayed, DelayedFilter, DelayedMessage};
use crate::rules::delayed::handoff::{read, rows, stamp_of, whole};
use crate::rules::delayed::tombstones::gone;
use crate::store::{Direction, Key, Mode, StoreName, Tx};
use crate::views::Viewpoint;
use crate::work::bodies::read_body;

/// The changes that the custom store has yet to confirm.
pub(crate) struct Backlog {
    /// All messages in the handoff, earliest first, without large bodies.
    pub(crate) handoff: Vec<Delayed>,
    /// Those that the filter selects, with their bodies.
    pub(crate) wanted: Vec<DelayedMessage>,
    pub(crate) has_removals: bool,
}

pub(crate) async fn read_backlog(from: Viewpoint<'_>, filter: Option<&DelayedFilter>) -> Result<Backlog> {
    let read = async |tx: &Tx| {
        let has_removals = from.core.host.delayed_store.is_some()
            && !tx.get_keys(StoreName::Delayed, &gone(), Some(1)).await?.is_empty();
        let mut backlog = Backlog { handoff: Vec::new(), wanted: Vec::new(), has_removals };
        let keys = tx.get_keys(StoreName::Delayed, &rows(), None).await?;
        if keys.is_empty() {
            return Ok(backlog);
        }
        let records = tx.get_range(StoreName::Delayed, &rows(), None, Direction::Forward).await?;
        let read = |(key, record): (&Key, &Value)| stamp_of(&key.to_value()).and_then(|stamp| read(stamp, record)).ok();
        // An unreadable row is skipped. The forwarder quarantines it.
        backlog.handoff = keys.iter().zip(&records).filter_map(read).collect_vec();
        sort::by(&mut backlog.handoff, |one, other| one.time.total_cmp(&other.time));
        let Some(filter) = filter else { return Ok(backlog) };
        for delayed in &backlog.handoff {
            if backlog.wanted.len() < filter.max_rows() && is_wanted(filter, &delayed.clone().into()) {
                let body = if delayed.is_large() { read_body(tx, &delayed.body_key()).await? } else { None };
                backlog.wanted.push(whole(delayed.clone(), body).into());
            }
        }
        Ok(backlog)
    };
    let stores = [StoreName::Delayed, StoreName::Bodies, StoreName::Meta];
    match from.preview {
        None => from.core.transact(&stores, Mode::ReadOnly, read).await,
        Some(_) => from.read(&stores, async |driver| Ok(read(driver.tx).await?)).await,
    }
}

pub(crate) fn is_wanted(filter: &DelayedFilter, DelayedMessage { destination, time, .. }: &DelayedMessage) -> bool {
    // The letters of a handle may be of either case.
    let is_same = |wanted: &Rc<str>| {
        wanted == destination || (Decoded::parse(destination).is_some() && wanted.eq_ignore_ascii_case(destination))
    };
    filter.before.is_none_or(|before| *time < before) && filter.destination.as_ref().is_none_or(is_same)
}
