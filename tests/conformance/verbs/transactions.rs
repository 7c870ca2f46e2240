//! Transactions: commit, rollback, locks, and what may change in between.

use futures_util::future::{join, join3};
use pocket_broker::engine::error::{Error, ErrorCode, Result};
use pocket_broker::engine::store::{Fault, Operation};
use pocket_broker::engine::{
    Delay, EndOptions, EndResult, EnqueueOptions, Extent, PendingFilter, PendingMessage, ReceiveOptions,
};

use super::super::support::shop::{
    Dialog, Shop, begin, cleanup, dialog_of, keyed, receive, refused, send, show_all, show_body, to_kitchen, top_of,
};
use super::super::support::{detail, poll_once};

#[apply(mount)]
async fn b20_b39_a_rollback_undoes_everything(shop: &Shop) {
    let dialog = shop.order("m1").await;
    shop.send(&dialog.initiator, "Note", "m2").await;
    for _ in 0..2 {
        let transaction = begin(shop);
        assert_eq!(
            receive(&transaction, "kitchen").await,
            ["0 Order 0 m1", "0 Note 1 m2"],
            "the same rows in the same order"
        );
        send(shop, &transaction, &dialog.target, "Confirm", "r1").await.expect("it may send");
        let begun = transaction.begin_dialog(to_kitchen()).await.expect("the dialog begins");
        send(shop, &transaction, &begun.handle, "Order", "m3").await.expect("it may send");
        let far = transaction.begin_dialog(dialog_of("Kitchen", "Elsewhere")).await.expect("the dialog begins");
        send(shop, &transaction, &far.handle, "Order", "m4").await.expect("it may send");
        transaction.end_conversation(&dialog.target, EndOptions::default()).await.expect("it can be ended");
        transaction.rollback();
        assert_eq!(shop.rows("kitchen").await, ["1 Order 0 m1", "1 Note 1 m2"]);
        assert_eq!((shop.rows("counter").await, shop.outside().await), (vec![], vec![]));
        assert_eq!((shop.state(&dialog.target).await, shop.endpoints(Default::default()).await.len()), ("CO", 2));
    }
    drop(begin(shop));
    assert_eq!(shop.receive("kitchen").await.len(), 2);
}

#[apply(mount)]
async fn d15_own_sends_are_seen_after_the_commit(shop: &Shop) {
    let dialog = shop.order("m1").await;
    let transaction = begin(shop);
    send(shop, &transaction, &dialog.initiator, "Note", "m2").await.expect("it may send");
    assert_eq!(shop.rows("kitchen").await, ["1 Order 0 m1"]);
    assert_eq!(receive(&transaction, "kitchen").await, ["0 Order 0 m1"], "the transaction itself included");
    transaction.commit().await.expect("it commits");
    assert_eq!(shop.rows("kitchen").await, ["1 Note 1 m2"]);
}

#[apply(mount)]
async fn d15_rows_are_not_received_twice(shop: &Shop) {
    let dialog = shop.order("0").await;
    shop.send_many(&dialog.initiator, "Note", 1..400).await;
    let transaction = begin(shop);
    let mut received = Vec::new();
    for top in [1, 2, 300] {
        received.extend(show_all(&transaction.receive("kitchen", top_of(top)).await.expect("the queue is on")));
    }
    shop.send(&dialog.initiator, "Note", "400").await;
    shop.fail(&dialog.initiator).await;
    received.extend(receive(&transaction, "kitchen").await);
    assert_eq!(received.len(), 402);
    assert_eq!(received[303], "0 Error 401 42", "what arrives meanwhile is seen: b41");
    assert_eq!(receive(&transaction, "kitchen").await, [""; 0]);
    transaction.commit().await.expect("it commits");
    assert_eq!(shop.rows("kitchen").await, [""; 0]);
}

