//! Messages for far services that can't go out: they wait, and say why.

use pocket_broker::engine::clock::Clock;
use pocket_broker::engine::error::{Error, ErrorCode};
use pocket_broker::engine::store::{Fault, Operation};
use pocket_broker::engine::{FailedFilter, SendResult, Transmitted};

use super::super::support::custom_store::settle;
use super::super::support::shop::{Shop, dialog_of};
use super::super::support::transport::{Told, acknowledged, refused as refuses, retry};
use super::outgoing::{MINUTE, far, pass, status, wire};

// Reports: powersync-ja/powersync-kotlin#340, powersync-ja/powersync-js#31
#[apply(mount)]
async fn b91_a_failed_transmission_is_retried_after_a_growing_wait(shop: &Shop) {
    let wire = wire(shop, "Elsewhere");
    wire.always(Told::Each(retry("the server is away")));
    let handle = far(shop, "Elsewhere").await;
    shop.send(&handle, "Order", "m1").await;
    settle().await;
    assert_eq!(wire.calls().len(), 1);
    let mut waits = Vec::new();
    for attempt in 1..=9 {
        let row = shop.transmission().await.remove(0);
        assert_eq!((row.attempts, &*row.transmission_status), (attempt, "the server is away"));
        let wait = row.next_attempt.expect("it waits") - shop.clock().now();
        waits.push(wait);
        pass(shop, wait - 1.0).await;
        assert!(wire.calls().is_empty(), "not before its time");
        pass(shop, 10.0).await;
        assert_eq!(wire.calls().len(), 1);
    }
    for (wait, length) in waits.iter().zip([1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 60.0, 60.0, 60.0]) {
        assert!((length * 800.0..=length * 1_200.0).contains(wait), "{waits:?}");
    }
    wire.always(Told::Each(acknowledged()));
    pass(shop, 80_000.0).await;
    assert_eq!(shop.outside().await, [""; 0]);
    wire.always(Told::Fails("it is broken"));
    shop.send(&handle, "Order", "m2").await;
    settle().await;
    let row = shop.transmission().await.remove(0);
    assert_eq!(row.attempts, 1, "it begins anew");
    assert!(row.transmission_status.contains("it is broken"), "{}", row.transmission_status);
}

#[apply(mount)]
async fn a_conversation_that_waits_for_a_retry_does_not_block_others(shop: &Shop) {
    let wire = wire(shop, "Elsewhere");
    wire.next(Told::Each(retry("not this one")));
    let (bad, good) = (far(shop, "Elsewhere").await, far(shop, "Elsewhere").await);
    shop.send(&bad, "Order", "bad").await;
    settle().await;
    shop.send(&good, "Order", "good").await;
    shop.send(&bad, "Order", "worse").await;
    settle().await;
    assert_eq!(wire.calls(), [["Order 0 bad"], ["Order 0 good"]]);
    assert_eq!(shop.outside().await, ["Order 0 bad", "Order 1 worse"]);
}

#[apply(mount)]
async fn a_retry_waits_as_long_as_the_transport_asks(shop: &Shop) {
    let wire = wire(shop, "Elsewhere");
    wire.next(Told::Each(SendResult::Retry { after: Some(600_000.0), reason: "in ten minutes".into() }));
    let handle = far(shop, "Elsewhere").await;
    shop.send(&handle, "Order", "m1").await;
    settle().await;
    assert_eq!(wire.calls().len(), 1);
    for _ in 0..9 {
        pass(shop, MINUTE).await;
    }
    assert!(wire.calls().is_empty());
    pass(shop, MINUTE).await;
    assert_eq!(wire.calls().len(), 1);
}

