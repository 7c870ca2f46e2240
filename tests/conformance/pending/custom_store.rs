//! Pending messages in a custom delayed message store.

use std::pin::pin;

use futures_util::future::{Either, maybe_done, select};
use pocket_broker::engine::clock::Clock;
use pocket_broker::engine::error::{Error, ErrorCode};
use pocket_broker::engine::store::{Fault, Operation};
use pocket_broker::engine::{Broker, Extent, PendingState};

use super::super::custom_store::delivery::settings;
use super::super::support::custom_store::{Elsewhere, Trouble, settle};
use super::super::support::shop::{Shop, keyed, refused};
use super::*;

async fn open(shop: &Shop, store: &Elsewhere) -> Broker {
    let tab = shop.tab_with(settings(), store).await;
    settle().await;
    tab
}

async fn enqueue(shop: &Shop, tab: &Broker, body: &str, options: EnqueueOptions) {
    enqueue_on(tab, vec![shop.message("DEFAULT", body)], options).await.expect("it can be enqueued");
    settle().await;
}

async fn pass(shop: &Shop, tab: &Broker, ms: f64) {
    shop.clock().advance(ms);
    tab.poll().await.expect("it can poll");
    settle().await;
}

#[apply(mount)]
async fn messages_in_the_store_and_the_handoff_are_listed_and_cancelled(shop: &Shop) {
    let store = shop.elsewhere();
    let tab = open(shop, &store).await;
    enqueue(shop, &tab, "a1", delayed("a", 1.0)).await;
    enqueue(shop, &tab, "b1", delayed("b", 2.0)).await;
    enqueue(shop, &tab, "c1", delayed("c", 3.0)).await;
    store.always("store", Trouble::AnswersLate);
    enqueue(shop, &tab, "a2", delayed("a", 4.0)).await;
    assert_eq!(states(&tab, &key("a")).await, ["a1 delayed", "a2 delayed"]);
    assert_eq!(cancel(&tab, &key("a")).await, 2);
    assert_eq!(states(&tab, &all()).await, ["b1 delayed", "c1 delayed"], "although the store still has a1");
    assert_eq!(cancel(&tab, &id_of(&tab, "b1").await).await, 1);
    assert_eq!((cancel(&tab, &all()).await, cancel(&tab, &all()).await), (1, 0));
    store.is_well();
    store.answer();
    settle().await;
    pass(shop, &tab, 10.0).await;
    assert_eq!((drain(&tab).await.len(), store.bodies().len()), (0, 0));
    tab.close().await;
}

#[apply(mount)]
async fn a_queue_with_nothing_in_a_failing_store_is_listed_and_the_failure_reported(shop: &Shop) {
    let store = shop.elsewhere();
    let tab = open(shop, &store).await;
    store.always("select", Trouble::Fails);
    store.always("store", Trouble::Fails);
    enqueue(shop, &tab, "a1", keyed("a")).await;
    assert_eq!(states(&tab, &all()).await, ["a1 ready"]);
    enqueue(shop, &tab, "b1", delayed("b", 1e6)).await;
    assert_eq!(states(&tab, &all()).await, ["a1 ready", "b1 delayed"]);
    tab.pending_changes(QUEUE, &all(), None, &[]).await.expect("a live list works too");
    assert_eq!(shop.notices().iter().flat_map(|notice| &notice.critical).count(), 1);
    tab.close().await;
}

#[apply(mount)]
async fn a_queue_with_a_message_in_a_failing_store_is_not_listed_without_it(shop: &Shop) {
    for is_own in [false, true] {
        let store = shop.elsewhere();
        let tab = open(shop, &store).await;
        if is_own {
            enqueue(shop, &tab, "a1", delayed("a", 1e6)).await;
        } else {
            store.foreign("f1", shop.clock().now() + 1e6);
            assert_eq!(states(&tab, &all()).await, ["f1 delayed"]);
        }
        store.always("select", Trouble::Fails);
        refused(tab.pending(QUEUE, &all(), None, None, Extent::All).await, ErrorCode::DelayedStoreFailed);
        tab.pending(QUEUE, &all(), Some(PendingState::Failed), None, Extent::All).await.expect("it needs no store");
        tab.pending("counter", &all(), None, None, Extent::All).await.expect("another queue is listed");
        store.is_well();
        shop.notices();
        pass(shop, &tab, 0.0).await;
        assert!(shop.notices().iter().any(|notice| notice.delayed), "live lists are read again");
        tab.close().await;
    }
}

