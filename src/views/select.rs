//! `select`: the rows of a queue, of every status, in queuing order.

use std::rc::Rc;

use num_traits::ToPrimitive;

use super::streams::{Stream, places, streams};
use super::{Extent, PAGE_BYTES, PAGE_ROWS, Page, View, Viewpoint};
use crate::base::{Instant, Result};
use crate::model::change_log::Changed;
use crate::model::message::count;
use crate::model::record::float;
use crate::model::visibility::segments;
use crate::model::{Conversation, Owner, RowQuery, Rows, Run, Status};
use crate::rules::message_reader::with_large_bodies;
use crate::runtime::driver::{Driver, scope_with_due};
use crate::views::previews;
use crate::views::previews::unlocked_read;
use crate::work::bodies::read_body;
use crate::work::{Verb, VerbResult};

/// Whose rows to select.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Selection<'a> {
    /// `None`: all queues that hold failed messages.
    pub(crate) queue: Option<&'a str>,
    /// Rows that are held back because the queue is off are shown as ready.
    pub(crate) shows_held: bool,
    /// Only the rows of the conversations among these.
    pub(crate) only: Option<&'a [Changed]>,
}

impl<'a> Selection<'a> {
    pub(crate) fn of(queue: Option<&'a str>) -> Self {
        Self { queue, shows_held: false, only: None }
    }
}

/// The rows of a queue, every status, in queuing order.
pub(crate) struct Select(pub(crate) Rc<str>, pub(crate) RowQuery);

impl View for Select {
    type Output = Page<Rows>;

    fn check(&self, _: Instant) -> Result<()> {
        self.1.check()
    }

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        let Self(queue, filter) = self;
        let Some(preview) = from.preview else {
            let read = async |driver: &mut Driver<'_>| {
                select(driver, Selection::of(Some(queue)), filter, from.position, from.extent).await
            };
            return from.read(&scope_with_due(), read).await;
        };
        let (page, read) = preview
            .read(async |driver| {
                Ok((
                    previews::page(preview, driver, self, from.position, from.extent).await?,
                    unlocked_read(driver, queue, filter).await?,
                ))
            })
            .await?;
        preview.check_at_commit(read);
        Ok(page)
    }

    /// See [`previews::page`].
    fn has_pages_after(&self, _: &[Rc<dyn Verb>]) -> bool {
        true
    }
}

/// The selected rows. `position` comes from the previous page: the last order, the remaining limit, the order at which
/// the runs of a service continue, the runs to read first, and the [`places`].
pub(crate) async fn select(
    driver: &mut Driver<'_>,
    selection: Selection<'_>,
    filter: &RowQuery,
    position: Option<&[f64]>,
    extent: Extent,
) -> VerbResult<Page<Rows>> {
    Cursor::open(driver, selection, filter.clone(), position, extent).await?.read(driver, extent).await
}

/// A selection that is read page by page in one storage transaction.
pub(super) struct Cursor<'a> {
    streams: Vec<Stream<'a>>,
    filter: RowQuery,
    shows_held: bool,
    /// The order of the last row that was returned.
    reached: Option<u64>,
    /// The rest of the limit.
    left: u64,
}

impl<'a> Cursor<'a> {
    /// `extent`: how much will be read in all.
    pub(super) async fn open(
        driver: &mut Driver<'a>,
        selection: Selection<'_>,
        filter: RowQuery,
        position: Option<&[f64]>,
        extent: Extent,
    ) -> VerbResult<Self> {
        filter.check_for_queue()?;
        let whole = |index: usize| position.and_then(|position| position.get(index)).and_then(|number| number.to_u64());
        let reached = whole(0).or_else(|| filter.after.filter(|_| !filter.reverse).and_then(|after| after.to_u64()));
        let left = whole(1).or(filter.limit()).unwrap_or(u64::MAX);
        let places = position.and_then(|position| position.get(4..)).unwrap_or_default();
        let mut streams = driver.look(|work| streams(work, selection, &filter, places, whole(2))).await?;
        // In one phase, because a live list has a stream for each lane that has changed.
        for stream in &mut streams {
            let reads_all = extent == Extent::All && left == u64::MAX;
            stream.start(driver.tx, filter.direction(), reads_all, whole(3).unwrap_or(0));
        }
        Ok(Self { streams, filter, shows_held: selection.shows_held, reached, left })
    }

    /// Drops the cached conversations that the next page does not need.
    pub(super) fn forget_passed(&self, driver: &mut Driver<'_>) {
        let mut cached = std::mem::take(&mut driver.changes.conversations);
        let runs = self.streams.iter().flat_map(|stream| &stream.runs);
        driver.changes.conversations.extend(runs.filter_map(|run| cached.remove_entry(&run.side.conversation)));
    }

