//! What was stored while the clock was ahead keeps nothing else from expiring.

use pocket_broker::engine::definitions::QueueOptions;

use super::outcomes::{keep, outcomes};
use super::*;

const YEAR: f64 = 365.0 * 86_400_000.0;
const KEEP: f64 = 60_000.0;

async fn finish(shop: &Shop, count: usize) {
    enqueue_many(shop, 0..count, keyed("a")).await;
    drain(&shop.broker).await;
}

#[apply(mount)]
async fn outcomes_expire_behind_those_from_the_future(shop: &Shop) {
    keep(shop, KEEP).await;
    for (ahead, count) in [(YEAR, 1), (YEAR, 300), (KEEP / 2.0, 1)] {
        shop.pass(ahead).await;
        finish(shop, count).await;
        shop.pass(-ahead).await;
        finish(shop, 1).await;
        shop.pass(KEEP - 1.0).await;
        assert_eq!(outcomes(shop, &all()).await.len(), count + 1);
        shop.pass(KEEP / 100.0).await;
        assert_eq!(outcomes(shop, &all()).await.len(), count);
        shop.assert_sound().await;
        shop.pass(ahead).await;
        assert_eq!(outcomes(shop, &all()).await, NONE);
    }
}

#[apply(mount)]
async fn retained_rows_expire_behind_one_from_the_future(shop: &Shop) {
    shop.alter(QUEUE, QueueOptions { retention: Some(true), max_age: Some(KEEP), ..QueueOptions::default() }).await;
    shop.pass(YEAR).await;
    finish(shop, 1).await;
    shop.pass(-YEAR).await;
    for _ in 0..2 {
        finish(shop, 2).await;
        shop.pass(KEEP).await;
        assert_eq!(shop.rows(QUEUE).await, ["0 DEFAULT 0 0"]);
        shop.assert_sound().await;
    }
    shop.pass(YEAR).await;
    assert_eq!(shop.rows(QUEUE).await, NONE);
}

#[apply(mount)]
async fn a_time_to_live_and_a_dedupe_window_end_behind_those_from_the_future(shop: &Shop) {
    let once = |id: &str| EnqueueOptions { dedupe_id: Some(id.into()), dedupe_window: Some(KEEP), ..keyed("a") };
    for (body, id, ms) in [("future", "x", YEAR), ("first", "y", -YEAR), ("second", "y", KEEP)] {
        shop.pass(ms).await;
        enqueue(shop, body, expiring(KEEP, once(id))).await;
    }
    assert_eq!(states(&shop.broker, &all()).await, ["first failed", "future ready", "second ready"]);
}
