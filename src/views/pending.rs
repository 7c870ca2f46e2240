//! `pending`: the messages of a queue that are not done. Those in the error queue come first, then those in the queue,
//! then the delayed ones, which for one key is usually the order in which they were enqueued.

use std::rc::Rc;

use num_traits::ToPrimitive;

use super::delayed::{select_delayed, still_waiting};
use super::pending_places::{self, Places, places};
use super::select::{Cursor, Selection};
use super::{Extent, Page, View, Viewpoint, failed, waits};
use crate::base::{CollectVec, Instant, Result};
use crate::context::host::Host;
use crate::model::change_log::Changed;
use crate::model::pending::{DELAYED, FAILED, QUEUED};
use crate::model::{
    Delayed, DelayedFilter, DelayedMessage, PendingFilter, PendingMessage, PendingState, RowFilter, RowQuery, Status,
};
use crate::rules::by_key;
use crate::rules::delayed::handoff::whole;
use crate::rules::delayed::runs;
use crate::rules::remote::refused;
use crate::runtime::driver::Driver;
use crate::store::StoreName;
use crate::views::waits::confirm_running;
use crate::work::{VerbResult, Work, for_all, pass_over};

/// The pending messages that the database has.
#[derive(Clone, Debug)]
pub(crate) struct PendingQuery {
    pub(crate) queue: Rc<str>,
    pub(crate) filter: PendingFilter,
    pub(crate) state: Option<PendingState>,
    /// What the handoff and a custom store had for the queue a moment ago.
    pub(crate) listed: Vec<DelayedMessage>,
    /// Only the messages at these places.
    pub(crate) only: Option<Vec<Changed>>,
    /// `queue` is the handle of a conversation. Messages that could not be sent on it have failed there.
    pub(crate) is_of_conversation: bool,
    /// The caller has no use for a message that has never failed.
    pub(crate) wants_failures: bool,
    /// Only the messages with these ids, which are in ascending order.
    pub(crate) ids: Option<Vec<Rc<str>>>,
}

impl PendingQuery {
    pub(crate) fn new(queue: &str, filter: &PendingFilter, state: Option<PendingState>) -> Self {
        Self {
            queue: queue.into(),
            filter: filter.clone(),
            state,
            listed: Vec::new(),
            only: None,
            is_of_conversation: false,
            wants_failures: false,
            ids: None,
        }
    }

    /// One key is read directly, and a custom store changes without a log.
    pub(crate) fn can_use_log(&self, host: &Host) -> bool {
        self.filter.key.is_none() && host.delayed_store.is_none()
    }

    pub(super) fn has(&self, message: &PendingMessage) -> bool {
        let is_changed = |only: &Vec<Changed>| only.iter().any(|changed| message.place.is_at(*changed));
        let is_named = |ids: &Vec<Rc<str>>| ids.binary_search(&message.message_id).is_ok();
        self.filter.has(message)
            && self.ids.as_ref().is_none_or(is_named)
            && message.state.matches(self.state)
            && self.only.as_ref().is_none_or(is_changed)
    }

    fn needs(&self, part: u32) -> bool {
        match part {
            FAILED => PendingState::Failed.matches(self.state),
            _ if self.is_of_conversation => false,
            DELAYED => PendingState::Delayed.matches(self.state),
            _ => self.state != Some(PendingState::Delayed),
        }
    }
}

impl View for PendingQuery {
    type Output = Page<PendingMessage>;

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        let mut page =
            from.read(&StoreName::ALL, async |driver| pending(driver, self, from.position, from.extent).await).await?;
        confirm_running(from.core, &mut page.rows).await;
        Ok(page)
    }
}

/// The messages of a queue that are not done: first those in the error queue, then those in the queue, then the delayed
/// ones, also in a custom store. With a key, the cost does not depend on the other keys.
pub(crate) struct ListPending(pub(crate) PendingQuery);

impl View for ListPending {
    type Output = Page<PendingMessage>;

