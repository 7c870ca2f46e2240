//! `archive`: the archived rows, in the order in which they were archived.
//!
//! That is not the queuing order, because conversations end in any order. So `after` names a row, and is no bound.

mod records;
mod undelivered;

use std::rc::Rc;

use num_traits::ToPrimitive;

use self::records::{Records, behind};
use self::undelivered::Undelivered;
use super::{Extent, PAGE_BYTES, PAGE_ROWS, Page, View, Viewpoint};
use crate::base::{CollectVec, Instant, Result};
use crate::model::archive::{Archived, ROW_COUNT_IN_KEY, all_records, body_key};
use crate::model::message::count;
use crate::model::{Owner, RowFilter, RowQuery, Rows};
use crate::runtime::driver::Driver;
use crate::store::{Direction, StoreName, Tx};
use crate::work::bodies::read_body;
use crate::work::{Verb, VerbResult};

pub(crate) struct Archive(pub(crate) RowQuery);

impl View for Archive {
    type Output = Page<Rows>;

    fn check(&self, _: Instant) -> Result<()> {
        self.0.check()
    }

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        let stores = [StoreName::Meta, StoreName::Archive, StoreName::Bodies];
        from.read(&stores, async |driver| select_archive(driver, &self.0, from.position, from.extent).await).await
    }

    /// It lists received messages too.
    fn has_pages_after(&self, verbs: &[Rc<dyn Verb>]) -> bool {
        verbs.is_empty()
    }
}

/// Archived rows, oldest first. `position` is the key of the last record read, then the remaining limit.
async fn select_archive(
    driver: &mut Driver<'_>,
    filter: &RowQuery,
    position: Option<&[f64]>,
    extent: Extent,
) -> VerbResult<Page<Rows>> {
    let mut undelivered = Undelivered::new(driver.tx, filter);
    // A later page of a forward list is past that row already.
    let after = filter.after.filter(|_| position.is_none() || filter.reverse);
    let first = match after.and_then(|order| order.to_u64()) {
        Some(order) => find(driver.tx, filter, order, &mut undelivered).await?,
        None => None,
    };
    let mut range = all_records();
    if let Some(key) = first.as_ref().and_then(|key| key.get(..ROW_COUNT_IN_KEY)) {
        // The record itself is behind the start of its key.
        range.lower = behind(key);
    }
    let mut left = filter.limit().unwrap_or(u64::MAX);
    if let Some([key @ .., rest]) = position {
        left = rest.to_u64().unwrap_or(u64::MAX);
        if filter.reverse { range.upper = behind(key) } else { range.lower = behind(key) }
    }
    let in_later_records = RowFilter { after: None, ..filter.filter.clone() };
    let mut records = Records::open(driver.tx, filter, range, filter.direction()).await?;
    let mut page = Page { rows: Vec::new(), next: None };
    let (mut rows, mut bytes) = (0, 0.0);
    while left > 0
        && let Some(archived) = records.next().await?
    {
        let wanted = if first == Some(archived.key) { &filter.filter } else { &in_later_records };
        let stretches = wanted.cut(&archived.run, 0, archived.run.count, archived.status, None);
        let mut stretches = undelivered.without_copies(&archived, stretches).await?;
        if filter.reverse {
            stretches.reverse();
        }
        for stretch in stretches {
            let (from, to, _) = filter.limited(stretch, left);
            if from < to {
                let mut part = rows_of(driver, &archived, from, to).await?;
                part.is_reversed = filter.reverse;
                rows += count(part.count);
                left -= count(part.count);
                bytes += archived.run.columns.size;
                page.rows.push(part);
            }
        }
        if extent == Extent::Page && left > 0 && (rows >= PAGE_ROWS || bytes >= PAGE_BYTES) {
            page.next = Some(archived.key.into_iter().chain([left.to_f64().unwrap_or(f64::MAX)]).collect_vec());
            break;
        }
    }
    Ok(page)
}

/// The key of the record that shows the row with this queuing order. An upload continues near the end, so the search
/// begins there.
async fn find(tx: &Tx, filter: &RowQuery, order: u64, undelivered: &mut Undelivered<'_>) -> Result<Option<[f64; 4]>> {
    let mut records = Records::open(tx, filter, all_records(), Direction::Backward).await?;
    while let Some(archived) = records.next().await? {
        let index = order.checked_sub(archived.run.first_order).and_then(|index| index.to_usize());
        let row = index.filter(|index| *index < archived.run.count).map(|index| (index, index + 1, archived.status));
        if !undelivered.without_copies(&archived, row.into_iter().collect_vec()).await?.is_empty() {
            return Ok(Some(archived.key));
        }
    }
    Ok(None)
}

/// The rows `from..to` of a record, with their large bodies.
async fn rows_of(driver: &Driver<'_>, archived: &Archived, from: usize, to: usize) -> Result<Rows> {
    let Archived { key, origin, status, run, cause } = archived;
    let mut rows = Rows::of(&driver.catalog, &origin.owner, run, from, to, *status);
    for index in run.large_between(from, to) {
        match read_body(driver.tx, &body_key(key, index)).await? {
            Some(body) => rows = rows.with_body(index - from, body),
            // A lost body is undefined, with nothing to decode.
            None => rows.packings = rows.packings.with_item(index - from, 0u32.into()),
        }
    }
    let Owner { service, far_service, .. } = &origin.owner;
    let (sender, receiver) = if status.is_outgoing() { (service, far_service) } else { (far_service, service) };
    rows.from_service = Some(Rc::clone(sender));
    rows.service_name = Rc::clone(receiver);
    rows.archived = Some((archived.at(), Rc::clone(&origin.queue)));
    rows.cause = *cause;
    Ok(rows)
}
