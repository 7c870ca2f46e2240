//! The calls of a transaction that look at the database as its commit would leave it: the views, `retained` and `cancel`.
//!
//! A message that has moved to the error queue counts as received. If a dialog's message is retried from there, its row
//! leaves the retained ones until it is received again. If a lane's message is retried, its row stays, and it gets another.

use std::cell::Cell;
use std::rc::Rc;

use uuid::Uuid;

use crate::base::ids::is_id;
use crate::base::{CollectVec, Decoded, Error, Result, Role, sort};
use crate::model::change_log::Changed;
use crate::model::{Conversation, PendingFilter, PendingMessage, PendingState, RowFilter, RowQuery, Rows, Status};
use crate::rules::membership;
use crate::rules::verdicts::Verdicts;
use crate::runtime::call::Execute;
use crate::runtime::driver::Driver;
use crate::runtime::transaction::stages::{CancelAtCommit, FirstPage, Removed};
use crate::runtime::transaction::{Preview, Transaction};
use crate::verbs::pending::{Action, ChangePending, Target};
use crate::verbs::retained_read::{RetainedRead, Retainer};
use crate::verbs::{Cancel, Enqueue, errors};
use crate::views::pending::PendingQuery;
use crate::views::select::{self, Select, Selection};
use crate::views::{Extent, Page, View, Viewpoint};
use crate::work::{VerbResult, Work};

/// What the commit checks, if a `select` or `count` shows the retained rows of one conversation or group.
pub(crate) fn unlocked_read<'a>(
    driver: &'a mut Driver<'_>,
    queue: &'a str,
    filter: &'a RowFilter,
) -> impl Future<Output = VerbResult<Option<RetainedRead>>> {
    driver.look(|work| {
        let retains = work.look_up(|catalog| catalog.queue(queue))?.retention;
        let retainer = match (&filter.conversation, &filter.group) {
            _ if !retains || retained_statuses(filter).is_empty() => None,
            (Some(handle), _) => Decoded::parse(handle).map(|decoded| Retainer::Endpoint(decoded.side)),
            (None, group) => group.as_ref().map(|group| Retainer::Group(group.to_ascii_lowercase().into())),
        };
        retainer.map(|retainer| RetainedRead::new(work, retainer, false)).transpose()
    })
}

fn retained_statuses(filter: &RowFilter) -> Vec<f64> {
    let statuses = [Status::RetainedReceived, Status::RetainedSent].map(|status| status.number().into());
    statuses.into_iter().filter(|status| filter.has_status(*status)).collect_vec()
}

/// A page never ends among the transaction's own rows. Another commit would change their orders, and they would come twice.
pub(crate) async fn page(
    preview: &Preview<'_>,
    driver: &mut Driver<'_>,
    Select(queue, filter): &Select,
    position: Option<&[f64]>,
    extent: Extent,
) -> VerbResult<Page<Rows>> {
    let next_order = |work: &mut Work<'_>| {
        let number = work.look_up(|catalog| catalog.queue(queue))?.number;
        Ok(work.queue(number)?.next_order)
    };
    let first = driver.look(next_order).await?;
    preview.replay(driver).await?;
    let own = first..driver.look(next_order).await?;
    let mut page = Page { rows: Vec::new(), next: position.map(<[f64]>::to_vec) };
    loop {
        let selection = Selection::of(Some(queue));
        let mut more = select::select(driver, selection, filter, page.next.as_deref(), extent).await?;
        page.rows.append(&mut more.rows);
        page.next = more.next;
        if page.next.is_none() || !page.rows.last().is_some_and(|last| own.contains(&last.order)) {
            return Ok(page);
        }
    }
}

/// The filter has a conversation or a group. A group may be given by the handle of an endpoint in it.
/// It locks the group. The page has all rows. With its `next` as `position`, another call sees the same verbs.
pub(crate) async fn retained(
    transaction: &Transaction,
    filter: &RowFilter,
    position: Option<&[f64]>,
) -> Result<Page<Rows>> {
    check_retained(filter)?;
    let mut preview = transaction.preview().await?;
    preview.rewind(position);
    let (rows, read) = preview.read(async |driver| retained_rows(&preview, driver, filter).await).await?;
    preview.check_at_commit(read);
    Ok(Page { rows, next: Some(vec![preview.seen()]) })
}

