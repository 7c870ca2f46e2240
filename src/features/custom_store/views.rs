//! Views of delayed messages that combine the built-in store, the handoff and the custom store.

use std::rc::Rc;

use super::calls::ask;
use crate::base::ids::text;
use crate::base::{Decoded, Instant, Result, Value, sort};
use crate::features::views::{Extent, QueryResult, View, query_database};
use crate::model::{Delayed, DelayedFilter, DelayedMessage, DelayedMessageStore};
use crate::rules::delayed::handoff::{read, rows, stamp_of, whole};
use crate::runtime::core::Core;
use crate::store::{Direction, Key, Mode, StoreName};
use crate::verbs::errors::store_lacks;
use crate::work::bodies::read_body;

/// Answers a view of delayed messages. `None`: the database alone answers this view. The handoff may have rows even
/// without a custom store, if the broker was opened with one before.
pub(crate) async fn query_delayed(
    core: &Rc<Core>,
    view: &View,
    position: Option<&[f64]>,
) -> Result<Option<QueryResult>> {
    let store = core.host.delayed_store.clone();
    match (view, store) {
        (View::Delayed(filter), store) if position.is_none() => {
            let handoff = in_handoff(core).await?;
            if store.is_none() && handoff.is_empty() {
                return Ok(None);
            }
            let QueryResult::Delayed(mut page) = query_database(core, view, None, Extent::All).await? else {
                return Ok(None);
            };
            // No limit yet, because messages that the handoff replaces are dropped afterwards.
            let unlimited = DelayedFilter { limit: None, ..filter.clone() };
            let stored = match store {
                Some(store) => selected(core, &store, &unlimited).await?,
                None => Vec::new(),
            };
            page.rows = merge(core, page.rows, stored, filter).await?;
            Ok(Some(QueryResult::Delayed(page)))
        }
        (View::CountDelayed, Some(store)) => {
            let QueryResult::Count(own) = query_database(core, view, None, Extent::All).await? else { return Ok(None) };
            let stored = ask(core, "count", store.count()).await?.ok_or_else(|| store_lacks("count"))?;
            Ok(Some(QueryResult::Count(own + stored)))
        }
        (View::NextDelayed, store) => {
            let QueryResult::Next(own) = query_database(core, view, None, Extent::All).await? else { return Ok(None) };
            let handoff = in_handoff(core).await?.iter().map(|delayed| delayed.time).reduce(f64::min);
            let stored = match store {
                Some(store) => ask(core, "next", store.next()).await?,
                None => None,
            };
            Ok(Some(QueryResult::Next([own, handoff, stored].into_iter().flatten().reduce(f64::min))))
        }
        (View::NextDue, Some(store)) => {
            let QueryResult::Next(own) = query_database(core, view, None, Extent::All).await? else { return Ok(None) };
            let handoff = in_handoff(core).await?;
            let handoff = handoff.iter().map(|delayed| delayed.handoff.unwrap_or_default().not_before);
            let stored = ask(core, "next", store.next()).await?;
            let all: Vec<Instant> = handoff.chain(own).chain(stored).collect();
            // Overdue work that cannot be done now must not hide what is due later.
            let now = core.host.clock.now();
            let ahead = all.iter().copied().filter(|at| *at > now).reduce(f64::min);
            Ok(Some(QueryResult::Next(ahead.or_else(|| all.first().map(|_| now)))))
        }
        _ => Ok(None),
    }
}

async fn selected(
    core: &Rc<Core>,
    store: &Rc<dyn DelayedMessageStore>,
    filter: &DelayedFilter,
) -> Result<Vec<DelayedMessage>> {
    ask(core, "select", store.select(filter)).await?.ok_or_else(|| store_lacks("select"))
}

/// The message with an id, if the store has it.
pub(crate) async fn find(
    core: &Rc<Core>,
    store: &Rc<dyn DelayedMessageStore>,
    id: &str,
) -> Result<Option<DelayedMessage>> {
    let all = selected(core, store, &DelayedFilter::default()).await?;
    Ok(all.into_iter().find(|message| message.message_id.eq_ignore_ascii_case(id)))
}

