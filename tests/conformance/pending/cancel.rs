//! `cancel_pending`: what it removes, and that nothing of it remains.

use pocket_broker::engine::definitions::Status;
use pocket_broker::engine::error::{Error, ErrorCode};
use pocket_broker::engine::store::{Fault, Operation, StoreName};
use pocket_broker::engine::{EnqueueOptions, Extent, FailedFilter, RowFilter};

use super::super::support::shop::{Shop, archived, keyed, show_all};
use super::*;

async fn cancel_one(shop: &Shop, body: &str) {
    assert_eq!(cancel(&shop.broker, &id_of(&shop.broker, body).await).await, 1, "{body}");
    shop.assert_sound().await;
}

#[apply(mount)]
async fn cancel_removes_a_key_in_every_state(shop: &Shop) {
    one_in_each_state(shop, "a").await;
    one_in_each_state(shop, "b").await;
    enqueue(shop, "a5", EnqueueOptions { priority: 9.0, ..keyed("a") }).await;
    shop.enqueue_key("counter", "a", "another queue").await;
    assert_eq!(cancel(&shop.broker, &key("a")).await, 5);
    assert_eq!(cancel(&shop.broker, &key("a")).await, 0);
    assert_eq!(states(&shop.broker, &all()).await, ["b1 failed", "b2 retrying", "b3 ready", "b4 delayed"]);
    assert_eq!(shop.rows("counter").await.len(), 1);
}

#[apply(mount)]
async fn cancel_removes_one_message_in_every_state(shop: &Shop) {
    one_in_each_state(shop, "a").await;
    for (body, left) in [("a3", 3), ("a1", 2), ("a4", 1), ("a2", 0)] {
        let id = id_of(&shop.broker, body).await;
        assert_eq!(
            shop.broker.cancel_pending("counter", &id, None, false).await.expect("it works"),
            0,
            "it is not in that queue"
        );
        assert_eq!((cancel(&shop.broker, &id).await, cancel(&shop.broker, &id).await), (1, 0));
        assert_eq!(list(&shop.broker, &all()).await.len(), left);
        shop.assert_sound().await;
    }
}

/// More than a page of lanes, of failed messages and of delayed runs.
async fn fill(shop: &Shop) -> u64 {
    enqueue_many(shop, 0..300, expiring(1.0, keyed("old"))).await;
    shop.pass(1.0).await;
    let keys = (0..300).map(|number| try_enqueue(shop, "m", keyed(&number.to_string())));
    let later = (0..40).map(|number| try_enqueue(shop, "m", delayed(&number.to_string(), 1.0)));
    futures_util::future::try_join_all(keys.chain(later)).await.expect("they can be enqueued");
    enqueue_many(shop, 0..20, EnqueueOptions { ordered: false, ..EnqueueOptions::default() }).await;
    enqueue_large(shop, &["large"], EnqueueOptions { key: None, ..delayed("", 1.0) }).await;
    661
}

#[apply(mount)]
async fn cancel_of_everything_leaves_no_record(shop: &Shop) {
    let count = fill(shop).await;
    assert_eq!(cancel(&shop.broker, &all()).await, count);
    use StoreName::*;
    for store in [Conversations, Members, Messages, Bodies, Turns, Due, Delayed] {
        assert_eq!(shop.records_in(store).await, 0, "{store:?}");
    }
}

#[apply(mount)]
async fn cancel_of_everything_is_one_commit(shop: &Shop) {
    let count = fill(shop).await;
    shop.faults.plan(Operation::Commit, 1, Fault::Fail(Error::new(ErrorCode::QuotaExceeded, "full")));
    assert!(shop.broker.cancel_pending(QUEUE, &all(), None, false).await.is_err());
    assert_eq!(list(&shop.broker, &all()).await.len() as u64, count);
    let next = try_enqueue(shop, "after", keyed("299"));
    let (cancelled, _) = futures_util::future::join(cancel(&shop.broker, &all()), next).await;
    assert_eq!((cancelled, states(&shop.broker, &all()).await), (count, vec!["after ready".to_owned()]));
}

#[apply(mount)]
async fn cancel_leaves_dialogs_and_timers(shop: &Shop) {
    shop.order("refused").await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    shop.order("order").await;
    shop.enqueue_key(QUEUE, "a", "a1").await;
    shop.timer_of(&shop.messages("error", RowFilter::default()).await[0].conversation_handle, 1.0, "").await;
    let lane = shop.messages(QUEUE, RowFilter::default()).await.remove(1).conversation_handle;
    shop.timer_of(&lane, 1.0, "").await;
    shop.pass(1.0).await;
    for body in ["refused", "order"] {
        assert_eq!(cancel(&shop.broker, &id_of(&shop.broker, body).await).await, 0);
    }
    assert_eq!(cancel(&shop.broker, &all()).await, 1);
    assert_eq!(shop.rows(QUEUE).await, ["1 Order 0 order", "1 DialogTimer 1"]);
    assert_eq!(states(&shop.broker, &all()).await, ["refused failed", "order ready", " ready"]);
}

#[apply(mount)]
async fn a_timer_keeps_its_wait_when_a_redriven_message_is_cancelled(shop: &Shop) {
    enqueue_many(shop, 0..2, keyed("a")).await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    let lane = shop.messages(QUEUE, RowFilter::default()).await.remove(0).conversation_handle;
    shop.timer_of(&lane, 1.0, "").await;
    shop.pass(1.0).await;
    make_retrying(&shop.broker).await;
    assert_eq!(retry_now(&shop.broker, &id_of(&shop.broker, "0").await).await, 1);
    assert_eq!(cancel(&shop.broker, &key("a")).await, 2);
    let timer = shop.messages(QUEUE, RowFilter::default()).await.remove(0);
    assert_eq!((timer.attempts, timer.retry_at.is_some()), (1, true));
}