fn is_handle(name: &str) -> bool {
    Decoded::parse(name).is_some_and(|decoded| !decoded.is_group)
}

fn check_retained(filter: &RowFilter) -> Result<()> {
    let (argument, problem) = match (&filter.conversation, &filter.group) {
        (Some(handle), None) if is_handle(handle) => return Ok(()),
        (None, Some(group)) if is_id(group) => return Ok(()),
        (Some(_), None) => ("conversation", "is not the handle of a conversation"),
        (None, Some(_)) => ("group", "is neither a group id nor a handle: both are UUIDs"),
        _ => ("filter", "must have either a conversation or a group"),
    };
    Err(Error::invalid_argument(argument, problem))
}

async fn retained_rows(
    preview: &Preview<'_>,
    driver: &mut Driver<'_>,
    filter: &RowFilter,
) -> VerbResult<(Vec<Rows>, Option<RetainedRead>)> {
    let member = |work: &mut Work<'_>| match (&filter.conversation, &filter.group) {
        (Some(handle), _) => work.find(handle),
        (None, group) => membership::named_member(work, group.as_deref().unwrap_or_default()),
    };
    let before = driver.look(member).await?;
    preview.replay(driver).await?;
    // If the transaction ends the endpoint, its queue and group are those that it had before.
    let Some((conversation, role)) = driver.look(member).await?.or(before) else {
        // An ended endpoint has no rows. But its handle no longer names its group, which may have some.
        return match filter.group.as_deref().filter(|name| is_handle(name)) {
            Some(handle) => Err(errors::group_of_ended(handle).into()),
            None => Ok((Vec::new(), None)),
        };
    };
    let group = filter.group.as_ref().map(|_| conversation.group(role));
    let (queue, members) = driver.look(|work| retainers(work, &conversation, role, group.as_deref())).await?;
    preview.lock(driver, &conversation.group(role)).await?;
    let retainer = group.clone().map_or(Retainer::Endpoint(conversation.id_of(role)), Retainer::Group);
    let read = driver.look(|work| RetainedRead::new(work, retainer.clone(), true)).await?;
    let status = Some(retained_statuses(filter));
    let filter = RowQuery { filter: RowFilter { status, group, ..filter.clone() }, key: None };
    let selection = Selection { only: Some(&members), ..Selection::of(Some(&queue)) };
    Ok((select::select(driver, selection, &filter, None, Extent::All).await?.rows, Some(read)))
}

/// The queue of an endpoint, and the conversations of `group`.
fn retainers(
    work: &mut Work<'_>,
    conversation: &Conversation,
    role: Role,
    group: Option<&str>,
) -> VerbResult<(Rc<str>, Vec<Changed>)> {
    let queue = work.queue_of(conversation.require_side(role)?.service)?;
    if !queue.retention {
        return Err(errors::no_retention(&queue.name).into());
    }
    let members = group.map(|group| membership::members(work, group)).transpose()?.unwrap_or_default();
    // An endpoint that is alone in its own group has no member record.
    let numbers = members.iter().map(|member| member.conversation).chain([conversation.number]);
    Ok((queue.name, sort::distinct(numbers.collect_vec()).into_iter().map(Changed::conversation).collect_vec()))
}

