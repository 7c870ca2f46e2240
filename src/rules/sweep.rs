//! Deletes the runs of an ended endpoint, so that END takes the same time at any size. Up to [`MANY`] runs are deleted
//! by one key range. For more, a marker is stored and `runtime::sweeper` deletes them in slices.

use crate::base::{EndpointId, Value};
use crate::context::cache::DEAD;
use crate::model::record::{self, float};
use crate::model::{EndpointRecord, message};
use crate::store::{Change, Key, StoreName};
use crate::work::Work;

/// The most runs that END deletes in its own commit.
const MANY: u64 = 512;

pub(crate) fn key(side: EndpointId) -> Key {
    Key::list(["sweep".into(), float(side.number()).into()])
}

/// Leaves an endpoint's runs to the sweeper. They are invisible meanwhile, because the endpoint is gone.
fn later(work: &mut Work<'_>, id: EndpointId, side: &EndpointRecord) {
    let record = vec![
        Value::from(1u32),
        record::value(id.number()),
        Value::from(side.service),
        record::value(side.first_order),
        record::value(side.last_order),
    ];
    work.write(Change::Put(StoreName::Meta, key(id), Value::list(record)));
    work.context.dead.count.set(work.context.dead.count.get().saturating_add(DEAD));
}

/// Deletes all runs of an endpoint: now, or later if there are many and their space is not needed at once.
pub(crate) fn remove(work: &mut Work<'_>, id: EndpointId, side: &EndpointRecord) {
    if side.runs > MANY && !work.changes.defers_dropped_rows {
        later(work, id, side);
    } else if side.runs > 0 {
        work.write(Change::DeleteRange(StoreName::Messages, message::keys_of(id)));
        if side.has_bodies {
            work.write(Change::DeleteRange(StoreName::Bodies, message::keys_of(id)));
        }
        note(work, side.service, side.first_order, side.last_order, side.runs);
    }
}

/// Records the order range of deleted runs. The sweeper walks it, which makes Chromium drop their index entries.
pub(crate) fn note(work: &Work<'_>, service: u32, first_order: u64, last_order: u64, runs: u64) {
    if work.is_dry_run() {
        return;
    }
    work.context.dead.add(service, first_order, last_order, runs);
}
