//! Delayed messages in a store of the application's own: that several contexts move at a time, that the store shows as they were, that were fetched long ago.

use futures_util::future::join;
use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::{Broker, DelayedFilter, DelayedMessageStore, Fetched};

use super::super::delayed::delivery::at;
use super::super::support::custom_store::{Elsewhere, Trouble, settle};
use super::super::support::host::tick;
use super::super::support::shop::{Shop, refused};
use super::delivery::{arrived, enqueue_at, pass, settings};

const START: f64 = 1_700_000_000_000.0;
const MINUTE: f64 = 60_000.0;

async fn open(shop: &Shop) -> (Broker, Elsewhere) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    settle().await;
    (tab, elsewhere)
}

async fn reschedule(tab: &Broker, id: &str, ms: f64) {
    assert!(tab.reschedule(id, START + ms).await.expect("it can be moved"));
}

#[apply(mount)]
async fn l06_a_fetch_that_outlasts_the_tombstone_is_repeated_before_dispatch(shop: &Shop) {
    let (tab, elsewhere) = open(shop).await;
    enqueue_at(shop, &tab, "m1", at(1_000.0)).await;
    settle().await;
    let before = elsewhere.messages().remove(0);
    assert_eq!(pass(shop, &tab, 1_000.0).await, 1);
    // The page sleeps while it is fetched, longer than anybody remembers what another page has delivered.
    elsewhere.plant(Fetched::Message(before));
    elsewhere.then_passes(40.0 * MINUTE);
    assert_eq!(pass(shop, &tab, 1_000.0).await, 0);
    assert_eq!(arrived(shop).await, ["m1"]);
    enqueue_at(shop, &tab, "m2", pocket_broker::engine::Delay::After(1_000.0)).await;
    settle().await;
    elsewhere.then_passes(40.0 * MINUTE);
    assert_eq!(pass(shop, &tab, 1_000.0).await, 1, "one that is still there comes all the same");
    tab.close().await;
}

#[apply(mount)]
async fn l08_a_clock_that_is_set_back_after_the_fetch_delivers_nothing_early(shop: &Shop) {
    let (tab, elsewhere) = open(shop).await;
    enqueue_at(shop, &tab, "m1", at(1_000.0)).await;
    settle().await;
    elsewhere.then_passes(-500.0);
    assert_eq!(pass(shop, &tab, 1_000.0).await, 0);
    assert!(arrived(shop).await.is_empty(), "its time has not come");
    pass(shop, &tab, MINUTE + 500.0).await;
    assert_eq!(arrived(shop).await, ["m1"], "the store holds it until then");
    tab.close().await;
}

#[apply(mount)]
async fn l08_a_message_postponed_to_before_its_due_time_gets_that_time_back(shop: &Shop) {
    let (tab, elsewhere) = open(shop).await;
    enqueue_at(shop, &tab, "m1", at(MINUTE)).await;
    settle().await;
    let stored = async || elsewhere.select(&DelayedFilter::default()).await.expect("it answers").expect("it lists");
    // A failed dispatch does this if the clock is set back meanwhile.
    elsewhere.increment_failure_count(stored().await.remove(0), START).await.expect("it answers");
    assert_eq!(pass(shop, &tab, 1.0).await, 0);
    assert_eq!(stored().await[0].time, START + MINUTE);
    pass(shop, &tab, MINUTE).await;
    assert_eq!(arrived(shop).await, ["m1"]);
    tab.close().await;
}

#[apply(mount)]
async fn l14_a_cancel_of_a_delivered_message_fails_if_its_remove_times_out(shop: &Shop) {
    let (tab, elsewhere) = open(shop).await;
    let id = enqueue_at(shop, &tab, "m1", at(1_000.0)).await;
    settle().await;
    assert_eq!(pass(shop, &tab, 1_000.0).await, 1);
    // By now nobody knows it any more.
    pass(shop, &tab, 40.0 * MINUTE).await;
    elsewhere.once("remove", Trouble::Hangs);
    let late = async {
        settle().await;
        shop.clock().advance(MINUTE + 1_000.0);
        tab.poll().await.expect("what is marked is removed");
        shop.pulse().fire();
    };
    let (cancelled, ()) = join(tab.cancel(&id), late).await;
    refused(cancelled, ErrorCode::DelayedStoreFailed);
    assert!(!tab.cancel(&id).await.expect("it can be asked for"), "it was delivered");
    shop.assert_sound().await;
    tab.close().await;
}

