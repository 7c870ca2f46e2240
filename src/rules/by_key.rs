//! Finds the messages of one key through the lookups of [`crate::model::pending`], at a cost that does not depend on
//! how many other keys there are.

use std::rc::Rc;

use num_traits::ToPrimitive;
use uuid::Uuid;

use crate::base::{CollectVec, Value};
use crate::model::delayed::run::Run;
use crate::model::lane::{LaneRecord, ROLE, named, names_of_key};
use crate::model::pending::{delayed_lookups, failed_lookups};
use crate::model::{Conversation, Dependency, EndpointRecord, RunKey};
use crate::rules::delayed::handoff;
use crate::store::{Bound, Key, Range, StoreName};
use crate::work::{ReadSet, Request, VerbResult, Work, for_all};

/// The lanes of a key: those of `service`, and those in the error queue, wherever their messages failed.
pub(crate) fn lanes(work: &mut Work<'_>, service: Option<u32>, key: &Rc<str>) -> VerbResult<Vec<Conversation>> {
    let names = service.map(|service| names_of_key(service, key));
    // Both are requested before the first `?`, so that they share one read phase.
    let own = names.clone().map(|names| work.read_range(StoreName::Members, names, None, named));
    let failed = work.member_keys(failed_lookups(Some(key)), None);
    let mut numbers: Vec<u64> = failed?.iter().filter_map(failed_lane).collect_vec();
    numbers.extend(own.transpose()?.unwrap_or_default());
    // Lanes that the same commit has begun are not stored yet.
    for (_, begun) in names.iter().flat_map(|names| names.entries_of(&work.changes.lanes)) {
        if !numbers.contains(begun) {
            numbers.push(*begun);
        }
    }
    let mut lanes = read_all(work, &numbers)?;
    lanes.retain(|lane| lane.lane.as_ref().and_then(LaneRecord::enqueue_key) == Some(key));
    Ok(lanes)
}

/// The conversation number in the key of a failed message's lookup.
pub(crate) fn failed_lane(lookup: &Value) -> Option<u64> {
    lookup.item(3).number()?.to_u64()
}

/// Those of the conversations that exist, read in one phase.
pub(crate) fn read_all(work: &mut Work<'_>, numbers: &[u64]) -> VerbResult<Vec<Conversation>> {
    // `need` also waits for unrelated reads, which would keep a caller from collecting those of many keys.
    if !numbers.iter().all(|number| work.changes.has_read(*number)) {
        work.need(numbers.iter().copied(), [])?;
    }
    let mut found = Vec::new();
    for number in numbers {
        found.extend(work.conversation(*number)?.map(|conversation| *conversation));
    }
    Ok(found)
}

/// The runs of the built-in delayed store for a key of a queue, in due order.
pub(crate) fn delayed(work: &mut Work<'_>, queue: &Rc<str>, key: &Rc<str>) -> VerbResult<Vec<Run>> {
    let lookups = work.get_keys(StoreName::Members, delayed_lookups(&[queue, key]), None)?.to_vec();
    runs(work, &mut lookups.iter().filter_map(RunKey::of_lookup))
}

/// Those of these delayed runs that exist, read in one phase.
pub(crate) fn runs(work: &mut Work<'_>, keys: &mut dyn Iterator<Item = RunKey>) -> VerbResult<Vec<Run>> {
    let mut runs = Vec::new();
    for_all(keys, &mut |run| {
        let record = work.get(StoreName::Delayed, run.key())?;
        // An unreadable run goes to the error queue when it is due.
        runs.extend(record.and_then(|record| Run::read(&run.key().to_value(), &record).ok()));
        Ok(())
    })?;
    Ok(runs)
}

/// Where the pending messages of a key are.
pub(crate) struct KeyMessages {
    pub(crate) lanes: Vec<Conversation>,
    /// Those in the built-in delayed store.
    pub(crate) delayed: Vec<Uuid>,
    pub(crate) is_in_custom_store: bool,
}

impl KeyMessages {
    pub(crate) fn is_empty(&self) -> bool {
        self.lanes.is_empty() && self.delayed.is_empty() && !self.is_in_custom_store
    }
}

/// Finds the pending messages of a key, with the changes of this unit of work.
pub(crate) fn pending(work: &mut Work<'_>, Dependency { queue, key }: &Dependency) -> VerbResult<KeyMessages> {
    let service = work.catalog.services.get(queue).map(|service| service.number);
    // All are requested before the first `?`, so that they share their read phases.
    let names = if work.context.host.delayed_store.is_some() { handoff::names(work) } else { Ok(Vec::new()) };
    let (runs, mut lanes) = (delayed(work, queue, key), lanes(work, service, key)?);
    lanes.retain(|lane| lane.enqueued_to() == Some(queue) && lane.side(ROLE).is_some_and(EndpointRecord::has_pending));

    let changed = &work.changes.delayed;
    let stored = runs?.into_iter().flat_map(|run| run.messages).map(|delayed| delayed.id);
    let mut delayed: Vec<Uuid> = stored.filter(|id| !changed.contains_key(id)).collect_vec();
    let own = Some((Rc::clone(queue), Some(Rc::clone(key))));
    let mut is_in_custom_store = names?.iter().any(|(id, name)| name.lane == own && !changed.contains_key(id));
    for added in changed.values().filter_map(|shift| shift.to.as_ref()) {
        if added.to.queue_and_key() == Some((queue, Some(key))) {
            is_in_custom_store |= added.handoff.is_some();
            delayed.push(added.id);
        }
    }
    Ok(KeyMessages { lanes, delayed, is_in_custom_store })
}

/// Reads which lookups exist near these keys of a service, so that most of the keys that have none need no request.
pub(crate) fn read_near(reads: &mut ReadSet, service: u32, keys: &[&Rc<str>]) -> VerbResult<()> {
    let order = |key: &&&Rc<str>| Key::Text(Rc::clone(key));
    let Some((first, last)) = keys.iter().min_by_key(order).zip(keys.iter().max_by_key(order)) else { return Ok(()) };
    let names = names_of_key(service, last).ends().map(|(_, end)| end.clone());
    let lanes = names.map(|end| Range { upper: Bound::Including(end), ..names_of_key(service, first) });
    let ranges = lanes.into_iter().chain([failed_lookups(None), delayed_lookups(&[])]);
    for_all(ranges, &mut |range| reads.read_keys(range))
}

/// Requests the lookups that [`pending`] reads first.
pub(crate) fn prefetch(reads: &mut ReadSet, service: u32, Dependency { queue, key }: &Dependency) {
    reads.want_range(StoreName::Members, names_of_key(service, key), None);
    for range in [failed_lookups(Some(key)), delayed_lookups(&[queue, key])] {
        drop(reads.answer(Request::Keys(StoreName::Members, range, None)));
    }
}
