//! The end of a conversation whose EndDialog or Error no function of a handler takes.

use pocket_broker::engine::{EndOptions, RowFilter};

use super::super::support::shop::{Dialog, Shop, begin, named, receive, show_all, top_of};

/// Handles the counter's next message as such a handler does.
async fn end_automatically(shop: &Shop, dialog: &Dialog) {
    let transaction = begin(shop);
    transaction.receive("counter", top_of(1)).await.expect("the queue is on");
    let options = EndOptions { automatic: true, ..EndOptions::default() };
    transaction.end_conversation(&dialog.initiator, options).await.expect("it can be ended");
    transaction.commit().await.expect("it commits");
}

async fn handle(shop: &Shop) -> Vec<String> {
    let transaction = begin(shop);
    let received = receive(&transaction, "counter").await;
    transaction.commit().await.expect("it commits");
    received
}

/// A received order with a timer for its reply.
async fn asked(shop: &Shop) -> Dialog {
    let dialog = shop.order("m1").await;
    shop.timer_of(&dialog.initiator, 1_000.0, "no answer").await;
    shop.receive("kitchen").await;
    dialog
}

#[apply(mount)]
async fn a_timer_without_a_reply_fires_and_the_conversation_ends_with_it(shop: &Shop) {
    shop.retain("counter", true).await;
    let dialog = asked(shop).await;
    shop.end(&dialog.target).await;
    end_automatically(shop, &dialog).await;
    assert_eq!((shop.state(&dialog.initiator).await, shop.pass(1_000.0).await), ("DI", 1));
    let transaction = begin(shop);
    assert!(receive(&transaction, "counter").await[0].contains("DialogTimer"));
    let sent = RowFilter { conversation: Some(dialog.initiator.clone()), ..RowFilter::default() };
    let record = transaction.retained(&sent).await.expect("the conversation is still there");
    assert_eq!(show_all(&record)[0], "3 Order 0 m1");
    transaction.commit().await.expect("it commits");
    assert_eq!((shop.state(&dialog.initiator).await, shop.lost().await), ("", vec![]));
}

#[apply(mount)]
async fn a_reply_lets_the_end_cancel_the_timer(shop: &Shop) {
    let dialog = asked(shop).await;
    shop.send(&dialog.target, "Confirm", "r1").await;
    handle(shop).await;
    shop.end(&dialog.target).await;
    end_automatically(shop, &dialog).await;
    assert_eq!((shop.state(&dialog.initiator).await, shop.pass(1_000.0).await), ("", 0));
}

#[apply(mount)]
async fn a_reply_before_the_timer_began_does_not_answer_it_and_a_cancel_makes_the_end(shop: &Shop) {
    let dialog = asked(shop).await;
    shop.send(&dialog.target, "Confirm", "r1").await;
    handle(shop).await;
    shop.timer_of(&dialog.initiator, 1_000.0, "no answer").await;
    shop.end(&dialog.target).await;
    end_automatically(shop, &dialog).await;
    assert_eq!(shop.state(&dialog.initiator).await, "DI");
    let timer = named("no answer", None);
    shop.broker.begin_conversation_timer(&dialog.initiator, None, timer).await.expect("it can be cancelled");
    assert_eq!(shop.state(&dialog.initiator).await, "");
}

#[apply(mount)]
async fn an_unhandled_error_archives_the_retained_record(shop: &Shop) {
    shop.retain("counter", true).await;
    let dialog = shop.order("m1").await;
    shop.receive("kitchen").await;
    shop.fail(&dialog.target).await;
    end_automatically(shop, &dialog).await;
    assert_eq!(shop.lost().await, ["UnhandledError: 3 Order 0 m1", "UnhandledError: 0 Error 0 42"]);
    assert_eq!((shop.state(&dialog.initiator).await, shop.dropped().len()), ("", 1));
}

#[apply(mount)]
async fn an_unhandled_error_waits_for_the_timer_and_is_archived_without_retention_too(shop: &Shop) {
    let dialog = asked(shop).await;
    shop.fail(&dialog.target).await;
    end_automatically(shop, &dialog).await;
    assert_eq!((shop.state(&dialog.initiator).await, shop.pass(1_000.0).await), ("ER", 1));
    handle(shop).await;
    assert_eq!(shop.state(&dialog.initiator).await, "");
    assert_eq!(shop.lost().await, ["UnhandledError: 0 Error 0 42"]);
}
