//! One step reads the same number of records, however much else waits.

use futures_util::future::try_join_all;

use super::super::support::live::LiveLists;
use super::super::support::shop::{Shop, keyed};
use super::*;

/// Enqueues a message for each number, in one commit.
async fn fill(shop: &Shop, numbers: std::ops::Range<usize>, options: impl Fn(usize) -> EnqueueOptions) {
    try_join_all(numbers.map(|number| try_enqueue(shop, "m", options(number)))).await.expect("they can be enqueued");
}

#[apply(mount_with_locks)]
async fn a_replacement_in_a_chain_reads_the_same_however_long_the_chain(shop: &Shop) {
    let link = |number: usize| after(&[&number.to_string()], keyed(&(number + 1).to_string()));
    let mut costs = Vec::new();
    for numbers in [0..30, 30..300] {
        let late = numbers.end - 10;
        fill(shop, numbers, link).await;
        shop.enqueue_key(QUEUE, "other", "m").await;
        let name = (late + 1).to_string();
        costs.push([
            shop.records_read(enqueue(shop, "inherits", replacing(keyed(&name)))).await,
            shop.records_read(enqueue(shop, "repeats its `after`", replacing(link(late)))).await,
            shop.records_read(enqueue(shop, "adds to it", replacing(after(&["other"], keyed(&name))))).await,
        ]);
        assert_eq!(states(&shop.broker, &key(&name)).await, ["adds to it ready"]);
        cancel(&shop.broker, &key("other")).await;
    }
    assert_eq!(costs[0], costs[1]);
}

#[apply(mount_with_locks)]
async fn a_parent_of_many_children_costs_a_live_list_the_same_however_long_the_list(shop: &Shop) {
    let (lists, mut costs) = (LiveLists::default(), Vec::new());
    let update = async || lists.update(&shop.broker, QUEUE, None).await.expect("it can be listed");
    let parent = EnqueueOptions { priority: 10.0, ..keyed("parent") };
    for others in [30, 300] {
        fill(shop, 0..others, |number| keyed(&number.to_string())).await;
        enqueue(shop, "parent", parent.clone()).await;
        fill(shop, 0..130, |number| after(&["parent"], keyed(&format!("child {number}")))).await;
        update().await;
        let replaced = shop.records_read(async {
            enqueue(shop, "new", replacing(parent.clone())).await;
            update().await;
        });
        let done = shop.records_read(async {
            handle(&shop.broker, 1).await.0.commit().await.expect("it commits");
            // The next commit may come before the list is read.
            shop.enqueue_key(QUEUE, "child 0", "m").await;
            update().await;
        });
        costs.push([replaced.await, done.await]);
        cancel(&shop.broker, &all()).await;
    }
    assert_eq!(costs[0], costs[1]);
}

#[apply(mount_with_locks)]
async fn a_lane_with_dependencies_costs_a_live_list_the_same_however_long_it_is(shop: &Shop) {
    let (lists, mut costs) = (LiveLists::default(), Vec::new());
    let check = async || lists.check(&shop.broker, QUEUE).await.expect("it can be listed");
    // The child's `after` shows up to 64 messages of the parent.
    for length in [64, 160] {
        for (name, waits_for) in [("parent", &[][..]), ("child", &["parent"])] {
            enqueue(shop, "first", after(waits_for, keyed(name))).await;
            for _ in 0..length {
                shop.enqueue_key(QUEUE, name, "m").await;
            }
        }
        for name in ["parent", "child"] {
            check().await;
            shop.enqueue_key(QUEUE, name, "new").await;
            costs.push(shop.records_read(lists.update(&shop.broker, QUEUE, None)).await);
        }
        check().await;
        cancel(&shop.broker, &all()).await;
    }
    assert_eq!(costs[..2], costs[2..]);
}

#[apply(mount_with_locks)]
async fn an_outcome_costs_a_live_list_the_same_however_many_are_kept(shop: &Shop) {
    outcomes::keep(shop, 100.0).await;
    let (lists, mut costs) = (LiveLists::default(), Vec::new());
    let live = async || lists.outcomes(&shop.broker, QUEUE, None).await.expect("it keeps them");
    for count in [100, 1_000] {
        shop.enqueue_key(QUEUE, "expires", "m").await;
        drain(&shop.broker).await;
        shop.pass(50.0).await;
        enqueue_many(shop, 0..count, keyed("others")).await;
        cancel(&shop.broker, &all()).await;
        assert_eq!(live().await.len(), count + 1);

        shop.enqueue_key(QUEUE, "new", "m").await;
        make_failed(&shop.broker, Then::Hold).await;
        let added = shop.records_read(live()).await;
        retry_now(&shop.broker, &key("new")).await;
        let withdrawn = shop.records_read(live()).await;
        drain(&shop.broker).await;
        shop.pass(50.0).await;
        costs.push([added, withdrawn, shop.records_read(live()).await]);

        let fresh = shop.broker.outcomes(QUEUE, &all(), None, Extent::All).await.expect("it keeps them").rows;
        assert_eq!((format!("{:?}", live().await), fresh.len()), (format!("{fresh:?}"), count + 1));
        outcomes::keep(shop, 0.0).await;
        outcomes::keep(shop, 100.0).await;
    }
    assert_eq!(costs[0], costs[1]);
}