#[apply(mount)]
async fn l14_a_commit_long_after_the_delivery_of_a_message_that_it_changes_is_a_conflict(shop: &Shop) {
    let (tab, elsewhere) = open(shop).await;
    let delivered = enqueue_at(shop, &tab, "m1", at(1_000.0)).await;
    let foreign = elsewhere.foreign("m2", START + 1_001.0);
    let waiting = enqueue_at(shop, &tab, "m3", at(100.0 * MINUTE)).await;
    settle().await;
    let [moves, cancels, moves_waiting] = [(); 3].map(|()| tab.begin().expect("it is open"));
    assert!(moves.reschedule(&delivered, START + MINUTE).await.expect("it is there"));
    assert!(cancels.cancel(&foreign).await.expect("it is there"));
    assert!(moves_waiting.reschedule(&waiting, START + 50.0 * MINUTE).await.expect("it is there"));
    assert_eq!(pass(shop, &tab, 2_000.0).await, 2);
    // The tombstones expire.
    pass(shop, &tab, 40.0 * MINUTE).await;
    let commits = [moves.commit().await, cancels.commit().await];
    assert_eq!(commits.map(|commit| commit.map_err(|error| error.code())), [Err(ErrorCode::Conflict); 2]);
    moves_waiting.commit().await.expect("it still waits");
    settle().await;
    pass(shop, &tab, 10.0 * MINUTE).await;
    assert_eq!(arrived(shop).await, ["m1", "m2", "m3"]);
    tab.close().await;
}

#[apply(mount)]
async fn l14_when_two_transactions_reschedule_a_message_the_last_commit_wins(shop: &Shop) {
    let (tab, elsewhere) = open(shop).await;
    let id = enqueue_at(shop, &tab, "m1", at(1_000.0)).await;
    settle().await;
    elsewhere.always("store", Trouble::Hangs);
    let transactions = [tab.begin().expect("it is open"), tab.begin().expect("it is open")];
    for (transaction, to) in transactions.iter().zip([200_000.0, 300_000.0]) {
        assert!(transaction.reschedule(&id, START + to).await.expect("it is there"));
    }
    for transaction in &transactions {
        transaction.commit().await.expect("it still waits");
        settle().await;
        assert_eq!(tab.stats().await.expect("it can be counted").gauges.delayed, 1);
        shop.assert_sound().await;
    }
    tab.close().await;
    elsewhere.is_well();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    assert_eq!((pass(shop, &tab, 200_000.0).await, pass(shop, &tab, 100_000.0).await), (0, 1));
    assert_eq!((arrived(shop).await, elsewhere.bodies().len()), (vec!["m1".to_owned()], 0));
    shop.assert_sound().await;
    tab.close().await;
}

#[apply(mount)]
async fn l14_a_stale_copy_of_a_rescheduled_message_is_not_delivered(shop: &Shop) {
    let (tab, elsewhere) = open(shop).await;
    let dialog = shop.order("m0").await;
    let ids = [
        enqueue_at(shop, &tab, "m1", at(1_000.0)).await,
        super::delivery::send_at(shop, &tab, &dialog.initiator, "m2", at(1_000.0)).await,
    ];
    settle().await;
    let before = elsewhere.messages();
    for id in &ids {
        reschedule(&tab, id, 100_000.0).await;
    }
    settle().await;
    shop.assert_sound().await;
    assert!(elsewhere.messages().iter().all(|message| message.time == START + 100_000.0));
    for message in before {
        elsewhere.plant(Fetched::Message(message));
    }
    assert_eq!(pass(shop, &tab, 1_000.0).await, 0, "it waits for its new time");
    shop.assert_sound().await;
    assert_eq!(pass(shop, &tab, 69_000.0).await, 0);
    assert_eq!(pass(shop, &tab, 30_000.0).await, 2);
    assert_eq!((arrived(shop).await.len(), elsewhere.bodies().len()), (3, 0), "each once, beside the order");
    shop.assert_sound().await;
    tab.close().await;
}

