//! Compares the rows of the queues with the history of the staging store. It uses no answer that a relay got.
//!
//! Only the limited queue has readers, and it retains its rows. So the rows at the end show everything that has entered
//! a queue, except what was replaced.

use std::collections::{BTreeMap, BTreeSet};

use pocket_broker::engine::ids::text;
use pocket_broker::engine::store::MemoryStore;
use pocket_broker::engine::{Broker, Extent, Message, RowFilter, StagedRecord};

use super::records::{QUEUES, UNKNOWN, due, show};
use super::staging::Fate;
use crate::conformance::support::shop::show_body;
use crate::origin::{Kind, Violation};

const ERROR: &str = "error";

/// The rows of each queue and of the error queue, in queuing order.
pub(super) struct Rows(pub(super) Vec<(&'static str, Vec<Message>)>);

impl Rows {
    pub(super) async fn read(broker: &Broker) -> Self {
        let (all, mut queues) = (RowFilter::default(), Vec::new());
        for queue in QUEUES.into_iter().chain([ERROR]) {
            let page = broker.select(queue, &all, None, Extent::All).await;
            let rows = page.expect("the queue is readable").rows;
            queues.push((queue, rows.iter().flat_map(pocket_broker::engine::Rows::messages).collect()));
        }
        Self(queues)
    }
}

pub(super) fn number_of(message: &Message) -> usize {
    show_body(&message.body).parse().expect("every body is a number")
}

pub(crate) async fn audit(store: &MemoryStore) -> Result<(), Violation> {
    match pocket_broker::engine::audit(store).await {
        Ok(findings) if findings.is_empty() => Ok(()),
        other => Err(Violation { kind: Kind::Unsound, text: format!("{other:?}") }),
    }
}

pub(super) fn check(history: &[(StagedRecord, Fate)], rows: &Rows) -> Result<(), Violation> {
    let violation =
        |kind, number: usize, what: &str| Err(Violation { kind, text: format!("{} {what}", show(&history[number].0)) });
    let mut found = BTreeSet::new();
    for (queue, message) in rows.0.iter().flat_map(|(queue, rows)| rows.iter().map(move |row| (*queue, row))) {
        let number = number_of(message);
        let (record, fate) = &history[number];
        if *fate == Fate::Aborted {
            return violation(Kind::Revived, number, "was aborted, but is in a queue");
        }
        if !found.insert(number) {
            return violation(Kind::Twice, number, "has entered a queue twice");
        }
        let place = if is_in_error_queue(record) { (ERROR, Some(&*record.queue)) } else { (&*record.queue, None) };
        let is_intact = message.message_id == text(record.message.id) && message.key == record.options.key;
        if !is_intact || (queue, message.failed_queue.as_deref()) != place {
            return violation(Kind::Unexplained, number, &format!("is in {queue} as {message:?}"));
        }
        if !is_refused(record) && due(record).is_some_and(|due| message.message_enqueue_time < due) {
            return violation(Kind::Early, number, "has entered its queue before its time");
        }
    }
    let expected = expected(history, &found);
    if let Some(number) = expected.difference(&found).next() {
        return violation(Kind::Lost, *number, "was committed, but is in no queue");
    }
    if let Some(number) = found.difference(&expected).next() {
        return violation(Kind::Unexplained, *number, "was replaced or is a duplicate, but is in a queue");
    }
    for (_, rows) in &rows.0 {
        let numbers: Vec<usize> = rows.iter().map(number_of).collect();
        for (index, ahead) in numbers.iter().enumerate() {
            let is_overtaken =
                |behind: &&usize| *behind < ahead && keeps_order(&history[**behind].0, &history[*ahead].0);
            if let Some(behind) = numbers[index..].iter().find(is_overtaken) {
                return violation(Kind::OutOfOrder, *ahead, &format!("has overtaken {}", show(&history[*behind].0)));
            }
        }
    }
    Ok(())
}

fn is_refused(record: &StagedRecord) -> bool {
    record.problem.is_some() || *record.queue == *UNKNOWN
}

/// An invalid record with a key is on hold in that.
fn is_in_error_queue(record: &StagedRecord) -> bool {
    *record.queue == *UNKNOWN || (is_refused(record) && record.options.key.is_none())
}

/// The records that remain when the committed ones are enqueued in staging order. A wiped record counts if it was found.
fn expected(history: &[(StagedRecord, Fate)], found: &BTreeSet<usize>) -> BTreeSet<usize> {
    let mut kept: BTreeMap<usize, &StagedRecord> = BTreeMap::new();
    for (number, (record, fate)) in history.iter().enumerate() {
        if *fate != Fate::Committed && !found.contains(&number) {
            continue;
        }
        if !is_refused(record) {
            // A message that was replaced has freed its id.
            let id = &record.options.dedupe_id;
            if id.is_some() && kept.values().any(|old| !is_refused(old) && old.options.dedupe_id == *id) {
                continue;
            }
            if record.options.replace {
                kept.retain(|_, old| (&old.queue, &old.options.key) != (&record.queue, &record.options.key));
            }
        }
        kept.insert(number, record);
    }
    kept.into_keys().collect()
}

/// Whether `first`, which was staged before `second`, must be ahead of it. A delayed record may be overtaken, except
/// by a delayed record of its lane that is not due before it.
fn keeps_order(first: &StagedRecord, second: &StagedRecord) -> bool {
    let is_same_key = first.options.key == second.options.key;
    first.queue == second.queue
        && match due(first).filter(|_| !is_refused(first)) {
            None => true,
            Some(at) => is_same_key && due(second).filter(|_| !is_refused(second)).is_some_and(|next| at <= next),
        }
}
