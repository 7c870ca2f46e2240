//! The view `pending`, as a look sees it and as the model expects it.

use std::collections::BTreeSet;

use pocket_broker::engine::error::Result;
use pocket_broker::engine::{Broker, Extent, PendingFilter, PendingMessage, PendingState};

use crate::conformance::random::model::{PLACES, Row, Side};
use crate::conformance::support::shop::show_body;
use crate::model::Model;
use crate::pending::{EXPIRED, key_of};

/// A pending message, without its id.
pub(crate) struct Entry<'a> {
    pub(crate) key: Option<&'a str>,
    pub(crate) body: &'a str,
    pub(crate) state: PendingState,
    pub(crate) attempts: u64,
    /// The model does not know the error of a failed dispatch.
    pub(crate) error: Option<&'a str>,
    pub(crate) due_at: Option<f64>,
}

impl Entry<'_> {
    fn show(&self, queue: usize, put_off: &BTreeSet<String>) -> String {
        let Self { key, body, state, attempts, error, due_at } = self;
        let is_put_off = *state == PendingState::Delayed && put_off.contains(*body);
        let (attempts, due_at) = if is_put_off { (0, None) } else { (*attempts, *due_at) };
        format!("{} {key:?} {body}: {state:?}, tried {attempts} times, by {error:?}, due at {due_at:?}", PLACES[queue])
    }
}

/// What is pending in a queue, sorted. The inner error: a filter or the pages contradict the whole list.
pub(crate) async fn seen(
    broker: &Broker,
    queue: usize,
    put_off: &BTreeSet<String>,
) -> Result<Result<Vec<String>, String>> {
    let show = |message: &PendingMessage| {
        let (key, body) = (message.key.as_deref(), &show_body(&message.body));
        let error = match message.last_error.as_deref() {
            Some(error) if error.starts_with(EXPIRED) => Some(EXPIRED),
            error => error.filter(|error| error.starts_with("error ")),
        };
        // Only a custom store knows how often a dispatch has failed.
        let is_undelivered = message.state == PendingState::Failed && error.is_none();
        let attempts = if is_undelivered { message.attempts.min(1) } else { message.attempts };
        Entry { key, body, state: message.state, attempts, error, due_at: message.due_at }.show(queue, put_off)
    };
    let all = broker.pending(PLACES[queue], &PendingFilter::default(), None, None, Extent::All).await?.rows;
    let by_key = ["a", "b"].map(|key| PendingFilter { key: Some(key.into()), message_id: None });
    let by_id = [all.first(), all.get(all.len() / 2), all.last()].into_iter().flatten();
    let by_id = by_id.map(|message| PendingFilter { key: None, message_id: Some(message.message_id.clone()) });
    for filter in by_key.into_iter().chain(by_id).chain([PendingFilter::default()]) {
        let is_meant = |message: &&PendingMessage| {
            (filter.key.is_none() || filter.key == message.key)
                && filter.message_id.as_ref().is_none_or(|id| *id == message.message_id)
        };
        let wanted: Vec<String> = all.iter().filter(is_meant).map(show).collect();
        let found: Vec<String> = pages(broker, queue, &filter).await?.iter().map(show).collect();
        if found != wanted {
            return Ok(Err(format!("pending with {filter:?} has {found:#?}, and the whole list {wanted:#?}")));
        }
    }
    let mut shown: Vec<String> = all.iter().map(show).collect();
    if !all.is_sorted_by_key(|message| message.state == PendingState::Delayed) {
        return Ok(Err(format!("delayed messages are not the last of {shown:#?}")));
    }
    shown.sort();
    Ok(Ok(shown))
}

async fn pages(broker: &Broker, queue: usize, filter: &PendingFilter) -> Result<Vec<PendingMessage>> {
    let (mut rows, mut position) = (Vec::new(), None::<Vec<f64>>);
    loop {
        let page = broker.pending(PLACES[queue], filter, None, position.as_deref(), Extent::Page).await?;
        rows.extend(page.rows);
        position = page.next;
        if position.is_none() {
            return Ok(rows);
        }
    }
}

/// What the model says is pending in a queue, sorted.
pub(crate) fn expected(model: &Model, queue: usize, put_off: &BTreeSet<String>) -> Vec<String> {
    let mut entries = model.pending_delayed(queue);
    for side in model.world.sides.values() {
        let failed = side.lane.as_ref().and_then(|lane| lane.failed.as_deref()).filter(|failed| failed.is_of(queue));
        for row in side.rows.iter().chain(&side.held).filter(|row| row.status == 1) {
            if let Some(failed) = failed.filter(|_| !row.is_system()) {
                let (state, attempts, error) = (PendingState::Failed, failed.attempts, failed.error.as_deref());
                entries.push(Entry { key: key_of(side), body: &row.body, state, attempts, error, due_at: None });
            }
            if side.queue == queue {
                entries.push(unread(side, row));
            }
        }
    }
    let mut shown: Vec<String> = entries.iter().map(|entry| entry.show(queue, put_off)).collect();
    shown.sort();
    shown
}

fn unread<'a>(side: &'a Side, row: &'a Row) -> Entry<'a> {
    let retry = side.retry_of(row);
    let due_at = retry.and_then(|retry| retry.until);
    let state = match retry {
        Some(retry) if retry.held_since.is_some() => PendingState::Failed,
        _ if due_at.is_some() => PendingState::Retrying,
        _ => PendingState::Ready,
    };
    let (attempts, error) = (retry.map_or(0, |retry| retry.attempts), retry.map(|retry| &*retry.error));
    Entry { key: key_of(side), body: &row.body, state, attempts, error, due_at }
}