#[apply(mount)]
async fn messages_after_a_failed_one_in_a_batch_are_retried_with_it(shop: &Shop) {
    let wire = wire(shop, "Elsewhere");
    let handle = far(shop, "Elsewhere").await;
    shop.send(&handle, "Order", "0").await;
    settle().await;
    wire.next(Told::These(vec![acknowledged(), retry("not yet"), acknowledged()]));
    shop.send_many(&handle, "Order", 1..4).await;
    settle().await;
    wire.calls();
    assert_eq!(shop.outside().await, ["Order 2 2", "Order 3 3"], "nothing is known of what comes behind it");
    pass(shop, 1_200.0).await;
    assert_eq!(wire.calls(), [["Order 2 2", "Order 3 3"]]);
}

// Reports: GoogleChrome/workbox#384
#[apply(mount)]
async fn transmit_retries_at_once_without_waiting_for_the_backoff(shop: &Shop) {
    let wire = wire(shop, "Elsewhere");
    wire.always(Told::Each(retry("away")));
    for number in 0..3 {
        let handle = far(shop, "Elsewhere").await;
        shop.send(&handle, "Order", &number.to_string()).await;
    }
    settle().await;
    assert_eq!(wire.calls().len(), 3);
    let attempt = shop.broker.transmit().await.expect("it can be tried");
    assert_eq!((attempt, wire.calls().len()), (Transmitted { sent: 0, remaining: 3 }, 3));
    wire.always(Told::Each(acknowledged()));
    let attempt = shop.broker.transmit().await.expect("it can be tried");
    assert_eq!(attempt, Transmitted { sent: 3, remaining: 0 });
    assert_eq!(shop.broker.transmit().await.expect("it can be tried"), Transmitted::default());
}

// Reports: dexie/Dexie.js#2225
#[apply(mount)]
async fn a_call_that_hangs_is_given_up_after_two_minutes(shop: &Shop) {
    let wire = wire(shop, "Elsewhere");
    wire.next(Told::Hangs);
    let handle = far(shop, "Elsewhere").await;
    shop.send(&handle, "Order", "m1").await;
    settle().await;
    assert_eq!(wire.calls().len(), 1);
    shop.pulse().fire();
    settle().await;
    let row = shop.transmission().await.remove(0);
    assert!(row.transmission_status.contains("120 s"), "{}", row.transmission_status);
    pass(shop, 1_200.0).await;
    assert_eq!((wire.calls().len(), shop.outside().await.len()), (1, 0));
}

#[apply(mount)]
async fn a_message_for_which_the_transport_returns_no_result_is_retried(shop: &Shop) {
    let wire = wire(shop, "Elsewhere");
    let handle = far(shop, "Elsewhere").await;
    shop.send(&handle, "Order", "0").await;
    settle().await;
    wire.next(Told::These(vec![acknowledged()]));
    shop.send_many(&handle, "Order", 1..3).await;
    settle().await;
    assert_eq!(shop.outside().await, ["Order 2 2"]);
    assert!(status(shop).await[0].contains("fewer"), "{:?}", status(shop).await);
    wire.next(Told::These(vec![acknowledged(); 7]));
    pass(shop, 1_200.0).await;
    assert_eq!(shop.outside().await, [""; 0], "more than was asked for means nothing");
}

#[apply(mount)]
async fn a_refused_message_is_dead_lettered_and_the_conversation_continues(shop: &Shop) {
    let wire = wire(shop, "Elsewhere");
    let handle = far(shop, "Elsewhere").await;
    shop.send_many(&handle, "Order", 0..1).await;
    settle().await;
    wire.next(Told::These(vec![acknowledged(), refuses(422.0, false), acknowledged()]));
    shop.send_many(&handle, "Order", 1..4).await;
    settle().await;
    assert_eq!((shop.outside().await.len(), shop.state(&handle).await), (0, "CO"), "the conversation goes on");
    assert_eq!(shop.rows("error").await, ["1 Order 0 2"]);
    let row = shop.messages("error", Default::default()).await.remove(0);
    assert_eq!(row.failed_queue.as_deref(), Some(&*handle));
    assert_eq!(row.headers.field("HttpStatus").text().as_deref(), Some("422"));
    let told: Vec<_> = shop.notices().into_iter().flat_map(|notice| notice.failed).collect();
    assert_eq!(told.len(), 1);
    let stats = shop.broker.stats().await.expect("it can be looked at");
    assert_eq!((stats.counts.transmitted, stats.gauges.failed), (3, 1));
}

