//! Cancelling and replacing while a handler runs, in this tab or another.

use pocket_broker::error::ErrorCode;
use pocket_broker::store::Operation;
use pocket_broker::{FailedFilter, FailureKind, Report};

use super::super::support::shop::{Shop, keyed, refused, show_all, top_of};
use super::*;

fn replace() -> Options {
    replacing(keyed("a"))
}

#[apply(mount)]
async fn cancel_and_replace_skip_running_messages_and_remove_those_behind_them(shop: &Shop) {
    let other = shop.another_tab().await;
    for tab in [&shop.broker, &other] {
        enqueue_many(shop, 0..5, keyed("a")).await;
        let (transaction, bodies) = handle(tab, 2).await;
        assert_eq!(bodies, ["0", "1"]);
        assert_eq!(cancel(&shop.broker, &id_of(&shop.broker, "1").await).await, 0);
        assert_eq!(cancel(&shop.broker, &id_of(&shop.broker, "2").await).await, 1);
        assert_eq!(cancel(&shop.broker, &all()).await, 2);
        enqueue(shop, "replaced", replace()).await;
        enqueue(shop, "new", replace()).await;
        assert_eq!(states(&shop.broker, &all()).await, ["0 ready", "1 ready", "new ready"]);
        shop.assert_sound().await;
        transaction.commit().await.expect("the handler wins");
        assert_eq!(drain(&shop.broker).await, ["new"]);
    }
    other.close().await;
}

#[apply(mount)]
async fn cancel_skips_the_messages_of_every_receive_of_an_open_transaction(shop: &Shop) {
    enqueue_many(shop, 0..4, keyed("a")).await;
    enqueue_many(shop, 4..6, keyed("b")).await;
    let (transaction, _) = handle(&shop.broker, 1).await;
    assert_eq!(cancel(&shop.broker, &id_of(&shop.broker, "1").await).await, 1);
    for (top, expected) in [(2, vec!["0 DEFAULT 2 2", "0 DEFAULT 3 3"]), (1, vec!["0 DEFAULT 0 4"])] {
        assert_eq!(show_all(&transaction.receive(QUEUE, top_of(top)).await.expect("it receives")), expected);
    }
    assert_eq!(cancel(&shop.broker, &all()).await, 1, "only the last was not received");
    transaction.commit().await.expect("the handler wins");
    assert_eq!(states(&shop.broker, &all()).await, NONE);
}

#[apply(mount)]
async fn cancel_skips_a_lane_message_that_a_transaction_received_after_a_dialog(shop: &Shop) {
    shop.order("order").await;
    shop.enqueue_key(QUEUE, "a", "a1").await;
    let (transaction, _) = handle(&shop.broker, 1).await;
    assert_eq!(show_all(&transaction.receive(QUEUE, top_of(1)).await.expect("it receives")), ["0 DEFAULT 0 a1"]);
    assert_eq!(cancel(&shop.broker, &all()).await, 0);
    transaction.commit().await.expect("the handler wins");
}

#[apply(mount)]
async fn cancel_skips_a_running_redriven_message(shop: &Shop) {
    enqueue_many(shop, 0..3, keyed("a")).await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    assert_eq!(retry_now(&shop.broker, &all()).await, 2);
    let (transaction, bodies) = handle(&shop.broker, 1).await;
    assert_eq!((bodies, cancel(&shop.broker, &key("a")).await), (vec!["0".to_owned()], 2));
    transaction.commit().await.expect("the handler wins, although the cursor has moved");
    assert_eq!(states(&shop.broker, &all()).await, NONE);
}

#[apply(mount)]
async fn cancelling_a_redriven_message_leaves_the_running_one_protected(shop: &Shop) {
    enqueue_many(shop, 0..2, keyed("a")).await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    let (transaction, _) = handle(&shop.broker, 1).await;
    shop.broker.return_to_source(&FailedFilter::default()).await.expect("it works");
    assert_eq!((cancel(&shop.broker, &all()).await, cancel(&shop.broker, &all()).await), (1, 0));
    transaction.commit().await.expect("the handler wins");
}

#[apply(mount)]
async fn a_message_can_be_cancelled_once_its_attempt_has_ended(shop: &Shop) {
    for how in 0..3 {
        shop.enqueue_key(QUEUE, "a", "a1").await;
        let (transaction, _) = handle(&shop.broker, 1).await;
        match how {
            0 => transaction.rollback(),
            1 => transaction.fail(None).await,
            _ => drop(fail_with(&transaction, FailureKind::Later(None), Then::Hold, Report::default()).await),
        }
        assert_eq!(cancel(&shop.broker, &key("a")).await, 1, "{how}");
    }
}

