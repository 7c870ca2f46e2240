//! `count_pending`. The helper `states` also compares it with the list, in all tests of this folder.

use futures_util::future::try_join_all;
use pocket_broker::engine::definitions::Status;
use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::store::{Mode, StoreName};

use super::super::support::shop::refused;
use super::super::support::transact;
use super::costs::cost;
use super::*;

#[apply(mount)]
async fn it_counts_each_state_of_its_own_queue(shop: &Shop) {
    one_in_each_state(shop, "a").await;
    shop.enqueue_as("counter", "elsewhere", delayed("a", 5.0)).await;
    shop.order("of a dialog").await;
    shop.switch(QUEUE, Status::Off).await;
    shop.enqueue(QUEUE, "held back").await;
    assert_eq!([count(&shop.broker, &all()).await, count(&shop.broker, &key("a")).await], [6, 4]);
    shop.pass(60_000.0).await;
    assert_eq!(states(&shop.broker, &all()).await.len(), 6);
    for queue in ["counter", "error"] {
        assert_eq!(shop.broker.count_pending(queue, &all(), None).await.expect("it is there"), 1);
    }
    refused(shop.broker.count_pending("nowhere", &all(), None).await, ErrorCode::QueueNotFound);
}

#[apply(mount)]
async fn it_leaves_out_failed_messages_that_the_error_queue_only_retains(shop: &Shop) {
    shop.retain("error", true).await;
    enqueue_many(shop, 0..2, keyed("a")).await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    shop.receive_top("error", 1).await;
    assert_eq!(states(&shop.broker, &all()).await, ["1 failed"]);
}

#[apply(mount_with_locks)]
async fn it_counts_the_list_while_an_older_version_has_dropped_the_counts(shop: &Shop) {
    enqueue(shop, "before", delayed("a", 5.0)).await;
    let dropped = transact(&*shop.store, &[StoreName::Meta], Mode::ReadWrite, async |tx| {
        let numbers = tx.get(StoreName::Meta, &"numbers".into()).await?.expect("it is there");
        tx.put(StoreName::Meta, "numbers".into(), numbers.slice(0, numbers.len() - 1));
        Ok(())
    });
    dropped.await.expect("it can be written");
    enqueue(shop, "after", delayed("a", 10.0)).await;
    assert_eq!(count(&shop.broker, &all()).await, 2);
    let unknown = cost(shop, count(&shop.broker, &all())).await;
    shop.pass(10.0).await;
    enqueue(shop, "later", delayed("a", 5.0)).await;
    assert_eq!(count(&shop.broker, &all()).await, 3);
    assert_eq!([unknown.0, cost(shop, count(&shop.broker, &all())).await.0], [2, 1], "storage transactions");
}

#[apply(mount_with_locks)]
async fn it_makes_the_same_requests_however_many_messages_there_are(shop: &Shop) {
    one_in_each_state(shop, "a").await;
    let among_few = cost(shop, count(&shop.broker, &all())).await;
    let others = (0..900).map(|number| {
        let name = number.to_string();
        let options = [keyed(&name), delayed(&name, 1e6), expiring(0.0, keyed(&name))];
        try_enqueue(shop, "m", options[number % 3].clone())
    });
    try_join_all(others).await.expect("they can be enqueued");
    shop.pass(0.0).await;
    assert_eq!(count(&shop.broker, &all()).await, 904);
    assert_eq!([among_few, cost(shop, count(&shop.broker, &all())).await], [(1, 3, 0); 2]);
}
