//! `activate_across_keys`. tests/conformance/pending/batches.rs has the rules for what a batch holds.

use pocket_broker::client::WorkerBuilder;
use pocket_broker::prelude::PendingState::Failed;

use crate::support::*;

type Answer = Result<u32, HandlerError>;

async fn fill(shop: &Shop, count: u32) -> Result<()> {
    for order in 0..count {
        shop.orders.enqueue(&order).key(order).await?;
    }
    Ok(())
}

/// A worker that logs the size of each batch.
fn start(shop: &Shop, options: WorkerBuilder<u32>, answer: fn(&[u32]) -> Answer) -> Worker {
    let log = shop.handled.writer();
    options.activate_across_keys(100, async move |messages, _| {
        log(u32::try_from(messages.len()).unwrap());
        answer(&Vec::from_iter(messages.iter().map(|message| message.body)))
    })
}

#[apply(mount)]
async fn one_call_and_one_result_serve_many_keys(shop: Shop) -> Result<()> {
    fill(&shop, 129).await?;
    let last = shop.orders.enqueue(&129).await?;
    let _worker = start(&shop, shop.orders.worker(), |orders| Ok(orders[0]));
    assert_eq!((shop.handled_after(0).await, shop.states().await), (vec![100, 30], vec![]));
    assert_eq!(shop.orders.outcome::<u32>(last).await?.state, OutcomeState::Done(100));
    Ok(())
}

#[apply(mount)]
async fn a_bulk_endpoint_that_was_offline_refuses_one_item(shop: Shop) -> Result<()> {
    fill(&shop, 30).await?;
    let (orders, log) = (&shop.orders, shop.handled.writer());
    let is_online = std::cell::Cell::new(false);
    let post = async move |items: Vec<(MessageId, u32)>| {
        log(u32::try_from(items.len()).unwrap());
        if is_online.replace(true) { Ok([(items[7].0, "no soup")]) } else { Err("offline") }
    };
    let _worker = orders.worker().handler_timeout(secs(60)).activate_across_keys(100, async move |messages, tx| {
        let items: Vec<_> = messages.into_iter().map(|message| (message.id, message.body)).collect();
        let refused = post(items).await.map_err(HandlerError::retry_later)?;
        for (id, reason) in refused {
            tx.fail(id, HandlerError::give_up(reason))?;
        }
        Ok(())
    });
    assert_eq!((shop.handled_after(0).await, shop.handled_after(1).await), (vec![30], vec![30]));
    assert_eq!(shop.states().await, [(7, Failed)]);
    Ok(())
}

#[apply(mount)]
async fn an_unreadable_body_fails_alone_and_reaches_no_handler(shop: Shop) -> Result<()> {
    shop.client.queue::<String>("orders").await?.enqueue(&"soup".into()).key("text").await?;
    fill(&shop, 3).await?;
    let _worker = start(&shop, shop.orders.worker(), |_| Ok(0));
    assert_eq!(shop.handled_after(0).await, [1, 2]);
    assert_eq!(Vec::from_iter(shop.orders.pending().await?.iter().map(|order| order.state)), [Failed]);
    Ok(())
}
