//! Cancelling messages that a transaction has received.

use std::cell::Cell;
use std::pin::pin;

use futures_util::FutureExt;
use futures_util::future::join;
use pocket_broker::engine::ReceiveOptions;
use pocket_broker::engine::error::ErrorCode;

use super::super::support::shop::{Shop, keyed, refused};
use super::*;

async fn cancel_running(broker: &Broker, filter: &PendingFilter) -> u64 {
    broker.cancel_pending(QUEUE, filter, None, true).await.expect("it can be cancelled")
}

#[apply(mount)]
async fn the_commit_of_a_cancelled_message_is_refused_and_stores_nothing(shop: &Shop) {
    let other = shop.another_tab().await;
    for tab in [&shop.broker, &other] {
        for by in ["all", "key", "id"] {
            enqueue(shop, "a1", keyed("a")).await;
            let (transaction, _) = handle(tab, 1).await;
            enqueue_in(&transaction, shop.message("DEFAULT", "b1"), keyed("b")).await.expect("it is accepted");
            let filter = match by {
                "all" => all(),
                "key" => key("a"),
                _ => id_of(&shop.broker, "a1").await,
            };
            assert_eq!(cancel_running(&shop.broker, &filter).await, 1, "{by}");
            enqueue(shop, "a2", keyed("a")).await;
            refused(transaction.commit().await, ErrorCode::TransactionClosed);
            assert_eq!(drain(&shop.broker).await, ["a2"]);
        }
    }
    other.close().await;
}

#[apply(mount)]
async fn cancel_running_does_not_count_a_message_that_is_already_consumed(shop: &Shop) {
    enqueue(shop, "a1", keyed("a")).await;
    let filter = id_of(&shop.broker, "a1").await;
    handle(&shop.broker, 1).await.0.commit().await.expect("it commits");
    assert_eq!(cancel_running(&shop.broker, &filter).await, 0);
}

#[apply(mount)]
async fn cancelling_one_running_message_lets_the_rest_of_its_batch_be_received_again(shop: &Shop) {
    for (cancelled, left) in [("0", ["1", "2"]), ("1", ["0", "2"])] {
        enqueue_many(shop, 0..3, keyed("a")).await;
        let (transaction, _) = handle(&shop.broker, 2).await;
        assert_eq!(cancel_running(&shop.broker, &id_of(&shop.broker, cancelled).await).await, 1);
        shop.assert_sound().await;
        refused(transaction.commit().await, ErrorCode::TransactionClosed);
        assert_eq!(drain(&shop.broker).await, left);
    }
}

#[apply(mount)]
async fn only_a_transaction_whose_message_was_cancelled_is_lost(shop: &Shop) {
    enqueue_many(shop, 0..3, keyed("a")).await;
    let (transaction, _) = handle(&shop.broker, 1).await;
    transaction.receive(QUEUE, top_of(1)).await.expect("it receives");
    let was_lost = Rc::new(Cell::new(false));
    let noted = Rc::clone(&was_lost);
    transaction.on_lost(move |_| noted.set(true));

    assert_eq!(cancel_running(&shop.broker, &id_of(&shop.broker, "2").await).await, 1);
    transaction.check_received().await.expect("its own messages are still there");
    assert!(!was_lost.get());

    assert_eq!(cancel_running(&shop.broker, &id_of(&shop.broker, "1").await).await, 1);
    refused(transaction.check_received().await, ErrorCode::TransactionClosed);
    assert!(was_lost.get() && transaction.is_lost());
    assert_eq!(drain(&shop.broker).await, ["0"]);
}

#[apply(mount_with_leases)]
async fn a_message_that_another_tab_took_over_and_finished_is_not_reported_as_cancelled(shop: &Shop) {
    let other = shop.another_tab().await;
    enqueue(shop, "a1", keyed("a")).await;
    let (frozen, _) = handle(&other, 1).await;
    shop.clock().advance(200_000.0);
    handle(&shop.broker, 1).await.0.commit().await.expect("it takes over");
    let error = frozen.check_received().await.expect_err("its message is gone");
    assert!(error.to_string().contains("another tab took the group over"), "{error}");
    other.close().await;
}

#[apply(mount)]
async fn check_received_during_a_receive_covers_the_messages_of_that_receive(shop: &Shop) {
    let transaction = shop.broker.begin().expect("it is open");
    let mut receive = pin!(transaction.receive(QUEUE, ReceiveOptions { timeout: Some(f64::INFINITY), ..top_of(1) }));
    let mut check = pin!(transaction.check_received());
    assert!(receive.as_mut().now_or_never().is_none() && check.as_mut().now_or_never().is_none());
    let (received, ()) = join(receive, enqueue(shop, "a1", keyed("a"))).await;
    assert_eq!((received.expect("it receives").len(), cancel_running(&shop.broker, &all()).await), (1, 1));
    refused(check.await, ErrorCode::TransactionClosed);
}

#[apply(mount)]
async fn cancel_running_cancels_a_running_redriven_message(shop: &Shop) {
    enqueue_many(shop, 0..2, keyed("a")).await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    assert_eq!(retry_now(&shop.broker, &all()).await, 1);
    let (transaction, bodies) = handle(&shop.broker, 1).await;
    assert_eq!(
        (bodies, cancel_running(&shop.broker, &id_of(&shop.broker, "0").await).await),
        (vec!["0".to_owned()], 1)
    );
    refused(transaction.commit().await, ErrorCode::TransactionClosed);
    assert_eq!(drain(&shop.broker).await, ["1"]);
}

#[apply(mount)]
async fn a_failure_after_the_cancel_does_not_count_against_the_next_message(shop: &Shop) {
    enqueue_many(shop, 0..2, keyed("a")).await;
    let (transaction, _) = handle(&shop.broker, 1).await;
    assert_eq!(cancel_running(&shop.broker, &id_of(&shop.broker, "0").await).await, 1);
    drop(fail_with(&transaction, FailureKind::Unrecoverable, Then::Hold, Report::default()).await);
    let next = list(&shop.broker, &all()).await.pop().expect("it is pending");
    assert_eq!((next.state.name(), next.attempts, next.may_be_applied()), ("ready", 0, false));
}

#[apply(mount)]
async fn cancelling_a_running_message_puts_its_dependents_on_hold(shop: &Shop) {
    enqueue(shop, "parent", keyed("a")).await;
    enqueue(shop, "child", after(&["a"], keyed("b"))).await;
    let (transaction, _) = handle(&shop.broker, 1).await;
    assert_eq!(cancel_running(&shop.broker, &key("a")).await, 1);
    refused(transaction.commit().await, ErrorCode::TransactionClosed);
    assert_eq!(states(&shop.broker, &all()).await, ["child failed"]);
}