async fn within_10_s<T>(shop: &Shop, call: impl Future<Output = T>) -> T {
    let time_passes = async {
        settle().await;
        shop.pulse().advance(10_000.0);
        settle().await;
    };
    let (mut call, time_passes) = (pin!(maybe_done(call)), pin!(time_passes));
    if let Either::Left(((), rest)) = select(&mut call, time_passes).await {
        rest.await;
    }
    call.take_output().expect("it has answered")
}

#[apply(mount)]
async fn pending_and_cancel_take_a_store_that_hangs_for_a_failing_one_within_10_s(shop: &Shop) {
    let store = shop.elsewhere();
    let tab = open(shop, &store).await;
    store.always("select", Trouble::Hangs);
    enqueue(shop, &tab, "a1", keyed("a")).await;
    assert_eq!(
        within_10_s(shop, tab.pending(QUEUE, &all(), None, None, Extent::All)).await.expect("a list").rows.len(),
        1
    );
    within_10_s(shop, tab.pending_changes(QUEUE, &all(), None, &[])).await.expect("a live list works too");
    assert_eq!(within_10_s(shop, cancel(&tab, &key("a"))).await, 1);
    refused(within_10_s(shop, tab.cancel_pending(QUEUE, &key("a"), None, false)).await, ErrorCode::DelayedStoreFailed);
    enqueue(shop, &tab, "b1", delayed("b", 1e6)).await;
    refused(
        within_10_s(shop, tab.pending(QUEUE, &all(), None, None, Extent::All)).await,
        ErrorCode::DelayedStoreFailed,
    );
    tab.close().await;
}

#[apply(mount)]
async fn only_the_first_page_of_pending_asks_the_store(shop: &Shop) {
    let store = shop.elsewhere();
    let tab = open(shop, &store).await;
    shop.enqueue_many(QUEUE, 0..2_000, keyed("a")).await;
    let first = tab.pending(QUEUE, &all(), None, None, Extent::Page).await.expect("a page");
    let next = first.next.expect("there is another page");
    store.always("select", Trouble::Hangs);
    let second = tab.pending(QUEUE, &all(), None, Some(&next), Extent::Page).await.expect("another page");
    assert!(!second.rows.is_empty());
    tab.close().await;
}

#[apply(mount)]
async fn replace_needs_no_answer_from_the_store(shop: &Shop) {
    let store = shop.elsewhere();
    let tab = open(shop, &store).await;
    store.always("select", Trouble::Hangs);
    for body in ["a1", "a2", "a3"] {
        enqueue(shop, &tab, body, replacing(delayed("a", 1.0))).await;
    }
    pass(shop, &tab, 1.0).await;
    assert_eq!(drain(&tab).await, ["a3"]);
    tab.close().await;
}

#[apply(mount)]
async fn messages_of_another_sender_are_listed_and_cancelled(shop: &Shop) {
    let store = shop.elsewhere();
    let tab = open(shop, &store).await;
    for body in ["f1", "f2"] {
        store.foreign(body, shop.clock().now() + 1.0);
    }
    assert_eq!(states(&tab, &all()).await, ["f1 delayed", "f2 delayed"]);
    assert_eq!((cancel(&tab, &key("a")).await, cancel(&tab, &id_of(&tab, "f1").await).await), (0, 1));
    assert_eq!(cancel(&tab, &all()).await, 1);
    pass(shop, &tab, 1.0).await;
    assert_eq!((states(&tab, &all()).await.len(), store.bodies().len()), (0, 0));
    tab.close().await;
}

