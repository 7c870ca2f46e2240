//! The order in which a handler gets timers, Errors and messages.

use std::rc::Rc;

use pocket_broker::engine::{
    BeginDialog, FailedFilter, FailureKind, ReceiveOptions, Recoverability, Recovered, Transaction,
};

use super::super::support::shop::{Dialog, Shop, begin, short, show_body, to_kitchen, top_of};
use super::recoverability::failure;

/// A handler of the kitchen, and what it has got: the bodies of messages, and the types of timers and Errors.
async fn take(shop: &Shop, top: u32) -> (Rc<Transaction>, Vec<String>) {
    let transaction = begin(shop);
    let rows = transaction.receive("kitchen", ReceiveOptions { activated: true, ..top_of(top) }).await;
    let messages = rows.expect("the queue is on").into_iter().flat_map(|rows| rows.messages());
    let shown = messages.map(|message| match short(&message.message_type_name) {
        kind @ ("DialogTimer" | "Error") => kind.to_owned(),
        _ => show_body(&message.body),
    });
    (transaction, shown.collect())
}

async fn handle_all(shop: &Shop, top: u32) -> Vec<String> {
    let mut handled = Vec::new();
    loop {
        let (transaction, rows) = take(shop, top).await;
        transaction.commit().await.expect("it commits");
        if rows.is_empty() {
            return handled;
        }
        handled.extend(rows);
    }
}

async fn fail(shop: &Shop, expected: &str, kind: FailureKind) -> Recovered {
    let (transaction, rows) = take(shop, 1).await;
    assert_eq!(rows, [expected]);
    transaction
        .recover(failure(kind), Recoverability::default(), Default::default(), false)
        .await
        .expect("it can be stored")
        .expect("it counts")
}

async fn fire_timer(shop: &Shop, dialog: &Dialog, name: &str) {
    shop.timer_of(&dialog.target, 1.0, name).await;
    shop.pass(1.0).await;
}

async fn one_of_each(shop: &Shop) {
    let dialog = shop.order("m1").await;
    fire_timer(shop, &dialog, "").await;
    shop.send(&dialog.initiator, "Note", "m2").await;
    shop.fail(&dialog.initiator).await;
}

#[apply(mount)]
async fn a_handler_gets_timers_and_errors_in_the_order_in_which_they_happened(shop: &Shop) {
    for top in [1, 2, 3, 10] {
        one_of_each(shop).await;
        assert_eq!(handle_all(shop, top).await, ["m1", "DialogTimer", "m2", "Error"], "{top} at a time");
    }
}

#[apply(mount)]
async fn a_batch_across_keys_has_that_order_too(shop: &Shop) {
    one_of_each(shop).await;
    let transaction = begin(shop);
    let rows = transaction.receive_batch("kitchen", 10.0, None, None).await.expect("the queue is on");
    let types =
        rows.iter().flat_map(|rows| rows.messages()).map(|message| short(&message.message_type_name).to_owned());
    assert_eq!(types.collect::<Vec<_>>(), ["Order", "DialogTimer", "Note", "Error"]);
    transaction.commit().await.expect("it commits");
}

#[apply(mount)]
async fn a_timer_and_delayed_messages_that_are_overdue_together_keep_their_order(shop: &Shop) {
    let dialog = shop.order("m1").await;
    for (body, ms) in [("early", 1_000.0), ("late", 3_000.0)] {
        let (handles, message) = (vec![Rc::clone(&dialog.initiator)], shop.message("Note", body));
        shop.broker
            .send(handles, vec![message], pocket_broker::engine::Delay::After(ms).into())
            .await
            .expect("it is open");
    }
    shop.timer_of(&dialog.target, 2_000.0, "").await;
    shop.pass(5_000.0).await;
    assert_eq!(handle_all(shop, 1).await, ["m1", "early", "DialogTimer", "late"]);
}

#[apply(mount)]
async fn the_error_of_a_lifetime_comes_first(shop: &Shop) {
    let begun = shop.broker.begin_dialog(BeginDialog { lifetime: Some(1_000.0), ..to_kitchen() }).await;
    let begun = begun.expect("it begins");
    shop.send(&begun.handle, "Order", "m1").await;
    fire_timer(shop, &shop.dialog(&begun).await, "").await;
    shop.pass(1_000.0).await;
    assert_eq!(handle_all(shop, 1).await, ["Error", "m1", "DialogTimer"]);
}

#[apply(mount)]
async fn a_timer_and_an_error_pass_a_message_that_waits_or_is_on_hold(shop: &Shop) {
    for kind in [FailureKind::Later(Some(60_000.0)), FailureKind::Unrecoverable] {
        let dialog = shop.order("m1").await;
        shop.send(&dialog.initiator, "Note", "m2").await;
        fire_timer(shop, &dialog, "").await;
        fail(shop, "m1", kind).await;
        assert!(shop.receive("kitchen").await.is_empty(), "a plain RECEIVE still passes the conversation over");
        assert_eq!(handle_all(shop, 10).await, ["DialogTimer"]);
        shop.fail(&dialog.initiator).await;
        assert_eq!(handle_all(shop, 10).await, ["Error"]);
        shop.end(&dialog.target).await;
    }
}

#[apply(mount)]
async fn a_timer_passes_a_message_that_has_failed_three_times(shop: &Shop) {
    fire_timer(shop, &shop.order("m1").await, "").await;
    for _ in 0..3 {
        fail(shop, "m1", FailureKind::Ordinary).await;
    }
    assert_eq!(fail(shop, "DialogTimer", FailureKind::Ordinary).await.attempts, 1);
    assert_eq!(fail(shop, "m1", FailureKind::Ordinary).await.attempts, 4);
}

#[apply(mount)]
async fn a_timer_that_fails_has_retries_of_its_own_and_leaves_the_hold(shop: &Shop) {
    let dialog = shop.order("m1").await;
    fail(shop, "m1", FailureKind::Unrecoverable).await;
    fire_timer(shop, &dialog, "first").await;
    fail(shop, "DialogTimer", FailureKind::Later(Some(500.0))).await;
    assert!(handle_all(shop, 10).await.is_empty());
    shop.assert_sound().await;
    fire_timer(shop, &dialog, "second").await;
    assert_eq!(handle_all(shop, 10).await, ["DialogTimer"]);
    shop.pass(500.0).await;
    assert_eq!(handle_all(shop, 10).await, ["DialogTimer"]);
    assert_eq!(shop.broker.return_to_source(&FailedFilter::default()).await.expect("it works"), 1);
    assert_eq!(handle_all(shop, 10).await, ["m1"]);
}

#[apply(mount)]
async fn ending_a_lane_ends_the_wait_of_a_timer_that_has_passed_its_message(shop: &Shop) {
    shop.enqueue_key("kitchen", "a", "a1").await;
    let lane = fail(shop, "a1", FailureKind::Later(Some(100.0))).await.handle;
    shop.timer_of(&lane, 1.0, "").await;
    shop.pass(1.0).await;
    fail(shop, "DialogTimer", FailureKind::Later(Some(60_000.0))).await;
    shop.end(&lane).await;
    shop.pass(100.0).await;
    assert_eq!(handle_all(shop, 10).await, ["a1"]);
}