#[apply(mount)]
async fn a_retrying_unordered_message_leaves_no_retained_copy(shop: &Shop) {
    shop.retain(QUEUE, true).await;
    enqueue_large(shop, &["a"], EnqueueOptions { ordered: false, ..EnqueueOptions::default() }).await;
    make_retrying(&shop.broker).await;
    assert_eq!(states(&shop.broker, &all()).await, ["a retrying"]);
    shop.assert_sound().await;
    assert_eq!(cancel(&shop.broker, &all()).await, 1);
    assert_eq!((shop.rows(QUEUE).await.len(), shop.records_in(StoreName::Bodies).await), (0, 0));
}

#[apply(mount)]
async fn a_message_cancelled_inside_a_run_is_not_received_retained_or_archived(shop: &Shop) {
    shop.retain(QUEUE, true).await;
    enqueue_many(shop, 0..7, keyed("a")).await;
    // The other tab has the run in its cache.
    let tab = shop.another_tab().await;
    handle(&tab, 1).await.0.commit().await.expect("it commits");
    for body in ["3", "6", "1", "4"] {
        cancel_one(shop, body).await;
    }
    assert_eq!(shop.queue(QUEUE).await.ready, 2);
    let (transaction, bodies) = handle(&tab, 10).await;
    assert_eq!(bodies, ["2", "5"]);
    transaction.commit().await.expect("it commits");
    let retained = ["0 DEFAULT 0 0", "0 DEFAULT 2 2", "0 DEFAULT 5 5"];
    assert_eq!(shop.rows(QUEUE).await, retained);
    let lane = shop.messages(QUEUE, RowFilter::default()).await.remove(0).conversation_handle;
    assert_eq!(shop.broker.end_conversation(&lane, archived()).await.expect("it ends").archived, 3);
    let archive = shop.broker.archive(&RowFilter::default(), None, Extent::All).await.expect("it can be read");
    assert_eq!(show_all(&archive.rows), retained);
    assert_eq!(tab.stats().await.expect("it can be read").counts.receives, 3);
    tab.close().await;
}

#[apply(mount)]
async fn a_run_and_its_large_bodies_are_deleted_with_its_last_row(shop: &Shop) {
    for run in [["a", "b"], ["c", "d"], ["e", "f"]] {
        enqueue_large(shop, &run, keyed("a")).await;
    }
    let stored = async || (shop.records_in(StoreName::Messages).await, shop.records_in(StoreName::Bodies).await);
    handle(&shop.broker, 1).await.0.commit().await.expect("it commits");
    for (body, left) in [("d", (3, 5)), ("c", (2, 4)), ("b", (1, 2)), ("f", (1, 1))] {
        cancel_one(shop, body).await;
        assert_eq!(stored().await, left, "after {body}");
    }
    shop.enqueue_key(QUEUE, "a", "g").await;
    handle(&shop.broker, 1).await.0.commit().await.expect("it commits");
    assert_eq!(stored().await, (1, 0), "the run went with the row before its gap");
}

#[apply(mount)]
async fn cancel_deletes_the_copies_retained_when_a_message_failed(shop: &Shop) {
    shop.retain(QUEUE, true).await;
    enqueue_large(shop, &["done", "twice", "back"], keyed("a")).await;
    handle(&shop.broker, 1).await.0.commit().await.expect("it commits");
    for _ in 0..2 {
        make_failed(&shop.broker, Then::ErrorQueue).await;
        make_failed(&shop.broker, Then::ErrorQueue).await;
        retry_now(&shop.broker, &all()).await;
    }
    make_failed(&shop.broker, Then::ErrorQueue).await;
    assert_eq!(states(&shop.broker, &all()).await, ["twice failed", "back ready"]);
    assert_eq!((shop.queue(QUEUE).await.retained, cancel(&shop.broker, &key("a")).await), (6, 2));
    assert_eq!(
        (shop.rows(QUEUE).await, shop.records_in(StoreName::Bodies).await),
        (vec!["0 DEFAULT 0 done".to_owned()], 1)
    );
}

#[apply(mount)]
async fn cancelling_a_retrying_message_lets_the_next_of_its_key_be_received(shop: &Shop) {
    enqueue_many(shop, 0..3, keyed("a")).await;
    make_retrying(&shop.broker).await;
    cancel_one(shop, "1").await;
    assert_eq!(drain(&shop.broker).await, NONE, "the head still waits");
    shop.notices();
    cancel_one(shop, "0").await;
    assert!(shop.notices().iter().any(|notice| notice.enqueued.contains(&QUEUE.into())), "readers are woken");
    assert_eq!(list(&shop.broker, &all()).await[0].attempts, 0);
    assert_eq!(drain(&shop.broker).await, ["2"]);
}

#[apply(mount)]
async fn cancel_removes_redriven_messages_and_those_outside_a_queue_that_is_off(shop: &Shop) {
    enqueue_large(shop, &["back", "inside"], keyed("a")).await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    shop.switch(QUEUE, Status::Off).await;
    shop.broker.return_to_source(&FailedFilter::default()).await.expect("it works");
    enqueue_many(shop, 0..4, keyed("a")).await;
    for body in ["2", "0", "inside", "back"] {
        cancel_one(shop, body).await;
    }
    assert_eq!(shop.outside().await, ["DEFAULT 3 1", "DEFAULT 5 3"]);
    shop.switch(QUEUE, Status::On).await;
    assert_eq!(drain(&shop.broker).await, ["1", "3"]);
}