#[apply(mount)]
async fn a_transaction_that_replaces_leaves_a_running_message(shop: &Shop) {
    let tab = shop.another_tab().await;
    enqueue_many(shop, 0..2, keyed("a")).await;
    let (handler, _) = handle(&tab, 1).await;
    let transaction = shop.broker.begin().expect("it is open");
    enqueue_in(&transaction, shop.message("DEFAULT", "new"), replace()).await.expect("it is accepted");
    transaction.commit().await.expect("it commits");
    handler.commit().await.expect("the handler wins");
    assert_eq!(drain(&shop.broker).await, ["new"]);
    tab.close().await;
}

#[apply(mount_with_locks)]
async fn the_message_of_a_dead_tab_can_be_cancelled_and_its_commit_is_refused(shop: &Shop) {
    let tab = shop.another_tab().await;
    enqueue_many(shop, 0..3, keyed("a")).await;
    let (frozen, _) = handle(&tab, 3).await;
    shop.host_locks().of_tab(2).slip();
    assert_eq!(cancel(&shop.broker, &id_of(&shop.broker, "1").await).await, 1);
    refused(frozen.commit().await, ErrorCode::TransactionClosed);
    assert_eq!(drain(&shop.broker).await, ["0", "2"]);
    tab.close().await;
}

#[apply(mount_with_locks)]
async fn cancelling_the_message_of_a_dead_tab_resets_the_rollback_count(shop: &Shop) {
    let tab = shop.another_tab().await;
    enqueue_many(shop, 0..2, keyed("a")).await;
    handle(&shop.broker, 1).await.0.fail(None).await;
    let (_dead, _) = handle(&tab, 2).await;
    shop.host_locks().of_tab(2).slip();
    assert_eq!(shop.queue(QUEUE).await.consecutive_rollbacks, 1);
    assert_eq!(cancel(&shop.broker, &id_of(&shop.broker, "0").await).await, 1);
    assert_eq!(shop.queue(QUEUE).await.consecutive_rollbacks, 0);
    tab.close().await;
}

#[apply(mount)]
async fn after_a_rollback_the_message_of_its_second_lane_can_be_replaced(shop: &Shop) {
    shop.enqueue_key(QUEUE, "b", "b1").await;
    shop.enqueue_key(QUEUE, "a", "a1").await;
    let (handler, _) = handle(&shop.broker, 1).await;
    assert_eq!(handler.receive(QUEUE, top_of(1)).await.expect("it receives").len(), 1);
    handler.rollback();
    let transaction = shop.broker.begin().expect("it is open");
    enqueue_in(&transaction, shop.message("DEFAULT", "new"), replace()).await.expect("it is accepted");
    transaction.commit().await.expect("it commits");
    assert_eq!(drain(&shop.broker).await, ["b1", "new"]);
}

#[apply(mount_with_locks)]
async fn a_late_failure_after_a_takeover_does_not_let_cancel_remove_a_running_message(shop: &Shop) {
    let tab = shop.another_tab().await;
    enqueue_many(shop, 0..2, keyed("a")).await;
    let (late, _) = handle(&tab, 1).await;
    shop.host_locks().of_tab(2).slip();
    handle(&shop.broker, 1).await.0.commit().await.expect("it commits");
    let (running, _) = handle(&shop.broker, 1).await;
    late.fail(None).await;
    assert_eq!(cancel(&shop.broker, &all()).await, 0);
    running.commit().await.expect("the handler wins");
    tab.close().await;
}

/// A busy reader always has some message in flight. Asking about each new one would never end.
#[apply(mount_with_locks)]
async fn cancel_asks_for_locks_only_once(shop: &Shop) {
    let tab = shop.another_tab().await;
    for number in 0..20 {
        shop.enqueue_key(QUEUE, &number.to_string(), "m").await;
    }
    let (first, _) = handle(&tab, 1).await;
    shop.faults.reset_counts();
    let (cancelled, (second, bodies)) = futures_util::future::join(cancel(&shop.broker, &all()), handle(&tab, 1)).await;
    assert_eq!((cancelled, bodies.len()), (18, 1), "the second handler began between the two runs");
    assert_eq!(shop.faults.calls(Operation::Begin), 3, "two runs of the cancel, and the receive");
    first.commit().await.expect("the handler wins");
    second.commit().await.expect("the handler wins");
    tab.close().await;
}
