//! `numberOfRetries`: a due message whose queue is missing, with either store.

use pocket_broker::engine::definitions::{Definitions, QueueOptions};
use pocket_broker::engine::{
    BreakerState, Broker, Delay, DelayedFilter, DelayedSettings, EnqueueOptions, Extent, TransactionMode,
};

use super::super::support::custom_store::{Elsewhere, Trouble, settle};
use super::super::support::shop::Shop;

async fn open(shop: &Shop, store: Option<&Elsewhere>) -> Broker {
    let mode =
        if store.is_some() { TransactionMode::SendsAtomicWithReceive } else { TransactionMode::TransactionScope };
    let settings = DelayedSettings { number_of_retries: 5, mode, ..DelayedSettings::default() };
    let tab = shop.try_tab(settings, store).await.expect("it opens");
    settle().await;
    tab
}

async fn define_jobs(tab: &Broker) {
    let queues = vec![("jobs".into(), QueueOptions::default())];
    tab.define(Definitions { queues, ..Definitions::default() }).await.expect("it can be defined");
}

async fn enqueue(shop: &Shop, tab: &Broker, queue: &str) {
    let options = EnqueueOptions { delay: Some(Delay::After(500.0)), ..EnqueueOptions::default() };
    tab.enqueue(queue, vec![shop.message("DEFAULT", "m1")], options).await.expect("it is stored");
    settle().await;
}

/// A tab, and a message for the dropped queue "jobs" that is due in 500 ms.
async fn with_orphan(shop: &Shop, store: Option<&Elsewhere>) -> Broker {
    let tab = open(shop, store).await;
    define_jobs(&tab).await;
    enqueue(shop, &tab, "jobs").await;
    tab.drop_queue("jobs").await.expect("nothing is in it");
    tab
}

async fn pass(shop: &Shop, tab: &Broker, ms: f64) -> u64 {
    shop.clock().advance(ms);
    let moved = tab.poll().await.expect("a retry is no failure of the poll");
    settle().await;
    moved
}

/// Of the messages that are still delayed.
async fn failures(tab: &Broker) -> Vec<u64> {
    let waiting = tab.delayed(&DelayedFilter::default(), None, Extent::All).await.expect("they can be listed");
    waiting.rows.iter().map(|message| message.number_of_retries).collect()
}

fn attempts_of_failed(shop: &Shop) -> Vec<u64> {
    shop.notices().iter().flat_map(|notice| &notice.failed).map(|failed| failed.recovered.attempts).collect()
}

#[apply(mount)]
async fn l09_a_message_is_delivered_if_its_queue_returns_in_time(shop: &Shop) {
    for store in [None, Some(shop.elsewhere())] {
        let tab = with_orphan(shop, store.as_ref()).await;
        enqueue(shop, &tab, "kitchen").await;
        assert_eq!((pass(shop, &tab, 500.0).await, failures(&tab).await), (1, vec![1]), "the other one does not wait");
        shop.assert_sound().await;
        pass(shop, &tab, 400.0).await;
        define_jobs(&tab).await;
        assert_eq!((pass(shop, &tab, 600.0).await, failures(&tab).await), (1, vec![]));
        assert_eq!((shop.receive("jobs").await, shop.rows("error").await), (vec!["0 DEFAULT 0 m1".into()], vec![]));
        tab.close().await;
    }
}

#[apply(mount)]
async fn l09_a_message_is_dead_lettered_after_its_retries_which_are_counted_across_reloads(shop: &Shop) {
    for store in [None, Some(shop.elsewhere())] {
        let mut tab = with_orphan(shop, store.as_ref()).await;
        shop.notices();
        pass(shop, &tab, 500.0).await;
        for (counted, pause) in (1..).zip([1_000.0, 2_000.0, 4_000.0, 8_000.0, 16_000.0]) {
            tab.close().await;
            tab = open(shop, store.as_ref()).await;
            // A custom store's pause is up to a quarter shorter.
            pass(shop, &tab, pause * 0.7).await;
            assert_eq!(failures(&tab).await, [counted]);
            pass(shop, &tab, pause * 0.3).await;
        }
        assert_eq!((failures(&tab).await, attempts_of_failed(shop)), (vec![], vec![6]));
        tab.close().await;
    }
}

#[apply(mount)]
async fn l09_the_retries_end_even_if_a_custom_store_does_not_count_them(shop: &Shop) {
    let store = shop.elsewhere();
    let tab = with_orphan(shop, Some(&store)).await;
    store.lies("incrementFailureCount");
    for _ in 0..6 {
        pass(shop, &tab, 61_000.0).await;
    }
    assert_eq!((failures(&tab).await, attempts_of_failed(shop)), (vec![], vec![6]));
    tab.close().await;
}

#[apply(mount)]
async fn l09_a_retry_that_a_custom_store_fails_to_count_arms_the_dispatch_breaker(shop: &Shop) {
    let store = shop.elsewhere();
    let tab = with_orphan(shop, Some(&store)).await;
    store.always("incrementFailureCount", Trouble::Fails);
    shop.clock().advance(500.0);
    assert!(tab.poll().await.is_err());
    let [.., dispatch] = tab.stats().await.expect("they can be read").breakers;
    assert_eq!(dispatch, BreakerState::Armed);
    tab.close().await;
}
