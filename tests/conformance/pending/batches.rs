//! Batches across keys: what one has, how it is postponed, and how a failed one is received again in parts.

use futures_util::future::join_all;
use pocket_broker::engine::Rows;

use super::super::support::custom_store::settle;
use super::costs::cost;
use super::*;

fn bodies(rows: &[Rows]) -> Vec<String> {
    rows.iter().flat_map(Rows::messages).map(|message| show_body(&message.body)).collect()
}

pub(super) async fn batch(broker: &Broker, top: u32) -> (Rc<Transaction>, Vec<String>) {
    let transaction = broker.begin().expect("the broker is open");
    let rows = transaction.receive_batch(QUEUE, top.into(), None, None).await.expect("the queue is on");
    (transaction, bodies(&rows))
}

async fn handled(broker: &Broker, top: u32) -> Vec<String> {
    let (transaction, bodies) = batch(broker, top).await;
    transaction.commit().await.expect("it commits");
    bodies
}

/// Receives a batch that fails, and returns its reservation.
async fn reserved(broker: &Broker, top: u32) -> Rc<Transaction> {
    let ((failed, _), reservation) = (batch(broker, top).await, broker.begin().expect("the broker is open"));
    reservation.reserve(&failed).expect("it is open");
    failed.withdraw().await;
    reservation
}

async fn part(broker: &Broker, reservation: &Transaction, top: u32) -> (Rc<Transaction>, Vec<String>) {
    let transaction = broker.begin().expect("the broker is open");
    let rows = transaction.receive_part(reservation, QUEUE, top.into()).await.expect("the queue is on");
    (transaction, bodies(&rows))
}

/// The first letter of each body is its key.
pub(super) async fn fill(shop: &Shop, bodies: &[&str]) {
    for body in bodies {
        shop.enqueue_key(QUEUE, &body[..1], body).await;
    }
}

#[apply(mount)]
async fn a_batch_takes_keys_by_priority_and_age_each_in_order_and_one_commit_ends_it(shop: &Shop) {
    fill(shop, &["a1", "b1", "a2", "c1", "b2", "d1"]).await;
    enqueue(shop, "urgent", EnqueueOptions { priority: 9.0, ..keyed("u") }).await;
    assert_eq!(handled(&shop.broker, 4).await, ["urgent", "a1", "a2", "b1"]);
    assert_eq!(handled(&shop.broker, 4).await, ["c1", "b2", "d1"]);
    assert_eq!(states(&shop.broker, &all()).await, NONE);
}

#[apply(mount)]
async fn a_batch_passes_over_held_and_blocked_keys(shop: &Shop) {
    fill(shop, &["a1", "a2", "b1"]).await;
    enqueue(shop, "child", after(&["b"], keyed("c"))).await;
    fill(shop, &["d1"]).await;
    let other = shop.another_tab().await;
    let (running, _) = handle(&other, 1).await;
    assert_eq!(handled(&shop.broker, 10).await, ["b1", "d1"]);
    running.commit().await.expect("it commits");
    assert_eq!(handled(&shop.broker, 10).await, ["a2", "child"]);
}

#[apply(mount)]
async fn a_batch_has_each_message_of_neighbouring_keys_of_different_lengths(shop: &Shop) {
    let bodies = ["a1", "b1", "b2", "b3", "b4", "c1", "d1", "e1", "f1", "g1", "h1", "h2"];
    fill(shop, &bodies).await;
    assert_eq!(handled(&shop.broker, 11).await, bodies[..11]);
    assert_eq!(drain(&shop.broker).await, ["h2"]);
}

#[apply(mount)]
async fn a_batch_ends_before_the_message_that_exceeds_its_bytes(shop: &Shop) {
    for (body, size) in [("a", 600e3), ("b", 400e3), ("c", 100e3), ("d", 1.0), ("e", 5e6), ("f", 1.0)] {
        let message = shop.message_of("DEFAULT", Body { size, ..Body::small(body.into()) });
        enqueue_on(&shop.broker, vec![message], keyed(body)).await.expect("it can be enqueued");
    }
    for expected in [&["a", "b"][..], &["c", "d"], &["e"], &["f"]] {
        assert_eq!(handled(&shop.broker, 100).await, expected);
    }
}

#[apply(mount)]
async fn messages_that_have_failed_share_a_batch_only_with_each_other(shop: &Shop) {
    fill(shop, &["a1", "b1", "a2", "c1", "d1"]).await;
    make_retrying(&shop.broker).await;
    make_retrying(&shop.broker).await;
    shop.pass(10_000.0).await;
    assert_eq!(handled(&shop.broker, 10).await, ["a1", "b1"]);
    assert_eq!(handled(&shop.broker, 10).await, ["a2", "c1", "d1"]);
}

