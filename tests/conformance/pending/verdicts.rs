//! `fail_message`: what one commit does with a batch of which some messages have failed.

use pocket_broker::engine::FailureKind::{Later, Ordinary, Unrecoverable};
use pocket_broker::engine::definitions::QueueOptions;
use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::{Failure, Finally, Next, Rows};

use super::batches::fill;
use super::costs::cost;
use super::*;

fn unordered() -> EnqueueOptions {
    EnqueueOptions { ordered: false, ..EnqueueOptions::default() }
}

/// Receives a batch, and fails the messages with these bodies.
async fn judged_by(shop: &Shop, finally: Finally, verdicts: &[(&str, FailureKind)]) -> Rc<Transaction> {
    let transaction = shop.broker.begin().expect("the broker is open");
    let rows = transaction.receive_batch(QUEUE, 100.0, None, None).await.expect("the queue is on");
    for (body, kind) in verdicts {
        let found = rows.iter().flat_map(Rows::messages).find(|message| show_body(&message.body) == *body);
        let failure = Failure { message_id: found.expect("it is in the batch").message_id, ..failure(*kind) };
        let policy = Recoverability { finally, ..Recoverability::default() };
        transaction.fail_message(failure, policy, Report::default(), false).expect("it is in the batch");
    }
    transaction
}

async fn judged(shop: &Shop, verdicts: &[(&str, FailureKind)]) -> Rc<Transaction> {
    judged_by(shop, Finally::ErrorQueue, verdicts).await
}

/// The pending messages, sorted, each as "body state attempts".
async fn left(shop: &Shop) -> Vec<String> {
    let show = |row: &PendingMessage| format!("{} {} {}", show_body(&row.body), row.state.name(), row.attempts);
    let mut rows = Vec::from_iter(list(&shop.broker, &all()).await.iter().map(show));
    rows.sort();
    rows
}

async fn commit(shop: &Shop, verdicts: &[(&str, FailureKind)]) -> Vec<String> {
    judged(shop, verdicts).await.commit().await.expect("it commits");
    left(shop).await
}

async fn retain(shop: &Shop, retention: bool) {
    let options = QueueOptions { retention: Some(retention), ..QueueOptions::default() };
    shop.broker.alter_queue(QUEUE, options).await.expect("it can be altered");
}

#[apply(mount)]
async fn later_messages_of_a_key_stay_and_only_a_first_one_has_its_failure_counted(shop: &Shop) {
    fill(shop, &["a1", "a2", "a3", "b1", "b2", "b3", "b4", "c1"]).await;
    let refused = ["a3", "b1", "b2", "b4"].map(|body| (body, Unrecoverable));
    assert_eq!(
        commit(shop, &[&refused[..], &[("a2", Later(None))]].concat()).await,
        ["a2 retrying 0", "a3 ready 0", "b1 failed 1", "b2 failed 1", "b3 ready 0", "b4 ready 0"]
    );
    assert!(list(&shop.broker, &all()).await.iter().all(|row| row.may_be_applied() && !row.is_running()));
    shop.pass(1_000.0).await;
    assert_eq!(drain(&shop.broker).await, ["a2", "a3", "b3", "b4"]);
}

#[apply(mount)]
async fn unordered_messages_hold_up_no_other_even_after_a_redrive(shop: &Shop) {
    let bodies = Vec::from_iter((10..90).map(|number| number.to_string()));
    for (retention, is_redriven) in [(false, false), (false, true), (true, false), (true, true)] {
        retain(shop, retention).await;
        enqueue_many(shop, 10..90, unordered()).await;
        if is_redriven {
            commit(shop, &Vec::from_iter(bodies.iter().map(|body| (&**body, Unrecoverable)))).await;
            assert_eq!(retry_now(&shop.broker, &all()).await, 80);
        }
        let verdicts = [("10", Ordinary), ("11", Later(None)), ("50", Unrecoverable)];
        assert_eq!(commit(shop, &verdicts).await, ["10 ready 1", "11 retrying 0", "50 failed 1"]);
        cancel(&shop.broker, &all()).await;
    }
}

#[apply(mount)]
async fn a_run_with_gaps_and_large_bodies_is_cut_at_the_failed_message(shop: &Shop) {
    for retention in [false, true] {
        retain(shop, retention).await;
        enqueue_large(shop, &["1", "2", "3", "4", "5", "6"], keyed("a")).await;
        cancel(&shop.broker, &id_of(&shop.broker, "2").await).await;
        assert_eq!(commit(shop, &[("4", Unrecoverable)]).await, ["4 failed 1", "5 ready 0", "6 ready 0"]);
        retry_now(&shop.broker, &all()).await;
        assert_eq!(commit(shop, &[("6", Ordinary)]).await, ["6 ready 1"]);
        assert_eq!(drain(&shop.broker).await, ["6"]);
    }
}

