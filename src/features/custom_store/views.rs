//! Views of delayed messages that combine the built-in store, the handoff and the custom store.

use std::rc::Rc;

use uuid::Uuid;

use super::calls::{LIMIT, ask, ask_within};
use crate::base::{Decoded, Result, Value, sort};
use crate::features::views::{Extent, QueryResult, View, Viewpoint, query_database};
use crate::model::message::count;
use crate::model::{Delayed, DelayedFilter, DelayedMessage, DelayedMessageStore};
use crate::rules::delayed::handoff::{read, rows, stamp_of, whole};
use crate::rules::delayed::tombstones::gone;
use crate::runtime::core::Core;
use crate::store::{Direction, Key, StoreName};
use crate::verbs::errors::store_lacks;
use crate::work::bodies::read_body;

/// Milliseconds that `pending` and `cancel` wait for the store. They can often answer without it, and a user is waiting.
const PATIENCE: f64 = 8_000.0;

/// Answers a view of delayed messages. `None`: the database alone answers this view. The handoff may have rows even
/// without a custom store, if the broker was opened with one before.
pub(crate) async fn query_delayed(
    from: Viewpoint<'_>,
    view: &View,
    position: Option<&[f64]>,
) -> Result<Option<QueryResult>> {
    let core = from.core;
    let store = core.host.delayed_store.as_ref();
    let filter = match view {
        View::Delayed(filter, _) if position.is_none() => filter.clone(),
        View::NextDelayed => DelayedFilter { limit: Some(1.0), ..DelayedFilter::default() },
        View::CountDelayed | View::NextDue if store.is_some() => DelayedFilter::default(),
        _ => return Ok(None),
    };
    let backlog = read_backlog(from, None).await?;
    if store.is_none() && backlog.handoff.is_empty() {
        return Ok(None);
    }
    let needs_list = match view {
        View::Delayed(..) => true,
        // A removal that waits for its retry is due work too.
        View::NextDue => false,
        _ => store.is_some_and(|store| store.can_select()) && backlog.may_have_leftovers(core),
    };
    let source = if needs_list {
        let listed = list(from, &filter, LIMIT).await?;
        &View::Delayed(filter, listed)
    } else {
        view
    };
    Ok(Some(match (query_database(from, source, None, Extent::All).await?, view, store) {
        (QueryResult::Delayed(page), View::CountDelayed, _) => QueryResult::Count(count(page.rows.len())),
        (QueryResult::Delayed(page), View::NextDelayed, _) => QueryResult::Next(page.rows.first().map(|row| row.time)),
        (QueryResult::Count(own), _, Some(store)) => {
            QueryResult::Count(own + ask(core, "count", store.count()).await?.ok_or_else(|| store_lacks("count"))?)
        }
        (QueryResult::Next(own), ..) => {
            let stored = match store {
                Some(store) => ask(core, "next", store.next()).await?,
                None => None,
            };
            let is_work = matches!(view, View::NextDue);
            let time = |row: &Delayed| if is_work { row.handoff.unwrap_or_default().not_before } else { row.time };
            let mut times = backlog.handoff.iter().map(time).chain(own).chain(stored);
            // Overdue work that cannot be done now must not hide what is due later.
            let now = core.host.clock.now();
            let next = times.clone().filter(|at| !is_work || *at > now).reduce(f64::min);
            QueryResult::Next(next.or_else(|| times.next().map(|_| now)))
        }
        (result, ..) => result,
    }))
}

/// The store's messages, except those that this context has dispatched without a tombstone.
async fn selected(
    core: &Rc<Core>,
    store: &Rc<dyn DelayedMessageStore>,
    filter: &DelayedFilter,
    timeout: f64,
) -> Result<Vec<DelayedMessage>> {
    let mut all =
        ask_within(core, "select", timeout, store.select(filter)).await?.ok_or_else(|| store_lacks("select"))?;
    all.retain(|message| !core.store_poller.is_lingering(&message.message_id));
    Ok(all)
}

