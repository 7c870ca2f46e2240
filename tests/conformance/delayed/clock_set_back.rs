//! L19: a clock that is set back makes no wait longer than it was to be, and nothing comes before its time.

use std::rc::Rc;

use pocket_broker::engine::clock::Clock;
use pocket_broker::engine::definitions::{Definitions, ServiceOptions, Status};
use pocket_broker::engine::store::StoreName;
use pocket_broker::engine::{Delay, EnqueueOptions, FailureKind, Next, Recoverability, Recovered, TimerOptions};

use super::super::failures::recoverability::failure;
use super::super::support::shop::{Shop, begin, dialog_of, keyed, top_of};
use super::super::verbs::poller::{settle, until_ready, until_sleeping};
use super::delivery::{at, bodies, count, enqueue_later, later};

/// More than any wait of the broker's own.
const HOURS: f64 = 7_200_000.0;

/// The handler of the next message fails; `None`: there is none.
async fn fails(shop: &Shop, kind: FailureKind) -> Option<Recovered> {
    let transaction = begin(shop);
    let rows = transaction.receive("kitchen", top_of(1)).await.expect("the queue is on");
    if rows.is_empty() {
        return None;
    }
    let policy = Recoverability { immediate_retries: 0, ..Recoverability::default() };
    transaction.recover(failure(kind), policy, Default::default(), false).await.expect("it can be stored")
}

#[apply(mount)]
async fn l19_a_retry_is_due_at_once(shop: &Shop) {
    shop.order("m1").await;
    shop.order("m2").await;
    for _ in 0..2 {
        assert_eq!(fails(shop, FailureKind::Ordinary).await.expect("there is one").next, Next::Delayed);
    }
    assert!(fails(shop, FailureKind::Ordinary).await.is_none(), "both wait");
    shop.clock().advance(-HOURS);
    shop.pass(0.0).await;
    assert_eq!(shop.records_in(StoreName::Due).await, 0);
    shop.assert_sound().await;
    for _ in 0..2 {
        let recovered = fails(shop, FailureKind::Ordinary).await.expect("the wait is over");
        assert_eq!(recovered.retry_at, Some(shop.clock().now() + 20_000.0), "and the next one is as long as ever");
    }
    shop.pass(19_999.0).await;
    assert!(fails(shop, FailureKind::Ordinary).await.is_none());
    shop.pass(1.0).await;
    assert!(fails(shop, FailureKind::Ordinary).await.is_some());
}

#[apply(mount)]
async fn l19_a_retry_later_wait_ends_only_if_the_clock_is_set_back_past_its_start(shop: &Shop) {
    shop.order("m1").await;
    fails(shop, FailureKind::Later(Some(10.0 * HOURS))).await.expect("there is one");
    shop.pass(HOURS).await;
    shop.clock().advance(-HOURS / 2.0);
    shop.pass(0.0).await;
    assert!(fails(shop, FailureKind::Ordinary).await.is_none(), "it lies no further ahead than it was to");
    shop.clock().advance(-HOURS);
    shop.pass(0.0).await;
    assert!(fails(shop, FailureKind::Ordinary).await.is_some());
}

#[apply(mount)]
async fn l19_a_clock_set_back_by_one_second_does_not_end_a_retry_wait(shop: &Shop) {
    shop.order("m1").await;
    fails(shop, FailureKind::Ordinary).await.expect("there is one");
    shop.clock().advance(-1_000.0);
    shop.pass(0.0).await;
    assert!(fails(shop, FailureKind::Ordinary).await.is_none());
    shop.pass(11_000.0).await;
    assert!(fails(shop, FailureKind::Ordinary).await.is_some());
}

/// A message that can't be sent for now has been tried for half a minute.
async fn waits(shop: &Shop) -> Rc<str> {
    let dialog = shop.order("m1").await;
    shop.retain("counter", true).await;
    later(shop, &dialog.initiator, "m2", at(1_000.0)).await;
    shop.switch("counter", Status::Off).await;
    for wait in [1_000.0, 1_000.0, 2_000.0, 4_000.0, 8_000.0, 16_000.0] {
        assert_eq!(shop.pass(wait).await, 0);
    }
    let due = shop.broker.next_delayed().await.expect("it can be read").expect("it waits");
    assert_eq!(due - shop.clock().now(), 32_000.0);
    shop.switch("counter", Status::On).await;
    dialog.initiator
}

