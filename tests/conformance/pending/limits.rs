//! `max_length`.

use pocket_broker::engine::EnqueueOptions;
use pocket_broker::engine::definitions::QueueOptions;
use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::store::Operation;

use super::super::support::shop::{Shop, keyed, refused};
use super::*;

fn length(length: f64) -> QueueOptions {
    QueueOptions { max_length: Some(length), ..QueueOptions::default() }
}

async fn limit(shop: &Shop, max: f64) {
    shop.broker.alter_queue(QUEUE, length(max)).await.expect("it can be set");
}

#[apply(mount)]
async fn a_full_queue_refuses_enqueue_until_there_is_room(shop: &Shop) {
    limit(shop, 2.0).await;
    shop.retain(QUEUE, true).await;
    let once = || EnqueueOptions { dedupe_id: Some("x".into()), ..keyed("a") };
    enqueue(shop, "a1", once()).await;
    let two = vec![shop.message("DEFAULT", "m"), shop.message("DEFAULT", "m")];
    refused(shop.broker.enqueue(QUEUE, two, keyed("a")).await, ErrorCode::QueueFull);
    enqueue(shop, "accepted before", delayed("b", 1.0)).await;
    shop.enqueue(QUEUE, "fits").await;
    refused(try_enqueue(shop, "m", keyed("c")).await, ErrorCode::QueueFull);
    refused(try_enqueue(shop, "m", delayed("c", 1.0)).await, ErrorCode::QueueFull);
    assert!(shop.try_enqueue(QUEUE, "m", once()).await.expect("a duplicate needs no room").is_some());
    shop.pass(1.0).await;
    assert_eq!(drain(&shop.broker).await, ["a1", "fits", "accepted before"]);
    enqueue_many(shop, 0..2, keyed("a")).await;
    limit(shop, f64::INFINITY).await;
    shop.enqueue(QUEUE, "no limit").await;
}

#[apply(mount)]
async fn replace_in_a_full_queue_succeeds_only_if_the_queue_does_not_grow(shop: &Shop) {
    limit(shop, 1.0).await;
    enqueue(shop, "b1", delayed("b", 1.0)).await;
    shop.enqueue_key(QUEUE, "a", "a1").await;
    shop.faults.reset_counts();
    let replace = |body, key| try_enqueue(shop, body, replacing(keyed(key)));
    let (full, fits) = futures_util::future::join(replace("b2", "b"), replace("a2", "a")).await;
    refused(full, ErrorCode::QueueFull);
    fits.expect("it takes the place of the one before");
    assert_eq!(shop.faults.calls(Operation::Begin), 1, "the refusal does not roll back the batch");
    assert_eq!(states(&shop.broker, &all()).await, ["a2 ready", "b1 delayed"]);
    enqueue(shop, "b3", replacing(delayed("b", 1.0))).await;
    shop.pass(1.0).await;
    replace("a3", "a").await.expect("the queue is beyond its limit, but does not grow");
    assert_eq!(drain(&shop.broker).await, ["b3", "a3"]);
}

#[apply(mount)]
async fn a_full_queue_refuses_a_transaction_at_enqueue_and_at_commit(shop: &Shop) {
    limit(shop, 1.0).await;
    let message = |body| vec![shop.message("DEFAULT", body)];
    let late = shop.broker.begin().expect("it is open");
    late.enqueue(QUEUE, message("late"), keyed("b")).await.expect("there is room now");
    shop.enqueue_key(QUEUE, "a", "a1").await;
    refused(late.enqueue(QUEUE, message("m"), keyed("b")).await, ErrorCode::QueueFull);
    refused(late.commit().await, ErrorCode::QueueFull);
    let (handler, _) = handle(&shop.broker, 1).await;
    handler.enqueue(QUEUE, message("a2"), keyed("a")).await.expect("its own message makes room");
    handler.commit().await.expect("it commits");
    assert_eq!(drain(&shop.broker).await, ["a2"]);
}

#[apply(mount)]
async fn bad_limits_are_refused(shop: &Shop) {
    let negative = QueueOptions { time_to_live: Some(-1.0), ..QueueOptions::default() };
    for limits in [length(-1.0), length(1.5), length(f64::NAN), negative] {
        refused(shop.broker.alter_queue(QUEUE, limits).await, ErrorCode::InvalidArgument);
    }
}

#[apply(mount)]
async fn a_full_queue_takes_the_replacement_of_a_message_that_others_wait_for(shop: &Shop) {
    for state in ["failed", "expired", "delayed", "running"] {
        limit(shop, 3.0).await;
        enqueue(shop, "old", expiring(5.0, if state == "delayed" { delayed("p", 1e9) } else { keyed("p") })).await;
        enqueue_many(shop, 0..2, after(&["p"], keyed("c"))).await;
        limit(shop, 2.0).await;
        match state {
            "failed" => drop(make_failed(&shop.broker, Then::ErrorQueue).await),
            "expired" => drop(shop.pass(5.0).await),
            _ => {}
        }
        let (handler, _) = handle(&shop.broker, 1).await;
        let two = vec![shop.message("DEFAULT", "m"), shop.message("DEFAULT", "m")];
        refused(enqueue_on(&shop.broker, two, replacing(keyed("p"))).await, ErrorCode::QueueFull);
        enqueue(shop, "new", replacing(keyed("p"))).await;
        handler.withdraw().await;
        assert_eq!(drain(&shop.broker).await, ["new", "0", "1"], "{state}");
    }
}

#[apply(mount)]
async fn a_full_queue_takes_the_retry_or_replacement_of_a_failed_message(shop: &Shop) {
    limit(shop, 1.0).await;
    for name in ["a", "b"] {
        enqueue(shop, name, keyed(name)).await;
        make_failed(&shop.broker, Then::ErrorQueue).await;
    }
    enqueue(shop, "c", keyed("c")).await;
    assert_eq!(retry_now(&shop.broker, &key("a")).await, 1);
    enqueue(shop, "new", replacing(keyed("b"))).await;
    assert_eq!(drain(&shop.broker).await, ["c", "a", "new"]);
}