#[apply(mount)]
async fn a_failed_message_keeps_its_dependents_and_yields_to_its_replacement(shop: &Shop) {
    fill(shop, &["a1", "b1", "c1", "c2", "c3"]).await;
    enqueue(shop, "of a", after(&["a"], keyed("x"))).await;
    enqueue(shop, "of b", after(&["b"], keyed("y"))).await;
    let transaction = judged(shop, &[("a1", Unrecoverable), ("c2", Ordinary), ("c3", Ordinary)]).await;
    enqueue(shop, "c4", replacing(keyed("c"))).await;
    transaction.commit().await.expect("it commits");
    assert_eq!(drain(&shop.broker).await, ["of b", "c4"]);
}

#[apply(mount)]
async fn a_handler_can_replace_the_message_that_it_has_failed(shop: &Shop) {
    for retention in [false, true] {
        retain(shop, retention).await;
        for kind in [Ordinary, Later(None), Unrecoverable] {
            enqueue_large(shop, &["a1", "a2"], keyed("a")).await;
            enqueue(shop, "child", after(&["a"], keyed("x"))).await;
            let (transaction, merged) = (judged(shop, &[("a2", kind)]).await, shop.message("DEFAULT", "merged"));
            enqueue_in(&transaction, merged, replacing(keyed("a"))).await.expect("it can be enqueued");
            transaction.commit().await.expect("it commits");
            assert_eq!(drain(&shop.broker).await, ["merged", "child"]);
            assert_eq!(left(shop).await, NONE);
        }
    }
}

#[apply(mount)]
async fn other_verbs_do_not_commit_if_a_message_stays_that_has_not_failed(shop: &Shop) {
    fill(shop, &["a1", "a2", "b1"]).await;
    let transaction = judged(shop, &[("a1", Ordinary)]).await;
    enqueue_in(&transaction, shop.message("DEFAULT", "for a2"), keyed("x")).await.expect("it can be enqueued");
    assert_eq!(transaction.commit().await.map_err(|error| error.code()), Err(ErrorCode::InvalidArgument));
    assert!(transaction.is_open());
    transaction.withdraw().await;

    let transaction = judged(shop, &[("a1", Ordinary), ("a2", Ordinary)]).await;
    enqueue_in(&transaction, shop.message("DEFAULT", "for b1"), keyed("x")).await.expect("it can be enqueued");
    transaction.commit().await.expect("it commits");
    assert_eq!(left(shop).await, ["a1 ready 1", "a2 ready 0", "for b1 ready 0"]);

    let transaction = judged(shop, &[("a1", Ordinary)]).await;
    transaction.receive(QUEUE, top_of(1)).await.expect("the queue is on");
    assert_eq!(transaction.commit().await.map_err(|error| error.code()), Err(ErrorCode::InvalidArgument));
}

#[apply(mount)]
async fn a_cancelled_message_refuses_the_commit_although_it_has_failed(shop: &Shop) {
    fill(shop, &["a1", "a2", "b1"]).await;
    let transaction = judged(shop, &[("a1", Unrecoverable)]).await;
    shop.broker.cancel_pending(QUEUE, &id_of(&shop.broker, "a1").await, None, true).await.expect("it can be cancelled");
    assert!(transaction.commit().await.is_err() && transaction.is_lost());
    assert_eq!(left(shop).await, ["a2 ready 0", "b1 ready 0"]);
}

#[apply(mount)]
async fn five_failures_under_a_rollback_policy_switch_the_queue_off(shop: &Shop) {
    enqueue_many(shop, 0..40, unordered()).await;
    for _ in 0..5 {
        judged_by(shop, Finally::Rollback, &[("7", Ordinary)]).await.commit().await.expect("it commits");
    }
    let refused = shop.broker.receive(QUEUE, top_of(1), None).await.map(drop).map_err(|error| error.code());
    assert_eq!((refused, left(shop).await), (Err(ErrorCode::QueueDisabled), vec!["7 ready 5".into()]));
}

#[apply(mount_with_locks)]
async fn all_verdicts_share_one_storage_transaction(shop: &Shop) {
    fill(shop, &["a1", "b1", "c1", "d1"]).await;
    let transaction = judged(shop, &[("c1", Unrecoverable), ("b1", Ordinary)]).await;
    assert_eq!(cost(shop, async { transaction.commit().await.expect("it commits") }).await.0, 1);
    let next = Vec::from_iter(transaction.counted_failures().iter().map(|counted| counted.next));
    assert_eq!(next, [Next::Immediate, Next::ErrorQueue]);
    assert_eq!(left(shop).await, ["b1 ready 1", "c1 failed 1"]);
}
