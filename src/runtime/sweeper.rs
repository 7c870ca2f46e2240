//! The sweeper deletes, a slice at a time, the runs that END left behind, and clears the index entries of deleted runs.

use std::rc::Rc;

use futures_util::FutureExt;

use crate::base::{EndpointId, Result, Value};
use crate::context::cache::DEAD;
use crate::model::record::float;
use crate::model::{Fields, Read, message};
use crate::rules::sweep::key;
use crate::runtime::body_references;
use crate::runtime::core::Core;
use crate::store::{Change, Key, Mode, Range, Source, StoreName, Tx};

/// The runs deleted per storage transaction.
const SLICE: u32 = 128;

/// Starts a sweep if enough runs were deleted.
pub(crate) fn after_commit(core: &Rc<Core>) {
    if core.dead.count.get() >= DEAD {
        resume(core);
    }
}

/// Starts a sweep in the background, unless one is running.
pub(crate) fn resume(core: &Rc<Core>) {
    if core.dead.sweeping.replace(true) {
        return;
    }
    let core = Rc::clone(core);
    let sweep = {
        let core = Rc::clone(&core);
        async move {
            // No caller awaits the result. What fails is left for the next sweep.
            let _ = sweep(&core).await;
            core.dead.sweeping.set(false);
        }
    };
    (core.host.spawn)(sweep.boxed_local());
}

async fn sweep(core: &Core) -> Result<()> {
    core.dead.count.set(0);
    while !core.closed.get()
        && core
            .transact(&[StoreName::Meta, StoreName::Messages, StoreName::Bodies], Mode::ReadWrite, sweep_slice)
            .await?
    {}
    let spans = core.dead.spans.take();
    if spans.is_empty() || core.closed.get() {
        return Ok(());
    }
    core.transact(&[StoreName::Messages], Mode::ReadWrite, async |tx| {
        for (service, first, last) in &spans {
            walk(tx, *service, *first, *last).await?;
        }
        Ok(())
    })
    .await
}

/// Deletes one slice of an ended endpoint's runs. Returns `false` if no endpoint is left to sweep.
async fn sweep_slice(tx: &Tx) -> Result<bool> {
    let range = Range::prefix(vec!["sweep".into()]);
    let Some(record) = tx.first(StoreName::Meta, &range).await? else { return Ok(false) };
    let read = |record: &Value| -> Read<(EndpointId, u32, u64, u64)> {
        let mut fields = Fields::open(record)?;
        Ok((EndpointId::from_number(fields.number()?), fields.small()?, fields.number()?, fields.number()?))
    };
    let (side, service, first, last) = read(&record).map_err(|problem| problem.at(StoreName::Meta, &"sweep".into()))?;
    let keys = tx.get_keys(StoreName::Messages, &message::keys_of(side), Some(SLICE)).await?;
    match (keys.first(), keys.last()) {
        (Some(from), Some(to)) => {
            let range = Range::between(from.clone(), to.clone());
            delete_bodies(tx, range.clone()).await?;
            tx.delete_range(StoreName::Messages, range);
        }
        _ => {
            delete_bodies(tx, message::keys_of(side)).await?;
            tx.delete(StoreName::Meta, key(side));
            walk(tx, service, first, last).await?;
        }
    }
    Ok(true)
}

async fn delete_bodies(tx: &Tx, rows: Range) -> Result<()> {
    let writes = body_references::resolve(tx, vec![Change::DeleteRange(StoreName::Bodies, rows)]).await?;
    for change in writes {
        tx.apply(change);
    }
    Ok(())
}

/// The count is discarded: a read-write walk is what makes Chromium drop the index entries of deleted runs.
async fn walk(tx: &Tx, service: u32, first: u64, last: u64) -> Result<()> {
    let order = |order: u64| Key::list([service.into(), float(order).into()]);
    tx.count(Source::Order, &Range::between(order(first), order(last))).await.map(drop)
}
