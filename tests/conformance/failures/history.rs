//! What a handler reports with a failure is stored, and comes back as the history of the next attempt.

use std::pin::pin;
use std::rc::Rc;

use pocket_broker::engine::clock::Clock;
use pocket_broker::engine::{
    FailureKind, History, Pause, ReceiveOptions, Recoverability, Recovered, Report, Transaction,
};

use super::super::support::poll_once;
use super::super::support::shop::{Shop, begin, top_of};
use super::recoverability::failure;

async fn attempt(shop: &Shop) -> (Rc<Transaction>, History) {
    let transaction = begin(shop);
    let options = ReceiveOptions { activated: true, ..top_of(1) };
    let rows = transaction.receive("kitchen", options).await.expect("the queue is on");
    let history = rows.first().expect("there is a message").history().cloned().unwrap_or_default();
    (transaction, history)
}

async fn postpone(shop: &Shop, after: Option<f64>, report: Report) -> Recovered {
    let (transaction, _) = attempt(shop).await;
    let recovered = transaction.recover(failure(FailureKind::Later(after)), Recoverability::default(), report, false);
    recovered.await.expect("it can be stored").expect("it counts")
}

/// The history of the next message, which is then handled.
async fn handle(shop: &Shop) -> History {
    let (transaction, history) = attempt(shop).await;
    transaction.commit().await.expect("it commits");
    history
}

#[apply(mount)]
async fn a_report_appears_only_in_the_history_of_its_own_message(shop: &Shop) {
    for (sent, expected) in [(Some(0), 0), (Some(1), 1), (None, 1)] {
        shop.enqueue_key("kitchen", "a", "m1").await;
        shop.enqueue_key("kitchen", "a", "m2").await;
        postpone(shop, None, Report { sent, refused_since: Some(5.0), ..Report::default() }).await;
        shop.pass(1_000.0).await;
        assert_eq!(handle(shop).await, History { sent: expected, refused_since: Some(5.0), pauses: Vec::new() });
        assert_eq!(handle(shop).await, History::default());
    }
}

#[apply(mount)]
async fn an_attempt_without_a_report_counts_its_messages_as_sent(shop: &Shop) {
    shop.enqueue_key("kitchen", "a", "m1").await;
    postpone(shop, None, Report { sent: Some(0), ..Report::default() }).await;
    shop.pass(1_000.0).await;
    let (transaction, history) = attempt(shop).await;
    assert_eq!(history.sent, 0);
    transaction.rollback();
    assert_eq!(handle(shop).await.sent, 1);
}

#[apply(mount)]
async fn a_pause_is_in_the_history_of_every_key_until_it_ends(shop: &Shop) {
    for key in ["a", "b", "c", "d"] {
        shop.enqueue_key("kitchen", key, "m").await;
    }
    let since = shop.clock().now();
    for length in [5_000.0, 2_000.0] {
        let report = Report { pause: Some(("server".into(), since + length)), ..Report::default() };
        postpone(shop, Some(60_000.0), report).await;
    }
    shop.pass(4_999.0).await;
    assert_eq!(handle(shop).await.pauses, [Pause { destination: "server".into(), since, until: since + 5_000.0 }]);
    shop.pass(1.0).await;
    assert_eq!(handle(shop).await.pauses, []);
}

#[apply(mount)]
async fn a_clock_that_is_set_back_while_a_pause_is_being_stored_does_not_lengthen_it(shop: &Shop) {
    for key in ["a", "b"] {
        shop.enqueue_key("kitchen", key, "m").await;
    }
    let (transaction, _) = attempt(shop).await;
    let report = Report { pause: Some(("server".into(), shop.clock().now() + 5_000.0)), ..Report::default() };
    let mut storing =
        pin!(transaction.recover(failure(FailureKind::Later(Some(5_000.0))), Recoverability::default(), report, false));
    assert!(poll_once(&mut storing).await.is_pending());
    shop.clock().advance(-86_400_000.0);
    storing.await.expect("it can be stored");
    let since = shop.clock().now();
    assert_eq!(handle(shop).await.pauses, [Pause { destination: "server".into(), since, until: since + 5_000.0 }]);
}

#[apply(mount)]
async fn a_wait_that_a_server_asked_for_is_not_resumed(shop: &Shop) {
    shop.enqueue_key("kitchen", "a", "m1").await;
    postpone(shop, Some(5_000.0), Report { is_firm: true, ..Report::default() }).await;
    shop.broker.resume().await.expect("the broker is open");
    assert!(shop.receive("kitchen").await.is_empty());
    shop.pass(5_000.0).await;
    assert_eq!(shop.receive("kitchen").await, ["0 DEFAULT 0 m1"]);
}

#[apply(mount)]
async fn resume_conversations_resumes_only_the_given_conversations(shop: &Shop) {
    shop.enqueue_key("kitchen", "a", "m1").await;
    postpone(shop, None, Report::default()).await;
    shop.enqueue_key("kitchen", "b", "m2").await;
    let second = postpone(shop, None, Report::default()).await.handle;
    shop.broker.resume_conversations(vec![second, "no handle".into()]).await.expect("the broker is open");
    assert_eq!(shop.receive("kitchen").await, ["0 DEFAULT 0 m2"]);
    assert!(shop.receive("kitchen").await.is_empty());
}

#[apply(mount)]
async fn jitter_shortens_only_the_default_wait(shop: &Shop) {
    for (key, after, wait) in [("a", None, 750.0), ("b", Some(1_000.0), 1_000.0)] {
        shop.enqueue_key("kitchen", key, "m").await;
        let recovered = postpone(shop, after, Report { jitter: 0.25, ..Report::default() }).await;
        assert_eq!(recovered.retry_at, Some(shop.clock().now() + wait));
    }
}