    fn check(&self, _: Instant) -> Result<()> {
        self.0.filter.check()
    }

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        let Self(query) = self;
        // Only the first page asks the custom store, so that a store that hangs is waited for once.
        let listed = if from.position.is_none() {
            from.delayed_outside(&query.queue, query.state, true).await?
        } else {
            Vec::new()
        };
        let extent = if listed.is_empty() { from.extent } else { Extent::All };
        PendingQuery { listed, ..query.clone() }.query(Viewpoint { extent, ..from }).await
    }
}

/// A position is a part of the list, and then the position within that part.
pub(crate) async fn pending(
    driver: &mut Driver<'_>,
    query: &PendingQuery,
    position: Option<&[f64]>,
    extent: Extent,
) -> VerbResult<Page<PendingMessage>> {
    let PendingQuery { queue, filter, .. } = query;
    if !query.is_of_conversation {
        driver.look(|work| work.look_up(|catalog| catalog.queue(queue))).await?;
    } else if let Some(held) = driver.look(|work| refused_on(work, queue)).await?.filter(|held| query.has(held)) {
        return Ok(Page { rows: vec![held], next: None });
    }
    let (part, inner) = position.and_then(<[f64]>::split_first).unzip();
    let mut part = part.and_then(ToPrimitive::to_u32).unwrap_or(FAILED);
    let mut inner = inner.map(<[f64]>::to_vec);
    let mut rows = Vec::new();
    let mut cursor = None;
    // Page by page even for a snapshot, so that only the matches stay in memory.
    while part <= DELAYED {
        let is_open = cursor.is_some() || !query.needs(part);
        let Places { only, position } =
            if is_open { Places::default() } else { driver.look(|work| places(work, query, part, extent)).await? };
        let only = only.as_deref();
        let start = position.as_deref().or(inner.as_deref());
        let page = match part {
            _ if !query.needs(part) => Page { rows: Vec::new(), next: None },
            DELAYED => delayed(driver, query, only, start).await?,
            _ => {
                let cursor = match &mut cursor {
                    Some(cursor) => cursor,
                    None => cursor.insert(open(driver, query, (part, only), start, extent).await?),
                };
                unread(driver, cursor, queue, part).await?
            }
        };
        rows.extend(page.rows.into_iter().filter(|message| query.has(message)));
        if (filter.message_id.is_some() && !rows.is_empty())
            || query.ids.as_ref().is_some_and(|ids| ids.len() == rows.len())
        {
            return Ok(Page { rows, next: None });
        }
        match page.next {
            // A search for a rare state returns empty pages, so that it does not hold up writers.
            Some(next) if extent == Extent::Page && (!rows.is_empty() || query.state.is_some()) => {
                return Ok(Page { rows, next: Some([f64::from(part)].into_iter().chain(next).collect_vec()) });
            }
            Some(_) => {}
            None => {
                part += 1;
                cursor = None;
            }
        }
        inner = page.next;
    }
    let is_wanted = |message: &DelayedMessage| query.has(&PendingMessage::of_delayed(message));
    for message in &still_waiting(driver, &query.listed, &is_wanted, usize::MAX).await? {
        rows.push(PendingMessage::of_delayed(message));
    }
    Ok(Page { rows, next: None })
}

/// The message that is on hold in a conversation's transmission queue.
fn refused_on(work: &mut Work<'_>, handle: &str) -> VerbResult<Option<PendingMessage>> {
    let hold = work.find(handle)?.and_then(|(conversation, role)| refused::hold_of(work, &conversation, role));
    let Some(hold) = hold else { return Ok(None) };
    let row = failed::row_of(work, &hold, &(&RowFilter::default()).into(), &mut 0.0)?;
    Ok(row.and_then(|row| PendingMessage::of_rows(&row, handle).next()))
}

