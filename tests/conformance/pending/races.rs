//! Cancelling and replacing while a handler runs, in this tab or another, and cancelling in a transaction.

use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::store::Operation;
use pocket_broker::engine::{FailedFilter, FailureKind, Report};

use super::super::support::shop::{Shop, begin, keyed, refused, show_all, top_of};
use super::*;

fn replace() -> EnqueueOptions {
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

// ── in a transaction ──

async fn cancel_in(transaction: &Transaction, filter: &PendingFilter) -> u64 {
    transaction.cancel_pending(QUEUE, filter, None).await.expect("it can be cancelled")
}

#[apply(mount)]
async fn a_transaction_cancels_at_its_commit_and_not_after_a_rollback(shop: &Shop) {
    one_in_each_state(shop, "a").await;
    one_in_each_state(shop, "b").await;
    for commits in [false, true] {
        let transaction = begin(shop);
        assert_eq!((cancel_in(&transaction, &key("a")).await, cancel_in(&transaction, &key("a")).await), (4, 0));
        for body in ["b1", "b2", "b4"] {
            let id = id_of(&shop.broker, body).await;
            assert_eq!((cancel_in(&transaction, &id).await, cancel_in(&transaction, &id).await), (1, 0), "{body}");
        }
        assert_eq!(count(&shop.broker, &all()).await, 8);
        if commits {
            transaction.commit().await.expect("nothing has interfered");
        }
    }
    assert_eq!(states(&shop.broker, &all()).await, ["b3 ready"]);
}

#[apply(mount)]
async fn a_transaction_cancels_what_it_has_enqueued_before_but_not_after(shop: &Shop) {
    futures_util::future::join_all((0..300).map(async |n| shop.enqueue_key(QUEUE, &n.to_string(), "old").await)).await;
    let transaction = begin(shop);
    let add = async |body, options: EnqueueOptions| {
        let ids = enqueue_in(&transaction, shop.message("DEFAULT", body), options).await.expect("there is room");
        PendingFilter { message_id: Some(ids[0].to_string().into()), ..all() }
    };
    add("ready", keyed("a")).await;
    add("delayed", delayed("a", 1_000.0)).await;
    assert_eq!(cancel_in(&transaction, &all()).await, 302);
    let (first, later) = (add("first", keyed("a")).await, add("later", delayed("a", 1_000.0)).await);
    add("second", keyed("a")).await;
    assert_eq!(cancel_in(&transaction, &key("b")).await, 0);
    assert_eq!((cancel_in(&transaction, &first).await, cancel_in(&transaction, &later).await), (1, 1));
    assert_eq!(transaction.count(QUEUE, &Default::default()).await.expect("it is open"), 1);
    transaction.commit().await.expect("nothing has interfered");
    assert_eq!(states(&shop.broker, &all()).await, ["second ready"]);
}

#[apply(mount)]
async fn a_transactions_cancel_by_id_follows_its_own_message_when_another_takes_its_row(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "old").await;
    let transaction = begin(shop);
    let ids = enqueue_in(&transaction, shop.message("DEFAULT", "own"), keyed("a")).await.expect("there is room");
    assert_eq!(
        cancel_in(&transaction, &PendingFilter { message_id: Some(ids[0].to_string().into()), ..all() }).await,
        1
    );
    shop.enqueue_key(QUEUE, "a", "other").await;
    transaction.commit().await.expect("its message is there");
    assert_eq!(drain(&shop.broker).await, ["old", "other"]);
}

#[apply(mount)]
async fn a_handler_cancels_the_rest_of_its_key_and_can_still_use_its_lane(shop: &Shop) {
    for has_timer in [false, true] {
        enqueue_many(shop, 0..3, keyed("a")).await;
        let lane = shop.messages(QUEUE, Default::default()).await.remove(0).conversation_handle;
        let (transaction, _) = handle(&shop.broker, 1).await;
        assert_eq!(cancel_in(&transaction, &key("a")).await, 2);
        if has_timer {
            transaction.begin_conversation_timer(&lane, Some(5.0), Default::default()).await.expect("it exists");
        }
        transaction.commit().await.expect("nothing has interfered");
        assert_eq!((count(&shop.broker, &all()).await, shop.info(&lane).await.is_some()), (0, has_timer));
    }
}

#[apply(mount)]
async fn a_transaction_does_not_receive_what_it_has_cancelled(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "a1").await;
    shop.enqueue_key(QUEUE, "b", "b1").await;
    let transaction = begin(shop);
    assert_eq!(cancel_in(&transaction, &key("a")).await, 1);
    assert_eq!(show_all(&transaction.receive(QUEUE, top_of(1)).await.expect("it is on")), ["0 DEFAULT 0 b1"]);
    transaction.commit().await.expect("nothing has interfered");
    assert_eq!(count(&shop.broker, &all()).await, 0);
}

#[apply(mount)]
async fn a_transaction_fails_if_another_tab_takes_a_message_that_it_has_counted_as_cancelled(shop: &Shop) {
    enqueue_many(shop, 0..2, keyed("a")).await;
    let transaction = begin(shop);
    enqueue_in(&transaction, shop.message("DEFAULT", "refund"), keyed("b")).await.expect("there is room");
    assert_eq!(cancel_in(&transaction, &key("a")).await, 2);
    let other_tab = shop.another_tab().await;
    let (running, _) = handle(&other_tab, 1).await;
    refused(transaction.commit().await, ErrorCode::Conflict);
    assert_eq!(states(&shop.broker, &all()).await, ["0 ready", "1 ready"]);

    let again = begin(shop);
    assert_eq!(cancel_in(&again, &key("a")).await, 1);
    again.commit().await.expect("it leaves the running message");
    running.commit().await.expect("its message has stayed");
    assert_eq!(count(&shop.broker, &all()).await, 0);
    other_tab.close().await;
}