/// The messages for a queue in the handoff and the custom store. Reads them in that order, so that one that the
/// forwarder moves meanwhile is not missed.
pub(crate) async fn list_for(core: &Rc<Core>, queue: &str) -> Result<Vec<DelayedMessage>> {
    let Some(store) = core.host.delayed_store.clone() else { return Ok(Vec::new()) };
    let mut handoff = in_handoff(core).await?;
    handoff.retain(|delayed| delayed.to.queue_and_key().is_some_and(|(own, _)| **own == *queue));
    let mut all = with_bodies(core, handoff).await?;
    let filter = DelayedFilter { destination: Some(queue.into()), ..DelayedFilter::default() };
    let mut stored = selected(core, &store, &filter).await?;
    stored.retain(|message| *message.destination == *queue);
    // The forwarder deletes a large body once the store has it.
    let is_bodiless = |own: &DelayedMessage| own.body.is_large() && own.body.value.value().is_undefined();
    all.retain(|own| !is_bodiless(own));
    stored.retain(|message| all.iter().all(|own| own.message_id != message.message_id));
    all.append(&mut stored);
    Ok(all)
}

/// The messages in the handoff, in the order in which they were sent, without large bodies.
async fn in_handoff(core: &Core) -> Result<Vec<Delayed>> {
    core.transact(&[StoreName::Delayed], Mode::ReadOnly, async |tx| {
        let keys = tx.get_keys(StoreName::Delayed, &rows(), None).await?;
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let records = tx.get_range(StoreName::Delayed, &rows(), None, Direction::Forward).await?;
        let read = |(key, record): (&Key, &Value)| stamp_of(&key.to_value()).and_then(|stamp| read(stamp, record)).ok();
        // An unreadable row is skipped. The forwarder quarantines it.
        Ok(keys.iter().zip(&records).filter_map(read).collect())
    })
    .await
}

/// Adds the large bodies to messages from the handoff.
async fn with_bodies(core: &Core, messages: Vec<Delayed>) -> Result<Vec<DelayedMessage>> {
    core.transact(&[StoreName::Bodies, StoreName::Meta], Mode::ReadOnly, async |tx| {
        let mut shown = Vec::with_capacity(messages.len());
        for delayed in &messages {
            let body = match delayed.is_large() {
                true => read_body(tx, &delayed.body_key()).await?,
                false => None,
            };
            shown.push(whole(delayed.clone(), body).into());
        }
        Ok(shown)
    })
    .await
}

/// Whether a destination is the one that is wanted: the letters of a handle may be of either case.
fn is_same(wanted: &str, destination: &str) -> bool {
    wanted == destination || (Decoded::parse(destination).is_some() && wanted.eq_ignore_ascii_case(destination))
}

/// Merges by time. A message in the handoff overrides the store's copy, which may still have its old time.
async fn merge(
    core: &Core,
    own: Vec<DelayedMessage>,
    stored: Vec<DelayedMessage>,
    filter: &DelayedFilter,
) -> Result<Vec<DelayedMessage>> {
    let mut handoff = in_handoff(core).await?;
    let is_wanted = |message: &DelayedMessage| {
        filter.before.is_none_or(|before| message.time < before)
            && filter.destination.as_ref().is_none_or(|wanted| is_same(wanted, &message.destination))
    };
    let ids: Vec<Rc<str>> = handoff.iter().map(|delayed| text(delayed.id)).collect();
    let limit = filter.limit.and_then(|limit| num_traits::ToPrimitive::to_usize(&limit)).unwrap_or(usize::MAX);
    handoff.retain(|delayed| is_wanted(&DelayedMessage::from(delayed.clone())));
    sort::by(&mut handoff, |one, other| one.time.total_cmp(&other.time));
    handoff.truncate(limit);
    let is_elsewhere = |message: &DelayedMessage| is_wanted(message) && !ids.contains(&message.message_id);
    let mut all = own;
    all.extend(stored.into_iter().filter(is_elsewhere));
    all.extend(with_bodies(core, handoff).await?);
    sort::by(&mut all, |one, other| one.time.total_cmp(&other.time));
    all.truncate(limit);
    Ok(all)
}
