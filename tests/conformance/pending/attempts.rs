//! What `pending` and the next handler learn from attempts: running, blocked, possibly applied, and unfinished ones.

use pocket_broker::engine::clock::Clock;
use pocket_broker::engine::definitions::Status;
use pocket_broker::engine::{Assessment, Outage, PendingState, Precedents, Reason, ReceiveOptions};

use super::*;

fn assessment(change: impl FnOnce(&mut Assessment)) -> Assessment {
    let mut assessment = Assessment::default();
    change(&mut assessment);
    assessment
}

async fn activated(broker: &Broker) -> (Rc<Transaction>, Precedents) {
    let transaction = broker.begin().expect("the broker is open");
    transaction.tolerate_unfinished();
    let rows =
        transaction.receive(QUEUE, ReceiveOptions { activated: true, ..top_of(1) }).await.expect("the queue is on");
    (transaction, rows[0].precedents().cloned().unwrap_or_default())
}

/// Postpones the next message. Returns its precedents and its wait.
async fn postpone(shop: &Shop, after: Option<f64>, assessment: Assessment) -> (Precedents, f64) {
    let (transaction, precedents) = activated(&shop.broker).await;
    transaction.assess(assessment);
    let recovered = fail_with(&transaction, FailureKind::Later(after), Then::Hold, Report::default()).await;
    (precedents, recovered.retry_at.expect("it waits") - shop.clock().now())
}

/// In the order of the bodies, because a redriven message is listed last.
async fn applied(shop: &Shop) -> Vec<bool> {
    let mut rows = list(&shop.broker, &all()).await;
    rows.sort_by_key(|row| show_body(&row.body));
    rows.iter().map(PendingMessage::may_be_applied).collect()
}

#[apply(mount)]
async fn every_tab_lists_a_received_message_as_running_and_blocking_its_key(shop: &Shop) {
    enqueue_many(shop, 0..3, keyed("a")).await;
    shop.enqueue_key(QUEUE, "b", "b").await;
    let tab = shop.another_tab().await;
    let shown = async |broker: &Broker| {
        let rows = list(broker, &all()).await;
        let blocker = |row: &PendingMessage| rows.iter().position(|other| Some(&*other.message_id) == row.blocked_by());
        rows.iter().map(|row| (row.is_running(), blocker(row))).collect::<Vec<_>>()
    };
    let (transaction, _) = handle(&shop.broker, 2).await;
    for broker in [&shop.broker, &tab] {
        assert_eq!(shown(broker).await, [(true, None), (true, None), (false, Some(0)), (false, None)]);
    }
    transaction.withdraw().await;
    assert_eq!(shown(&tab).await, [(false, None), (false, Some(0)), (false, Some(0)), (false, None)]);
    tab.close().await;
}

#[apply(mount)]
async fn blocked_by_names_the_first_message_of_the_key_on_later_pages_too(shop: &Shop) {
    enqueue_many(shop, 0..600, keyed("a")).await;
    let rows = list(&shop.broker, &all()).await;
    assert_eq!(rows.iter().filter(|row| row.blocked_by() == Some(&rows[0].message_id)).count(), 599);
}

#[apply(mount)]
async fn may_be_applied_survives_hold_error_queue_and_later_refusals(shop: &Shop) {
    enqueue_many(shop, 0..2, keyed("a")).await;
    let mut before = false;
    for (count, then, expected) in [
        (0, Then::Hold, false),
        (0, Then::ErrorQueue, false),
        (1, Then::Hold, true),
        (0, Then::ErrorQueue, true),
        (0, Then::Hold, true),
    ] {
        let (transaction, precedents) = activated(&shop.broker).await;
        assert_eq!(precedents.applied == [0], std::mem::replace(&mut before, expected));
        transaction.assess(assessment(|it| it.applied = Some(count)));
        fail_with(&transaction, FailureKind::Unrecoverable, then, Report::default()).await;
        assert_eq!(applied(shop).await, [expected, false]);
        assert_eq!(retry_now(&shop.broker, &all()).await, 1);
    }
}

#[apply(mount)]
async fn may_be_applied_survives_expiry_and_a_move_to_its_own_lane(shop: &Shop) {
    enqueue(shop, "m", expiring(5_000.0, EnqueueOptions { ordered: false, ..EnqueueOptions::default() })).await;
    make_retrying(&shop.broker).await;
    shop.pass(5_000.0).await;
    assert_eq!(states(&shop.broker, &all()).await, ["m failed"]);
    assert_eq!(applied(shop).await, [true]);
}

