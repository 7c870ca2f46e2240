//! `retry_with`: a failed message gets another body, and is retried.

use futures_util::future::join;
use pocket_broker::engine::error::ErrorCode;

use super::super::support::shop::refused;
use super::*;

async fn id(broker: &Broker, body: &str) -> Rc<str> {
    id_of(broker, body).await.message_id.expect("it has one")
}

async fn retry_with(broker: &Broker, id: &str, body: &str) -> Result<bool> {
    broker.retry_with(QUEUE, id, Body::small(body.into())).await
}

async fn correct(broker: &Broker, old: &str, new: &str) -> bool {
    retry_with(broker, &id(broker, old).await, new).await.expect("it can be corrected")
}

#[apply(mount)]
async fn a_message_returns_from_the_error_queue_with_its_id_and_the_new_body(shop: &Shop) {
    enqueue_many(shop, 0..2, keyed("a")).await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    let before = id(&shop.broker, "0").await;
    refused(shop.broker.retry_with("error", &before, Body::small("new".into())).await, ErrorCode::InvalidArgument);
    assert!(correct(&shop.broker, "0", "new").await);
    assert_eq!(id(&shop.broker, "new").await, before);
    assert_eq!(shop.rows("error").await, NONE);
    assert_eq!(drain(&shop.broker).await, ["new", "1"]);
}

#[apply(mount)]
async fn a_held_message_keeps_its_place_and_its_dependents(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "old").await;
    enqueue(shop, "dependent", after(&["a"], keyed("b"))).await;
    enqueue_many(shop, 0..2, keyed("a")).await;
    make_failed(&shop.broker, Then::Hold).await;
    assert!(correct(&shop.broker, "old", "new").await);
    assert_eq!(states(&shop.broker, &key("a")).await, ["new ready", "0 ready", "1 ready"]);
    assert_eq!(list(&shop.broker, &key("a")).await[0].attempts, 0, "it gets a new set of attempts");
    assert_eq!(list(&shop.broker, &key("b")).await[0].blocked_by(), Some(&*id(&shop.broker, "new").await));
    assert_eq!(drain(&shop.broker).await, ["new", "0", "1", "dependent"]);
}

#[apply(mount)]
async fn a_held_message_that_was_redriven_stays_ahead_of_later_redriven_ones(shop: &Shop) {
    enqueue_many(shop, 0..3, keyed("a")).await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    retry_now(&shop.broker, &all()).await;
    make_failed(&shop.broker, Then::Hold).await;
    assert!(correct(&shop.broker, "0", "new").await);
    assert_eq!(drain(&shop.broker).await, ["new", "1", "2"]);
}

#[apply(mount)]
async fn a_message_whose_dependency_was_cancelled_keeps_its_place_in_the_middle_of_its_key(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "parent").await;
    shop.enqueue_key(QUEUE, "b", "first").await;
    enqueue(shop, "old", after(&["a"], keyed("b"))).await;
    shop.enqueue_key(QUEUE, "b", "last").await;
    cancel(&shop.broker, &key("a")).await;
    assert!(correct(&shop.broker, "old", "new").await);
    assert_eq!(drain(&shop.broker).await, ["first", "new", "last"]);
}

#[apply(mount)]
async fn a_held_message_of_a_dialog_is_retained_once_with_the_new_body(shop: &Shop) {
    shop.retain(QUEUE, true).await;
    let dialog = shop.order("old").await;
    shop.send(&dialog.initiator, "Note", "next").await;
    make_failed(&shop.broker, Then::Hold).await;
    assert!(correct(&shop.broker, "old", "new").await);
    assert_eq!(drain(&shop.broker).await, ["new", "next"]);
    // As after a redrive, the row has arrived anew and keeps its sequence number.
    assert_eq!(shop.rows(QUEUE).await, ["0 Note 1 next", "0 Order 0 new"]);
}

#[apply(mount)]
async fn a_message_that_returns_from_the_error_queue_is_retained_once(shop: &Shop) {
    shop.retain(QUEUE, true).await;
    shop.order("old").await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    retry_now(&shop.broker, &all()).await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    assert_eq!(shop.rows(QUEUE).await, ["0 Order 0 old"]);
    assert!(correct(&shop.broker, "old", "new").await);
    assert_eq!(drain(&shop.broker).await, ["new"]);
    assert_eq!(shop.rows(QUEUE).await, ["0 Order 0 new"]);
}

#[apply(mount)]
async fn only_a_failed_message_is_changed_and_of_two_calls_one_wins(shop: &Shop) {
    let tab = shop.another_tab().await;
    for then in [Then::Hold, Then::ErrorQueue] {
        shop.enqueue_key(QUEUE, "a", "old").await;
        let id = id(&tab, "old").await;
        assert!(!correct(&tab, "old", "ready").await);
        make_retrying(&tab).await;
        assert!(!correct(&tab, "old", "retrying").await);
        shop.pass(10_000.0).await;
        make_failed(&tab, then).await;
        let (here, there) = join(retry_with(&shop.broker, &id, "here"), retry_with(&tab, &id, "there")).await;
        let has_won_here = here.expect("it works");
        assert_ne!(has_won_here, there.expect("it works"));
        assert_eq!(drain(&tab).await, [if has_won_here { "here" } else { "there" }]);
        assert!(!retry_with(&tab, &id, "done").await.expect("it works"));
    }
    tab.close().await;
}

#[apply(mount)]
async fn each_correction_has_a_new_idempotency_key_and_stays_marked_as_applied(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "body").await;
    let mut keys = vec![id(&shop.broker, "body").await.to_string()];
    for then in [Then::Hold, Then::ErrorQueue, Then::Hold] {
        make_failed(&shop.broker, then).await;
        assert!(correct(&shop.broker, "body", "body").await);
        let row = list(&shop.broker, &all()).await.remove(0);
        let key = row.headers.field("HttpRetryKey").text().expect("it has a key");
        assert!(row.may_be_applied() && !keys.contains(&key), "{key} after {keys:?}");
        keys.push(key);
    }
}

#[apply(mount)]
async fn a_message_whose_conversation_has_ended_stays_unchanged(shop: &Shop) {
    let dialog = shop.order("old").await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    shop.end(&dialog.target).await;
    refused(retry_with(&shop.broker, &id(&shop.broker, "old").await, "new").await, ErrorCode::InvalidState);
    assert_eq!(states(&shop.broker, &all()).await, ["old failed"]);
}

#[apply(mount)]
async fn a_large_body_is_replaced_and_leaves_no_record(shop: &Shop) {
    for then in [Then::Hold, Then::ErrorQueue] {
        enqueue_large(shop, &["old", "next"], keyed("a")).await;
        make_failed(&shop.broker, then).await;
        assert!(correct(&shop.broker, "old", "new").await);
        assert_eq!(drain(&shop.broker).await, ["new", "next"]);
        assert_eq!(shop.records_in(pocket_broker::engine::store::StoreName::Bodies).await, 0);
    }
}