#[apply(mount)]
async fn a_later_retry_postpones_every_key_and_every_unordered_message(shop: &Shop) {
    let unordered = || EnqueueOptions { ordered: false, ..EnqueueOptions::default() };
    fill(shop, &["a1", "a2", "b1"]).await;
    enqueue_many(shop, 0..40, unordered()).await;
    let (transaction, mut postponed) = batch(&shop.broker, 100).await;
    fail_with(&transaction, FailureKind::Later(Some(5_000.0)), Then::ErrorQueue, Report::default()).await;
    let rows = list(&shop.broker, &all()).await;
    assert!(rows.len() == 43 && rows.iter().all(|row| row.attempts == 0));

    enqueue(shop, "new", unordered()).await;
    shop.pass(4_999.0).await;
    assert_eq!(handled(&shop.broker, 100).await, ["new"]);
    shop.pass(1.0).await;
    let mut again = handled(&shop.broker, 100).await;
    again.sort();
    postponed.sort();
    assert_eq!(again, postponed);
}

#[apply(mount)]
async fn cancel_leaves_a_running_batch_unless_it_is_told_otherwise(shop: &Shop) {
    fill(shop, &["a1", "b1", "c1"]).await;
    let (transaction, _) = batch(&shop.broker, 10).await;
    assert_eq!(cancel(&shop.broker, &key("a")).await, 0);
    assert_eq!(shop.broker.cancel_pending(QUEUE, &key("b"), None, true).await.expect("it can be cancelled"), 1);
    assert!(transaction.commit().await.is_err() && transaction.is_lost());
    assert_eq!(handled(&shop.broker, 10).await, ["c1"], "a1 has had its last attempt");
}

#[apply(mount)]
async fn a_reservation_keeps_other_tabs_from_a_failed_batch_until_it_ends(shop: &Shop) {
    fill(shop, &["a1", "b1", "c1", "d1"]).await;
    let (reservation, other) = (reserved(&shop.broker, 4).await, shop.another_tab().await);
    let (half, received) = part(&shop.broker, &reservation, 2).await;
    assert_eq!(received, ["a1", "b1"]);
    half.withdraw().await;
    let (quarter, received) = part(&shop.broker, &reservation, 1).await;
    assert_eq!(received, ["a1"]);
    quarter.commit().await.expect("it commits");
    assert_eq!(handled(&other, 10).await, NONE);
    assert_eq!(handled(&shop.broker, 10).await, NONE);
    reservation.withdraw().await;
    assert_eq!(handled(&other, 10).await, ["b1", "c1", "d1"]);
}

#[apply(mount)]
async fn a_part_has_only_messages_of_its_batch_that_are_still_ready(shop: &Shop) {
    fill(shop, &["a1", "a2", "b1", "b2", "c1", "d1", "e1"]).await;
    let reservation = reserved(&shop.broker, 6).await;
    fill(shop, &["b3"]).await;
    assert_eq!(cancel(&shop.broker, &key("c")).await, 1);
    let (bad, _) = part(&shop.broker, &reservation, 1).await;
    fail_with(&bad, FailureKind::Ordinary, Then::Hold, Report::default()).await;
    assert_eq!(part(&shop.broker, &reservation, 10).await.1, ["b1", "b2", "d1"]);
}

#[apply(mount)]
async fn a_postponed_part_comes_again_at_its_own_size(shop: &Shop) {
    fill(shop, &["a1", "a2", "a3", "a4", "a5"]).await;
    let reservation = reserved(&shop.broker, 4).await;
    let (half, _) = part(&shop.broker, &reservation, 2).await;
    fail_with(&half, FailureKind::Later(Some(1.0)), Then::Hold, Report::default()).await;
    reservation.withdraw().await;
    shop.pass(1.0).await;
    assert_eq!(handled(&shop.broker, 4).await, ["a1", "a2"]);
    assert_eq!(handled(&shop.broker, 4).await, ["a3", "a4", "a5"]);
}

#[apply(mount_with_locks)]
async fn each_attempt_that_ends_with_its_tab_halves_the_next_batch(shop: &Shop) {
    fill(shop, &["a", "b", "c", "d", "e", "f", "g", "h"]).await;
    let mut tabs = Vec::new();
    for size in [8, 4, 2, 1, 1] {
        // Without locks, a tab that never ends its transaction is like one that has died.
        let tab = shop.tab_without_locks().await;
        let (transaction, received) = batch(&tab, 8).await;
        assert_eq!(received.len(), size);
        tabs.push((tab, transaction));
    }
    for (tab, _) in tabs {
        tab.close().await;
    }
}

#[apply(mount_with_locks)]
async fn the_next_batch_is_received_in_one_storage_transaction_whatever_else_waits(shop: &Shop) {
    let mut costs = Vec::new();
    for (top, keys) in [(10, 60), (10, 600), (100, 300)] {
        join_all((0..keys).map(async |key| shop.enqueue_key(QUEUE, &key.to_string(), "m").await)).await;
        handled(&shop.broker, top).await;
        settle().await;
        let mut next = None;
        costs.push(cost(shop, async { next = Some(batch(&shop.broker, top).await) }).await);
        let (transaction, received) = next.expect("it has run");
        assert_eq!(received.len(), top as usize);
        transaction.commit().await.expect("it commits");
        cancel(&shop.broker, &all()).await;
    }
    assert_eq!((costs[0], costs[0].0, costs[2].0), (costs[1], 1, 1));
}
