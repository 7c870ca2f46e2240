//! `time_to_live`.

use pocket_broker::engine::clock::Clock;
use pocket_broker::engine::definitions::QueueOptions;
use pocket_broker::engine::store::StoreName;
use pocket_broker::engine::{Delay, EnqueueOptions, FailureKind, Next, Report};

use super::super::custom_store::delivery::settings;
use super::super::support::custom_store::settle;
use super::super::support::shop::{Shop, keyed, show_all, top_of};
use super::*;

fn living(key: &str, ms: f64) -> EnqueueOptions {
    expiring(ms, keyed(key))
}

#[apply(mount)]
async fn an_expired_message_moves_to_the_error_queue_without_a_reader(shop: &Shop) {
    enqueue_large(shop, &["old"], living("a", 1_000.0)).await;
    shop.enqueue_key(QUEUE, "a", "next").await;
    shop.pass(999.0).await;
    assert_eq!(states(&shop.broker, &all()).await, ["old ready", "next ready"]);
    shop.notices();
    shop.pass(1.0).await;
    assert_eq!(states(&shop.broker, &key("a")).await, ["old failed", "next ready"]);
    let failed: Vec<_> = shop.notices().into_iter().flat_map(|notice| notice.failed).collect();
    let told: Vec<_> =
        failed.iter().map(|one| (&*one.error.name, one.recovered.next, one.recovered.attempts)).collect();
    assert_eq!(told, [("Expired", Next::ErrorQueue, 0)]);
    assert_eq!(retry_now(&shop.broker, &all()).await, 1);
    shop.pass(1e9).await;
    assert_eq!(drain(&shop.broker).await, ["old", "next"], "it does not expire again");
}

#[apply(mount)]
async fn no_receive_gets_an_expired_message_when_the_poller_is_late(shop: &Shop) {
    for in_transaction in [false, true] {
        for (body, ms) in [("x", 1.0), ("1", 9.0), ("x", 1.0), ("2", f64::INFINITY), ("x", 1.0)] {
            enqueue(shop, body, living("a", ms)).await;
        }
        enqueue(shop, "x", living("b", 1.0)).await;
        shop.clock().advance(1.0);
        if in_transaction {
            let (transaction, bodies) = handle(&shop.broker, 10).await;
            assert_eq!(bodies, ["1", "2"]);
            transaction.commit().await.expect("it commits");
        }
        assert_eq!(drain(&shop.broker).await.len(), if in_transaction { 0 } else { 2 });
        assert_eq!(states(&shop.broker, &all()).await, ["x failed"; 4]);
        cancel(&shop.broker, &all()).await;
    }
}

#[apply(mount)]
async fn a_second_receive_in_a_transaction_skips_an_expired_message(shop: &Shop) {
    enqueue_many(shop, 0..2, living("a", 1.0)).await;
    shop.enqueue_key(QUEUE, "a", "2").await;
    let (transaction, _) = handle(&shop.broker, 1).await;
    shop.clock().advance(1.0);
    assert_eq!(show_all(&transaction.receive(QUEUE, top_of(1)).await.expect("it receives")), ["0 DEFAULT 2 2"]);
    transaction.commit().await.expect("it commits");
    assert_eq!(states(&shop.broker, &all()).await, ["1 failed"]);
}

#[apply(mount)]
async fn messages_expire_from_any_place_in_their_lane(shop: &Shop) {
    let lives = [f64::INFINITY, 4.0, 2.0, 5.0, 1.0, f64::INFINITY, 3.0];
    for ms in lives {
        enqueue(shop, "m", living("a", ms * 100.0)).await;
    }
    for passed in 1..=5 {
        assert_eq!(shop.broker.next_due().await.expect("it can be read"), Some(shop.clock().now() + 100.0));
        shop.pass(100.0).await;
        assert_eq!((shop.rows("error").await.len(), shop.rows(QUEUE).await.len()), (passed, lives.len() - passed));
        shop.assert_sound().await;
    }
    assert_eq!(shop.records_in(StoreName::Due).await, 0);
}