async fn open<'a>(
    driver: &mut Driver<'a>,
    PendingQuery { queue, filter, .. }: &PendingQuery,
    (part, only): (u32, Option<&[Changed]>),
    position: Option<&[f64]>,
    extent: Extent,
) -> VerbResult<Cursor<'a>> {
    let only_ready = RowFilter { status: Some(vec![Status::Ready.number().into()]), ..RowFilter::default() };
    let filter = RowQuery { filter: only_ready, key: filter.key.clone() };
    let selection = Selection { queue: (part == QUEUED).then_some(queue), shows_held: true, only };
    Cursor::open(driver, selection, filter, position, extent).await
}

async fn unread<'a>(
    driver: &mut Driver<'a>,
    cursor: &mut Cursor<'a>,
    queue: &str,
    part: u32,
) -> VerbResult<Page<PendingMessage>> {
    let Page { rows, next } = cursor.read(driver, Extent::Page).await?;
    let own = rows.iter().filter(|rows| rows.failure_in(queue).is_some() == (part == FAILED));
    let mut rows: Vec<_> = own.flat_map(|rows| PendingMessage::of_rows(rows, queue)).collect_vec();
    if part == QUEUED {
        pending_places::note(driver.core, &rows);
        waits::explain(driver, queue, &mut rows).await?;
    } else {
        waits::explain_failed(driver, &mut rows).await?;
    }
    cursor.forget_passed(driver);
    Ok(Page { rows, next })
}

async fn delayed(
    driver: &mut Driver<'_>,
    PendingQuery { queue, filter, .. }: &PendingQuery,
    only: Option<&[Changed]>,
    position: Option<&[f64]>,
) -> VerbResult<Page<PendingMessage>> {
    let Page { rows, next } = match (&filter.key, only) {
        (None, None) => {
            let filter = DelayedFilter { destination: Some(Rc::clone(queue)), ..DelayedFilter::default() };
            select_delayed(driver, &filter, position, Extent::Page).await?
        }
        (key, only) => {
            let rows = driver.look(|work| match (only, key) {
                (None, Some(key)) => delayed_of_key(work, queue, key),
                (only, _) => delayed_at(work, queue, only.unwrap_or_default()),
            });
            Page { rows: rows.await?, next: None }
        }
    };
    let refs: Vec<_> = rows.iter().map(Delayed::message).collect_vec();
    let mut rows: Vec<_> = rows.into_iter().map(PendingMessage::of_stored).collect_vec();
    waits::explain_delayed(driver, &refs, &mut rows).await?;
    Ok(Page { rows, next })
}

fn delayed_of_key(work: &mut Work<'_>, queue: &Rc<str>, key: &Rc<str>) -> VerbResult<Vec<Delayed>> {
    let messages = by_key::delayed(work, queue, key)?.into_iter().flat_map(|run| run.messages).collect_vec();
    with_bodies(work, messages)
}

fn delayed_at(work: &mut Work<'_>, queue: &Rc<str>, changes: &[Changed]) -> VerbResult<Vec<Delayed>> {
    let mut found = Vec::new();
    for_all(changes.iter(), &mut |changed| {
        let Changed::Delayed(place) = *changed else { return Ok(()) };
        // An unreadable run goes to the error queue when it is due.
        let run = pass_over(runs::at(work, place), &mut None)?.flatten();
        found.extend(run.and_then(|run| run.messages.into_iter().find(|delayed| delayed.place == place)));
        Ok(())
    })?;
    found.retain(|delayed| delayed.to.queue_and_key().is_some_and(|(own, _)| own == queue));
    with_bodies(work, found)
}

fn with_bodies(work: &mut Work<'_>, messages: Vec<Delayed>) -> VerbResult<Vec<Delayed>> {
    let mut found = Vec::new();
    for_all(messages.into_iter(), &mut |mut delayed| {
        if delayed.is_large() {
            let body = work.get(StoreName::Bodies, delayed.body_key())?;
            delayed = whole(delayed, body);
        }
        found.push(delayed);
        Ok(())
    })?;
    Ok(found)
}
