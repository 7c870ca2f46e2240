//! Finds the messages of one key through the lookups of [`crate::model::pending`], at a cost that does not depend on
//! how many other keys there are.

use std::rc::Rc;

use num_traits::ToPrimitive;

use crate::base::Value;
use crate::model::delayed::run::Run;
use crate::model::lane::{LaneRecord, named, names_of_key};
use crate::model::pending::{delayed_lookups, failed_lookups};
use crate::model::{Conversation, LaneKey, RunKey};
use crate::store::StoreName;
use crate::work::{Outcome, UnitOfWork, for_all};

/// The lanes of a key: those of `service`, and those in the error queue, wherever their messages failed.
pub(crate) fn lanes(work: &mut UnitOfWork<'_>, service: Option<u32>, key: &Rc<str>) -> Outcome<Vec<Conversation>> {
    // Both are requested before the first `?`, so that they share one read phase.
    let own = service.map(|service| work.read_range(StoreName::Members, names_of_key(service, key), None, named));
    let failed = work.get_keys(StoreName::Members, failed_lookups(Some(key)), None);
    let mut numbers: Vec<u64> = failed?.iter().filter_map(failed_lane).collect();
    numbers.extend(own.transpose()?.unwrap_or_default());
    // Lanes that the same commit has begun are not stored yet. One for a single message may be in the error queue.
    for (lane, number) in work.changes.lanes.iter() {
        let is_of_key = Some(lane.service) == service && lane.key.text() == Some(key);
        if (is_of_key || matches!(lane.key, LaneKey::Own(_))) && !numbers.contains(number) {
            numbers.push(*number);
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
pub(crate) fn read_all(work: &mut UnitOfWork<'_>, numbers: &[u64]) -> Outcome<Vec<Conversation>> {
    work.need(numbers.iter().copied(), [])?;
    let mut found = Vec::new();
    for number in numbers {
        found.extend(work.conversation(*number)?.map(|conversation| *conversation));
    }
    Ok(found)
}

/// The runs of the built-in delayed store for a key of a queue, in due order.
pub(crate) fn delayed(work: &mut UnitOfWork<'_>, queue: &Rc<str>, key: &Rc<str>) -> Outcome<Vec<Run>> {
    let lookups = work.get_keys(StoreName::Members, delayed_lookups(Some((key, queue))), None)?.to_vec();
    let mut runs = Vec::new();
    for_all(lookups.iter().filter_map(RunKey::of_lookup), &mut |run| {
        let record = work.get(StoreName::Delayed, run.key())?;
        // An unreadable run goes to the error queue when it is due.
        runs.extend(record.and_then(|record| Run::read(&run.key().to_value(), &record).ok()));
        Ok(())
    })?;
    Ok(runs)
}