    /// The next page, or all the rest.
    pub(super) async fn read(&mut self, driver: &mut Driver<'a>, extent: Extent) -> VerbResult<Page<Rows>> {
        let Self { streams, filter, shows_held, reached, left } = self;
        let (direction, last) = (filter.direction(), *reached);
        let mut page = Page { rows: Vec::new(), next: None };
        let (mut rows, mut bytes) = (0, 0.0);
        while *left > 0 {
            // Orders are unique and consecutive within a run, so the streams can be merged run by run.
            let mut next: Option<(usize, u64)> = None;
            let share =
                share(streams, if extent == Extent::Page { PAGE_ROWS.saturating_sub(rows).min(*left) } else { *left });
            for (index, stream) in streams.iter_mut().enumerate() {
                if let Some(order) = stream.peek(driver, direction, share).await? {
                    let is_before =
                        next.is_none_or(|(_, other)| if filter.reverse { order > other } else { order < other });
                    next = if is_before { Some((index, order)) } else { next };
                }
            }
            let Some((index, _)) = next else { return Ok(page) };
            let Some(run) = streams.get(index).and_then(|stream| stream.runs.front()) else { return Ok(page) };
            let cached = driver.changes.conversations.get(&run.side.conversation);
            if let Some(conversation) = cached.and_then(|cached| cached.current.as_ref()) {
                let mut lost = Vec::new();
                for index in run.large_between(0, if driver.omits_unreadable { run.count } else { 0 }) {
                    lost.extend(read_body(driver.tx, &run.body_key(index)).await?.is_none().then_some(index));
                }
                for stretch in wanted(filter, conversation, (run, &lost), last, *shows_held) {
                    let (from, to, status) = filter.limited(stretch, *left);
                    if from >= to {
                        return Ok(page);
                    }
                    let is_full = rows > 0 && (rows + count(to - from) > PAGE_ROWS || bytes >= PAGE_BYTES);
                    if extent == Extent::Page && is_full {
                        page.next = Some(position_after(streams, *reached, *left, filter));
                        return Ok(page);
                    }
                    let all = to - from;
                    let room = if extent == Extent::Page { PAGE_BYTES - bytes } else { f64::INFINITY };
                    let (from, to) = filter.fitting(run, from, to, room);
                    let mut part =
                        Rows::of(&driver.catalog, &Owner::of(conversation, run.side.role), run, from, to, status);
                    part = with_large_bodies(driver.tx, run, from, to, part).await?;
                    part.is_reversed = filter.reverse;
                    rows += count(part.count);
                    *left -= count(part.count);
                    bytes += (from..to).map(|index| run.size_of(index)).sum::<f64>();
                    *reached = Some(if filter.reverse { part.order } else { part.order + count(part.count) - 1 });
                    page.rows.push(part);
                    if to - from < all {
                        page.next = Some(position_after(streams, *reached, *left, filter));
                        return Ok(page);
                    }
                }
            }
            if let Some(stream) = streams.get_mut(index) {
                stream.runs.pop_front();
            }
        }
        Ok(page)
    }
}

/// The rows that each stream is expected to give for so many in all. One more shows that there is a next page.
fn share(streams: &[Stream<'_>], rows: u64) -> u64 {
    rows.saturating_add(1) / count(streams.iter().filter(|stream| !stream.is_over()).count().max(1))
}

/// Where the next page begins: after the last row returned, and where the streams of endpoints continue.
fn position_after(streams: &[Stream<'_>], reached: Option<u64>, left: u64, filter: &RowQuery) -> Vec<f64> {
    let reached = reached.unwrap_or(0);
    // Only the run that is partly returned is read again.
    let fronts = streams.iter().filter_map(|stream| stream.runs.front()).map(|run| run.first_order);
    let resumed = if filter.reverse { reached } else { fronts.fold(reached + 1, u64::min) };
    let share = share(streams, left.min(PAGE_ROWS));
    let runs = streams.iter().map(|stream| stream.runs_for(share)).max().unwrap_or(0);
    let mut position = [reached, left, resumed, runs].map(float).to_vec();
    position.append(&mut places(streams, filter));
    position
}

/// The stretches of a run that are asked for, in the direction that is asked for. They leave out the rows in `lost`.
fn wanted(
    filter: &RowQuery,
    conversation: &Conversation,
    (run, lost): (&Run, &[usize]),
    last: Option<u64>,
    shows_held: bool,
) -> Vec<(usize, usize, Status)> {
    let Some(side) = conversation.side(run.side.role) else { return Vec::new() };
    let released = (shows_held && side.held_count() > 0).then(|| {
        let mut side = side.clone();
        side.held = None;
        for row in &mut side.system {
            row.held = false;
        }
        side
    });
    let is_other = |group: &Rc<str>| !group.eq_ignore_ascii_case(&conversation.group(run.side.role));
    if filter.group.as_ref().is_some_and(is_other) || !filter.has_key(conversation.lane.as_ref()) {
        return Vec::new();
    }
    let mut stretches = Vec::new();
    for (mut from, end, status) in segments(released.as_ref().unwrap_or(side), run) {
        for to in lost.iter().copied().filter(|index| *index < end).chain([end]) {
            if from < to {
                stretches.extend(filter.cut(run, from, to, status, last));
            }
            from = from.max(to + 1);
        }
    }
    if filter.reverse {
        stretches.reverse();
    }
    stretches
}
