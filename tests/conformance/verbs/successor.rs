//! A reader that receives its next messages in the storage transaction of its commit.

use std::rc::Rc;

use futures_util::future::{join, join_all};
use pocket_broker::engine::error::{Error, ErrorCode, Result};
use pocket_broker::engine::store::{Fault, Operation, StoreName};
use pocket_broker::engine::{Broker, EnqueueOptions, PendingFilter, ReceiveOptions, Rows, Transaction};

use super::super::support::shop::{Shop, begin, keyed, refused, show_body, top_of};

const QUEUE: &str = "kitchen";

/// An open transaction, and the body that it has received.
type Reader = (Rc<Transaction>, String);

fn body(rows: &[Rows]) -> Option<String> {
    rows.iter().flat_map(Rows::messages).map(|message| show_body(&message.body)).next()
}

async fn start(broker: &Broker) -> Option<Reader> {
    let transaction = broker.begin().expect("the broker is open");
    let rows = transaction.receive(QUEUE, top_of(1)).await.expect("the queue is on");
    Some((transaction, body(&rows)?))
}

async fn try_next(broker: &Broker, previous: &Transaction) -> (Result<()>, Option<Reader>) {
    let next = broker.begin().expect("the broker is open");
    let (committed, rows) = join(previous.commit(), next.receive_after(previous, QUEUE, Some(1.0))).await;
    (committed, rows.ok().and_then(|rows| body(&rows)).map(|body| (next, body)))
}

async fn next(broker: &Broker, previous: &Transaction) -> Option<Reader> {
    let (committed, reader) = try_next(broker, previous).await;
    committed.expect("it commits");
    reader
}

/// Handles messages with so many readers until they get no more. Returns the bodies.
async fn drain(broker: &Broker, readers: usize) -> Vec<String> {
    let (mut open, mut bodies) = (Vec::new(), Vec::new());
    for _ in 0..readers {
        open.extend(start(broker).await);
    }
    while !open.is_empty() {
        bodies.extend(open.iter().map(|(_, body)| body.clone()));
        open = join_all(open.iter().map(|(reader, _)| next(broker, reader))).await.into_iter().flatten().collect();
    }
    bodies
}

async fn fill(shop: &Shop, count: u32, options: impl Fn(u32) -> EnqueueOptions) {
    let enqueue = async |number: u32| shop.enqueue_as(QUEUE, &number.to_string(), options(number)).await;
    join_all((0..count).map(enqueue)).await;
}

fn own_key(number: u32) -> EnqueueOptions {
    keyed(&number.to_string())
}

/// Storage transactions per message.
async fn cost(shop: &Shop, readers: usize, options: impl Fn(u32) -> EnqueueOptions) -> f64 {
    const COUNT: u32 = 320;
    fill(shop, COUNT, options).await;
    shop.faults.reset_counts();
    assert_eq!(u32::try_from(drain(&shop.broker, readers).await.len()), Ok(COUNT));
    f64::from(shop.faults.calls(Operation::Begin)) / f64::from(COUNT)
}

#[apply(mount_with_locks)]
async fn one_reader_needs_one_storage_transaction_per_message(shop: &Shop) {
    let costs = [
        cost(shop, 1, |_| keyed("a")).await,
        cost(shop, 1, own_key).await,
        cost(shop, 1, |_| EnqueueOptions { ordered: false, ..EnqueueOptions::default() }).await,
    ];
    assert!(costs.iter().all(|cost| *cost <= 1.1), "{costs:?}");
}

#[apply(mount_with_locks)]
async fn eight_readers_share_a_storage_transaction(shop: &Shop) {
    let costs = [
        cost(shop, 8, |number| own_key(number % 8)).await,
        cost(shop, 8, own_key).await,
        cost(shop, 8, |_| EnqueueOptions { ordered: false, ..EnqueueOptions::default() }).await,
    ];
    assert!(costs.iter().all(|cost| *cost <= 0.35), "{costs:?}");
}

