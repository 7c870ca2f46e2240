//! `pending`: the messages of a queue that are not done. Those in the error queue come first, then those in the queue,
//! then the delayed ones, which for one key is usually the order in which they were enqueued.

use std::rc::Rc;

use num_traits::ToPrimitive;
use uuid::Uuid;

use super::delayed::select_delayed;
use super::select::{Selection, select};
use super::{Extent, Page, waits};
use crate::model::{DelayedFilter, DelayedMessage, PendingFilter, PendingMessage, PendingState, RowFilter, RowQuery};
use crate::rules::by_key;
use crate::rules::delayed::handoff::whole;
use crate::rules::delayed::tombstones::recall;
use crate::runtime::driver::Driver;
use crate::store::StoreName;
use crate::work::{Outcome, UnitOfWork, for_all};

/// The parts of the view, as the first number of a position. The rest is the position within that part.
const FAILED: u32 = 0;
const QUEUED: u32 = 1;
const DELAYED: u32 = 2;

/// The arguments of the view.
#[derive(Clone, Debug)]
pub(crate) struct PendingQuery {
    pub(crate) queue: Rc<str>,
    pub(crate) filter: PendingFilter,
    pub(crate) state: Option<PendingState>,
    /// What the handoff and a custom store had for the queue a moment ago.
    pub(crate) listed: Vec<DelayedMessage>,
}

impl PendingQuery {
    fn has(&self, message: &PendingMessage) -> bool {
        self.filter.has(message) && message.state.matches(self.state)
    }

    fn needs(&self, part: u32) -> bool {
        match part {
            FAILED => PendingState::Failed.matches(self.state),
            DELAYED => PendingState::Delayed.matches(self.state),
            _ => self.state != Some(PendingState::Delayed),
        }
    }
}

pub(crate) async fn pending(
    driver: &mut Driver<'_>,
    query: &PendingQuery,
    position: Option<&[f64]>,
    extent: Extent,
) -> Outcome<Page<PendingMessage>> {
    let PendingQuery { queue, filter, .. } = query;
    driver.look(|work| work.look_up(|catalog| catalog.queue(queue))).await?;
    let (part, inner) = position.and_then(<[f64]>::split_first).unzip();
    let mut part = part.and_then(ToPrimitive::to_u32).unwrap_or(FAILED);
    let mut inner = inner.map(<[f64]>::to_vec);
    let mut rows = Vec::new();
    // Page by page even for a snapshot, so that only the matches stay in memory.
    while part <= DELAYED {
        let page = match part {
            _ if !query.needs(part) => Page { rows: Vec::new(), next: None },
            DELAYED => delayed(driver, query, inner.as_deref()).await?,
            _ => unread(driver, query, part, inner.as_deref()).await?,
        };
        rows.extend(page.rows.into_iter().filter(|message| query.has(message)));
        if filter.message_id.is_some() && !rows.is_empty() {
            return Ok(Page { rows, next: None });
        }
        match page.next {
            // A search for a rare state returns empty pages, so that it does not hold up writers.
            Some(next) if extent == Extent::Page && (!rows.is_empty() || query.state.is_some()) => {
                return Ok(Page { rows, next: Some([f64::from(part)].into_iter().chain(next).collect()) });
            }
            Some(_) => driver.changes.conversations.clear(),
            None => part += 1,
        }
        inner = page.next;
    }
    if !query.listed.is_empty() {
        rows.extend(driver.look(|work| listed(work, query)).await?);
    }
    Ok(Page { rows, next: None })
}

async fn unread(
    driver: &mut Driver<'_>,
    PendingQuery { queue, filter, .. }: &PendingQuery,
    part: u32,
    position: Option<&[f64]>,
) -> Outcome<Page<PendingMessage>> {
    let filter =
        RowQuery { filter: RowFilter { status: Some(vec![1.0]), ..RowFilter::default() }, key: filter.key.clone() };
    let selection = Selection { queue: (part == QUEUED).then_some(queue), shows_held: true };
    let Page { rows, next } = select(driver, selection, &filter, position, Extent::Page).await?;
    let own = rows.iter().filter(|rows| rows.failure_in(queue).is_some() == (part == FAILED));
    let mut rows: Vec<_> = own.flat_map(|rows| PendingMessage::of_rows(rows, queue)).collect();
    if part == QUEUED {
        waits::explain(driver, queue, &mut rows).await?;
    }
    Ok(Page { rows, next })
}

async fn delayed(
    driver: &mut Driver<'_>,
    PendingQuery { queue, filter, .. }: &PendingQuery,
    position: Option<&[f64]>,
) -> Outcome<Page<PendingMessage>> {
    let Page { rows, next } = match &filter.key {
        Some(key) => Page { rows: driver.look(|work| delayed_of_key(work, queue, key)).await?, next: None },
        None => {
            let filter = DelayedFilter { destination: Some(Rc::clone(queue)), ..DelayedFilter::default() };
            select_delayed(driver, &filter, position, Extent::Page).await?
        }
    };
    Ok(Page { rows: rows.iter().map(PendingMessage::of_delayed).collect(), next })
}

fn delayed_of_key(work: &mut UnitOfWork<'_>, queue: &Rc<str>, key: &Rc<str>) -> Outcome<Vec<DelayedMessage>> {
    let mut found = Vec::new();
    for_all(by_key::delayed(work, queue, key)?.into_iter().flat_map(|run| run.messages), &mut |mut delayed| {
        if delayed.is_large() {
            let body = work.get(StoreName::Bodies, delayed.body_key())?;
            delayed = whole(delayed, body);
        }
        found.push(delayed.into());
        Ok(())
    })?;
    Ok(found)
}

/// The listed messages without a tombstone. A custom store keeps dispatched and cancelled ones for a while.
fn listed(work: &mut UnitOfWork<'_>, query: &PendingQuery) -> Outcome<Vec<PendingMessage>> {
    let mut found = Vec::new();
    let listed = query.listed.iter().map(PendingMessage::of_delayed).filter(|message| query.has(message));
    for_all(listed, &mut |message| {
        let id = Uuid::try_parse(&message.message_id).unwrap_or_default();
        found.extend(recall(work, id)?.is_none().then_some(message));
        Ok(())
    })?;
    let due = |message: &PendingMessage| message.due_at.unwrap_or(f64::NEG_INFINITY);
    found.sort_by(|one, other| due(one).total_cmp(&due(other)));
    Ok(found)
}