#[apply(mount)]
async fn l19_a_postponed_message_is_retried_at_once(shop: &Shop) {
    waits(shop).await;
    shop.clock().advance(-20_000.0);
    assert_eq!((shop.pass(0.0).await, count(shop).await), (1, 0));
    shop.assert_sound().await;
    assert_eq!(shop.rows("kitchen").await, ["1 Order 0 m1", "1 Note 1 m2"]);
    assert_eq!((shop.pass(100_000.0).await, shop.records_in(StoreName::Due).await), (0, 0));
}

/// P71.
#[apply(mount)]
async fn l19_nothing_is_delivered_early(shop: &Shop) {
    let initiator = waits(shop).await;
    later(shop, &initiator, "m3", at(60_000.0)).await;
    shop.clock().advance(-HOURS);
    assert_eq!((shop.pass(0.0).await, count(shop).await), (0, 2));
    shop.assert_sound().await;
    let due = shop.broker.next_delayed().await.expect("it can be read");
    assert_eq!(due, Some(1_700_000_001_000.0), "its own time, which has not come");
    assert_eq!((shop.pass(HOURS - 31_001.0).await, shop.pass(1.0).await), (0, 1));
    assert_eq!((shop.pass(58_999.0).await, shop.pass(1.0).await), (0, 1));
}

#[apply(mount)]
async fn l19_the_poller_notices_a_clock_set_back_without_any_call(shop: &Shop) {
    waits(shop).await;
    shop.timer().fire();
    until_sleeping(shop, &[32_000.0]).await;
    shop.clock().advance(-20_000.0);
    // The sleep is over, and by the clock it is not time.
    shop.timer().fire();
    until_sleeping(shop, &[10.0]).await;
    shop.timer().fire();
    until_sleeping(shop, &[10.0]).await;
    shop.timer().fire();
    until_ready(shop, "kitchen", 2).await;
}

#[apply(mount)]
async fn l19_a_tab_opened_after_the_clock_was_set_back_ends_a_retry_wait(shop: &Shop) {
    shop.order("m1").await;
    fails(shop, FailureKind::Ordinary).await.expect("there is one");
    settle().await;
    shop.timer().fire();
    shop.broker.suspend();
    settle().await;
    shop.clock().advance(-HOURS);
    assert_eq!(shop.timer().sleeping(), 0);
    let tab = shop.another_tab().await;
    until_sleeping(shop, &[10.0]).await;
    shop.timer().fire();
    for _ in 0..1_000 {
        if tab.next_due().await.expect("it can be read").is_none() && shop.timer().sleeping() == 0 {
            break;
        }
        shop.timer().fire();
        settle().await;
    }
    assert_eq!(tab.next_due().await.expect("it can be read"), None);
    tab.close().await;
    shop.broker.restore();
    assert!(fails(shop, FailureKind::Ordinary).await.is_some());
}

#[apply(mount)]
async fn l19_a_message_that_waited_for_a_newly_defined_service_is_still_delivered(shop: &Shop) {
    let begun = shop.broker.begin_dialog(dialog_of("Counter", "Elsewhere")).await.expect("nobody is contacted");
    shop.send(&begun.handle, "Order", "m1").await;
    let service = ServiceOptions { queue: Some("kitchen".into()), contracts: vec!["Ordering".into()] };
    let services = vec![("Elsewhere".into(), service)];
    shop.broker.define(Definitions { services, ..Definitions::default() }).await.expect("a new service");
    shop.clock().advance(-HOURS);
    assert_eq!(shop.pass(0.0).await, 1);
    assert_eq!(shop.receive("kitchen").await, ["0 Order 0 m1"]);
}

#[apply(mount)]
async fn l19_a_retry_behind_many_due_rows_is_found(shop: &Shop) {
    let expiring = || pocket_broker::engine::BeginDialog { lifetime: Some(5_000.0), ..dialog_of("Counter", "Kitchen") };
    let begun = futures_util::future::try_join_all((0..1_030).map(|_| shop.broker.begin_dialog(expiring()))).await;
    begun.expect("they can be begun");
    shop.order("m1").await;
    fails(shop, FailureKind::Ordinary).await.expect("there is one");
    assert_eq!(shop.records_in(StoreName::Due).await, 1_031);
    shop.pass(-HOURS).await;
    assert_eq!(shop.records_in(StoreName::Due).await, 1_030);
    assert!(fails(shop, FailureKind::Ordinary).await.is_some());
}

