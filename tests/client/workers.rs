use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::join;
use pocket_broker::prelude::PendingState::{Ready, Retrying};

use crate::support::*;

/// A handler that logs each order, and finishes only once the sender is dropped.
fn slow(shop: &Shop) -> (impl AsyncFn(u32) + use<>, oneshot::Sender<()>) {
    let (finish, finished) = oneshot::channel();
    let (finished, log) = (finished.map(drop).shared(), shop.handled.writer());
    let handler = async move |order| {
        log(order);
        finished.clone().await;
    };
    (handler, finish)
}

#[apply(mount)]
async fn extreme_options_do_not_overflow(shop: Shop) -> Result<()> {
    let policy = shop.orders.worker().immediate_retries(u32::MAX).delayed_retries(u32::MAX).max_readers(0);
    let _worker = policy.handler_timeout(Duration::MAX).activate_with(async |order, _| match order.attempts {
        0 => Err::<(), _>("no soup".into()),
        _ => Err(HandlerError::retry_after(Duration::MAX, "closed")),
    });
    shop.orders.enqueue(&1).await?;
    shop.clock.advance(Duration::MAX).await;
    assert_eq!(shop.states().await, [(1, Retrying)]);
    Ok(())
}

#[apply(mount)]
async fn readers_take_different_keys_up_to_their_number(shop: Shop) -> Result<()> {
    for (order, key) in (1..).zip(["a", "a", "b", "c"]) {
        shop.orders.enqueue(&order).key(key).await?;
    }
    let (handler, finish) = slow(&shop);
    let _worker = shop.orders.worker().max_readers(2).activate(handler);
    assert_eq!(shop.handled_after(0).await, [1, 3]);
    drop(finish);
    assert_eq!(shop.handled_after(0).await, [2, 4]);
    Ok(())
}

#[apply(mount)]
async fn dropping_the_last_clone_stops_the_handler_and_keeps_its_message(shop: Shop) -> Result<()> {
    shop.orders.enqueue(&1).await?;
    let mut watch = shop.orders.watch();
    let mut is_running = async || watch.next().await.unwrap().unwrap()[0].is_running;
    assert!(!is_running().await);
    let (handler, finish) = slow(&shop);
    let worker = shop.orders.activate(handler).clone();
    assert!(is_running().await);
    drop(worker);
    assert!(!is_running().await);
    let _worker = shop.orders.activate(shop.handler(drop));
    assert_eq!(shop.handled_after(0).await, [1, 1]);
    assert!(finish.is_canceled(), "the handler is freed");
    Ok(())
}

#[apply(mount)]
async fn a_dropped_idle_worker_takes_nothing(shop: Shop) -> Result<()> {
    let worker = shop.orders.activate(shop.handler(drop));
    shop.clock.advance(secs(1)).await;
    drop(worker);
    shop.orders.enqueue(&1).await?;
    assert_eq!(shop.handled_after(60).await, [0; 0]);
    assert!(!shop.orders.pending().await?[0].may_be_applied);
    Ok(())
}

#[apply(mount)]
async fn stop_lets_the_running_handler_commit_and_starts_no_other(shop: Shop) -> Result<()> {
    let (handler, finish) = slow(&shop);
    let worker = shop.orders.activate(handler);
    shop.orders.enqueue(&1).await?;
    shop.orders.enqueue(&2).await?;
    assert_eq!(shop.handled_after(0).await, [1]);
    join(worker.stop(), async { drop(finish) }).await;
    assert_eq!(shop.states().await, [(2, Ready)]);
    Ok(())
}

#[apply(mount)]
async fn a_detached_worker_runs_until_the_client_closes(shop: Shop) -> Result<()> {
    let (handler, finish) = slow(&shop);
    shop.orders.activate(handler).detach();
    shop.orders.enqueue(&1).await?;
    assert_eq!(shop.handled_after(0).await, [1]);
    shop.client.close().await;
    shop.clock.advance(Duration::ZERO).await;
    assert!(finish.is_canceled(), "the handler is freed");
    assert_eq!(shop.errors.take(), []);
    Ok(())
}

