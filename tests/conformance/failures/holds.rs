//! The default after the last attempt, and the calls for failed messages on those that are on hold.

use std::rc::Rc;

use pocket_broker::engine::body::Body;
use pocket_broker::engine::clock::Clock;
use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::{
    EnqueueOptions, Extent, FailedFilter, Failure, FailureKind, Next, Recoverability, Recovered, RowFilter, Thrown,
};

use super::super::support::shop::{Shop, begin, keyed, show_body, top_of};
use super::recoverability::failure;

/// The next message of the kitchen fails under the default policy.
async fn fail_next(shop: &Shop, failure: Failure) -> Recovered {
    let transaction = begin(shop);
    transaction.receive("kitchen", top_of(1)).await.expect("the queue is on");
    transaction
        .recover(failure, Recoverability::default(), Default::default(), false)
        .await
        .expect("it can be stored")
        .expect("it counts")
}

async fn give_up(shop: &Shop) -> Recovered {
    fail_next(shop, failure(FailureKind::Unrecoverable)).await
}

/// The failed messages, page by page. They are as many as `stats` counts.
async fn failed(shop: &Shop) -> Vec<Vec<pocket_broker::engine::Message>> {
    let (mut pages, mut position) = (Vec::<Vec<_>>::new(), None);
    loop {
        let page = shop.broker.select_failed(&RowFilter::default(), position.as_deref(), Extent::Page).await;
        let page = page.expect("it can be read");
        pages.push(page.rows.iter().flat_map(|rows| rows.messages()).collect());
        position = page.next;
        if position.is_none() {
            let counted = shop.broker.stats().await.expect("it can be read").gauges.failed;
            assert_eq!(counted, pages.concat().len() as u64);
            return pages;
        }
    }
}

async fn failed_bodies(shop: &Shop) -> Vec<String> {
    failed(shop).await.concat().iter().map(|message| show_body(&message.body)).collect()
}

/// On hold: a1 before a2, and then m1 before m2 in a dialog. In the error queue: loose.
async fn fail_one_of_each(shop: &Shop) {
    shop.enqueue_key("kitchen", "a", "a1").await;
    shop.enqueue_key("kitchen", "a", "a2").await;
    assert!(give_up(shop).await.is_on_hold());
    shop.pass(1_000.0).await;
    let dialog = shop.order("m1").await;
    shop.send(&dialog.initiator, "Note", "m2").await;
    assert!(give_up(shop).await.is_on_hold());
    shop.enqueue("kitchen", "loose").await;
    assert_eq!(give_up(shop).await.next, Next::ErrorQueue);
}

async fn drain(shop: &Shop) -> Vec<String> {
    let mut bodies = Vec::new();
    while let Some(row) = shop.receive_top("kitchen", 1).await.pop() {
        bodies.extend(row.rsplit(' ').next().map(String::from));
    }
    bodies
}

#[apply(mount)]
async fn by_default_a_message_with_a_key_or_of_a_dialog_is_held_and_listed_as_failed(shop: &Shop) {
    fail_one_of_each(shop).await;
    assert!(drain(shop).await.is_empty());
    assert_eq!(failed_bodies(shop).await, ["loose", "a1", "m1"]);
    assert!(failed(shop).await.concat().iter().all(|message| message.failed_queue.as_deref() == Some("kitchen")));
}

#[apply(mount)]
async fn by_default_an_unordered_message_moves_to_the_error_queue_and_a_timer_is_retried(shop: &Shop) {
    shop.enqueue_as("kitchen", "any", EnqueueOptions { ordered: false, ..EnqueueOptions::default() }).await;
    assert_eq!(give_up(shop).await.next, Next::ErrorQueue);
    let dialog = shop.order("m1").await;
    drain(shop).await;
    shop.timer_of(&dialog.target, 1.0, "").await;
    shop.pass(1.0).await;
    assert_eq!(give_up(shop).await.retry_at, Some(shop.clock().now() + 60_000.0));
}

#[apply(mount)]
async fn a_redrive_retries_held_messages_in_their_place(shop: &Shop) {
    fail_one_of_each(shop).await;
    assert_eq!(shop.broker.return_to_source(&FailedFilter::default()).await.expect("it works"), 3);
    assert!(failed_bodies(shop).await.is_empty());
    assert_eq!(drain(shop).await, ["a1", "a2", "m1", "m2", "loose"]);
}

#[apply(mount)]
async fn discarding_a_held_message_lets_the_later_ones_go_on(shop: &Shop) {
    fail_one_of_each(shop).await;
    assert_eq!(shop.broker.discard_failed(&FailedFilter::default()).await.expect("it works"), 3);
    assert!(failed_bodies(shop).await.is_empty());
    assert_eq!(drain(shop).await, ["a2", "m2"]);
}

#[apply(mount)]
async fn a_filter_selects_among_held_messages(shop: &Shop) {
    let discard = async |filter| shop.broker.discard_failed(&filter).await.expect("it works");
    let all = FailedFilter::default;
    fail_one_of_each(shop).await;
    assert_eq!(discard(FailedFilter { failed_queue: Some("counter".into()), ..all() }).await, 0);
    assert_eq!(discard(FailedFilter { failed_before: Some(shop.clock().now()), ..all() }).await, 1);
    assert_eq!(failed_bodies(shop).await, ["loose", "m1"]);
    give_up(shop).await;
    let last = Rc::clone(&failed(shop).await.concat()[2].message_id);
    assert_eq!(discard(FailedFilter { message_id: Some(last), ..all() }).await, 1);
    assert_eq!(discard(FailedFilter { limit: Some(1.0), ..all() }).await, 1);
    assert_eq!(failed_bodies(shop).await, ["m1"]);
}

#[apply(mount)]
async fn many_or_large_held_messages_come_in_pages(shop: &Shop) {
    for number in 0..260 {
        let body = Body::small((*number.to_string()).into());
        let body = if number < 2 { Body { size: 3_000_000.0, ..body } } else { body };
        let message = shop.message_of("DEFAULT", body);
        shop.broker.enqueue("kitchen", vec![message], keyed(&number.to_string())).await.expect("it fits");
        give_up(shop).await;
    }
    assert_eq!(failed(shop).await.iter().map(Vec::len).collect::<Vec<_>>(), [2, 256, 2]);
    assert_eq!(failed_bodies(shop).await, (0..260).map(|number| number.to_string()).collect::<Vec<_>>());
    assert_eq!(shop.broker.return_to_source(&FailedFilter::default()).await.expect("it works"), 260);
}

fn refusal(code: ErrorCode) -> Failure {
    let error = Thrown { name: "BrokerError".into(), message: "refused".into(), code: Some(code.name().into()) };
    Failure { error, ..failure(FailureKind::Ordinary) }
}

#[apply(mount)]
async fn only_a_refusal_that_may_succeed_later_is_retried(shop: &Shop) {
    use ErrorCode::*;
    let lasting = [InvalidArgument, QueueNotFound, ConversationNotFound, InvalidState, ValidationFailed, NotInContract];
    let passing =
        [QueueFull, QueueDisabled, GroupLocked, Conflict, Timeout, InUse, RemoteError, StorageCorrupt, Closed];
    for (codes, next) in [(&lasting[..], Next::ErrorQueue), (&passing[..], Next::Immediate)] {
        for code in codes {
            shop.enqueue("kitchen", "soup").await;
            assert_eq!(fail_next(shop, refusal(*code)).await.next, next, "{code:?}");
            drain(shop).await;
        }
    }
}
