//! A queue with many keys: its change log, and the reads and deletes by range. The simulations check live lists too.

use futures_util::future::try_join_all;

use super::super::support::live::LiveLists;
use super::super::support::shop::{Shop, keyed};
use super::costs::cost;
use super::relay::{commit, numbered, staged};
use super::*;

/// A message for each key. Every tenth is delayed, and all of those are due at the same time.
async fn fill(shop: &Shop, numbers: std::ops::Range<usize>) {
    let calls = numbers.map(|number| {
        let name = format!("key {number}");
        try_enqueue(shop, "m", if number % 10 == 9 { delayed(&name, 1e6) } else { keyed(&name) })
    });
    try_join_all(calls).await.expect("they can be enqueued");
}

#[apply(mount_with_locks)]
async fn a_live_list_update_costs_the_same_however_large_the_backlog(shop: &Shop) {
    let (lists, mut costs) = (LiveLists::default(), Vec::new());
    let update = async || cost(shop, lists.update(&shop.broker, QUEUE, None)).await;
    for (name, others) in [("few", 0..20), ("many", 20..600)] {
        fill(shop, others).await;
        update().await;
        shop.enqueue_key(QUEUE, name, "new").await;
        costs.push(update().await);
        enqueue(shop, "later", replacing(delayed(name, 1e6))).await;
        costs.push(update().await);
        make_failed(&shop.broker, Then::ErrorQueue).await;
        costs.push(update().await);
        lists.check(&shop.broker, QUEUE).await.expect("it can be listed");
    }
    assert_eq!(costs[..3], costs[3..]);
}

#[apply(mount_with_locks)]
async fn a_live_list_update_costs_the_same_however_long_the_lane(shop: &Shop) {
    let (lists, mut costs) = (LiveLists::default(), Vec::new());
    let check = async || lists.check(&shop.broker, QUEUE).await.expect("it can be listed");
    let update = async || cost(shop, lists.update(&shop.broker, QUEUE, None)).await;
    for more in [20, 200] {
        for _ in 0..more {
            shop.enqueue(QUEUE, "m").await;
        }
        enqueue_many(shop, 0..3, EnqueueOptions::default()).await;
        check().await;
        shop.enqueue(QUEUE, "new").await;
        costs.push(update().await);
        let (running, _) = handle(&shop.broker, 2).await;
        costs.extend([update().await, update().await]);
        check().await;
        running.commit().await.expect("it commits");
        costs.push(update().await);
        check().await;
    }
    assert_eq!(costs[..4], costs[4..]);
    // The list of ready messages does not have the one that they wait for.
    handle(&shop.broker, 1).await.0.commit().await.expect("it commits");
    make_retrying(&shop.broker).await;
    check().await;
}

#[apply(mount_with_locks)]
async fn a_live_list_is_right_after_any_number_of_changes(shop: &Shop) {
    let (lists, mut next) = (LiveLists::default(), 0);
    // The log holds 128 changes.
    for commits in [&[1][..], &[128], &[64, 64], &[64, 65], &[129], &[129, 1], &[]] {
        for size in commits {
            fill(shop, next..next + size).await;
            next += size;
        }
        lists.check(&shop.broker, QUEUE).await.expect("it can be listed");
    }
    // It has grown for the large commits. These make it longer than 1 024, and the last has more than that.
    enqueue_many(shop, 0..400, delayed("late", 1e6)).await;
    enqueue_many(shop, 0..400, delayed("late", 1e6)).await;
    lists.check(&shop.broker, QUEUE).await.expect("it can be listed");
    cancel(&shop.broker, &all()).await;
    lists.check(&shop.broker, QUEUE).await.expect("it can be listed");
}

#[apply(mount_with_locks)]
async fn cancel_deletes_by_ranges_and_leaves_the_records_in_between(shop: &Shop) {
    fill(shop, 0..300).await;
    shop.enqueue_key("counter", "key 150", "of another queue").await;
    enqueue(shop, "blocked", after(&["key 1"], keyed("child"))).await;
    fill(shop, 300..600).await;
    let (running, _) = handle(&shop.broker, 1).await;
    let (_, _, writes) = cost(shop, async { assert_eq!(cancel(&shop.broker, &all()).await, 600) }).await;
    assert!(writes < 900, "{writes} writes, and a message has four records");
    assert_eq!(states(&shop.broker, &all()).await, ["m ready"]);
    running.commit().await.expect("it commits");
    assert_eq!(shop.receive("counter").await, ["0 DEFAULT 0 of another queue"]);
}

#[apply(mount_with_locks)]
async fn a_relay_of_many_keys_replaces_their_messages_in_every_state(shop: &Shop) {
    one_in_each_state(shop, "key 15").await;
    let records = |numbers: &mut dyn Iterator<Item = usize>| {
        numbered(numbers.map(|number| staged(shop, "new", replacing(keyed(&format!("key {number}"))))))
    };
    let (_, reads, _) = cost(shop, commit(&shop.broker, 0, &records(&mut (0..100).chain([7])))).await;
    assert!(reads < 30, "{reads} reads for 100 keys");
    assert_eq!(states(&shop.broker, &all()).await, ["new ready"; 100]);

    // One read does not cover the lookups between these keys.
    fill(shop, 100..900).await;
    commit(&shop.broker, 1, &records(&mut (0..1_000).step_by(9))).await;
    let bodies = states(&shop.broker, &all()).await;
    assert_eq!((bodies.len(), bodies.iter().filter(|body| *body == "new ready").count()), (912, 200));
}