/// B52.
#[apply(mount)]
async fn d29_an_invalid_call_is_refused_at_once_and_the_transaction_still_commits(shop: &Shop) {
    let dialog = shop.order("m1").await;
    let transaction = begin(shop);
    refused(send(shop, &transaction, &dialog.initiator, "Confirm", "x").await, ErrorCode::WrongDirection);
    refused(send(shop, &transaction, &"x".into(), "Note", "x").await, ErrorCode::ConversationNotFound);
    refused(transaction.receive("nothing", ReceiveOptions::default()).await, ErrorCode::QueueNotFound);
    refused(
        transaction.receive("kitchen", ReceiveOptions { top: Some(0.0), ..ReceiveOptions::default() }).await,
        ErrorCode::InvalidArgument,
    );
    send(shop, &transaction, &dialog.initiator, "Note", "m2").await.expect("what was refused does not count");
    transaction.commit().await.expect("it commits");
    assert_eq!(shop.rows("kitchen").await, ["1 Order 0 m1", "1 Note 1 m2"]);
}

#[apply(mount)]
async fn d29_later_calls_of_a_transaction_see_its_uncommitted_end(shop: &Shop) {
    let dialog = shop.order("m1").await;
    let transaction = begin(shop);
    assert_eq!(
        transaction.end_conversation(&dialog.target, EndOptions::default()).await.expect("it can be ended"),
        EndResult { discarded: 1, archived: 1 }
    );
    refused(send(shop, &transaction, &dialog.target, "Confirm", "x").await, ErrorCode::ConversationNotFound);
    refused(transaction.end_conversation(&dialog.target, EndOptions::default()).await, ErrorCode::ConversationNotFound);
    assert_eq!(receive(&transaction, "kitchen").await, [""; 0], "its rows are not received any more");
    let error = refused(send(shop, &transaction, &dialog.initiator, "Note", "x").await, ErrorCode::InvalidState);
    assert_eq!(detail(&error, "state").as_deref(), Some("DI"));
    transaction.commit().await.expect("it commits");
    assert_eq!((shop.state(&dialog.initiator).await, shop.state(&dialog.target).await), ("DI", ""));
}

#[apply(mount)]
async fn d29_a_commit_is_refused_if_an_endpoint_it_sent_on_is_gone(shop: &Shop) {
    let (dialog, other) = (shop.order("m1").await, shop.order("other").await);
    let transaction = begin(shop);
    send(shop, &transaction, &other.initiator, "Note", "x").await.expect("it may send");
    send(shop, &transaction, &dialog.initiator, "Note", "x").await.expect("it may send");
    shop.clean_up(&dialog.initiator).await;
    let error = refused(transaction.commit().await, ErrorCode::ConversationNotFound);
    assert_eq!(detail(&error, "at").as_deref(), Some("commit"));
    assert_eq!(shop.rows("kitchen").await, ["1 Order 0 m1", "1 Order 0 other"], "nothing of it is stored");
    refused(transaction.commit().await, ErrorCode::TransactionClosed);
}

#[apply(mount)]
async fn d29_a_send_is_dropped_and_reported_if_the_peer_ends_before_the_commit(shop: &Shop) {
    for fails in [false, true] {
        let dialog = shop.order("m1").await;
        let transaction = begin(shop);
        assert_eq!(receive(&transaction, "kitchen").await, ["0 Order 0 m1"]);
        send(shop, &transaction, &dialog.target, "Confirm", "r1").await.expect("it may send");
        if fails {
            shop.fail(&dialog.initiator).await;
        } else {
            shop.end(&dialog.initiator).await;
        }
        shop.notices();
        transaction.commit().await.expect("that is not the transaction's fault");
        assert_eq!(shop.dropped().len(), 1, "d13: it is reported");
        assert_eq!(shop.rows("counter").await, [""; 0]);
        assert_eq!(shop.info(&dialog.target).await.map(|end| end.send_sequence), Some(0));
        shop.end(&dialog.target).await;
    }
}

#[apply(mount)]
async fn d29_a_dialog_begun_in_a_transaction_exists_only_after_the_commit(shop: &Shop) {
    let transaction = begin(shop);
    let begun = transaction.begin_dialog(to_kitchen()).await.expect("the dialog begins");
    send(shop, &transaction, &begun.handle, "Order", "m1").await.expect("it may send");
    refused(shop.try_send(&begun.handle, "Order", "x").await, ErrorCode::ConversationNotFound);
    transaction.rollback();
    refused(shop.try_send(&begun.handle, "Order", "x").await, ErrorCode::ConversationNotFound);

    let transaction = begin(shop);
    let begun = transaction.begin_dialog(to_kitchen()).await.expect("the dialog begins");
    send(shop, &transaction, &begun.handle, "Order", "m1").await.expect("it may send");
    transaction.commit().await.expect("it commits");
    shop.send(&begun.handle, "Note", "m2").await;
    assert_eq!(shop.receive("kitchen").await, ["0 Order 0 m1", "0 Note 1 m2"]);
}

