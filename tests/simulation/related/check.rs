//! Reads `pending` and `outcomes` after a round, and compares them with a model.

use std::collections::{BTreeMap, BTreeSet};

use pocket_broker::engine::error::{ErrorCode, Result};
use pocket_broker::engine::{
    Broker, Extent, MessageOutcome, OutcomeState, PendingFilter, PendingMessage, PendingState,
};

use super::calls::{Id, QUEUES, Seconds};
use super::client::number_of;
use super::model::{DEPENDENCY_CANCELLED, EXPIRED, Fate, Message, Model, Outcome, Place, REFUSED};
use crate::conformance::support::live::LiveLists;
use crate::time::START;

/// The error says what differs.
type Check = std::result::Result<(), String>;

fn require(is_true: bool, problem: impl FnOnce() -> String) -> Check {
    if is_true { Ok(()) } else { Err(problem()) }
}

#[derive(Default)]
pub(super) struct Snapshot {
    pub(super) pending: Vec<(Id, PendingMessage)>,
    outcomes: BTreeMap<Id, Outcome>,
}

impl Snapshot {
    /// `sample` selects the outcome that is also read by its key and by its id.
    pub(super) async fn read(broker: &Broker, lists: &LiveLists, sample: usize) -> Result<Self> {
        let (mut snapshot, all) = (Self::default(), PendingFilter::default());
        for (queue, name) in QUEUES.into_iter().enumerate() {
            lists.check(broker, name).await?;
            let rows = broker.pending(name, &all, None, None, Extent::All).await?.rows;
            snapshot.pending.extend(rows.into_iter().map(|row| (number_of(&row.message_id), row)));
            let rows = match broker.outcomes(name, &all, None, Extent::All).await {
                Err(error) if error.code() == ErrorCode::InvalidArgument => continue,
                page => page?.rows,
            };
            assert_eq!(lists.outcomes(broker, name, None).await?, rows, "the live outcomes of {name}");
            assert!(rows.is_sorted_by_key(|row| row.at), "the oldest outcome is not first: {rows:?}");
            for row in &rows {
                let other = snapshot.outcomes.insert(number_of(&row.message_id), outcome(queue, row));
                assert_eq!(other, None, "a second outcome: {row:?}");
            }
            let Some(row) = rows.get(sample) else { continue };
            assert_eq!(broker.outcome(name, &row.message_id, None).await?, *row);
            let of_key = rows.iter().filter(|other| row.key.is_none() || other.key == row.key);
            let of_key = Vec::from_iter(of_key.cloned());
            assert_eq!(lists.outcomes(broker, name, row.key.as_deref()).await?, of_key);
            let filter = PendingFilter { key: row.key.clone(), message_id: None };
            assert_eq!(broker.outcomes(name, &filter, None, Extent::All).await?.rows, of_key);
        }
        Ok(snapshot)
    }

    /// Also removes from the model the outcomes that were rightly deleted.
    pub(super) fn compare(&self, model: &mut Model, compares_after: bool) -> Check {
        let (mut found, mut wanted) = (Vec::from_iter(self.pending.iter().map(|(id, _)| *id)), model.ids(|_| true));
        found.sort_unstable();
        wanted.sort_unstable();
        require(found == wanted, || format!("pending has {found:?}, not {wanted:?}"))?;
        for (index, (id, row)) in self.pending.iter().enumerate() {
            let message = model.find(*id).expect("it is pending");
            compare_row(model, message, row, compares_after).map_err(|problem| format!("pending #{id} {problem}"))?;
            let is_listed_before = |id: &Id| self.pending[..index].iter().any(|(other, _)| other == id);
            let is_in_order = |id: &Id| is_listed_before(id) || model.find(*id).is_some_and(|it| it.is_returned);
            require(model.ahead_of(message).iter().all(is_in_order), || format!("pending lists #{id} too early"))?;
        }
        let deletable = std::mem::take(&mut model.deletable);
        model.outcomes.retain(|id, _| self.outcomes.contains_key(id) || !deletable.contains(id));
        self.outcomes.keys().chain(model.outcomes.keys()).try_for_each(|id| {
            let (found, wanted) = (self.outcomes.get(id), model.outcomes.get(id));
            require(found == wanted, || format!("#{id} has the outcome {found:?}, not {wanted:?}"))
        })
    }
}

fn outcome(queue: usize, row: &MessageOutcome) -> Outcome {
    let fate = match &row.state {
        OutcomeState::Done { result, .. } => Fate::Done(result.number().map(|number| number as Id)),
        OutcomeState::Failed { error } => {
            let known = [DEPENDENCY_CANCELLED, EXPIRED, REFUSED].into_iter().find(|start| error.starts_with(start));
            Fate::Failed(known.unwrap_or("another error"))
        }
        OutcomeState::Cancelled { may_be_applied } => Fate::Cancelled { may_be_applied: *may_be_applied },
        OutcomeState::Replaced { by } => Fate::Replaced(number_of(by)),
    };
    let key = row.key.as_ref().and_then(|key| key.chars().next());
    Outcome { queue, key, at: ((row.at - START) / 1_000.0) as Seconds, fate }
}

fn compare_row(model: &Model, message: &Message, row: &PendingMessage, compares_after: bool) -> Check {
    require(row.body.number() == Some(f64::from(message.id)), || format!("has the body {:?}", row.body))?;
    require(row.state == message.state(), || format!("is {:?}", row.state))?;
    let is_running = message.place == Place::Running;
    require(row.is_running() == is_running || message.is_abandoned, || format!("has running: {}", !is_running))?;
    let says_cancelled = row.last_error.as_ref().is_some_and(|error| error.starts_with(DEPENDENCY_CANCELLED));
    require(says_cancelled == (message.is_orphan && !message.is_invalid && message.is_in_lane()), || {
        format!("says {:?}", row.last_error)
    })?;
    let is_returned = message.is_returned && message.is_in_lane();
    require(row.is_returned() == is_returned, || format!("has returned: {}", !is_returned))?;
    let awaited = row.after().iter().flat_map(|awaited| &awaited.message_ids);
    let awaited = BTreeSet::from_iter(awaited.map(|id| number_of(id)));
    let is_right = !compares_after || awaited == message.waits_for;
    require(is_right, || format!("waits for {awaited:?}, not {:?}", message.waits_for))?;
    let mut causes = model.ahead_of(message);
    causes.extend(&message.waits_for);
    let is_truthful = match row.blocked_by().map(number_of) {
        Some(id) => causes.contains(&id) || (message.is_returned && occupants(model, message).contains(&id)),
        None if row.state != PendingState::Ready || is_running => true,
        None => causes.is_empty() || message.is_abandoned,
    };
    require(is_truthful, || format!("is blocked by {:?}, not one of {causes:?}", row.blocked_by().map(number_of)))
}

/// The messages that can hold up a lane from any place in it. Unordered messages may share a lane.
fn occupants(model: &Model, message: &Message) -> Vec<Id> {
    model.ids(|other| {
        other.lane == message.lane && other.is_in_lane() && (other.place != Place::Queued || other.is_abandoned)
    })
}

/// The messages that a receive from the queue could get.
pub(super) fn receivable(model: &Model, queue: usize) -> Vec<Id> {
    let is_held = |message: &Message| model.revoked.values().any(|lane| *lane == message.lane);
    let is_first = |it: &Message| model.ahead_of(it).is_empty() && occupants(model, it).is_empty() && !is_held(it);
    model.ids(|message| message.lane.queue == queue && !model.is_off[queue] && message.is_free() && is_first(message))
}