/// Counts the messages that a commit at this moment would remove, and keeps the call for the commit. It also finds what the
/// transaction has enqueued so far, but not what it has received. The commit removes what matches then, and fails with
/// `Conflict` if that is less than this call has counted.
pub(crate) async fn cancel(
    transaction: &Transaction,
    queue: &str,
    filter: &PendingFilter,
    state: Option<PendingState>,
    action: Action,
) -> Result<u64> {
    filter.check()?;
    let preview = transaction.preview().await?;
    let core = &transaction.core;
    let size_limit = Default::default();
    let target = Target::of(filter);
    let change = ChangePending { queue: queue.into(), state, action, target, size_limit, count: 0 };
    let listed = Viewpoint::committed(core).delayed_outside(queue, state, false).await?;
    // Relays drop what was staged before this call. A staged message has no state yet, and is not counted.
    let staged = core.staging_clock.get().filter(|_| state.is_none());
    let staged = staged.map(|now| ChangePending { target: Target::Staged(filter.clone(), now()), ..change.clone() });
    let Some(id) = filter.message_id.as_deref().and_then(|id| Uuid::try_parse(id).ok()) else {
        // Another database may have put these into the custom store.
        let listed = listed.iter().map(PendingMessage::of_delayed).filter(|message| filter.has(message));
        let ids: Vec<Uuid> = listed.filter_map(|message| Uuid::try_parse(&message.message_id).ok()).collect_vec();
        let listed = (!ids.is_empty()).then(|| ChangePending { target: Target::Listed(ids), ..change.clone() });
        return keep(preview, staged.into_iter().chain([change]).chain(listed).collect_vec(), None).await;
    };
    let view = PendingQuery { listed, ..PendingQuery::new(queue, filter, state) };
    let mut page = view.query(Viewpoint { preview: Some(&preview), ..Viewpoint::committed(core) }).await?;
    let Some(found) = page.rows.pop() else { return keep(preview, staged.into_iter().collect_vec(), None).await };
    let Some(row) = found.address else {
        drop(preview);
        return Ok(cancel_delayed(transaction, &found.message_id).await?.into());
    };
    // The commit may give another row to a message that it enqueues, or moves to the error queue.
    let enqueues = |enqueue: &Enqueue| enqueue.messages.iter().any(|message| message.id == id);
    let moves = |verdicts: &Verdicts| verdicts.items.iter().any(|item| item.id == id && item.row.side != row.0);
    let is_own =
        preview.verbs.iter().any(|verb| verb.downcast().is_some_and(enqueues) || verb.downcast().is_some_and(moves));
    keep(preview, vec![ChangePending { target: Target::Rows(vec![row]), ..change }], is_own.then_some(id)).await
}

/// Returns whether the message is still waiting, here or in the custom store. The commit fails with `Conflict` if it has gone.
pub(crate) async fn cancel_delayed(transaction: &Transaction, id: &str) -> Result<bool> {
    let is_found = transaction.call(Cancel { id: id.into() }).await?;
    match transaction.core.delayed_backend.get() {
        Some(backend) if !is_found => backend.cancel_in(transaction, id).await,
        _ => Ok(is_found),
    }
}

/// Keeps all of the changes for the commit, or none. Returns how many messages they remove.
/// `own`: in place of the target, a message that the transaction has enqueued, and that has no row yet.
async fn keep(mut preview: Preview<'_>, changes: Vec<ChangePending>, own: Option<Uuid>) -> Result<u64> {
    let mut all = Removed::default();
    for change in changes {
        let queue = Rc::clone(&change.queue);
        let first_page: FirstPage = Rc::new(move |enqueued| {
            let rows = |own: Uuid| {
                Target::Rows(enqueued.iter().filter(|(id, _)| *id == own).map(|(_, row)| *row).collect_vec())
            };
            Rc::new(ChangePending { target: own.map_or_else(|| change.target.clone(), rows), ..change.clone() })
        });
        let cancel = Rc::new(CancelAtCommit { queue, first_page, reported: Cell::new(0) });
        preview.verbs.push(Rc::<CancelAtCommit>::clone(&cancel));
        let mut removed = preview.read(async |driver| preview.replay(driver).await).await?;
        cancel.reported.set(removed.count);
        all.count += removed.count;
        all.lanes.append(&mut removed.lanes);
        all.seen = removed.seen;
    }
    let count = all.count;
    preview.keep(all);
    Ok(count)
}