#[apply(mount_with_locks)]
async fn the_ready_index_is_read_in_pages(shop: &Shop) {
    cost(shop, 1, own_key).await;
    assert!(shop.faults.reads_of(StoreName::Turns) <= 8, "{}", shop.faults.reads_of(StoreName::Turns));
}

#[apply(mount)]
async fn messages_come_in_the_order_of_a_plain_receive(shop: &Shop) {
    for (key, body) in [("a", "a1"), ("b", "b1"), ("a", "a2"), ("a", "a3"), ("c", "c1"), ("b", "b2")] {
        shop.enqueue_key(QUEUE, key, body).await;
    }
    shop.enqueue_as(QUEUE, "urgent", EnqueueOptions { priority: 9.0, ..keyed("c") }).await;
    assert_eq!(drain(&shop.broker, 1).await, ["urgent", "a1", "b1", "a2", "a3", "c1", "b2"]);
}

#[apply(mount)]
async fn a_successor_receives_what_the_shared_commit_has_enqueued(shop: &Shop) {
    fill(shop, 2, own_key).await;
    let (first, _) = start(&shop.broker).await.expect("there is a message");
    let urgent = EnqueueOptions { priority: 9.0, ..keyed("new") };
    first.enqueue(QUEUE, vec![shop.message("DEFAULT", "urgent")], urgent).await.expect("it can be enqueued");
    assert_eq!(next(&shop.broker, &first).await.map(|(_, body)| body).as_deref(), Some("urgent"));
}

#[apply(mount)]
async fn a_successor_receives_nothing_if_the_shared_commit_is_refused(shop: &Shop) {
    fill(shop, 3, own_key).await;
    let (first, _) = start(&shop.broker).await.expect("there is a message");
    let thief = shop.tab_without_locks().await;
    assert_eq!(body(&thief.receive(QUEUE, top_of(1), None).await.expect("the queue is on")).as_deref(), Some("0"));
    let (committed, reader) = try_next(&shop.broker, &first).await;
    assert!(committed.is_err() && reader.is_none());
    assert_eq!(drain(&shop.broker, 1).await, ["1", "2"]);
    thief.close().await;
}

#[apply(mount)]
async fn a_successors_message_is_in_flight_and_its_group_is_locked(shop: &Shop) {
    fill(shop, 3, |_| keyed("a")).await;
    let (first, _) = start(&shop.broker).await.expect("there is a message");
    let (second, _) = next(&shop.broker, &first).await.expect("there is another");
    drop(first);
    let other = shop.another_tab().await;
    assert!(start(&other).await.is_none() && start(&shop.broker).await.is_none());
    let cancelled =
        other.cancel_pending(QUEUE, &PendingFilter { key: Some("a".into()), message_id: None }, None, false).await;
    assert_eq!(cancelled.ok(), Some(1), "only the third");
    assert!(next(&shop.broker, &second).await.is_none());
    other.close().await;
}

#[apply(mount)]
async fn attempts_that_never_end_count_as_poison(shop: &Shop) {
    shop.enqueue_key(QUEUE, "bad", "crashes its tab").await;
    let mut tabs = Vec::new();
    loop {
        shop.enqueue_as(QUEUE, "good", EnqueueOptions { priority: 9.0, ..keyed("good") }).await;
        // Without locks, a tab that never ends its transaction is like one that has died.
        let tab = shop.tab_without_locks().await;
        let (first, _) = start(&tab).await.expect("there is a message");
        let transaction = match next(&tab, &first).await {
            Some((transaction, _)) => transaction,
            None => {
                let transaction = tab.begin().expect("the broker is open");
                if let Err(error) = transaction.receive(QUEUE, top_of(1)).await {
                    assert_eq!((error.code(), tabs.len()), (ErrorCode::QueueDisabled, 20));
                    tab.close().await;
                    break;
                }
                transaction
            }
        };
        tabs.push((tab, transaction));
        assert!(tabs.len() <= 20);
    }
    for (tab, _) in tabs {
        tab.close().await;
    }
}

