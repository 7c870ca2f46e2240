//! Unreadable records of related messages.

use pocket_broker::engine::store::{Key, Mode, Range, StoreName};

use super::super::support::transact;
use super::outcomes::{keep, outcomes};
use super::*;

/// Overwrites the first record of a range, and opens a tab that has nothing cached.
async fn damage(shop: &Shop, store: StoreName, range: Range) -> Broker {
    let overwritten = transact(&*shop.store, &StoreName::ALL, Mode::ReadWrite, async |tx| {
        tx.put(store, tx.get_keys(store, &range, Some(1)).await?.remove(0), "damaged".into());
        Ok(())
    });
    overwritten.await.expect("it can be written");
    shop.another_tab().await
}

#[apply(mount)]
async fn a_lost_dependency_puts_its_dependents_on_hold(shop: &Shop) {
    for (store, options) in [
        (StoreName::Messages, keyed("a")),
        (StoreName::Conversations, keyed("a")),
        (StoreName::Delayed, delayed("a", 5.0)),
    ] {
        enqueue(shop, "a", options).await;
        enqueue(shop, "b", after(&["a"], keyed("b"))).await;
        let tab = damage(shop, store, Range::all()).await;
        shop.pass(5.0).await;
        assert_eq!(drain(&tab).await, NONE);
        assert_eq!(retry_now(&tab, &key("b")).await, 1, "{store:?}");
        assert_eq!(drain(&tab).await, ["b"]);
        tab.discard_failed(&Default::default()).await.expect("it can be stored");
    }
}

#[apply(mount)]
async fn an_unreadable_node_is_rebuilt(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "a").await;
    enqueue(shop, "b", after(&["a"], keyed("b"))).await;
    enqueue(shop, "c", after(&["b"], keyed("c"))).await;
    let tab = damage(shop, StoreName::Members, Range::prefix(["n", QUEUE, "b"].map(Key::from).into())).await;
    assert_eq!(drain(&tab).await, ["a", "b", "c"]);
}

#[apply(mount)]
async fn a_batch_has_the_neighbours_of_an_unreadable_message(shop: &Shop) {
    let bodies = ["a", "b", "c", "d", "e", "f", "g"];
    batches::fill(shop, &bodies).await;
    let tab = damage(shop, StoreName::Messages, Range::all()).await;
    let (running, received) = batches::batch(&tab, 10).await;
    assert_eq!(received, bodies[1..]);
    running.commit().await.expect("it commits");
    assert_eq!(shop.queue("error").await.ready, 1);
}

#[apply(mount)]
async fn an_unreadable_outcome_is_quarantined_and_the_others_are_listed(shop: &Shop) {
    keep(shop, 100.0).await;
    enqueue_many(shop, 0..2, keyed("a")).await;
    drain(&shop.broker).await;
    let first = transact(&*shop.store, &[StoreName::Members], Mode::ReadOnly, async |tx| {
        tx.get_keys(StoreName::Members, &Range::all(), Some(1)).await
    });
    // The first record is that of the due row.
    damage(shop, StoreName::Members, Range::all().behind(first.await.expect("it can be read").remove(0))).await;
    assert_eq!(outcomes(shop, &all()).await, ["a done"]);
    assert_eq!(shop.queue("error").await.ready, 1);
    shop.pass(100.0).await;
}