#[apply(mount)]
async fn expiry_ends_a_retry_wait(shop: &Shop) {
    enqueue(shop, "retrying", living("b", 1_000.0)).await;
    make_retrying(&shop.broker).await;
    shop.enqueue_key(QUEUE, "b", "b2").await;
    shop.pass(1_000.0).await;
    assert_eq!(drain(&shop.broker).await, ["b2"]);
    for message in list(&shop.broker, &all()).await {
        assert!(message.attempts == 1 && message.last_error.is_some_and(|text| text.ends_with("no bread")));
    }
    assert_eq!(shop.rows("error").await.len(), 1);
}

#[apply(mount)]
async fn a_held_message_stays_held_and_does_not_expire_after_its_retry(shop: &Shop) {
    for (polls, corrects) in [(true, false), (false, false), (true, true), (false, true)] {
        enqueue(shop, "held", living("a", 1_000.0)).await;
        make_failed(&shop.broker, Then::Hold).await;
        shop.enqueue_key(QUEUE, "a", "next").await;
        shop.clock().advance(1_000.0);
        if polls {
            shop.pass(0.0).await;
        }
        assert_eq!(drain(&shop.broker).await, NONE);
        let held = list(&shop.broker, &all()).await.remove(0);
        assert_eq!((held.is_on_hold(), held.expires_at()), (true, None));
        if corrects {
            let body = Body::small("held".into());
            assert!(shop.broker.retry_with(QUEUE, &held.message_id, body).await.expect("it can be corrected"));
        } else {
            assert_eq!(retry_now(&shop.broker, &all()).await, 1);
        }
        make_retrying(&shop.broker).await;
        shop.pass(60_000.0).await;
        assert_eq!(drain(&shop.broker).await, ["held", "next"]);
    }
}

#[apply(mount)]
async fn messages_that_expire_behind_a_held_one_return_behind_it(shop: &Shop) {
    for is_retried_first in [false, true] {
        enqueue(shop, "earlier", living("a", 1.0)).await;
        enqueue_many(shop, 0..3, living("a", 1_000.0)).await;
        shop.enqueue_key(QUEUE, "a", "last").await;
        shop.pass(1.0).await;
        make_failed(&shop.broker, Then::Hold).await;
        shop.pass(1_000.0).await;
        assert_eq!(shop.rows("error").await.len(), 3);
        if is_retried_first {
            for body in ["earlier", "1"] {
                assert_eq!(retry_now(&shop.broker, &id_of(&shop.broker, body).await).await, 1);
            }
            assert_eq!(drain(&shop.broker).await, NONE);
            shop.assert_sound().await;
        }
        assert_eq!(retry_now(&shop.broker, &key("a")).await, if is_retried_first { 2 } else { 4 });
        assert_eq!(drain(&shop.broker).await, ["earlier", "0", "1", "2", "last"]);
    }
}

#[apply(mount)]
async fn a_running_message_expires_only_if_its_handler_fails(shop: &Shop) {
    let tab = shop.another_tab().await;
    for succeeds in [true, false] {
        enqueue_many(shop, 0..2, living("a", 1_000.0)).await;
        let (transaction, _) = handle(&tab, 1).await;
        shop.pass(1_000.0).await;
        assert_eq!(drain(&shop.broker).await, NONE);
        assert_eq!(states(&shop.broker, &all()).await, ["1 failed", "0 ready"]);
        if succeeds {
            transaction.commit().await.expect("the handler wins");
        } else {
            fail_with(&transaction, FailureKind::Ordinary, Then::Hold, Report::default()).await;
        }
        shop.pass(0.0).await;
        assert_eq!(shop.rows("error").await.len(), if succeeds { 1 } else { 2 });
        cancel(&shop.broker, &all()).await;
    }
    tab.close().await;
}

#[apply(mount_with_locks)]
async fn a_message_in_flight_in_a_dead_tab_expires(shop: &Shop) {
    let tab = shop.another_tab().await;
    enqueue(shop, "old", living("a", 1_000.0)).await;
    let (_dead, _) = handle(&tab, 1).await;
    shop.host_locks().of_tab(2).slip();
    shop.pass(1_000.0).await;
    assert_eq!(states(&shop.broker, &all()).await, ["old failed"]);
    assert_eq!(shop.locks_held(), 0);
    tab.close().await;
}