#[apply(mount)]
async fn a_put_back_does_not_count_as_a_delivery_but_a_rollback_does(shop: &Shop) {
    let sent = async |end: fn(&Transaction)| {
        fill(shop, 2, own_key).await;
        let (first, _) = start(&shop.broker).await.expect("there is a message");
        end(&next(&shop.broker, &first).await.expect("there is another").0);
        let rows = shop.broker.receive(QUEUE, ReceiveOptions { activated: true, ..top_of(1) }, None).await;
        rows.expect("the queue is on")[0].history().map_or(0, |history| history.sent)
    };
    assert_eq!((sent(Transaction::put_back).await, sent(Transaction::rollback).await), (0, 1));
}

#[apply(mount)]
async fn receive_after_is_refused_unless_it_is_a_transactions_first_call(shop: &Shop) {
    fill(shop, 1, own_key).await;
    let (used, _) = start(&shop.broker).await.expect("there is a message");
    refused(used.receive_after(&begin(shop), QUEUE, None).await, ErrorCode::InvalidArgument);
}

#[apply(mount_with_locks)]
async fn a_shared_commit_that_aborts_is_retried_alone_and_leaves_no_lock(shop: &Shop) {
    fill(shop, 2, |_| keyed("a")).await;
    let (first, _) = start(&shop.broker).await.expect("there is a message");
    // The batch is split, and the commit runs again by itself.
    shop.faults.plan(Operation::Change, 1, Fault::Abort(Error::new(ErrorCode::QuotaExceeded, "full")));
    assert!(next(&shop.broker, &first).await.is_none());
    assert_eq!((shop.faults.planned(), shop.locks_held()), (0, 0));
    assert_eq!(drain(&shop.broker, 1).await, ["1"]);
}

#[apply(mount_with_locks)]
async fn a_failed_read_ahead_does_not_fail_the_commit(shop: &Shop) {
    fill(shop, 40, own_key).await;
    let (first, _) = start(&shop.broker).await.expect("there is a message");
    for nth in 1..100 {
        shop.faults.plan(
            Operation::GetRange,
            nth,
            Fault::Fail(Error::new(ErrorCode::StorageUnavailable, "unreadable")),
        );
    }
    assert!(next(&shop.broker, &first).await.is_none());
    shop.faults.clear();
    assert_eq!(drain(&shop.broker, 1).await.len(), 39);
}

#[apply(mount_with_locks)]
async fn another_tab_gets_its_turn_at_a_busy_group(shop: &Shop) {
    // With a clock that stands still, the number of successors is the limit.
    for (handler_ms, handled) in [(100.0, 3), (0.0, 257)] {
        fill(shop, 260, |_| keyed("a")).await;
        let other = shop.another_tab().await;
        let mut reader = start(&shop.broker).await;
        let waiter = other.begin().expect("the broker is open");
        let wait = waiter.receive(QUEUE, ReceiveOptions { timeout: Some(f64::INFINITY), ..top_of(1) });
        let work = async {
            shop.timer().until_sleeping().await;
            while let Some((transaction, _)) = reader.take() {
                shop.clock().advance(handler_ms);
                reader = next(&shop.broker, &transaction).await;
            }
        };
        let (rows, ()) = join(wait, work).await;
        assert_eq!(body(&rows.expect("the queue is on")), Some(handled.to_string()));
        waiter.commit().await.expect("it commits");
        other.close().await;
        shop.receive(QUEUE).await;
    }
}

#[apply(mount_with_locks)]
async fn groups_that_another_tab_holds_are_skipped(shop: &Shop) {
    fill(shop, 5, own_key).await;
    let (first, _) = start(&shop.broker).await.expect("there is a message");
    let other = shop.another_tab().await;
    let held = [start(&other).await, start(&other).await];
    shop.faults.reset_counts();
    let (fourth, body) = next(&shop.broker, &first).await.expect("there is a free one");
    assert_eq!((body.as_str(), shop.faults.calls(Operation::Begin)), ("3", 1));
    drop((held, fourth));
    other.close().await;
}