/// Starts a delayed SEND, a delayed `enqueue` with a large body, and a timer.
async fn three_waits(shop: &Shop, ms: f64) {
    let handle = shop.order("m1").await.initiator;
    later(shop, &handle, "m2", Delay::After(ms)).await;
    let mut large = shop.message("DEFAULT", "m3");
    large.body.size = 70_000.0;
    let options = EnqueueOptions { delay: Some(Delay::After(ms)), ..keyed("k") };
    shop.broker.enqueue("kitchen", vec![large], options).await.expect("it can be enqueued");
    shop.broker.begin_conversation_timer(&handle, Some(ms), TimerOptions::default()).await.expect("it can be begun");
}

/// The broker may add a millisecond, for the resolution of the clock.
async fn assert_due_in(shop: &Shop, ms: f64, messages: u64) {
    assert_eq!(shop.pass(0.0).await, 0);
    shop.assert_sound().await;
    assert_eq!((shop.pass(ms - 1.0).await, shop.pass(2.0).await), (0, messages));
}

#[apply(mount)]
async fn l19_delays_and_timers_keep_their_remaining_time(shop: &Shop) {
    for set_back in [HOURS, 20_000.0] {
        three_waits(shop, 100_000.0).await;
        for _ in 0..2 {
            shop.clock().elapse(30_000.0);
            assert_eq!((shop.pass(0.0).await, shop.pass(-set_back).await), (0, 0));
        }
        // Each of the two moves adds a millisecond.
        assert_due_in(shop, 40_001.0, 3).await;
    }
}

#[apply(mount)]
async fn l19_delays_and_timers_start_over_in_a_tab_opened_afterwards(shop: &Shop) {
    three_waits(shop, 500.0).await;
    shop.clock().elapse(200.0);
    shop.clock().advance(-HOURS);
    let tab = shop.another_tab().await;
    assert_eq!(tab.poll().await.expect("it can poll"), 0);
    tab.close().await;
    assert_due_in(shop, 500.0, 3).await;
}

#[apply(mount)]
async fn l19_a_clock_that_jumps_and_returns_ends_no_delay_early(shop: &Shop) {
    for (ms, jump) in [(60_000.0, -HOURS), (2.0 * HOURS, HOURS)] {
        three_waits(shop, ms).await;
        assert_eq!((shop.pass(jump).await, shop.pass(-jump).await), (0, 0));
        assert_due_in(shop, ms, 3).await;
    }
}

#[apply(mount)]
async fn l19_a_timer_whose_commit_follows_the_jump_keeps_its_length(shop: &Shop) {
    let (handle, transaction) = (shop.order("m1").await.initiator, begin(shop));
    transaction.begin_conversation_timer(&handle, Some(500.0), TimerOptions::default()).await.expect("it can be begun");
    shop.pass(-HOURS).await;
    transaction.commit().await.expect("it can be committed");
    assert_due_in(shop, 500.0, 1).await;
}

#[apply(mount)]
async fn l19_many_delayed_messages_keep_their_order_and_ids(shop: &Shop) {
    let mut ids = Vec::new();
    for number in 0..140 {
        ids.push(enqueue_later(shop, "kitchen", &number.to_string(), Delay::After(5_000.0)).await);
        shop.clock().elapse(10.0);
    }
    let before = bodies(shop).await;
    shop.pass(-HOURS).await;
    assert_eq!(bodies(shop).await, before);
    assert!(shop.broker.cancel(&ids[70]).await.expect("it can be cancelled"));
    assert_eq!((shop.pass(3_599.0).await, shop.pass(1_401.0).await), (0, 139));
}

#[apply(mount)]
async fn l19_a_rescheduled_delay_keeps_its_absolute_time(shop: &Shop) {
    let id = enqueue_later(shop, "kitchen", "m1", Delay::After(500.0)).await;
    assert!(shop.broker.reschedule(&id, shop.clock().now() + 500.0).await.expect("it can be rescheduled"));
    shop.clock().advance(-HOURS);
    assert_due_in(shop, HOURS + 500.0, 1).await;
}

#[apply(mount)]
async fn l19_a_retry_that_began_before_the_new_time_keeps_its_remaining_time(shop: &Shop) {
    shop.order("m1").await;
    fails(shop, FailureKind::Later(Some(HOURS + 5_000.0))).await.expect("there is one");
    shop.clock().elapse(HOURS);
    for ms in [0.0, -HOURS / 2.0, 4_999.0] {
        shop.pass(ms).await;
    }
    assert!(fails(shop, FailureKind::Ordinary).await.is_none());
    shop.pass(2.0).await;
    assert!(fails(shop, FailureKind::Ordinary).await.is_some());
}
