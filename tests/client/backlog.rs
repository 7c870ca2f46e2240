use futures_util::FutureExt;
use pocket_broker::prelude::PendingState::{Ready, Retrying};

use crate::support::*;

async fn fill(shop: &Shop, keys: u32) -> Result<()> {
    for order in 0..keys {
        shop.orders.enqueue(&order).key(format!("table-{order}")).await?;
    }
    Ok(())
}

#[apply(mount)]
async fn a_backlog_that_is_postponed_costs_few_attempts_and_goes_on_together(shop: Shop) -> Result<()> {
    fill(&shop, 200).await?;
    let (clock, log) = (shop.clock.clone(), shop.handled.writer());
    let back_at = clock.now() + secs(3_601);
    let _worker = shop.orders.activate(async move |order| {
        log(order);
        if clock.now() < back_at { Err(HandlerError::retry_later("down")) } else { Ok(()) }
    });
    let attempts = shop.handled_after(3_600).await.len();
    assert!((60..100).contains(&attempts), "{attempts}");
    let untouched = shop.orders.pending().await?.into_iter().find(|order| order.state == Ready).unwrap();
    assert_has(untouched.last_error.unwrap(), "down");
    assert_eq!(shop.handled_after(61).await.len(), 200);
    Ok(())
}

#[apply(mount)]
async fn a_pause_holds_the_whole_queue_also_for_the_next_worker(shop: Shop) -> Result<()> {
    fill(&shop, 3).await?;
    let worker = shop.orders.activate(shop.handler(|_| Err::<(), _>(HandlerError::pause_queue(secs(120), "429"))));
    assert_eq!(shop.handled_after(60).await, [0]);
    assert_eq!(shop.states().await, [(0, Retrying), (1, Ready), (2, Ready)]);
    assert!(shop.orders.pending().await?[1].last_error.is_some());
    worker.stop().await;
    let _worker = shop.orders.activate(shop.handler(drop));
    assert!(shop.handled_after(59).await.is_empty());
    assert_eq!(shop.handled_after(1).await.len(), 3);
    Ok(())
}

#[apply(mount)]
async fn retry_now_ends_a_pause(shop: Shop) -> Result<()> {
    let id = shop.orders.enqueue(&0).await?;
    shop.orders.enqueue(&1).await?;
    let (log, has_paused) = (shop.handled.writer(), std::cell::Cell::new(false));
    let worker = shop.orders.activate(async move |order| {
        log(order);
        if has_paused.replace(true) { Ok(()) } else { Err(HandlerError::pause_queue(secs(120), "429")) }
    });
    assert_eq!(shop.handled_after(1).await, [0]);
    shop.orders.retry_now(id).await?;
    worker.idle().await?;
    assert_eq!(shop.handled.take().len(), 2);
    Ok(())
}

#[apply(mount)]
async fn idle_waits_for_the_handler_of_another_worker_but_not_for_a_delay(shop: Shop) -> Result<()> {
    shop.orders.enqueue(&1).await?;
    shop.orders.enqueue(&2).delay(secs(60)).await?;
    let clock = shop.clock.clone();
    let _slow = shop.orders.activate(async move |_| clock.sleep(secs(5)).await);
    shop.clock.advance(secs(1)).await;
    let other = shop.orders.activate(shop.handler(drop));
    let mut idle = Box::pin(other.idle());
    assert!((&mut idle).now_or_never().is_none());
    shop.clock.advance(secs(1)).await;
    assert!((&mut idle).now_or_never().is_none());
    shop.clock.advance(secs(3)).await;
    idle.await?;
    assert_eq!(shop.states().await, [(2, PendingState::Delayed)]);
    Ok(())
}

#[apply(mount)]
async fn drain_handles_what_is_ready_and_stops(shop: Shop) -> Result<()> {
    fill(&shop, 3).await?;
    let handler = shop.handler(|order| if order == 1 { Err(HandlerError::retry_later("down")) } else { Ok(()) });
    let drained = shop.orders.activate(handler).drain().await?;
    assert_eq!((drained.handled, drained.failed, drained.remaining), (2, 1, 1));
    assert_eq!(shop.handled_after(60).await, [0, 1, 2]);
    Ok(())
}

#[apply(mount)]
async fn a_handler_that_awaits_idle_gets_an_error(shop: Shop) -> Result<()> {
    let own = std::rc::Rc::<std::cell::OnceCell<Worker>>::default();
    let (seen, codes) = (own.clone(), Log::default());
    let log = codes.writer();
    let worker = shop.orders.activate(async move |_| log(seen.get().unwrap().idle().await.unwrap_err().code()));
    own.set(worker.clone()).unwrap();
    shop.orders.enqueue(&1).await?;
    worker.idle().await?;
    assert_eq!(codes.take(), [ErrorCode::InvalidState]);
    worker.stop().await;
    Ok(())
}
