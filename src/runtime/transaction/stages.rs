//! Runs the verbs of a transaction that cancels pending messages. `cancel` scans the stores page by page, so it needs a
//! flush before it and after each page. All stages share one storage transaction.

use std::cell::Cell;
use std::rc::Rc;

use uuid::Uuid;

use crate::base::{CollectVec, EndpointId, Error, ErrorCode, Map};
use crate::model::lane::ROLE;
use crate::model::message::count;
use crate::model::{Class, RowAddress};
use crate::runtime::driver::Driver;
use crate::store::Key;
use crate::verbs::commit::Commit;
use crate::verbs::pending::Changed;
use crate::work::dedupe::DedupeRecord;
use crate::work::{ChangeSet, Needs, Purpose, Ran, ReserveShare, Stores, Then, Verb, VerbResult, Work, for_all, typed};

/// What a transaction's last `cancel` has removed.
#[derive(Debug, Default)]
pub(crate) struct Removed {
    pub(crate) count: u64,
    /// The lanes that it has changed.
    pub(crate) lanes: Vec<EndpointId>,
    /// In a preview: the dedupe keys that the verbs up to it have changed.
    pub(crate) seen: Map<Key, Option<DedupeRecord>>,
}

/// Where the messages are that a transaction has enqueued.
pub(super) type Enqueued = Vec<(Uuid, RowAddress)>;

/// Gives the verb for the first page of a `cancel`, from the rows of the messages that the transaction has enqueued.
pub(crate) type FirstPage = Rc<dyn Fn(&[(Uuid, RowAddress)]) -> Rc<dyn Verb>>;

/// A transaction's `cancel`. Only [`run`] can run it.
pub(crate) struct CancelAtCommit {
    pub(crate) queue: Rc<str>,
    pub(crate) first_page: FirstPage,
    /// How many messages it has reported. The commit fails if it finds fewer.
    pub(crate) reported: Cell<u64>,
}

impl Verb for CancelAtCommit {
    type Output = ();

    fn needs(&self) -> Needs {
        Needs { stores: Stores::All, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, _: &mut Work<'_>) -> VerbResult<()> {
        Err(Error::internal("a transaction's cancel runs in stages").into())
    }
}

pub(crate) fn is_cancel(verb: &Rc<dyn Verb>) -> bool {
    verb.downcast::<CancelAtCommit>().is_some()
}

/// Runs a transaction's verbs as [`Commit`] does. After an error, the storage transaction must be rolled back.
pub(crate) async fn run(
    driver: &mut Driver<'_>,
    purpose: Purpose,
    verbs: &[Rc<dyn Verb>],
    closings: u64,
) -> VerbResult<()> {
    advance(driver, purpose, verbs, Some(closings), &mut Vec::new()).await?;
    finish(driver, purpose).await
}

/// Runs verbs that others may follow. Only a transaction's first verbs come with `closings`.
pub(super) async fn advance(
    driver: &mut Driver<'_>,
    purpose: Purpose,
    mut verbs: &[Rc<dyn Verb>],
    closings: Option<u64>,
    enqueued: &mut Enqueued,
) -> VerbResult<Removed> {
    if let Some(closings) = closings {
        let (before, rest) = verbs.split_at(verbs.iter().position(is_cancel).unwrap_or(verbs.len()));
        driver.run_verb(purpose, &Commit { verbs: before.to_vec(), closings }).await?;
        verbs = rest;
    }
    let mut removed = Removed::default();
    for verb in verbs {
        let Some(CancelAtCommit { queue, first_page, reported }) = verb.downcast() else {
            driver.run_verb(purpose, &**verb).await?;
            continue;
        };
        pause(driver, enqueued).await?;
        removed = run_pages(driver, purpose, first_page(enqueued)).await?;
        if removed.count < reported.get() {
            return Err(conflict(queue).into());
        }
    }
    Ok(removed)
}

/// A flush that more verbs may follow.
pub(super) fn pause(driver: &mut Driver<'_>, enqueued: &mut Enqueued) -> impl Future<Output = VerbResult<()>> {
    note_enqueued(driver.changes, enqueued);
    // A later verb may set a timer or the state of a lane that an earlier one has emptied.
    driver.changes.spared_lanes.extend(changed_lanes(driver.changes).iter().map(|lane| lane.conversation));
    driver.hand_over()
}

/// After the last verb: lets the next flush remove the lanes that a [`pause`] has spared.
pub(super) async fn finish(driver: &mut Driver<'_>, purpose: Purpose) -> VerbResult<()> {
    let spared = std::mem::take(&mut driver.changes.spared_lanes);
    if spared.is_empty() { Ok(()) } else { driver.run(purpose, |work| save_again(work, &spared)).await }
}

async fn run_pages(driver: &mut Driver<'_>, purpose: Purpose, mut page: Rc<dyn Verb>) -> VerbResult<Removed> {
    let mut lanes = Vec::new();
    loop {
        let Ran { output, then } = driver.run_verb(purpose, &*page).await?;
        lanes.append(&mut changed_lanes(driver.changes));
        driver.hand_over().await?;
        driver.changes.forget_flushed();
        let Then::NextPage(next) = then else {
            return Ok(Removed { count: typed::<Changed>(output)?.count, lanes, ..Removed::default() });
        };
        page = next;
    }
}

/// Notes where the new messages are, before a flush makes them look like the stored ones.
fn note_enqueued(changes: &ChangeSet, enqueued: &mut Enqueued) {
    for pending in changes.pending.iter().filter(|pending| pending.class == Class::Received) {
        for (index, row) in pending.rows.iter().enumerate() {
            enqueued.push((row.id, (pending.side, (pending.class, pending.first + count(index)))));
        }
    }
}

fn changed_lanes(changes: &ChangeSet) -> Vec<EndpointId> {
    let changed = changes.changed().map(|(_, cached)| cached);
    let lanes = changed.filter_map(|cached| cached.current.as_ref()).filter(|found| found.lane.is_some());
    lanes.map(|lane| lane.id_of(ROLE)).collect_vec()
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