/// The message with an id, if the store has it.
pub(crate) async fn find(
    core: &Rc<Core>,
    store: &Rc<dyn DelayedMessageStore>,
    id: &str,
) -> Result<Option<DelayedMessage>> {
    let all = selected(core, store, &DelayedFilter::default(), LIMIT).await?;
    Ok(all.into_iter().find(|message| message.message_id.eq_ignore_ascii_case(id)))
}

/// The [`list`] for a queue. It is empty without a custom store.
pub(crate) async fn list_for(from: Viewpoint<'_>, queue: &str) -> Result<Vec<DelayedMessage>> {
    if from.core.host.delayed_store.is_none() {
        return Ok(Vec::new());
    }
    list(from, &of_queue(queue), PATIENCE).await
}

/// A queue's messages that the store has yet to accept.
pub(super) async fn in_handoff(from: Viewpoint<'_>, queue: &str) -> Result<Vec<DelayedMessage>> {
    Ok(read_backlog(from, Some(&of_queue(queue))).await?.wanted)
}

fn of_queue(queue: &str) -> DelayedFilter {
    DelayedFilter { destination: Some(queue.into()), ..DelayedFilter::default() }
}

/// The messages in the handoff and the custom store, earliest first. Reads the handoff first, so that a message that the
/// forwarder moves meanwhile is not missed. The caller drops those with a tombstone, and then applies the limit.
async fn list(from: Viewpoint<'_>, filter: &DelayedFilter, timeout: f64) -> Result<Vec<DelayedMessage>> {
    let Backlog { handoff, mut wanted, .. } = read_backlog(from, Some(filter)).await?;
    let Some(store) = &from.core.host.delayed_store else { return Ok(wanted) };
    let mut all = selected(from.core, store, &DelayedFilter { limit: None, ..filter.clone() }, timeout).await?;
    // The store's copy of a message in the handoff may still have its old time.
    let is_in_handoff = |id: Uuid| handoff.iter().any(|delayed| delayed.id == id);
    all.retain(|message| is_wanted(filter, message) && !Uuid::try_parse(&message.message_id).is_ok_and(is_in_handoff));
    all.append(&mut wanted);
    DelayedMessage::sort(&mut all);
    Ok(all)
}

/// The changes that the custom store has yet to confirm.
struct Backlog {
    /// All messages in the handoff, earliest first, without large bodies.
    handoff: Vec<Delayed>,
    /// Those that the filter selects, with their bodies.
    wanted: Vec<DelayedMessage>,
    has_removals: bool,
}

impl Backlog {
    /// Whether the store's `count` and `next` may include a finished message, or a copy of one in the handoff.
    fn may_have_leftovers(&self, core: &Core) -> bool {
        let may_have_copy = |delayed: &Delayed| delayed.handoff.is_some_and(|row| row.replaces || row.failures > 0);
        self.has_removals || !core.store_poller.lingering.borrow().is_empty() || self.handoff.iter().any(may_have_copy)
    }
}

async fn read_backlog(from: Viewpoint<'_>, filter: Option<&DelayedFilter>) -> Result<Backlog> {
    from.read(&[StoreName::Delayed, StoreName::Bodies, StoreName::Meta], async |tx| {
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
        backlog.handoff = keys.iter().zip(&records).filter_map(read).collect();
        sort::by(&mut backlog.handoff, |one, other| one.time.total_cmp(&other.time));
        let Some(filter) = filter else { return Ok(backlog) };
        for delayed in &backlog.handoff {
            if backlog.wanted.len() < filter.max_rows() && is_wanted(filter, &delayed.clone().into()) {
                let body = if delayed.is_large() { read_body(tx, &delayed.body_key()).await? } else { None };
                backlog.wanted.push(whole(delayed.clone(), body).into());
            }
        }
        Ok(backlog)
    })
    .await
}

fn is_wanted(filter: &DelayedFilter, DelayedMessage { destination, time, .. }: &DelayedMessage) -> bool {
    // The letters of a handle may be of either case.
    let is_same = |wanted: &Rc<str>| {
        wanted == destination || (Decoded::parse(destination).is_some() && wanted.eq_ignore_ascii_case(destination))
    };
    filter.before.is_none_or(|before| *time < before) && filter.destination.as_ref().is_none_or(is_same)
}