#[apply(mount)]
async fn l14_a_remove_that_the_store_ignores_during_a_reschedule_is_retried(shop: &Shop) {
    let (tab, elsewhere) = open(shop).await;
    let id = enqueue_at(shop, &tab, "m1", at(1_000.0)).await;
    settle().await;
    elsewhere.lies("remove");
    reschedule(&tab, &id, 100_000.0).await;
    settle().await;
    shop.clock().advance(1_000.0);
    let _ = tab.poll().await;
    settle().await;
    assert!(arrived(shop).await.is_empty(), "it waits for its new time");
    elsewhere.is_honest();
    assert_eq!((pass(shop, &tab, 70_000.0).await, pass(shop, &tab, 29_000.0).await), (0, 1));
    assert_eq!((arrived(shop).await, elsewhere.bodies().len()), (vec!["m1".to_owned()], 0));
    tab.close().await;
}

/// When the store would deliver what it has.
fn times(elsewhere: &Elsewhere) -> Vec<f64> {
    elsewhere.messages().iter().map(|message| message.time - START).collect()
}

#[apply(mount)]
async fn l14_a_reschedule_made_while_another_is_being_forwarded_follows_at_once(shop: &Shop) {
    let (tab, elsewhere) = open(shop).await;
    let id = enqueue_at(shop, &tab, "m1", at(1_000.0)).await;
    settle().await;
    for late in ["remove", "store"] {
        elsewhere.once(late, Trouble::AnswersLate);
        reschedule(&tab, &id, 100_000.0).await;
        settle().await;
        reschedule(&tab, &id, 200_000.0).await;
        settle().await;
        elsewhere.answer();
        settle().await;
        assert_eq!(times(&elsewhere), [200_000.0], "{late}");
        shop.assert_sound().await;
    }
    assert_eq!((pass(shop, &tab, 100_000.0).await, pass(shop, &tab, 100_000.0).await), (0, 1));
    tab.close().await;
}

#[apply(mount)]
async fn l14_a_reschedule_made_while_forwarding_fails_is_stored_within_two_seconds(shop: &Shop) {
    let (tab, elsewhere) = open(shop).await;
    let id = enqueue_at(shop, &tab, "m1", at(1_000.0)).await;
    settle().await;
    elsewhere.once("remove", Trouble::AnswersLate);
    elsewhere.once("store", Trouble::Fails);
    reschedule(&tab, &id, 100_000.0).await;
    settle().await;
    reschedule(&tab, &id, 200_000.0).await;
    settle().await;
    elsewhere.answer();
    settle().await;
    assert!(times(&elsewhere).is_empty(), "it was removed, and not stored");
    pass(shop, &tab, 2_000.0).await;
    assert_eq!(times(&elsewhere), [200_000.0]);
    assert_eq!((pass(shop, &tab, 98_000.0).await, pass(shop, &tab, 100_000.0).await), (0, 1));
    tab.close().await;
}

#[apply(mount_with_leases)]
async fn l14_a_second_leader_waits_before_repeating_the_hung_remove_of_a_reschedule(shop: &Shop) {
    let (tab, elsewhere) = open(shop).await;
    let other = shop.tab_with(settings(), &elsewhere).await;
    let id = enqueue_at(shop, &tab, "m1", at(1_000.0)).await;
    settle().await;
    elsewhere.calls();
    // It may still be done, so that whoever stores the message now might lose it.
    elsewhere.once("remove", Trouble::Hangs);
    reschedule(&tab, &id, 100_000.0).await;
    tick().await;
    let _ = other.poll().await;
    settle().await;
    let removing = |calls: Vec<&str>| calls.iter().filter(|call| **call == "remove").count();
    assert_eq!(removing(elsewhere.calls()), 1, "one is at it");
    shop.pulse().fire();
    settle().await;
    assert_eq!(removing(elsewhere.calls()), 0, "it was not answered");
    shop.clock().advance(62_000.0);
    other.poll().await.expect("the store is well");
    settle().await;
    assert_eq!(removing(elsewhere.calls()), 1);
    assert_eq!(elsewhere.messages()[0].time, START + 100_000.0);
    shop.clock().advance(38_000.0);
    assert_eq!(other.poll().await.expect("the store is well"), 1);
    tab.close().await;
    other.close().await;
}
