//! Checks that a batch has the same result as its records one at a time. Two brokers get the same records, without faults.
//!
//! Here any record may combine `replace`, a delay, a `dedupe_id` and a time to live, also for the limited queue.

use std::rc::Rc;

use pocket_broker::engine::clock::Clock;
use pocket_broker::engine::store::MemoryStore;
use pocket_broker::engine::{Broker, DelayedFilter, Extent, ReceiveOptions, RelayCheckpoint, Relayed, StagedRecord};

use super::check::{Rows, audit, number_of};
use super::records::{DAY, LIMITED, SOURCE, any_record, define, show};
use crate::conformance::support::chance::Chance;
use crate::conformance::support::host::{ManualClock, block_on, host};
use crate::origin::{Kind, Violation};

/// The milliseconds that pass after each batch.
const PAUSES: [f64; 4] = [0.0, 300.0, 15_000.0, 31.0 * DAY];

/// `alter` changes the records of the whole batches only, to show that the comparison can fail.
pub(super) fn compare(seed: u64, alter: fn(&mut StagedRecord), is_traced: bool) -> Result<(), Violation> {
    block_on(async {
        let mut chance = Chance::new(seed);
        let (mut whole, mut single) = (Subject::open().await, Subject::open().await);
        let mut count = 0;
        for pause in PAUSES {
            let batch = any_batch(&mut chance, count, whole.clock.now());
            count += batch.len();
            if is_traced {
                println!("{:#?}\nthen {pause} ms pass", batch.iter().map(show).collect::<Vec<_>>());
            }
            let mut altered = batch.clone();
            altered.iter_mut().for_each(alter);
            whole.relay(altered).await;
            for record in batch {
                single.relay(vec![record]).await;
            }
            same(&whole, &single).await?;
            whole.wait(pause).await;
            single.wait(pause).await;
            same(&whole, &single).await?;
        }
        audit(&whole.store).await?;
        audit(&single.store).await
    })
}

/// Up to 24 records that were staged a while before `now`, so that some delays have ended.
fn any_batch(chance: &mut Chance, first: usize, now: f64) -> Vec<StagedRecord> {
    let staged_at = now - [0.0, 100.0, 1_000.0][chance.below(3)];
    let mut batch: Vec<StagedRecord> = Vec::new();
    for number in first..=first + chance.below(24) {
        let mut record = any_record(chance, number, staged_at, batch.last());
        record.key = (number + 1) as f64;
        // Without a key this is invalid, and goes to the error queue.
        record.options.replace |= chance.one_in(6);
        record.options.time_to_live = chance.one_in(8).then_some(10_000.0 + number as f64);
        if chance.one_in(5) {
            record.options.dedupe_id = Some(chance.below(3).to_string().into());
        }
        batch.push(record);
    }
    batch
}

async fn same(whole: &Subject, single: &Subject) -> Result<(), Violation> {
    let lines = whole.describe().await.into_iter().zip(single.describe().await);
    lines.into_iter().find(|(a, b)| a != b).map_or(Ok(()), |(a, b)| {
        Err(Violation { kind: Kind::Unexplained, text: format!("as a batch:    {a}\none at a time: {b}") })
    })
}

/// One of the two brokers, and what its relay was told.
struct Subject {
    store: MemoryStore,
    broker: Broker,
    clock: Rc<ManualClock>,
    revision: u64,
    /// The keys that have receipts.
    taken: Vec<f64>,
}

impl Subject {
    async fn open() -> Self {
        let store = MemoryStore::new();
        let host = host(Rc::new(store.clone()), 1);
        let broker = Broker::open(host.host).await.expect("the broker opens");
        define(&broker).await;
        Self { store, broker, clock: host.clock, revision: 0, taken: Vec::new() }
    }

    async fn relay(&mut self, records: Vec<StagedRecord>) {
        let relayed = self.broker.relay(SOURCE, self.revision, records).await;
        let Ok(Relayed::Committed(RelayCheckpoint { revision, receipts })) = relayed else {
            panic!("the only relay was refused: {relayed:?}");
        };
        if std::mem::replace(&mut self.revision, revision) != revision {
            self.taken.extend(receipts.iter().map(|receipt| receipt.key));
        }
    }

    /// Lets time pass, and empties the limited queue.
    async fn wait(&mut self, ms: f64) {
        self.clock.advance(ms);
        self.broker.poll().await.expect("the poll succeeds");
        let receive = || self.broker.receive(LIMITED, ReceiveOptions::default(), None);
        while !receive().await.expect("the queue is readable").is_empty() {}
    }

    /// What an application can observe, one line per subject.
    async fn describe(&self) -> Vec<String> {
        let mut lines = vec![format!("taken {:?}", self.taken)];
        for (queue, mut rows) in Rows::read(&self.broker).await.0 {
            // The poller expires the lanes of one instant in any order.
            if queue == "error" {
                rows.sort_by_key(|row| (row.failed_queue.clone(), row.key.clone()));
            }
            let numbers: Vec<_> = rows.iter().map(number_of).collect();
            lines.push(format!("{queue} {numbers:?}"));
            lines.extend(rows.iter().map(|row| {
                let identity = (number_of(row), &row.message_id, &row.key, row.priority);
                format!("{identity:?} {:?}", (row.status, row.message_enqueue_time, &row.failed_queue, &row.last_error))
            }));
        }
        let delayed = self.broker.delayed(&DelayedFilter::default(), None, Extent::All).await.expect("it is readable");
        let delayed: Vec<_> = delayed.rows.iter().map(|row| (&row.message_id, &row.destination, row.time)).collect();
        lines.push(format!("delayed {delayed:?}"));
        lines
    }
}