#[apply(mount)]
async fn a_refusal_with_ends_set_fails_the_conversation_on_both_sides(shop: &Shop) {
    let wire = wire(shop, "Elsewhere");
    wire.next(Told::Each(refuses(422.0, true)));
    let handle = far(shop, "Elsewhere").await;
    shop.send_many(&handle, "Order", 0..2).await;
    settle().await;
    assert_eq!((shop.state(&handle).await, shop.rows("error").await.len()), ("ER", 0));
    assert_eq!(shop.rows_of("counter", &handle).await, ["1 Error 0 422"]);
    assert_eq!(wire.calls(), [["Order 0 0"], ["Error 2 422"]], "what is left never goes, and the far side is told");
    shop.end(&handle).await;
    settle().await;
    assert!(wire.calls().is_empty());
    assert_eq!((shop.outside().await.len(), shop.state(&handle).await), (0, ""));
}

#[apply(mount)]
async fn a_redriven_refused_message_is_sent_with_a_new_sequence_number(shop: &Shop) {
    let wire = wire(shop, "Elsewhere");
    wire.next(Told::Each(refuses(422.0, false)));
    let handle = far(shop, "Elsewhere").await;
    shop.send(&handle, "Order", "m1").await;
    settle().await;
    wire.calls();
    assert_eq!(shop.broker.return_to_source(&FailedFilter::default()).await.expect("it can be done"), 1);
    settle().await;
    assert_eq!(wire.calls(), [["Order 1 m1"]]);
    assert_eq!(shop.rows("error").await, [""; 0]);
}

#[apply(mount)]
async fn a_transmission_failure_is_notified_only_when_its_status_changes(shop: &Shop) {
    let handle = far(shop, "Elsewhere").await;
    shop.send(&handle, "Order", "m1").await;
    shop.send(&handle, "Order", "m2").await;
    let unsent = |shop: &Shop| -> Vec<String> {
        shop.notices().into_iter().flat_map(|notice| notice.unsent).map(|(_, status)| status.to_string()).collect()
    };
    let told = unsent(shop);
    assert!(told.len() == 1 && told[0].contains("no route"), "{told:?}");
    let wire = wire(shop, "Elsewhere");
    wire.always(Told::Each(retry("away")));
    settle().await;
    for _ in 0..3 {
        shop.broker.transmit().await.expect("it can be tried");
    }
    assert_eq!(unsent(shop), ["away"]);
    wire.always(Told::Each(retry("401")));
    shop.broker.transmit().await.expect("it can be tried");
    assert_eq!(unsent(shop), ["401"]);
}

#[apply(mount)]
async fn l15_next_due_and_poll_include_transmission_retries(shop: &Shop) {
    let handle = far(shop, "Elsewhere").await;
    shop.send(&handle, "Order", "m1").await;
    let next = async || shop.broker.next_due().await.expect("it can be looked up");
    assert_eq!(next().await, None, "what may go at once, or has no route, is not waited for");
    let wire = wire(shop, "*");
    wire.always(Told::Each(SendResult::Retry { after: Some(5_000.0), reason: "away".into() }));
    settle().await;
    assert_eq!(next().await, Some(shop.clock().now() + 5_000.0));
    assert_eq!(shop.records_in(pocket_broker::engine::store::StoreName::Due).await, 1);
    wire.calls();
    shop.clock().advance(5_000.0);
    assert_eq!(shop.broker.poll().await.expect("it can be done"), 0);
    assert_eq!(wire.calls().len(), 1);
    wire.always(Told::Each(acknowledged()));
    shop.clock().advance(5_000.0);
    assert_eq!(shop.broker.poll().await.expect("it can be done"), 1, "a message has left");
    assert_eq!(next().await, None);
}