#[apply(mount)]
async fn a_client_is_freed_with_its_last_handle(shop: Shop) -> Result<()> {
    let owned = Rc::new(());
    let weak = Rc::downgrade(&owned);
    let client = Client::builder("other").in_memory().on_critical_error(move |_| drop(owned.clone())).open().await?;
    let orders = client.queue::<u32>("orders").await?;
    let (worker, mut watch) = (orders.activate(async |_| {}), orders.watch());
    drop((client, orders, worker));
    assert_eq!(watch.next().await, Some(Ok(vec![])));
    drop(watch);
    shop.clock.advance(Duration::ZERO).await;
    assert_eq!(weak.strong_count(), 0);
    Ok(())
}

#[apply(mount)]
async fn a_handler_that_awaits_its_own_stop_commits_and_is_the_last(shop: Shop) -> Result<()> {
    let (own, log) = (Rc::new(std::cell::Cell::new(None::<Worker>)), shop.handled.writer());
    let slot = Rc::clone(&own);
    own.set(Some(shop.orders.activate(async move |order| {
        slot.take().unwrap().stop().await;
        log(order);
    })));
    for order in [1, 2] {
        shop.orders.enqueue(&order).await?;
    }
    assert_eq!(shop.handled_after(0).await, [1]);
    assert_eq!(shop.states().await, [(2, Ready)]);
    Ok(())
}

#[apply(mount)]
async fn a_client_knows_which_errors_are_refusals_and_another_client_does_not(shop: Shop) -> Result<()> {
    struct ApiError(u32);
    impl std::fmt::Display for ApiError {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            write!(f, "HTTP {}", self.0)
        }
    }
    let knowing = Client::builder("knowing").in_memory().clock(&shop.clock);
    let knowing = knowing.give_up_if(|error: &ApiError| error.0 == 422).open().await?;
    let post = |status| Err::<(), _>(ApiError(status));
    for (client, refused) in [(&knowing, PendingState::Failed), (&shop.client, PendingState::Retrying)] {
        let orders = client.queue::<u32>("orders").await?;
        for status in [422, 500] {
            orders.enqueue(&status).key(status).await?;
        }
        orders.worker().activate_with(async move |order, _| Ok(post(order.body)?)).drain().await?;
        let states: Vec<_> = orders.pending().await?.iter().map(|order| order.state).collect();
        assert_eq!(states, [refused, PendingState::Retrying]);
    }
    Ok(())
}

#[apply(mount)]
async fn failures_come_as_a_stream_until_the_client_closes(shop: Shop) -> Result<()> {
    use pocket_broker::AfterFailure;

    let mut failures = shop.client.failures();
    let id = shop.orders.enqueue(&1).key("table").await?;
    let _worker =
        shop.orders.worker().immediate_retries(0).delayed_retries(1).activate(async |_| Err::<(), _>("burnt"));
    let first = failures.next().await.unwrap();
    assert_eq!((first.message_id, &*first.queue, &*first.error, first.attempts), (id, "orders", "burnt", 1));
    assert_eq!((first.next, first.step), (AfterFailure::RetryAt(shop.clock.now() + secs(10)), None));
    shop.clock.advance(secs(10)).await;
    assert_eq!(failures.next().await.unwrap().next, AfterFailure::Hold);

    let saga = shop.client.saga::<()>("trip").step("flight", async |(), _| Ok(()));
    let saga = saga.undo(async |(), _| Err::<(), _>(HandlerError::give_up("no refund")));
    saga.step("hotel", async |(), _| Err::<(), _>(HandlerError::give_up("sold out"))).await?.start("rome", &()).await?;
    let stuck = failures.next().await.unwrap();
    let step = stuck.step.unwrap();
    assert_eq!((stuck.next, &*step.run, &*step.name, step.is_undo), (AfterFailure::Hold, "rome", "flight", true));
    shop.client.close().await;
    assert_eq!(failures.next().await, None);
    Ok(())
}