#[apply(mount)]
async fn the_time_to_live_of_a_delayed_message_starts_at_its_due_time(shop: &Shop) {
    let options = |delay| expiring(100.0, EnqueueOptions { delay: Some(delay), ..keyed("a") });
    enqueue(shop, "long ago means now", options(Delay::At(0.0))).await;
    enqueue(shop, "in time", options(Delay::After(1_000.0))).await;
    enqueue(shop, "nobody was there", options(Delay::After(2_000.0))).await;
    shop.pass(99.0).await;
    assert_eq!(drain(&shop.broker).await, ["long ago means now"]);
    shop.pass(1_000.0).await;
    assert_eq!(drain(&shop.broker).await, ["in time"]);
    shop.pass(1_001.0).await;
    assert_eq!(states(&shop.broker, &all()).await, ["nobody was there failed"]);
}

#[apply(mount)]
async fn the_time_to_live_of_a_rescheduled_message_starts_at_its_new_due_time(shop: &Shop) {
    let store = shop.elsewhere();
    for is_custom in [false, true] {
        let tab = if is_custom { shop.tab_with(settings(), &store).await } else { shop.another_tab().await };
        // After the clock is set back, its new time is before its first one.
        let options = EnqueueOptions { delay: Some(Delay::At(shop.clock().now() + 1.0)), ..keyed("a") };
        let transaction = tab.begin().expect("it is open");
        let ids = enqueue_in(&transaction, shop.message("DEFAULT", "m"), expiring(100.0, options)).await;
        let id = ids.expect("it is accepted")[0].to_string();
        transaction.commit().await.expect("it commits");
        shop.clock().advance(-6_000.0);
        settle().await;
        assert_eq!(store.bodies().len(), usize::from(is_custom));
        assert!(tab.reschedule(&id, shop.clock().now() + 1_000.0).await.expect("it can be rescheduled"));
        for (ms, state) in [(1_099.0, "m ready"), (1.0, "m failed")] {
            settle().await;
            shop.clock().advance(ms);
            tab.poll().await.expect("it can poll");
            settle().await;
            assert_eq!(states(&tab, &all()).await, [state]);
        }
        cancel(&tab, &all()).await;
        tab.close().await;
    }
}

#[apply(mount)]
async fn an_enqueued_message_without_a_time_to_live_gets_that_of_its_queue(shop: &Shop) {
    let default = async |ms| {
        let limits = QueueOptions { time_to_live: Some(ms), ..QueueOptions::default() };
        shop.broker.alter_queue(QUEUE, limits).await.expect("it can be set");
    };
    default(100.0).await;
    shop.alter(QUEUE, QueueOptions { archive: Some(true), ..QueueOptions::default() }).await;
    shop.enqueue(QUEUE, "default").await;
    enqueue(shop, "its own", living("a", f64::INFINITY)).await;
    shop.order("dialog").await;
    default(f64::INFINITY).await;
    shop.enqueue(QUEUE, "none").await;
    shop.pass(100.0).await;
    assert_eq!(states(&shop.broker, &all()).await, ["default failed", "its own ready", "dialog ready", "none ready"]);
}

#[apply(mount)]
async fn a_handled_message_leaves_no_due_row(shop: &Shop) {
    shop.retain(QUEUE, true).await;
    enqueue_many(shop, 0..3, living("a", 1_000.0)).await;
    assert_eq!(shop.records_in(StoreName::Due).await, 1);
    drain(&shop.broker).await;
    assert_eq!(shop.records_in(StoreName::Due).await, 0);
}

#[apply(mount)]
async fn many_lanes_expire_in_one_poll(shop: &Shop) {
    for name in 0..40 {
        enqueue_many(shop, 0..15, living(&name.to_string(), 1.0)).await;
    }
    shop.pass(1.0).await;
    assert_eq!((shop.queue(QUEUE).await.ready, shop.queue("error").await.ready), (0, 600));
}
