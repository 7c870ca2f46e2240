//! The views leave out what a custom store still has, but the broker will not deliver.

use futures_util::future::join;
use pocket_broker::engine::clock::Clock;
use pocket_broker::engine::{
    Broker, DelayedFilter, DelayedSettings, Extent, PendingFilter, PendingState, TransactionMode,
};

use super::super::delayed::delivery::at;
use super::super::support::custom_store::{Elsewhere, Trouble, settle};
use super::super::support::shop::Shop;
use super::super::transmission::outgoing::pass;
use super::delivery::{enqueue_at, send_at, settings};

const T0: f64 = 1_700_000_000_000.0;
const MODES: [TransactionMode; 3] =
    [TransactionMode::SendsAtomicWithReceive, TransactionMode::ReceiveOnly, TransactionMode::None];

async fn open(shop: &Shop, mode: TransactionMode) -> (Broker, Elsewhere) {
    let elsewhere = shop.elsewhere();
    (shop.tab_with(DelayedSettings { mode, ..settings() }, &elsewhere).await, elsewhere)
}

async fn times(tab: &Broker, filter: DelayedFilter) -> Vec<f64> {
    let page = tab.delayed(&filter, None, Extent::Page).await.expect("it can be listed");
    page.rows.iter().map(|message| message.time - T0).collect()
}

/// All views agree that messages wait for exactly these times.
async fn assert_waiting(tab: &Broker, expected: &[f64]) {
    assert_eq!(times(tab, DelayedFilter::default()).await, expected);
    assert_eq!(times(tab, DelayedFilter { limit: Some(1.0), ..DelayedFilter::default() }).await, expected[..1]);
    assert_eq!(usize::try_from(tab.count_delayed().await.expect("it can be counted")), Ok(expected.len()));
    assert_eq!(tab.next_delayed().await.expect("it can be read"), Some(T0 + expected[0]));
    let (all, state) = (PendingFilter::default(), Some(PendingState::Delayed));
    let pending = tab.pending("kitchen", &all, state, None, Extent::All).await.expect("it can be listed");
    assert_eq!(Vec::from_iter(pending.rows.iter().map(|row| row.due_at.expect("it is delayed") - T0)), expected);
}

#[apply(mount)]
async fn l14_no_view_shows_a_finished_message_that_the_store_fails_to_remove(shop: &Shop) {
    for (round, mode) in (1..).zip(MODES) {
        let ((tab, elsewhere), dialog) = (open(shop, mode).await, shop.order("m0").await);
        let soon = shop.clock().now() - T0 + 1_000.0;
        enqueue_at(shop, &tab, "delivered", at(soon)).await;
        send_at(shop, &tab, &dialog.initiator, "dead-lettered", at(soon)).await;
        let cancelled = enqueue_at(shop, &tab, "cancelled", at(50_000.0)).await;
        enqueue_at(shop, &tab, "waits", at(90_000.0)).await;
        settle().await;
        shop.end(&dialog.target).await;
        elsewhere.always("remove", Trouble::Fails);
        pass(shop, 1_000.0).await;
        assert_waiting(&tab, &[50_000.0, 90_000.0]).await;
        assert!(tab.cancel(&cancelled).await.expect("it can be cancelled"));
        assert_waiting(&tab, &[90_000.0]).await;
        assert_eq!((elsewhere.bodies().len(), shop.rows("error").await.len()), (4, round));
        assert_eq!(shop.receive("kitchen").await.len(), 1);
        tab.close().await;
    }
}

#[apply(mount)]
async fn l14_a_delivered_message_can_be_neither_seen_nor_cancelled_during_its_remove(shop: &Shop) {
    let (tab, elsewhere) = open(shop, TransactionMode::None).await;
    let id = enqueue_at(shop, &tab, "delivered", at(1_000.0)).await;
    enqueue_at(shop, &tab, "waits", at(9_000.0)).await;
    settle().await;
    elsewhere.lies("remove");
    elsewhere.once("remove", Trouble::AnswersLate);
    pass(shop, 1_000.0).await;
    assert_waiting(&tab, &[9_000.0]).await;
    let tx = tab.begin().expect("it is open");
    assert!(!tx.cancel(&id).await.expect("it can be asked"));
    tx.commit().await.expect("it commits");
    let (all, state) = (PendingFilter::default(), Some(PendingState::Delayed));
    assert_eq!(tab.cancel_pending("kitchen", &all, state, false).await.expect("it can be cancelled"), 1);
    elsewhere.answer();
    tab.close().await;
}

#[apply(mount)]
async fn l14_a_rescheduled_message_shows_once_with_its_new_time(shop: &Shop) {
    let (tab, elsewhere) = open(shop, TransactionMode::default()).await;
    let id = enqueue_at(shop, &tab, "m1", at(50_000.0)).await;
    settle().await;
    elsewhere.always("remove", Trouble::Fails);
    assert!(tab.reschedule(&id, T0 + 90_000.0).await.expect("it can be moved"));
    for stored in [50_000.0, 90_000.0] {
        pass(shop, 10_000.0).await;
        assert_eq!(Vec::from_iter(elsewhere.messages().iter().map(|message| message.time - T0)), [stored]);
        assert_waiting(&tab, &[90_000.0]).await;
        assert!(
            times(&tab, DelayedFilter { before: Some(T0 + 60_000.0), ..DelayedFilter::default() }).await.is_empty()
        );
        elsewhere.is_well();
    }
    tab.close().await;
}

#[apply(mount)]
async fn l14_a_message_whose_store_answer_is_lost_shows_once(shop: &Shop) {
    let (tab, elsewhere) = open(shop, TransactionMode::default()).await;
    elsewhere.always("store", Trouble::AnswerIsLost);
    enqueue_at(shop, &tab, "m1", at(1_000.0)).await;
    settle().await;
    assert_waiting(&tab, &[1_000.0]).await;
    tab.close().await;
}

#[apply(mount)]
async fn l14_a_message_that_is_forwarded_during_a_view_is_listed(shop: &Shop) {
    let (tab, elsewhere) = open(shop, TransactionMode::default()).await;
    elsewhere.always("store", Trouble::Fails);
    enqueue_at(shop, &tab, "m1", at(90_000.0)).await;
    settle().await;
    elsewhere.once("select", Trouble::AnswersLate);
    let forward = async {
        settle().await;
        elsewhere.is_well();
        pass(shop, 10_000.0).await;
        assert_eq!(elsewhere.bodies(), ["m1"]);
        elsewhere.answer();
    };
    assert_eq!(join(times(&tab, DelayedFilter::default()), forward).await.0, [90_000.0]);
    tab.close().await;
}

#[apply(mount)]
async fn l14_count_and_next_do_not_list_a_store_that_is_up_to_date(shop: &Shop) {
    let (tab, elsewhere) = open(shop, TransactionMode::default()).await;
    enqueue_at(shop, &tab, "delivered", at(1_000.0)).await;
    enqueue_at(shop, &tab, "waits", at(9_000.0)).await;
    settle().await;
    pass(shop, 1_000.0).await;
    elsewhere.always("select", Trouble::Fails);
    assert_eq!(tab.count_delayed().await.expect("it can be counted"), 1);
    assert_eq!(tab.next_delayed().await.expect("it can be read"), Some(T0 + 9_000.0));
    tab.close().await;
}
