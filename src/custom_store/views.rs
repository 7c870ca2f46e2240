//! Views of delayed messages that combine the built-in store, the handoff and the custom store.

use std::rc::Rc;

use uuid::Uuid;

use super::calls::{LIMIT, ask, ask_within};
use super::state::{store_of, store_poller};
use crate::base::{Instant, Result};
use crate::model::message::count;
use crate::model::{Delayed, DelayedFilter, DelayedMessage};
use crate::runtime::core::Core;
use crate::verbs::errors::store_lacks;
use crate::views::delayed::{due_in_database, next_in_database};
use crate::views::handoff::{Backlog, is_wanted, read_backlog};
use crate::views::{View, Viewpoint};

/// Milliseconds that `pending` and `cancel` wait for the store. They can often answer without it, and a user is waiting.
const PATIENCE: f64 = 8_000.0;

/// The length of the list of delayed messages.
pub(crate) async fn count_delayed(from: Viewpoint<'_>) -> Result<u64> {
    let store = store_of(from.core)?;
    let backlog = read_backlog(from, None).await?;
    if store.can_select() && may_have_leftovers(&backlog, from.core) {
        return Ok(count(DelayedFilter::default().query(from).await?.rows.len()));
    }
    let own = from.look(|work| Ok(work.numbers()?.delayed)).await?;
    Ok(own + ask(from.core, "count", store.count()).await?.ok_or_else(|| store_lacks("count"))?)
}

/// The time of the first delayed message.
pub(crate) async fn next_delayed(from: Viewpoint<'_>) -> Result<Option<Instant>> {
    let store = store_of(from.core)?;
    let backlog = read_backlog(from, None).await?;
    if store.can_select() && may_have_leftovers(&backlog, from.core) {
        let first = DelayedFilter { limit: Some(1.0), ..DelayedFilter::default() };
        return Ok(first.query(from).await?.rows.first().map(|row| row.time));
    }
    let own = next_in_database(from, &backlog).await?;
    Ok(own.into_iter().chain(ask(from.core, "next", store.next()).await?).reduce(f64::min))
}

/// When the broker or the store next has work. A removal that waits for its retry is due work too.
pub(crate) async fn next_due(from: Viewpoint<'_>) -> Result<Option<Instant>> {
    let store = store_of(from.core)?;
    let backlog = read_backlog(from, None).await?;
    let own = due_in_database(from).await?;
    let stored = ask(from.core, "next", store.next()).await?;
    let retries = backlog.handoff.iter().map(|row| row.handoff.unwrap_or_default().not_before);
    let mut times = retries.chain(own).chain(stored);
    // Overdue work that cannot be done now must not hide what is due later.
    let now = from.core.host.clock.now();
    Ok(times.clone().filter(|at| *at > now).reduce(f64::min).or_else(|| times.next().map(|_| now)))
}

/// Whether the store's `count` and `next` may include a finished message, or a copy of one in the handoff.
fn may_have_leftovers(backlog: &Backlog, core: &Core) -> bool {
    let may_have_copy = |delayed: &Delayed| delayed.handoff.is_some_and(|row| row.replaces || row.failures > 0);
    backlog.has_removals
        || !store_poller(core).lingering.borrow().is_empty()
        || backlog.handoff.iter().any(may_have_copy)
}

/// The store's messages, except those that this context has dispatched without a tombstone.
async fn selected(core: &Rc<Core>, filter: &DelayedFilter, timeout: f64) -> Result<Vec<DelayedMessage>> {
    let mut all = ask_within(core, "select", timeout, store_of(core)?.select(filter))
        .await?
        .ok_or_else(|| store_lacks("select"))?;
    all.retain(|message| !store_poller(core).is_lingering(&message.message_id));
    Ok(all)
}

/// The message with an id, if the store has it.
pub(crate) async fn find(core: &Rc<Core>, id: &str) -> Result<Option<DelayedMessage>> {
    let all = selected(core, &DelayedFilter::default(), LIMIT).await?;
    Ok(all.into_iter().find(|message| message.message_id.eq_ignore_ascii_case(id)))
}

/// The [`list`] for a queue.
pub(crate) async fn list_for(from: Viewpoint<'_>, queue: &str) -> Result<Vec<DelayedMessage>> {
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
pub(crate) async fn list(from: Viewpoint<'_>, filter: &DelayedFilter, timeout: f64) -> Result<Vec<DelayedMessage>> {
    let Backlog { handoff, mut wanted, .. } = read_backlog(from, Some(filter)).await?;
    let mut all = selected(from.core, &DelayedFilter { limit: None, ..filter.clone() }, timeout).await?;
    // The store's copy of a message in the handoff may still have its old time.
    let is_in_handoff = |id: Uuid| handoff.iter().any(|delayed| delayed.id == id);
    all.retain(|message| is_wanted(filter, message) && !Uuid::try_parse(&message.message_id).is_ok_and(is_in_handoff));
    all.append(&mut wanted);
    DelayedMessage::sort(&mut all);
    Ok(all)
}
