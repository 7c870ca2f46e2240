//! How often the common calls wait for storage, and how many requests they make.

use std::pin::pin;

use futures_util::future::{Either, select, try_join_all};
use pocket_broker::engine::store::{Fault, Operation, StoreName};

use super::super::support::custom_store::settle;
use super::costs::cost;
use super::relay::{commit, numbered, staged};
use super::*;

/// The round trips and the reads of a call. Reads that are made together are one round trip.
async fn round_trips<T>(shop: &Shop, call: impl Future<Output = T>) -> (u32, u32) {
    settle().await;
    shop.faults.reset_counts();
    for operation in [Operation::Get, Operation::GetRange, Operation::GetKeys, Operation::Count] {
        for nth in 1..=100 {
            shop.faults.plan(operation, nth, Fault::Delay);
        }
    }
    let (mut call, mut trips) = (pin!(call), 0);
    while let Either::Right(_) = select(call.as_mut(), pin!(shop.faults.holding())).await {
        trips += 1;
        shop.faults.release();
    }
    shop.faults.clear();
    shop.faults.release();
    (trips, shop.faults.reads())
}

async fn fill_keys(shop: &Shop, keys: usize) {
    let calls = (0..keys).map(|key| try_enqueue(shop, "m", keyed(&key.to_string())));
    try_join_all(calls).await.expect("they can be enqueued");
}

#[apply(mount_with_locks)]
async fn a_delayed_enqueue_reads_no_lane_and_waits_once(shop: &Shop) {
    enqueue(shop, "first", delayed("a", 1e6)).await;
    assert_eq!(round_trips(shop, enqueue(shop, "second", delayed("b", 1e6))).await, (1, 2));
}

#[apply(mount_with_locks)]
async fn a_batch_of_eight_keys_shares_its_reads_and_deletes(shop: &Shop) {
    fill_keys(shop, 8).await;
    shop.faults.reset_counts();
    let (running, _) = batches::batch(&shop.broker, 8).await;
    assert_eq!(shop.faults.reads_of(StoreName::Messages), 3, "one for the first key, and two for all others");
    let (trips, _) = round_trips(shop, async { running.commit().await.expect("it commits") }).await;
    assert_eq!((trips, shop.faults.writes()), (2, 5), "the queue's record, and one delete in each of four stores");
}

#[apply(mount_with_locks)]
async fn a_whole_list_is_read_in_few_round_trips(shop: &Shop) {
    fill_keys(shop, 500).await;
    let listed = async { assert_eq!(list(&shop.broker, &all()).await.len(), 500) };
    assert_eq!(round_trips(shop, listed).await, (5, 10));
}

#[apply(mount_with_locks)]
async fn a_later_page_of_a_list_reads_its_runs_at_once(shop: &Shop) {
    fill_keys(shop, 800).await;
    let (mut position, mut costs, mut rows) = (None::<Vec<f64>>, Vec::new(), Vec::new());
    for _ in 0..3 {
        let read = async {
            let page = shop.broker.pending(QUEUE, &all(), None, position.as_deref(), Extent::Page).await;
            let page = page.expect("it can be listed");
            rows.extend(page.rows.into_iter().map(|message| message.message_id));
            position = page.next;
        };
        costs.push(round_trips(shop, read).await);
    }
    assert_eq!(costs, [(7, 13), (3, 4), (3, 4)]);
    let whole = list(&shop.broker, &all()).await;
    assert!(rows.len() == 768 && rows.iter().zip(&whole).all(|(id, message)| *id == message.message_id));
}

#[apply(mount_with_locks)]
async fn a_relay_waits_as_often_for_many_keys_with_messages_as_for_few(shop: &Shop) {
    fill_keys(shop, 40).await;
    let kinds: [fn(&str) -> EnqueueOptions; 3] = [
        |key| keyed(key),
        |key| replacing(keyed(key)),
        |key| EnqueueOptions { dedupe_id: Some(key.into()), ..keyed(key) },
    ];
    let mut revisions = 0..;
    for options in kinds {
        let mut trips = Vec::new();
        for (keys, revision) in [0..10, 10..40].into_iter().zip(&mut revisions) {
            let records = numbered(keys.map(|key| staged(shop, "new", options(&key.to_string()))));
            trips.push(round_trips(shop, commit(&shop.broker, revision, &records)).await.0);
        }
        assert!(trips[1] <= trips[0], "{trips:?}");
    }
    assert_eq!(states(&shop.broker, &all()).await, ["new ready"; 80]);
}

#[apply(mount_with_locks)]
async fn a_message_that_its_own_batch_replaces_costs_no_write(shop: &Shop) {
    let mut writes = Vec::new();
    for (revision, edits) in [(0, 1), (1, 1), (2, 20)] {
        let records = numbered((0..edits).map(|edit| staged(shop, &edit.to_string(), replacing(keyed("a")))));
        writes.push(cost(shop, commit(&shop.broker, revision, &records)).await.2);
    }
    assert_eq!(writes[2], writes[1]);
    assert_eq!(states(&shop.broker, &all()).await, ["19 ready"]);
}
