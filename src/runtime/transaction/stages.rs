//! Runs the verbs of a transaction that cancels pending messages. `cancel` scans the stores page by page, so it needs a
//! flush before it and after each page. All stages share one storage transaction.

use std::rc::Rc;

use uuid::Uuid;

use crate::base::{EndpointId, Error, ErrorCode, Map};
use crate::model::lane::ROLE;
use crate::model::message::count;
use crate::model::{Class, RowAddress};
use crate::runtime::call::unexpected;
use crate::runtime::driver::Driver;
use crate::store::Key;
use crate::verbs::pending::Target;
use crate::verbs::{Answer, Verb};
use crate::work::dedupe::DedupeRecord;
use crate::work::{ChangeSet, Purpose, VerbResult, Work, for_all};

/// What a transaction's last `cancel` has removed.
#[derive(Debug, Default)]
pub(crate) struct Removed {
    pub(crate) count: u64,
    /// The lanes that it has changed.
    pub(crate) lanes: Vec<EndpointId>,
    /// In a preview: the dedupe keys that the verbs up to it have changed.
    pub(crate) seen: Map<Key, Option<DedupeRecord>>,
}

pub(crate) fn is_cancel(verb: &Rc<Verb>) -> bool {
    matches!(**verb, Verb::CancelAtCommit { .. })
}

/// Runs a transaction's verbs as [`Verb::All`] does. After an error, the storage transaction must be rolled back.
pub(crate) async fn run(
    driver: &mut Driver<'_>,
    purpose: Purpose,
    verbs: &[Rc<Verb>],
    closings: u64,
) -> VerbResult<Removed> {
    let first = verbs.iter().position(is_cancel).unwrap_or(verbs.len());
    let (before, rest) = verbs.split_at(first);
    run_one(driver, purpose, &Verb::All(before.to_vec(), closings)).await?;
    let (mut removed, mut enqueued) = (Removed::default(), Vec::new());
    for verb in rest {
        let Verb::CancelAtCommit { change, own, reported } = &**verb else {
            run_one(driver, purpose, verb).await?;
            continue;
        };
        note_enqueued(driver.changes, &mut enqueued);
        // A later verb may set a timer or the state of a lane that an earlier one has emptied.
        driver.changes.spared_lanes.extend(changed_lanes(driver.changes).iter().map(|lane| lane.conversation));
        driver.hand_over().await?;
        let mut change = change.clone();
        if let Some(own) = own {
            change.target = Target::Rows(enqueued.iter().filter(|(id, _)| id == own).map(|(_, row)| *row).collect());
        }
        let queue = Rc::clone(&change.queue);
        removed = run_pages(driver, purpose, Rc::new(Verb::Pending(change))).await?;
        if removed.count < *reported {
            return Err(conflict(&queue).into());
        }
    }
    let spared = std::mem::take(&mut driver.changes.spared_lanes);
    if !spared.is_empty() {
        driver.run(purpose, |work| save_again(work, &spared)).await?;
    }
    Ok(removed)
}

async fn run_one(driver: &mut Driver<'_>, purpose: Purpose, verb: &Verb) -> VerbResult<Answer> {
    driver.run(purpose, |work| verb.run(work)).await
}

async fn run_pages(driver: &mut Driver<'_>, purpose: Purpose, mut page: Rc<Verb>) -> VerbResult<Removed> {
    let mut lanes = Vec::new();
    loop {
        let answer = run_one(driver, purpose, &page).await?;
        lanes.append(&mut changed_lanes(driver.changes));
        driver.hand_over().await?;
        driver.changes.forget_flushed();
        match answer {
            Answer::More(next) => page = next,
            Answer::Count(count) => return Ok(Removed { count, lanes, ..Removed::default() }),
            _ => return Err(unexpected().into()),
        }
    }
}

/// Notes where the new messages are, before a flush makes them look like the stored ones.
fn note_enqueued(changes: &ChangeSet, enqueued: &mut Vec<(Uuid, RowAddress)>) {
    for pending in changes.pending.iter().filter(|pending| pending.class == Class::Received) {
        for (index, row) in pending.rows.iter().enumerate() {
            enqueued.push((row.id, (pending.side, (pending.class, pending.first + count(index)))));
        }
    }
}

fn changed_lanes(changes: &ChangeSet) -> Vec<EndpointId> {
    let changed = changes.changed().map(|(_, cached)| cached);
    let lanes = changed.filter_map(|cached| cached.current.as_ref()).filter(|found| found.lane.is_some());
    lanes.map(|lane| lane.id_of(ROLE)).collect()
}

/// Makes the next flush look at these lanes, and remove the empty ones.
fn save_again(work: &mut Work<'_>, lanes: &[u64]) -> VerbResult<()> {
    for_all(lanes.iter(), &mut |number| {
        if let Some(lane) = work.conversation(*number)? {
            work.save(lane);
        }
        Ok(())
    })
}

fn conflict(queue: &str) -> Error {
    let text = format!(
        "A message that a cancel had counted in the queue \"{queue}\" was received, moved or removed before the transaction committed. Run the transaction again: it sees what is there now."
    );
    Error::new(ErrorCode::Conflict, text).with("queue", queue).with("at", "commit")
}
