//! A page that is put away or frozen lets go of everything, and goes on when it comes back.

use std::cell::RefCell;
use std::pin::pin;
use std::rc::Rc;

use futures_util::future::{join, join3};
use pocket_broker::engine::body::Body;
use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::store::{Fault, Operation};
use pocket_broker::engine::{
    Broker, EndOptions, EnqueueOptions, FailureKind, Notification, ReceiveOptions, Recoverability, RowFilter,
};

use super::super::failures::recoverability::failure;
use super::super::support::host::tick;
use super::super::support::shop::{Shop, begin, named, receive, refused, send, show_all, to_kitchen};
use super::super::support::{detail, poll_once};

fn for_ever() -> ReceiveOptions {
    ReceiveOptions { timeout: Some(f64::INFINITY), ..ReceiveOptions::default() }
}

async fn plain(broker: &Broker) -> Vec<String> {
    show_all(&broker.receive("kitchen", ReceiveOptions::default(), None).await.expect("the queue is on"))
}

/// Lets everybody run who can: for what is not to happen.
async fn settle() {
    for _ in 0..50 {
        tick().await;
    }
}

/// Suspends the page and lets its tasks find out.
async fn put_away(shop: &Shop) {
    shop.broker.suspend();
    settle().await;
}

#[apply(mount_with_locks)]
async fn d26_a_suspended_page_releases_its_groups_and_closes_its_transactions(shop: &Shop) {
    let other = shop.another_tab().await;
    let second = shop.broker.another();
    shop.order("a").await;
    let dialog = shop.order("b").await;
    let (one, two) = (begin(shop), second.begin().expect("the broker is open"));
    assert_eq!(receive(&one, "kitchen").await, ["0 Order 0 a"]);
    assert_eq!(receive(&two, "kitchen").await, ["0 Order 0 b"]);
    send(shop, &one, &dialog.target, "Confirm", "x").await.expect("it may send");
    assert_eq!(shop.locks_held(), 2);
    put_away(shop).await;
    assert_eq!(shop.locks_held(), 0);
    for transaction in [&one, &two] {
        assert!(!transaction.is_open());
        let error = refused(transaction.receive("kitchen", for_ever()).await, ErrorCode::TransactionClosed);
        assert!(error.is_retryable() && error.to_string().contains("put away or frozen"), "{error}");
        assert_eq!(detail(&error, "reason").as_deref(), Some("suspended"));
        refused(transaction.commit().await, ErrorCode::TransactionClosed);
    }
    assert_eq!(plain(&other).await, ["0 Order 0 a"]);
    assert_eq!(plain(&other).await, ["0 Order 0 b"]);
    shop.broker.restore();
    refused(one.commit().await, ErrorCode::TransactionClosed);
    assert_eq!(plain(&shop.broker).await, [""; 0]);
    assert_eq!(shop.rows("counter").await, [""; 0], "what it sent never was");
    assert_eq!(shop.locks_held(), 0);
}

/// Others had its groups meanwhile. Once it waits to be begun, once it is cut off in its reads.
#[apply(mount_with_locks)]
async fn d26_a_commit_that_has_to_begin_after_a_suspension_is_refused(shop: &Shop) {
    let other = shop.another_tab().await;
    let dialog = shop.order("a").await;
    let group = shop.info(&dialog.target).await.expect("it is there").conversation_group_id;
    let state = |text: &str| Body::small(text.into());
    for has_begun in [false, true] {
        let transaction = begin(shop);
        assert_eq!(receive(&transaction, "kitchen").await, ["0 Order 0 a"]);
        transaction.set_group_state(&group, state("stale")).await.expect("it may");
        let mut committed = pin!(transaction.commit());
        if has_begun {
            for read in [Operation::Get, Operation::GetRange, Operation::GetKeys] {
                shop.faults.plan(read, 1, Fault::Delay);
            }
        }
        assert!(poll_once(&mut committed).await.is_pending());
        while has_begun && shop.faults.held() == 0 {
            tick().await;
        }
        put_away(shop).await;
        shop.faults.clear();
        shop.faults.release();
        other.set_group_state(&group, state("fresh")).await.expect("nobody has it");
        shop.broker.restore();
        let error = refused(committed.await, ErrorCode::TransactionClosed);
        assert_eq!(detail(&error, "reason").as_deref(), Some("suspended"));
        assert_eq!(detail(&error, "at").as_deref(), Some("commit"));
        assert!(!transaction.is_open());
        let known = other.get_group_state(&group).await.expect("it can be read").expect("it was set");
        assert_eq!(known.value.value().text().as_deref(), Some("fresh"));
        settle().await;
        assert_eq!(shop.locks_held(), 0);
    }
    assert_eq!(shop.queue("kitchen").await.consecutive_rollbacks, 0);
    assert_eq!(shop.receive("kitchen").await, ["0 Order 0 a"]);
}

