//! Cancelling or replacing a timer that has fired and is unread.

use futures_util::future::join;
use pocket_broker::engine::body::{Body, Value};
use pocket_broker::engine::definitions::Status;
use pocket_broker::engine::store::StoreName;
use pocket_broker::engine::{FailureKind, Recoverability, TimerOptions, Transaction};

use super::super::failures::recoverability::failure;
use super::super::support::shop::{Shop, begin, named, receive};

async fn cancel(shop: &Shop, handle: &str) {
    shop.broker.begin_conversation_timer(handle, None, named("", None)).await.expect("it can be cancelled");
}

async fn cancel_in(transaction: &Transaction, handle: &str) {
    transaction.begin_conversation_timer(handle, None, named("", None)).await.expect("it can be cancelled");
}

async fn fire(shop: &Shop, handle: &str) {
    shop.timer_of(handle, 0.0, "").await;
    assert_eq!(shop.pass(0.0).await, 1);
}

#[apply(mount)]
async fn d08_a_timer_that_fires_while_a_handler_cancels_it_is_not_received(shop: &Shop) {
    for before_the_cancel in [1_000.0, 0.0] {
        let dialog = shop.order("paid").await;
        shop.timer_of(&dialog.target, 1_000.0, "").await;
        let transaction = begin(shop);
        assert_eq!(receive(&transaction, "kitchen").await, ["0 Order 0 paid"]);
        let fired = shop.pass(before_the_cancel).await;
        cancel_in(&transaction, &dialog.target).await;
        assert_eq!(fired + shop.pass(1_000.0).await, 1);
        assert_eq!(receive(&transaction, "kitchen").await, [""; 0]);
        transaction.commit().await.expect("it commits");
        assert_eq!(shop.rows("kitchen").await, [""; 0]);
    }
}

#[apply(mount)]
async fn a_cancel_that_rolls_back_leaves_the_fired_timer(shop: &Shop) {
    let handle = shop.begin().await.handle;
    fire(shop, &handle).await;
    let transaction = begin(shop);
    cancel_in(&transaction, &handle).await;
    transaction.rollback();
    assert_eq!(shop.receive("counter").await, ["0 DialogTimer 0"]);
}

#[apply(mount)]
async fn a_new_timer_replaces_only_the_fired_one_of_its_name(shop: &Shop) {
    shop.retain("counter", true).await;
    let handle = shop.begin().await.handle;
    for (name, body) in [("a", "old"), ("b", "other"), ("a", "new")] {
        shop.broker.begin_conversation_timer(&handle, Some(0.0), named(name, Some(body))).await.expect("it begins");
        assert_eq!(shop.pass(0.0).await, 1);
    }
    assert_eq!(shop.rows("counter").await, ["1 DialogTimer 0 other", "1 DialogTimer 0 new"]);
}

#[apply(mount)]
async fn a_handler_can_restart_the_timer_that_it_has_received(shop: &Shop) {
    shop.retain("counter", true).await;
    let handle = shop.begin().await.handle;
    fire(shop, &handle).await;
    let transaction = begin(shop);
    receive(&transaction, "counter").await;
    transaction.begin_conversation_timer(&handle, Some(5.0), named("", None)).await.expect("it begins");
    transaction.commit().await.expect("it commits");
    shop.pass(5.0).await;
    assert_eq!(shop.rows("counter").await, ["0 DialogTimer 0", "1 DialogTimer 0"]);
}

#[apply(mount)]
async fn a_cancel_removes_a_held_timer_with_its_large_body(shop: &Shop) {
    let handle = shop.begin().await.handle;
    let body = Body { size: 100_000.0, ..Body::small(Value::from("large")) };
    let options = TimerOptions { body, ..TimerOptions::default() };
    shop.broker.begin_conversation_timer(&handle, Some(5.0), options).await.expect("it begins");
    shop.switch("counter", Status::Off).await;
    assert_eq!(shop.pass(5.0).await, 1);
    cancel(shop, &handle).await;
    shop.switch("counter", Status::On).await;
    assert_eq!((shop.rows("counter").await.len(), shop.records_in(StoreName::Bodies).await), (0, 0));
}

#[apply(mount)]
async fn cancelling_a_failing_timer_frees_the_messages_behind_it(shop: &Shop) {
    let dialog = shop.order("paid").await;
    fire(shop, &dialog.target).await;
    let transaction = begin(shop);
    receive(&transaction, "kitchen").await;
    transaction
        .recover(failure(FailureKind::Unrecoverable), Recoverability::default(), Default::default(), false)
        .await
        .expect("it counts");
    assert_eq!(shop.receive("kitchen").await, [""; 0]);
    cancel(shop, &dialog.target).await;
    assert_eq!(shop.receive("kitchen").await, ["0 Order 0 paid"]);
}

#[apply(mount)]
async fn a_cancel_that_races_with_the_poll_leaves_nothing_of_a_lane(shop: &Shop) {
    shop.enqueue_key("house", "a", "a1").await;
    let handle = shop.messages("house", Default::default()).await.remove(0).conversation_handle;
    shop.timer_of(&handle, 5.0, "").await;
    shop.receive("house").await;
    assert_eq!(join(shop.pass(5.0), cancel(shop, &handle)).await.0, 1);
    assert_eq!((shop.records_in(StoreName::Messages).await, shop.records_in(StoreName::Conversations).await), (0, 0));
}