#[apply(mount)]
async fn a_committed_or_rolled_back_transaction_refuses_further_calls(shop: &Shop) {
    let Dialog { initiator, .. } = shop.order("m1").await;
    let (committed, rolled_back) = (begin(shop), begin(shop));
    assert!(committed.is_open());
    committed.commit().await.expect("nothing to commit is no error");
    rolled_back.rollback();
    rolled_back.rollback();
    for over in [committed, rolled_back] {
        assert!(!over.is_open());
        refused(over.commit().await, ErrorCode::TransactionClosed);
        refused(send(shop, &over, &initiator, "Note", "x").await, ErrorCode::TransactionClosed);
        refused(over.receive("kitchen", ReceiveOptions::default()).await, ErrorCode::TransactionClosed);
        refused(over.begin_dialog(to_kitchen()).await, ErrorCode::TransactionClosed);
    }
}

#[apply(mount)]
async fn concurrent_calls_of_a_transaction_run_in_order_before_its_commit(shop: &Shop) {
    let dialog = shop.order("m1").await;
    let transaction = begin(shop);
    let sends = join3(
        send(shop, &transaction, &dialog.initiator, "Note", "a"),
        send(shop, &transaction, &dialog.initiator, "Note", "b"),
        send(shop, &transaction, &dialog.initiator, "Note", "c"),
    );
    let (sent, committed) = join(sends, transaction.commit()).await;
    assert!(sent.0.is_ok() && sent.1.is_ok() && sent.2.is_ok());
    committed.expect("a commit waits for the calls before it");
    assert_eq!(shop.rows("kitchen").await, ["1 Order 0 m1", "1 Note 1 a", "1 Note 2 b", "1 Note 3 c"]);
}

/// A send, an END that takes rows with it and a transaction, all in one storage transaction.
#[apply(mount)]
async fn verbs_in_a_group_commit_see_the_changes_of_earlier_ones(shop: &Shop) {
    let (dialog, other) = (shop.order("m1").await, shop.order("other").await);
    let transaction = begin(shop);
    send(shop, &transaction, &dialog.initiator, "Note", "x").await.expect("it may send");
    send(shop, &transaction, &other.initiator, "Note", "y").await.expect("it may send");
    transaction.end_conversation(&dialog.initiator, EndOptions::default()).await.expect("it can be ended");
    let ((), committed, ended) = join3(
        shop.send(&other.initiator, "Note", "before"),
        transaction.commit(),
        shop.broker.end_conversation(&dialog.target, cleanup()),
    )
    .await;
    committed.expect("it commits");
    assert_eq!(ended.expect("it can be ended").discarded, 3, "m1, x and the EndDialog");
    assert_eq!(shop.rows("kitchen").await, ["1 Order 0 other", "1 Note 1 before", "1 Note 2 y"]);
    assert_eq!(shop.state(&dialog.target).await, "");
}

#[apply(mount)]
async fn a_commit_that_storage_refuses_frees_the_groups(shop: &Shop) {
    let dialog = shop.order("m1").await;
    let transaction = begin(shop);
    receive(&transaction, "kitchen").await;
    send(shop, &transaction, &dialog.target, "Confirm", "r1").await.expect("it may send");
    shop.faults.plan(Operation::Commit, 1, Fault::Abort(Error::new(ErrorCode::QuotaExceeded, "No space.")));
    refused(transaction.commit().await, ErrorCode::QuotaExceeded);
    assert!(!transaction.is_open());
    assert!(poll_once(shop.broker.begin().expect("the broker is open").commit()).await.is_ready());
    assert_eq!((shop.rows("counter").await, shop.rows("kitchen").await), (vec![], vec!["1 Order 0 m1".to_owned()]));
    assert_eq!(shop.receive("kitchen").await, ["0 Order 0 m1"]);
}

