//! `failed`: the rows of the error queues, and then the messages on hold.

use std::rc::Rc;

use num_traits::ToPrimitive;

use super::select::{Selection, select};
use super::{Extent, PAGE_BYTES, Page, View, Viewpoint};
use crate::base::{CollectVec, Instant, Result};
use crate::model::change_log::Changed;
use crate::model::message::ABOVE_ALL_ROWS;
use crate::model::record::float;
use crate::model::{Interval, Owner, RowQuery, Rows, Status};
use crate::rules::failures::{self, Kept};
use crate::rules::holds::{self, Hold};
use crate::rules::message_reader::put_large_bodies;
use crate::rules::run_reader::find_row;
use crate::runtime::driver::{Driver, scope_with_due};
use crate::verbs::FailedFilter;
use crate::work::{VerbResult, Work, for_all, pass_over};

/// Begins a position among the holds, before the stamp to go on from. No position of `select` begins with it.
const HOLDS: f64 = -1.0;
/// The most conversations that are read one by one. Merging more of them costs as much as a scan.
const MOST: u32 = 1_024;

/// The rows of all error queues, and the messages on hold. It may leave out those that the second filter does not select.
pub(crate) struct SelectFailed(pub(crate) RowQuery, pub(crate) FailedFilter);

impl View for SelectFailed {
    type Output = Page<Rows>;

    fn check(&self, _: Instant) -> Result<()> {
        self.0.check()
    }

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        from.read(&scope_with_due(), async |driver| {
            failed(driver, (&self.0, &self.1), from.position, from.extent).await
        })
        .await
    }
}

async fn failed(
    driver: &mut Driver<'_>,
    (filter, wanted): (&RowQuery, &FailedFilter),
    position: Option<&[f64]>,
    extent: Extent,
) -> VerbResult<Page<Rows>> {
    let (mut page, mut from) = match position {
        Some([HOLDS, stamp]) => (Page { rows: Vec::new(), next: None }, stamp.to_u64()),
        _ => {
            let wanted = if filter.key.is_none() { wanted.wanted() } else { (None, None) };
            let only = driver.look(|work| heads(work, wanted, Kept::InErrorQueue, extent)).await?;
            let selection = Selection { only: only.as_deref(), ..Selection::of(None) };
            (select(driver, selection, filter, position, extent).await?, Some(0))
        }
    };
    let omits_unreadable = driver.omits_unreadable;
    while let Some(stamp) = from.filter(|_| page.next.is_none()) {
        let is_full = extent == Extent::Page && !page.rows.is_empty();
        if is_full {
            let has_more = driver.look(|work| holds::any_from(work, stamp)).await?;
            page.next = has_more.then(|| vec![HOLDS, float(stamp)]);
            break;
        }
        let (mut rows, next) = driver.look(|work| on_hold(work, (filter, wanted), stamp, omits_unreadable)).await?;
        page.rows.append(&mut rows);
        from = next;
    }
    Ok(page)
}

/// The first rows of the conversations that [`failures::conversations`] finds.
pub(super) fn heads(
    work: &mut Work<'_>,
    wanted: (Option<&Rc<str>>, Option<&Rc<str>>),
    kept: Kept,
    extent: Extent,
) -> VerbResult<Option<Vec<Changed>>> {
    let most = if extent == Extent::Page { failures::PAGE } else { MOST };
    let numbers = failures::conversations(work, wanted, kept, most)?;
    let head = |number| Changed::Conversation(number, Interval { from: 0, to: ABOVE_ALL_ROWS });
    Ok(numbers.map(|numbers| numbers.into_iter().map(head).collect_vec()))
}

/// A page of the messages on hold, and the stamp at which the next one begins.
fn on_hold(
    work: &mut Work<'_>,
    (filter, wanted): (&RowQuery, &FailedFilter),
    from: u64,
    omits: bool,
) -> VerbResult<(Vec<Rows>, Option<u64>)> {
    let (holds, next) = holds::page(work, filter.key.as_ref(), wanted.wanted(), from)?;
    let (mut rows, mut bytes, mut first_left) = (Vec::new(), 0.0, None);
    for_all(holds.iter(), &mut |hold| {
        if bytes >= PAGE_BYTES {
            first_left = first_left.or(Some(hold.stamp));
            return Ok(());
        }
        let row = row_of(work, hold, filter, &mut bytes);
        rows.extend(if omits { pass_over(row, &mut None)?.flatten() } else { row? });
        Ok(())
    })?;
    Ok((rows, first_left.or(next)))
}

/// The row of a hold, if the filter selects it. Adds its size to `bytes`.
pub(super) fn row_of(work: &mut Work<'_>, hold: &Hold, filter: &RowQuery, bytes: &mut f64) -> VerbResult<Option<Rows>> {
    let owner = Owner::of(&*work.require_conversation(hold.id.conversation)?, hold.id.role);
    let (run, index) = find_row(work, hold.id, hold.row.0, hold.row.1)?;
    let is_other = |wanted: Option<&str>, own: &str| wanted.is_some_and(|wanted| !wanted.eq_ignore_ascii_case(own));
    if is_other(filter.conversation.as_deref(), &owner.handle)
        || is_other(filter.group.as_deref(), &owner.group_id)
        || filter.cut(&run, index, index + 1, Status::Ready, None).is_empty()
    {
        return Ok(None);
    }
    *bytes += run.size_of(index);
    let mut row = Rows::of(&work.catalog, &owner, &run, index, index + 1, Status::Ready);
    row.failed = Some(hold.failed.clone());
    put_large_bodies(work, &run, index, index + 1, row).map(Some)
}