#[apply(mount)]
async fn l19_a_retry_lasts_no_longer_when_the_clock_is_set_back(shop: &Shop) {
    let wire = wire(shop, "Elsewhere");
    wire.next(Told::Each(retry("away")));
    let handle = far(shop, "Elsewhere").await;
    shop.send(&handle, "Order", "m1").await;
    settle().await;
    wire.calls();
    shop.clock().advance(-86_400_000.0);
    shop.broker.poll().await.expect("it can be done");
    settle().await;
    assert_eq!(wire.calls(), [["Order 0 m1"]]);
}

#[apply(mount)]
async fn a_message_addressed_to_this_broker_is_not_given_to_a_route(shop: &Shop) {
    let wire = wire(shop, "*");
    for to in ["current".to_owned(), shop.broker.instance_id().to_uppercase()] {
        let mut options = dialog_of("Counter", "Elsewhere");
        options.to_broker = Some(to);
        let begun = shop.broker.begin_dialog(options).await.expect("nobody is contacted");
        shop.send(&begun.handle, "Order", "m1").await;
    }
    settle().await;
    assert!(wire.calls().is_empty());
    assert_eq!(shop.outside().await.len(), 2);
}

#[apply(mount)]
async fn lifetime_expiry_drops_the_unsent_messages_of_an_ended_conversation(shop: &Shop) {
    let mut options = dialog_of("Counter", "Elsewhere");
    options.lifetime = Some(5_000.0);
    let begun = shop.broker.begin_dialog(options).await.expect("nobody is contacted");
    shop.send(&begun.handle, "Order", "m1").await;
    shop.end(&begun.handle).await;
    assert_eq!((shop.state(&begun.handle).await, shop.outside().await.len()), ("DO", 2));
    shop.notices();
    shop.pass(5_000.0).await;
    assert_eq!((shop.state(&begun.handle).await, shop.outside().await.len()), ("", 0));
    let dropped = shop.dropped();
    assert!(dropped.len() == 1 && dropped[0].contains("lifetime"), "{dropped:?}");
}

/// It is asked for again, and what other conversations have to say goes on.
#[apply(mount)]
async fn a_message_is_sent_again_if_its_acknowledgement_cannot_be_stored(shop: &Shop) {
    let wire = wire(shop, "Elsewhere");
    let handle = far(shop, "Elsewhere").await;
    wire.next(Told::Waits);
    shop.send(&handle, "Order", "m1").await;
    settle().await;
    // Together with what is picked next, and then alone.
    for nth in 1..=2 {
        let full = Error::new(ErrorCode::QuotaExceeded, "The disk is full.");
        shop.faults.plan(Operation::Commit, nth, Fault::Abort(full));
    }
    wire.answer();
    settle().await;
    assert!(status(shop).await[0].contains("could not be stored"), "{:?}", status(shop).await);
    pass(shop, 2_000.0).await;
    assert_eq!((wire.calls().len(), shop.outside().await.len()), (2, 0));
}

#[apply(mount)]
async fn a_slow_call_delays_no_other_retry(shop: &Shop) {
    let wire = wire(shop, "Elsewhere");
    for (body, told) in [("slow", Told::Hangs), ("unlucky", Told::Each(retry("busy")))] {
        wire.next(told);
        shop.send(&far(shop, "Elsewhere").await, "Order", body).await;
        settle().await;
    }
    assert_eq!(wire.calls().len(), 2);
    pass(shop, 1_200.0).await;
    assert_eq!(wire.calls(), [["Order 0 unlucky"]]);
}

#[apply(mount)]
async fn many_services_that_wait_for_a_retry_do_not_block_a_new_one(shop: &Shop) {
    let wire = wire(shop, "*");
    wire.always(Told::Each(SendResult::Retry { after: Some(MINUTE), reason: "busy".into() }));
    for number in 0..36 {
        shop.send(&far(shop, &format!("Service {number}")).await, "Order", "m").await;
        settle().await;
        assert_eq!(wire.calls().len(), 1, "service {number}");
    }
}