#[apply(mount)]
async fn a_message_from_a_custom_store_keeps_its_time_to_live(shop: &Shop) {
    let store = shop.elsewhere();
    let tab = open(shop, &store).await;
    enqueue(shop, &tab, "a1", expiring(99.5, delayed("a", 1_000.0))).await;
    pass(shop, &tab, 1_099.0).await;
    assert_eq!(states(&tab, &all()).await, ["a1 ready"]);
    pass(shop, &tab, 1.0).await;
    assert_eq!(states(&tab, &all()).await, ["a1 failed"]);
    tab.close().await;
}

#[apply(mount)]
async fn a_store_error_fails_a_cancel_only_if_it_has_cancelled_nothing(shop: &Shop) {
    let store = shop.elsewhere();
    let tab = open(shop, &store).await;
    enqueue(shop, &tab, "a0", keyed("a")).await;
    // A message of another sender needs a second commit.
    store.foreign("f1", shop.clock().now() + 1.0);
    shop.faults.plan(Operation::Commit, 2, Fault::Fail(Error::new(ErrorCode::QuotaExceeded, "full")));
    assert_eq!((cancel(&tab, &all()).await, shop.faults.planned()), (1, 0));
    enqueue(shop, &tab, "a1", delayed("a", 1.0)).await;
    store.always("select", Trouble::Fails);
    assert_eq!(cancel(&tab, &key("a")).await, 1);
    refused(tab.cancel_pending(QUEUE, &key("a"), None, false).await, ErrorCode::DelayedStoreFailed);
    tab.close().await;
}

#[apply(mount)]
async fn pending_cancel_and_replace_are_refused_if_the_store_cannot_list(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "a1").await;
    let id = id_of(&shop.broker, "a1").await;
    let tab = open(shop, &shop.elsewhere().without_views()).await;
    for filter in [all(), key("a"), id] {
        refused(tab.pending(QUEUE, &filter, None, None, Extent::All).await, ErrorCode::NotSupported);
        refused(tab.cancel_pending(QUEUE, &filter, None, false).await, ErrorCode::NotSupported);
        assert_eq!(retry_now(&tab, &filter).await, 0, "it leaves delayed messages anyway");
    }
    let replace = replacing(keyed("a"));
    refused(enqueue_on(&tab, vec![shop.message("DEFAULT", "a2")], replace).await, ErrorCode::NotSupported);
    assert_eq!(states(&shop.broker, &all()).await, ["a1 ready"]);
    tab.close().await;
}

#[apply(mount)]
async fn a_message_in_the_store_can_neither_wait_nor_be_waited_for(shop: &Shop) {
    let tab = open(shop, &shop.elsewhere()).await;
    enqueue(shop, &tab, "a", keyed("a")).await;
    enqueue(shop, &tab, "b", after(&["a"], keyed("b"))).await;
    enqueue(shop, &tab, "c", delayed("c", 5.0)).await;
    for options in [after(&["a"], delayed("d", 5.0)), after(&["b", "c"], keyed("d")), replacing(delayed("a", 5.0))] {
        refused(enqueue_on(&tab, vec![shop.message("DEFAULT", "d")], options).await, ErrorCode::NotSupported);
    }
    assert_eq!(states(&tab, &all()).await, ["a ready", "b ready", "c delayed"]);
    tab.close().await;
}

#[apply(mount)]
async fn a_transaction_lists_its_own_delayed_messages_and_not_those_that_it_has_cancelled(shop: &Shop) {
    let store = shop.elsewhere();
    let tab = open(shop, &store).await;
    enqueue(shop, &tab, "a1", delayed("a", 1.0)).await;
    enqueue(shop, &tab, "b1", delayed("b", 2.0)).await;
    let transaction = tab.begin().expect("it is open");
    assert_eq!(transaction.cancel_pending("kitchen", &key("a"), None).await.expect("the store works"), 1);
    transaction.enqueue("kitchen", vec![shop.message("DEFAULT", "c1")], delayed("c", 3.0)).await.expect("it is open");

    let page = transaction.pending("kitchen", None, Extent::All).await.expect("the store works");
    assert_eq!(Vec::from_iter(page.rows.iter().filter_map(|message| message.body.text())), ["b1", "c1"]);
    assert_eq!(states(&tab, &all()).await, ["a1 delayed", "b1 delayed"]);
    tab.close().await;
}