#[apply(mount)]
async fn a_rollback_by_suspension_does_not_count_as_a_failed_attempt(shop: &Shop) {
    shop.order("a").await;
    for _ in 0..7 {
        let transaction = begin(shop);
        assert_eq!(receive(&transaction, "kitchen").await, ["0 Order 0 a"]);
        put_away(shop).await;
        transaction.fail(None).await;
        shop.broker.restore();
        let failure = failure(FailureKind::Ordinary);
        let recovered = transaction.recover(failure, Recoverability::default(), Default::default(), false).await;
        assert_eq!(recovered.expect("nothing is stored"), None, "its handler failed because of it");
        settle().await;
    }
    assert_eq!(shop.messages("kitchen", RowFilter::default()).await[0].attempts, 0);
    let queue = shop.queue("kitchen").await;
    assert!(queue.is_receive_enabled, "it is not poison");
    assert_eq!(queue.consecutive_rollbacks, 0);
    assert_eq!(shop.broker.stats().await.expect("it can be read").counts.rollbacks, 7);
}

#[apply(mount)]
async fn d26_a_waiting_reader_requests_no_lock_while_suspended(shop: &Shop) {
    let other = shop.another_tab().await;
    let dialog = shop.order("a").await;
    let held = other.begin().expect("the broker is open");
    assert_eq!(receive(&held, "kitchen").await, ["0 Order 0 a"]);
    let waiting = join(
        shop.broker.receive("kitchen", for_ever(), None),
        shop.broker.end_conversation(&dialog.target, EndOptions::default()),
    );
    let slept = async {
        while shop.timer().sleeping() < 3 {
            tick().await;
        }
        put_away(shop).await;
        held.rollback();
        settle().await;
        assert_eq!(shop.locks_held(), 0, "nobody took it while he slept");
        assert_eq!(plain(&other).await, ["0 Order 0 a"]);
        shop.broker.restore();
        ended(&shop.broker, &dialog.target).await;
        shop.order("b").await;
    };
    let ((rows, ended), ()) = join(waiting, slept).await;
    assert_eq!(show_all(&rows.expect("it comes")), ["0 Order 0 b"]);
    assert_eq!(ended.expect("the group is free").discarded, 0);
    assert_eq!(shop.locks_held(), 0);
}

/// Resolves when the endpoint is gone.
async fn ended(broker: &Broker, handle: &str) {
    while broker.info(handle).await.expect("it can be read").is_some() {
        tick().await;
    }
}

#[apply(mount)]
async fn a_waiting_reader_pauses_while_suspended_and_receives_after_restore(shop: &Shop) {
    let other = shop.another_tab().await;
    let dialog = shop.order("a").await;
    shop.receive("kitchen").await;
    let reader = shop.broker.receive("kitchen", for_ever(), None);
    let rows = shop.timer().wakes(reader, async || {
        put_away(shop).await;
        shop.faults.reset_counts();
        let message = shop.message("Note", "while it slept");
        other
            .send(vec![dialog.initiator.clone()], vec![message], Default::default())
            .await
            .expect("the message can be sent");
        settle().await;
        let by_others = shop.faults.calls(Operation::Begin);
        settle().await;
        assert_eq!(shop.faults.calls(Operation::Begin), by_others, "it does not look");
        shop.broker.restore();
    });
    assert_eq!(show_all(&rows.await.expect("it comes")), ["0 Note 1 while it slept"]);
}

