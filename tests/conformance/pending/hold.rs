//! `recover_or_hold`, and `retry_now`.

use pocket_broker::engine::clock::Clock;
use pocket_broker::engine::{EnqueueOptions, FailureKind, ReceiveOptions, Report};

use super::super::support::shop::{Shop, keyed};
use super::*;

#[apply(mount)]
async fn a_failed_last_attempt_puts_only_its_own_key_on_hold(shop: &Shop) {
    enqueue_many(shop, 0..2, keyed("a")).await;
    make_retrying(&shop.broker).await;
    shop.pass(10_000.0).await;
    let last = fail_with(&handle(&shop.broker, 1).await.0, FailureKind::Ordinary, Then::Hold, Report::default()).await;
    assert_eq!((last.is_on_hold(), last.attempts), (true, 2));
    shop.enqueue_key(QUEUE, "a", "2").await;
    shop.enqueue_key(QUEUE, "b", "b1").await;
    let tab = shop.another_tab().await;
    assert_eq!(drain(&tab).await, ["b1"]);
    assert_eq!(states(&tab, &all()).await, ["0 failed", "1 ready", "2 ready"]);
    assert_eq!((list(&tab, &all()).await[0].due_at, shop.rows("error").await.len()), (None, 0));
    assert_eq!(retry_now(&tab, &key("a")).await, 1);
    assert_eq!(list(&tab, &all()).await[0].attempts, 0, "it gets a new set of attempts");
    assert_eq!(drain(&shop.broker).await, ["0", "1", "2"]);
    tab.close().await;
}

#[apply(mount)]
async fn only_retry_now_or_cancel_ends_a_hold(shop: &Shop) {
    enqueue_many(shop, 0..2, keyed("a")).await;
    let lane = make_failed(&shop.broker, Then::Hold).await.handle;
    assert_eq!(shop.broker.next_due().await.expect("it can be read"), None);
    shop.broker.resume().await.expect("it works");
    shop.broker.resume_conversations(vec![lane.clone()]).await.expect("it works");
    shop.pass(-1e9).await;
    shop.pass(1e12).await;
    assert_eq!(shop.receive_from(QUEUE, &lane).await, NONE);
    assert_eq!(drain(&shop.broker).await, NONE);
    assert_eq!(cancel(&shop.broker, &id_of(&shop.broker, "0").await).await, 1);
    assert_eq!(drain(&shop.broker).await, ["1"]);
}

#[apply(mount)]
async fn an_unordered_message_on_hold_delays_no_other_message(shop: &Shop) {
    enqueue_many(shop, 0..40, EnqueueOptions { ordered: false, ..EnqueueOptions::default() }).await;
    make_failed(&shop.broker, Then::Hold).await;
    assert_eq!(drain(&shop.broker).await.len(), 39);
    assert_eq!((retry_now(&shop.broker, &all()).await, drain(&shop.broker).await.len()), (1, 1));
}

#[apply(mount)]
async fn a_dialog_can_be_put_on_hold_and_retried(shop: &Shop) {
    let dialog = shop.order("m1").await;
    shop.send(&dialog.initiator, "Note", "m2").await;
    make_failed(&shop.broker, Then::Hold).await;
    assert_eq!(states(&shop.broker, &all()).await, ["m1 failed", "m2 ready"]);
    assert_eq!(shop.broker.retry_now("counter", &all(), None).await.expect("it works"), 0);
    assert_eq!(retry_now(&shop.broker, &all()).await, 1);
    assert_eq!(drain(&shop.broker).await, ["m1", "m2"]);
}

#[apply(mount)]
async fn a_message_on_hold_keeps_the_headers_of_its_failure(shop: &Shop) {
    let fail = async |finally, headers: &[(&'static str, &str)]| {
        let report = Report {
            headers: headers.iter().map(|(name, text)| (*name, (*text).into())).collect(),
            ..Report::default()
        };
        fail_with(&handle(&shop.broker, 1).await.0, FailureKind::Unrecoverable, finally, report).await;
    };
    let headers = async || {
        let found = list(&shop.broker, &all()).await;
        found
            .iter()
            .map(|row| ["Status", "Key"].map(|name| row.headers.field(name).text().unwrap_or_default()).join(" "))
            .collect::<Vec<_>>()
    };
    enqueue_many(shop, 0..2, keyed("a")).await;
    fail(Then::Hold, &[("Status", "409"), ("Key", "k1")]).await;
    retry_now(&shop.broker, &all()).await;
    assert_eq!(headers().await, ["409 k1", " "]);
    fail(Then::ErrorQueue, &[("Status", "422")]).await;
    assert_eq!(headers().await, ["422 k1", " "]);
}

#[apply(mount)]
async fn retry_now_redrives_failed_messages_ahead_of_the_rest_of_their_key(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "a0").await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    one_in_each_state(shop, "a").await;
    one_in_each_state(shop, "b").await;
    assert_eq!((retry_now(&shop.broker, &key("a")).await, retry_now(&shop.broker, &key("a")).await), (3, 0));
    assert_eq!(drain(&shop.broker).await, ["a0", "a1", "a2", "a3"]);
    assert_eq!(retry_now(&shop.broker, &all()).await, 2);
    assert_eq!(drain(&shop.broker).await, ["b1", "b2", "b3"]);
    assert_eq!(states(&shop.broker, &all()).await, ["a4 delayed", "b4 delayed"]);
}

#[apply(mount)]
async fn retry_now_with_an_id_retries_only_that_message(shop: &Shop) {
    one_in_each_state(shop, "a").await;
    for (body, count) in [("a4", 0), ("a3", 0), ("a1", 1), ("a1", 0), ("a2", 1)] {
        assert_eq!(retry_now(&shop.broker, &id_of(&shop.broker, body).await).await, count, "{body}");
    }
    let attempts: Vec<u64> = list(&shop.broker, &all()).await.iter().map(|message| message.attempts).collect();
    assert_eq!(states(&shop.broker, &all()).await, ["a2 ready", "a3 ready", "a1 ready", "a4 delayed"]);
    assert_eq!(attempts, [1, 0, 0, 0], "a retrying message keeps its attempts");
}

#[apply(mount)]
async fn retry_now_ends_pauses_and_waits_that_a_server_asked_for(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "a1").await;
    let pause = Some(("https://shop.example".into(), shop.clock().now() + 60_000.0));
    let report = Report { pause, is_firm: true, ..Report::default() };
    fail_with(&handle(&shop.broker, 1).await.0, FailureKind::Later(Some(60_000.0)), Then::Hold, report).await;
    assert_eq!(retry_now(&shop.broker, &all()).await, 1);
    let options = ReceiveOptions { activated: true, ..ReceiveOptions::default() };
    let rows = shop.broker.receive(QUEUE, options, None).await.expect("the queue is on");
    assert_eq!(rows[0].history().map_or(0, |history| history.pauses.len()), 0);
}

#[apply(mount)]
async fn retry_now_covers_more_than_a_page(shop: &Shop) {
    enqueue_many(shop, 0..300, expiring(1.0, keyed("a"))).await;
    shop.pass(1.0).await;
    assert_eq!(retry_now(&shop.broker, &all()).await, 300);
    assert_eq!(drain(&shop.broker).await, (0..300).map(|number| number.to_string()).collect::<Vec<_>>());
}
