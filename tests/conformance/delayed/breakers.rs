//! The circuit breakers of the built-in store.

use pocket_broker::engine::error::{Error, ErrorCode, Result};
use pocket_broker::engine::store::{Fault, Operation};
use pocket_broker::engine::{BreakerState, Broker, Delay, DelayedSettings, EnqueueOptions};

use super::super::support::shop::{Shop, refused};
use super::super::verbs::poller::{settle, until_ready, until_sleeping, wake};

fn keep_failing(shop: &Shop, operation: Operation, code: ErrorCode) {
    for nth in 1..100 {
        shop.faults.plan(operation, nth, Fault::Fail(Error::new(code, "The disk has failed.")));
    }
}

fn reported(shop: &Shop) -> Vec<String> {
    shop.notices().iter().flat_map(|notice| &notice.critical).map(|critical| critical.source.to_string()).collect()
}

async fn breakers(tab: &Broker) -> [BreakerState; 3] {
    tab.stats().await.expect("it is open").breakers
}

async fn enqueue(shop: &Shop, tab: &Broker, queue: &str, delay: Option<f64>) -> Result<()> {
    let options = EnqueueOptions { delay: delay.map(Delay::After), ..EnqueueOptions::default() };
    tab.enqueue(queue, vec![shop.message("DEFAULT", "m1")], options).await.map(drop)
}

#[apply(mount_with_locks)]
async fn l12_failing_polls_trigger_one_breaker_after_its_time(shop: &Shop) {
    use ErrorCode::{QuotaExceeded, StorageUnavailable};
    for (fetch_breaker, dispatch_breaker, operation, code, source, time) in [
        (30_000.0, 1_500.0, Operation::Change, StorageUnavailable, "dispatch", 1_500.0),
        (30_000.0, 1_500.0, Operation::Change, QuotaExceeded, "dispatch", 1_500.0),
        (1_500.0, 60_000.0, Operation::Change, StorageUnavailable, "dispatch", 60_000.0),
        (5_000.0, 1_500.0, Operation::GetRange, StorageUnavailable, "fetch", 5_000.0),
        (60_000.0, 30_000.0, Operation::Change, StorageUnavailable, "fetch", 60_000.0),
    ] {
        let tab = shop.tab_of(DelayedSettings { fetch_breaker, dispatch_breaker, ..DelayedSettings::default() }).await;
        enqueue(shop, &tab, "house", Some(100.0)).await.expect("it is stored");
        until_sleeping(shop, &[100.0]).await;
        keep_failing(shop, operation, code);
        for (passed, pause, expected) in [
            (100.0, 1_000.0, vec![]),
            (time - 500.0, 500.0, vec![]),
            (500.0, 10_000.0, vec![source]),
            (90_000.0, 10_000.0, vec![]),
        ] {
            wake(shop, passed);
            until_sleeping(shop, &[pause]).await;
            assert_eq!(reported(shop), expected, "{operation:?} {code:?} {time}");
        }
        shop.faults.clear();
        wake(shop, 10_000.0);
        until_ready(shop, "house", 1).await;
        assert_eq!((shop.receive("house").await.len(), breakers(&tab).await), (1, [BreakerState::Disarmed; 3]));
        tab.close().await;
    }
}

#[apply(mount_with_locks)]
async fn l12_failing_delayed_enqueues_trigger_the_store_breaker(shop: &Shop) {
    let tab = shop.tab_of(DelayedSettings { store_breaker: 1_500.0, ..DelayedSettings::default() }).await;
    let later = Some(1e9);
    for code in [ErrorCode::StorageUnavailable, ErrorCode::QuotaExceeded] {
        refused(enqueue(shop, &tab, "nowhere", later).await, ErrorCode::QueueNotFound);
        keep_failing(shop, Operation::Change, code);
        refused(enqueue(shop, &tab, "house", None).await, code);
        assert_eq!(breakers(&tab).await[0], BreakerState::Disarmed);
        for (passed, expected) in [(1_490.0, vec![]), (10.0, vec!["store"]), (9_000.0, vec![])] {
            refused(enqueue(shop, &tab, "house", later).await, code);
            settle().await;
            shop.clock().advance(passed);
            shop.timer().advance(passed);
            settle().await;
            assert_eq!(reported(shop), expected);
        }
        shop.faults.clear();
        enqueue(shop, &tab, "house", later).await.expect("it is stored");
        assert_eq!(breakers(&tab).await[0], BreakerState::Disarmed);
    }
    tab.close().await;
}