#[apply(mount)]
async fn calls_made_while_suspended_wait_for_restore(shop: &Shop) {
    let dialog = shop.order("a").await;
    put_away(shop).await;
    shop.faults.reset_counts();
    let transaction = begin(shop);
    let all = RowFilter::default();
    let calls = join3(
        shop.try_send(&dialog.initiator, "Note", "b"),
        shop.broker.count("kitchen", &all),
        transaction.receive("kitchen", ReceiveOptions::default()),
    );
    let mut calls = pin!(calls);
    assert!(poll_once(&mut calls).await.is_pending());
    settle().await;
    assert!(poll_once(&mut calls).await.is_pending());
    assert_eq!(shop.faults.calls(Operation::Begin), 0);
    assert_eq!(shop.locks_held(), 0);
    shop.broker.restore();
    let (sent, count, rows) = calls.await;
    sent.expect("it is sent");
    assert!(count.expect("it is counted") >= 1);
    assert!(!rows.expect("it is received").is_empty());
    transaction.commit().await.expect("it was begun meanwhile, and nothing was in its way");
}

#[apply(mount)]
async fn a_commit_in_progress_completes_despite_a_suspension(shop: &Shop) {
    shop.order("a").await;
    let transaction = begin(shop);
    assert_eq!(receive(&transaction, "kitchen").await, ["0 Order 0 a"]);
    shop.faults.plan(Operation::Commit, 1, Fault::Delay);
    let slept = async {
        while shop.faults.held() == 0 {
            tick().await;
        }
        put_away(shop).await;
        assert_eq!(shop.locks_held(), 0);
        shop.faults.release();
    };
    let (committed, ()) = join(transaction.commit(), slept).await;
    committed.expect("its commit had been asked for");
    shop.broker.restore();
    assert_eq!(shop.rows("kitchen").await, [""; 0]);
}

#[apply(mount)]
async fn a_storage_transaction_that_was_cut_off_is_begun_again(shop: &Shop) {
    let dialog = shop.order("a").await;
    let (sent, queues) = (shop.try_send(&dialog.initiator, "Note", "b"), shop.broker.queues());
    let (sent, queues, begun) = (pin!(sent), pin!(queues), pin!(shop.broker.begin_dialog(to_kitchen())));
    // More often than what fails by itself is tried again.
    let slept = async || {
        for _ in 0..3 {
            for read in [Operation::Get, Operation::GetRange, Operation::GetKeys] {
                shop.faults.plan(read, 1, Fault::Delay);
            }
            shop.faults.holding().await;
            put_away(shop).await;
            shop.faults.clear();
            shop.faults.release();
            settle().await;
            shop.broker.restore();
        }
    };
    join(slept(), async { sent.await.expect("it is sent") }).await;
    join(slept(), async { assert!(queues.await.expect("they are read").len() >= 4) }).await;
    join(slept(), async { _ = begun.await.expect("it begins") }).await;
    assert_eq!(shop.queue("kitchen").await.ready, 2);
}

#[apply(mount)]
async fn b82_one_poller_runs_after_restore_and_fires_an_overdue_timer(shop: &Shop) {
    let begun = shop.begin().await;
    shop.broker.begin_conversation_timer(&begun.handle, Some(2_000.0), named("", None)).await.expect("it is begun");
    settle().await;
    assert_eq!(shop.timer().sleeps(), [2_000.0]);
    put_away(shop).await;
    assert_eq!(shop.timer().sleeping(), 0, "nobody waits meanwhile");
    shop.clock().advance(5_000.0);
    shop.broker.restore();
    settle().await;
    assert_eq!(shop.timer().sleeps(), [10.0]);
    shop.clock().advance(10.0);
    shop.timer().fire();
    while shop.queue("counter").await.ready == 0 {
        tick().await;
    }
    settle().await;
    assert_eq!(shop.rows("counter").await, ["1 DialogTimer 0"]);
    assert_eq!(shop.timer().sleeping(), 0);
}