#[apply(mount)]
async fn a_withdrawn_batch_marks_only_the_messages_that_it_may_have_applied(shop: &Shop) {
    enqueue_many(shop, 0..4, keyed("a")).await;
    for (count, expected) in [(Some(2), [true, true, false, false]), (None, [true, true, true, false])] {
        let (transaction, _) = handle(&shop.broker, 3).await;
        transaction.assess(assessment(|it| it.applied = count));
        transaction.withdraw().await;
        assert_eq!(applied(shop).await, expected);
    }
}

#[apply(mount)]
async fn a_message_that_a_redrive_overtakes_keeps_its_failure_headers(shop: &Shop) {
    enqueue_many(shop, 0..2, keyed("a")).await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    let report = Report { headers: vec![("HttpRetryKey", "new".into())], ..Report::default() };
    fail_with(&handle(&shop.broker, 1).await.0, FailureKind::Unrecoverable, Then::Hold, report).await;
    assert_eq!(retry_now(&shop.broker, &all()).await, 2);
    make_retrying(&shop.broker).await;
    assert_eq!(states(&shop.broker, &all()).await, ["1 ready", "0 retrying"]);
    let rows = list(&shop.broker, &all()).await;
    assert_eq!(rows[0].headers.field("HttpRetryKey").text().as_deref(), Some("new"));
    assert_eq!(rows[0].blocked_by(), Some(&*rows[1].message_id));
}

#[apply(mount)]
async fn a_refusal_stores_no_retry_key_if_another_reader_has_taken_the_message_over(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "m").await;
    let tab = shop.tab_without_locks().await;
    let (refused, _) = activated(&shop.broker).await;
    let (other, _) = activated(&tab).await;
    refused.assess(assessment(|it| it.applied = Some(0)));
    let headers = vec![("HttpStatus", "400".into()), ("HttpRetryKey", "new".into())];
    fail_with(&refused, FailureKind::Unrecoverable, Then::ErrorQueue, Report { headers, ..Report::default() }).await;
    other.withdraw().await;
    let row = list(&shop.broker, &all()).await.remove(0);
    assert!(row.may_be_applied());
    assert_eq!(["HttpStatus", "HttpRetryKey"].map(|name| row.headers.field(name).is_undefined()), [false, true]);
    tab.close().await;
}

#[apply(mount)]
async fn tolerated_unfinished_attempts_count_down_and_leave_the_queue_on(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "m").await;
    for died in 0..23u64 {
        let tab = shop.tab_without_locks().await;
        let (transaction, precedents) = activated(&tab).await;
        assert_eq!(precedents.attempts_left, (died > 0).then(|| 20u64.saturating_sub(died)));
        std::mem::forget((transaction, tab));
    }
    assert!(!list(&shop.broker, &all()).await[0].is_running());
    postpone(shop, Some(1.0), assessment(|it| it.applied = Some(0))).await;
    shop.pass(1.0).await;
    let (precedents, _) = postpone(shop, None, Assessment::default()).await;
    assert_eq!((precedents.attempts_left, precedents.applied), (None, vec![0]));
}

#[apply(mount)]
async fn a_reason_lasts_as_long_as_the_text_of_its_failure(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "m").await;
    let tab = shop.tab_without_locks().await;
    let listed = async || list(&tab, &all()).await[0].reason().cloned();
    let mut reason = Reason::new("refused");
    (reason.status, reason.is_page) = (Some(422), Some(true));
    for (given, expected) in [(Some(reason.clone()), reason.clone()), (None, Reason::new(Reason::ERROR))] {
        postpone(shop, Some(1.0), assessment(|it| it.reason = given)).await;
        shop.pass(1.0).await;
        assert_eq!(listed().await, Some(expected));
    }
    for then in [Then::Hold, Then::ErrorQueue] {
        let (transaction, _) = activated(&shop.broker).await;
        transaction.assess(assessment(|it| it.reason = Some(reason.clone())));
        fail_with(&transaction, FailureKind::Unrecoverable, then, Report::default()).await;
        assert_eq!(listed().await, Some(reason.clone()));
        retry_now(&shop.broker, &all()).await;
        assert_eq!(listed().await, None);
    }
    tab.close().await;
}

#[apply(mount)]
async fn only_retry_now_resets_server_failures(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "m").await;
    let fail =
        async |counts| postpone(shop, None, assessment(|it| it.is_server_failure = counts)).await.0.server_failures;
    for (counts, before) in [(true, 0), (false, 1), (true, 1)] {
        assert_eq!(fail(counts).await, before);
        shop.broker.resume().await.expect("the broker is open");
    }
    assert_eq!(fail(true).await, 2);
    retry_now(&shop.broker, &all()).await;
    assert_eq!(fail(true).await, 0);
}