/// Lets the storage transaction of a call fail after its verb has run, and repeats the call.
async fn repeated<T: std::fmt::Debug>(shop: &Shop, call: impl AsyncFn() -> Result<T>) -> T {
    shop.faults.plan(Operation::Commit, 1, Fault::Abort(Error::new(ErrorCode::StorageLost, "Injected.")));
    refused(call().await, ErrorCode::StorageLost);
    call().await.expect("the storage works again")
}

#[apply(mount)]
async fn a_call_that_has_failed_in_storage_leaves_no_trace(shop: &Shop) {
    let dialog = shop.order("soup").await;
    let transaction = begin(shop);
    receive(&transaction, "kitchen").await;
    let once = EnqueueOptions { dedupe_id: Some("once".into()), ..EnqueueOptions::default() };
    let enqueue = async || transaction.enqueue("house", vec![shop.message("DEFAULT", "job")], once.clone()).await;
    let ids = repeated(shop, enqueue).await;
    repeated(shop, async || transaction.end_conversation(&dialog.target, EndOptions::default()).await).await;
    transaction.commit().await.expect("nothing has interfered");

    assert_eq!(*shop.messages("house", Default::default()).await[0].message_id, ids[0].to_string());
    assert_eq!(shop.state(&dialog.target).await, "");
}

#[apply(mount)]
async fn a_call_that_has_failed_in_storage_keeps_no_group(shop: &Shop) {
    // A lease has commits of its own, which fail no call.
    const COMMITS: u32 = 3;
    shop.order("soup").await;
    let mut has_failed = false;
    for nth in 1..=COMMITS {
        let transaction = begin(shop);
        shop.faults.plan(Operation::Commit, nth, Fault::Abort(Error::new(ErrorCode::StorageLost, "Injected.")));
        let first = transaction.get_conversation_group("kitchen", None).await;
        shop.faults.clear();
        if first.is_err() {
            has_failed = true;
            assert!(transaction.get_conversation_group("kitchen", None).await.expect("it is on").is_some());
        }
        transaction.commit().await.expect("it has only read");
    }
    assert!(has_failed);
}

fn bodies(messages: &[PendingMessage]) -> Vec<String> {
    messages.iter().map(|message| show_body(&message.body)).collect()
}

#[apply(mount)]
async fn pending_sees_what_the_transaction_has_received_enqueued_and_cancelled(shop: &Shop) {
    for key in ["received", "cancelled", "left"] {
        shop.enqueue_key("kitchen", key, key).await;
    }
    let transaction = begin(shop);
    transaction.receive("kitchen", top_of(1)).await.expect("the queue is on");
    let filter = PendingFilter { key: Some("cancelled".into()), message_id: None };
    transaction.cancel_pending("kitchen", &filter, None).await.expect("it is there");
    transaction.enqueue("kitchen", vec![shop.message("DEFAULT", "new")], keyed("new")).await.expect("there is room");

    let own = transaction.pending("kitchen", None, Extent::All).await.expect("it is open");
    assert_eq!(bodies(&own.rows), ["left", "new"]);
    let committed = shop.broker.pending("kitchen", &PendingFilter::default(), None, None, Extent::All).await;
    assert_eq!(bodies(&committed.expect("it is open").rows), ["received", "cancelled", "left"]);
}

#[apply(mount)]
async fn the_pages_of_a_view_have_each_row_of_the_transaction_once_while_time_passes(shop: &Shop) {
    const MESSAGES: usize = 300;
    let transaction = begin(shop);
    let messages = (0..MESSAGES).map(|number| shop.message("DEFAULT", &number.to_string())).collect();
    let later = EnqueueOptions { delay: Some(Delay::After(60_000.0)), ..EnqueueOptions::default() };
    transaction.enqueue("kitchen", messages, later).await.expect("there is room");

    let mut page = transaction.pending("kitchen", None, Extent::Page).await.expect("it is open");
    let mut seen = bodies(&page.rows);
    while page.next.is_some() && seen.len() <= MESSAGES {
        shop.clock().advance(1.0);
        page = transaction.pending("kitchen", page.next.as_deref(), Extent::Page).await.expect("it is open");
        seen.append(&mut bodies(&page.rows));
    }
    assert_eq!(seen, Vec::from_iter((0..MESSAGES).map(|number| number.to_string())));
}