#[apply(mount)]
async fn a_timer_begun_by_another_tab_during_suspension_is_noticed_after_restore(shop: &Shop) {
    let other = shop.another_tab().await;
    let begun = shop.begin().await;
    put_away(shop).await;
    other.begin_conversation_timer(&begun.handle, Some(3_000.0), named("", None)).await.expect("it is begun");
    other.close().await;
    settle().await;
    assert_eq!(shop.timer().sleeping(), 0);
    shop.broker.restore();
    settle().await;
    shop.clock().advance(10.0);
    shop.timer().fire();
    settle().await;
    assert_eq!(shop.timer().sleeps(), [2_990.0]);
}

#[apply(mount)]
async fn restore_notifies_only_its_own_page_that_every_queue_may_have_changed(shop: &Shop) {
    let heard = Rc::<RefCell<Vec<Notification>>>::default();
    let listening = Rc::clone(&heard);
    shop.broker.listen(Rc::new(move |notice| listening.borrow_mut().push(notice.clone())));
    put_away(shop).await;
    shop.notices();
    assert_eq!(heard.borrow().len(), 0);
    shop.broker.restore();
    settle().await;
    let heard = heard.take();
    assert_eq!(heard.len(), 1);
    let [notice] = &heard[..] else { panic!("one notice: {heard:?}") };
    for queue in ["counter", "kitchen", "house", "error"] {
        assert!(notice.queues.iter().any(|other| &**other == queue), "{queue}: {notice:?}");
    }
    assert!(notice.conversations && notice.transmission && notice.archive && notice.enqueued.is_empty());
    assert_eq!(shop.notices().len(), 0, "it is news for this page alone");
}

#[apply(mount)]
async fn suspend_and_restore_are_idempotent(shop: &Shop) {
    shop.notices();
    shop.broker.restore();
    settle().await;
    assert_eq!(shop.timer().sleeping(), 0, "it was not away");
    let begun = shop.begin().await;
    shop.broker.begin_conversation_timer(&begun.handle, Some(2_000.0), named("", None)).await.expect("it is begun");
    for _ in 0..3 {
        shop.broker.suspend();
        put_away(shop).await;
        shop.broker.restore();
        shop.broker.restore();
        settle().await;
        assert_eq!(shop.timer().sleeps(), [10.0]);
    }
    // Without a breath in between.
    shop.broker.suspend();
    shop.broker.restore();
    settle().await;
    assert_eq!(shop.timer().sleeps(), [10.0]);
}

/// `close` lets what was asked for be done, which is when the page is back; or it never is, and nobody waits for it.
#[apply(mount)]
async fn close_while_suspended_waits_for_pending_writes_and_fails_readers(shop: &Shop) {
    let tab = shop.another_tab().await;
    let (one, two) = (tab.another(), tab.another());
    tab.suspend();
    two.close().await;
    let (mut reader, message) = (pin!(one.receive("kitchen", for_ever(), None)), shop.message("DEFAULT", "last words"));
    let mut sent = pin!(one.enqueue("house", vec![message], EnqueueOptions::default()));
    assert!(poll_once(&mut reader).await.is_pending() && poll_once(&mut sent).await.is_pending());
    let mut closed = pin!(one.close());
    assert!(poll_once(&mut closed).await.is_pending());
    tab.restore();
    closed.await;
    sent.await.expect("it had been asked for");
    refused(reader.await, ErrorCode::Closed);
    assert_eq!(shop.rows("house").await, ["1 DEFAULT 0 last words"]);

    tab.suspend();
    let mut reader = pin!(tab.receive("kitchen", for_ever(), None));
    assert!(poll_once(&mut reader).await.is_pending());
    tab.abandon();
    tab.close().await;
    refused(reader.await, ErrorCode::Closed);
    tab.restore();
    settle().await;
    assert_eq!(shop.timer().sleeping(), 0);
}
