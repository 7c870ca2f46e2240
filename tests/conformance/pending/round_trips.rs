//! How often the common calls wait for storage, and how many requests they make.

use std::pin::pin;

use futures_util::future::{Either, select, try_join_all};
use pocket_broker::store::{Fault, Operation, StoreName};

use super::super::support::custom_store::settle;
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
