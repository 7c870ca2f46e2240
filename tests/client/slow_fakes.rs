//! The test clock goes on while a transport or a delayed store awaits.

use std::future::pending;

use pocket_broker::client::{DelayedDelivery, MessageEnvelope, SendResult};

use crate::list_store::{ListStore, with_store};
use crate::support::*;

async fn send(shop: &Shop) -> Result<()> {
    shop.client.service::<u32>("Counter").await?.begin_dialog("Kitchen").await?.send(&1).await.map(drop)
}

#[apply(mount)]
async fn a_transport_sleeps_on_the_clock(shop: Shop) -> Result<()> {
    let clock = shop.clock.clone();
    let slow = async move |_: Vec<MessageEnvelope>| {
        clock.sleep(secs(2)).await;
        Ok(vec![SendResult::acknowledged(None)])
    };
    let _route = shop.client.route("Kitchen", slow).await?;
    send(&shop).await?;
    for unsent in [1, 0] {
        shop.clock.advance(secs(1)).await;
        assert_eq!(shop.client.transmission_queue().await?.len(), unsent);
    }
    Ok(())
}

#[apply(mount)]
async fn a_transport_that_never_answers_is_called_again_after_two_minutes(shop: Shop) -> Result<()> {
    let calls = Log::default();
    let log = calls.writer();
    let silent = async move |_: Vec<MessageEnvelope>| {
        log(());
        pending().await
    };
    let _route = shop.client.route("Kitchen", silent).await?;
    let _worker = shop.orders.activate(shop.handler(drop));
    shop.orders.enqueue(&1).delay(secs(60)).await?;
    send(&shop).await?;
    assert_eq!((shop.handled_after(119).await, calls.take().len()), (vec![1], 1));
    shop.clock.advance(secs(3)).await;
    assert_eq!(calls.take().len(), 1);
    Ok(())
}

#[apply(mount)]
async fn a_delayed_store_sleeps_on_the_clock_or_never_answers(shop: Shop) -> Result<()> {
    let store = ListStore::default();
    let shop = with_store(shop, &store, DelayedDelivery::new()).await?;
    let _worker = shop.orders.activate(shop.handler(drop));
    store.clock.replace(Some(shop.clock.clone()));
    shop.orders.enqueue(&1).delay(secs(10)).await?;
    assert_eq!((shop.handled_after(10).await, shop.handled_after(5).await), (vec![], vec![1]));

    store.clock.take();
    store.hangs_in.set("fetch_next_due");
    shop.orders.enqueue(&2).delay(secs(10)).await?;
    assert!(shop.handled_after(3_600).await.is_empty());
    Ok(())
}
