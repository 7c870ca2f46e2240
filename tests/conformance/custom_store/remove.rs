//! A custom delayed message store whose `remove` fails, finds nothing, or is still running at `close`.

use futures_util::FutureExt;
use pocket_broker::engine::{BreakerState, Broker};

use super::super::delayed::delivery::at;
use super::super::support::custom_store::{Elsewhere, Trouble, settle};
use super::super::support::shop::Shop;
use super::super::transmission::outgoing::{MINUTE, pass};
use super::delivery::{arrived, enqueue_at, send_at, settings};

/// A stored message, due in a second, whose destination is gone.
async fn undeliverable(shop: &Shop) -> (Broker, Elsewhere) {
    let (elsewhere, dialog) = (shop.elsewhere(), shop.order("m0").await);
    let tab = shop.tab_with(settings(), &elsewhere).await;
    send_at(shop, &tab, &dialog.initiator, "m1", at(1_000.0)).await;
    settle().await;
    shop.end(&dialog.target).await;
    (tab, elsewhere)
}

async fn deliverable(shop: &Shop) -> (Broker, Elsewhere) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    enqueue_at(shop, &tab, "m1", at(1_000.0)).await;
    settle().await;
    (tab, elsewhere)
}

#[apply(mount)]
async fn l10_a_failing_remove_leaves_one_row_in_the_error_queue(shop: &Shop) {
    let (tab, elsewhere) = undeliverable(shop).await;
    elsewhere.always("remove", Trouble::Fails);
    for _ in 0..2 {
        pass(shop, MINUTE).await;
        assert_eq!((shop.rows("error").await.len(), elsewhere.bodies().len()), (1, 1));
    }
    elsewhere.is_well();
    pass(shop, MINUTE).await;
    assert_eq!((shop.rows("error").await.len(), elsewhere.bodies().len()), (1, 0));
    tab.close().await;
}

#[apply(mount)]
async fn l10_a_remove_that_finds_nothing_leaves_one_row_in_the_error_queue(shop: &Shop) {
    let (tab, elsewhere) = undeliverable(shop).await;
    let other = elsewhere.clone();
    elsewhere.then(move || other.forget(&other.messages()[0].message_id));
    pass(shop, MINUTE).await;
    assert_eq!(shop.rows("error").await, ["1 Note 0 m1"]);
    assert_eq!(tab.stats().await.expect("it is open").breakers, [BreakerState::Disarmed; 3]);
    tab.close().await;
}

#[apply(mount)]
async fn l12_a_failing_dispatch_is_reported_once(shop: &Shop) {
    let (tab, elsewhere) = deliverable(shop).await;
    let breaker = async || tab.stats().await.expect("it is open").breakers[2];
    elsewhere.always("remove", Trouble::Fails);
    for (ms, state) in [(1_000.0, BreakerState::Armed), (29_999.0, BreakerState::Armed), (1.0, BreakerState::Triggered)]
    {
        pass(shop, ms).await;
        assert_eq!(breaker().await, state);
    }
    pass(shop, MINUTE).await;
    let critical = shop.notices().into_iter().flat_map(|notice| notice.critical);
    assert_eq!(critical.map(|critical| critical.source.to_string()).collect::<Vec<_>>(), ["dispatch"]);
    elsewhere.is_well();
    pass(shop, MINUTE).await;
    assert_eq!((breaker().await, arrived(shop).await), (BreakerState::Disarmed, vec!["m1".to_owned()]));
    tab.close().await;
}

#[apply(mount)]
async fn l12_a_late_remove_disarms_the_dispatch_breaker(shop: &Shop) {
    let (tab, elsewhere) = deliverable(shop).await;
    let breaker = async || tab.stats().await.expect("it is open").breakers[2];
    elsewhere.always("remove", Trouble::Fails);
    pass(shop, 1_000.0).await;
    assert_eq!(breaker().await, BreakerState::Armed);
    elsewhere.is_well();
    elsewhere.always("fetchNextDueTimeout", Trouble::Fails);
    pass(shop, MINUTE).await;
    assert_eq!((breaker().await, elsewhere.bodies().len()), (BreakerState::Disarmed, 0));
    tab.close().await;
}

#[apply(mount)]
async fn p69_close_waits_for_the_remove_after_a_dispatch(shop: &Shop) {
    let (tab, elsewhere) = deliverable(shop).await;
    elsewhere.once("remove", Trouble::AnswersLate);
    pass(shop, 1_000.0).await;
    let mut closing = Box::pin(tab.close());
    for _ in 0..2 {
        assert_eq!((&mut closing).now_or_never(), None);
        settle().await;
    }
    elsewhere.answer();
    closing.await;
    assert_eq!(arrived(shop).await, ["m1"]);
}