#[apply(mount)]
async fn explicit_waits_and_deferrals_do_not_lengthen_the_back_off(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "m").await;
    for (after, is_deferral, wait) in [
        (Some(5.0), false, 5.0),
        (None, true, 1e3),
        (None, true, 2e3),
        (None, false, 1e3),
        (None, true, 4e3),
        (None, false, 2e3),
    ] {
        assert_eq!(postpone(shop, after, assessment(|it| it.is_deferral = is_deferral)).await.1, wait);
        shop.pass(wait).await;
    }
}

#[apply(mount)]
async fn an_outage_is_shown_until_it_ends_or_the_queue_is_empty(shop: &Shop) {
    let outage = Outage { destination: "server".into(), reason: "down".into() };
    let shown = async || list(&shop.broker, &all()).await[0].obstacles().map(|obstacles| obstacles.outages.clone());
    for key in ["a", "b", "c"] {
        shop.enqueue_key(QUEUE, key, "m").await;
    }
    let fail = async || postpone(shop, None, assessment(|it| it.outage = Some(outage.clone()))).await.0.outages;
    assert_eq!((fail().await, fail().await), (vec![], vec!["server".into()]));
    assert_eq!(shown().await, Some(vec![outage.clone()]));
    shop.broker.end_outage(QUEUE, "server").await.expect("the queue exists");
    assert_eq!(shown().await, None);
    fail().await;
    cancel(&shop.broker, &all()).await;
    shop.enqueue_key(QUEUE, "a", "m").await;
    assert_eq!(shown().await, None);
}

#[apply(mount)]
async fn a_pause_is_stored_without_a_failure_and_never_shortened(shop: &Shop) {
    let now = shop.clock().now();
    for until in [now + 20.0, now + 10.0] {
        shop.broker.pause_destination(QUEUE, "server", until).await.expect("the queue exists");
    }
    assert!(shop.broker.pause_destination(QUEUE, "server", f64::NAN).await.is_err());
    shop.enqueue_key(QUEUE, "a", "m").await;
    let listed = list(&shop.broker, &all()).await;
    let pauses = &listed[0].obstacles().expect("it is paused").pauses;
    assert_eq!(
        pauses.iter().map(|pause| (&*pause.destination, pause.until)).collect::<Vec<_>>(),
        [("server", now + 20.0)]
    );
}

#[apply(mount)]
async fn retry_now_ends_the_wait_of_a_message_that_is_being_held_back_for_a_pause(shop: &Shop) {
    let now = shop.clock().now();
    shop.broker.pause_destination(QUEUE, "server", now + 600.0).await.expect("the queue exists");
    for (name, is_retried, wait) in [("a", false, 600.0), ("b", true, 0.0)] {
        shop.enqueue_key(QUEUE, name, "m").await;
        let (transaction, _) = activated(&shop.broker).await;
        if is_retried {
            retry_now(&shop.broker, &all()).await;
        }
        transaction.assess(assessment(|it| it.is_deferral = true));
        let report = Report { is_firm: true, ..Report::default() };
        let recovered = fail_with(&transaction, FailureKind::Later(Some(600.0)), Then::Hold, report).await;
        assert_eq!(recovered.retry_at, Some(now + wait));
    }
}

#[apply(mount)]
async fn pending_lists_a_queue_that_is_off_as_an_obstacle(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "m").await;
    shop.switch(QUEUE, Status::Off).await;
    assert!(list(&shop.broker, &all()).await[0].obstacles().is_some_and(|obstacles| obstacles.is_off));
}

#[apply(mount)]
async fn a_state_filter_lists_cancels_and_retries_only_that_state(shop: &Shop) {
    use PendingState::{Delayed, Failed, Ready, Retrying};
    let broker = &shop.broker;
    for (state, body, retried) in [(Failed, "a1", 1), (Retrying, "a2", 1), (Ready, "a3", 0), (Delayed, "a4", 0)] {
        for filter in [all(), key("a")] {
            one_in_each_state(shop, "a").await;
            let page = broker.pending(QUEUE, &filter, Some(state), None, Extent::All).await.expect("it can be listed");
            assert_eq!(page.rows.iter().map(|row| show_body(&row.body)).collect::<Vec<_>>(), [body]);
            let mut others = states(broker, &all()).await;
            others.retain(|other| !other.starts_with(body));
            assert_eq!(broker.cancel_pending(QUEUE, &filter, Some(state), false).await.expect("it works"), 1);
            assert_eq!(states(broker, &all()).await, others);
            cancel(broker, &all()).await;
            one_in_each_state(shop, "a").await;
            assert_eq!(broker.retry_now(QUEUE, &filter, Some(state)).await.expect("it works"), retried);
            cancel(broker, &all()).await;
        }
    }
}
