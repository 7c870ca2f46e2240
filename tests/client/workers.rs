use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::join;
use pocket_broker::prelude::PendingState::{Failed, Ready, Retrying};

use crate::support::*;

mount! {
    an_error_is_retried_in_rounds_and_then_the_key_goes_on,
    a_policy_sets_the_rounds_and_can_hold_the_key,
    retry_later_doubles_its_wait_and_is_not_counted,
    retry_forever_ends_only_if_the_handler_gives_up,
    extreme_options_do_not_overflow,
    what_a_handler_adds_is_committed_only_with_its_message,
    a_refused_commit_counts_as_a_failed_attempt,
    readers_take_different_keys_up_to_their_number,
    a_handler_that_takes_too_long_is_dropped_and_counted,
    dropping_the_last_clone_stops_the_handler_and_keeps_its_message,
    a_dropped_idle_worker_takes_nothing,
    stop_lets_the_running_handler_commit_and_starts_no_other,
    a_detached_worker_runs_until_the_client_closes,
    a_client_is_freed_with_its_last_handle,
}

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

async fn an_error_is_retried_in_rounds_and_then_the_key_goes_on(shop: Shop) -> Result<()> {
    let _worker = shop.orders.activate(shop.handler(|order| if order == 1 { Err("no soup") } else { Ok(()) }));
    shop.orders.enqueue(&1).await?;
    shop.orders.enqueue(&2).await?;
    assert_eq!(shop.handled_after(59).await, [1; 18]);
    assert_eq!(shop.handled_after(1).await, [1, 1, 1, 1, 1, 1, 2]);
    assert_eq!((shop.states().await, shop.last_error().await), (vec![(1, Failed)], "no soup".into()));
    Ok(())
}

async fn a_policy_sets_the_rounds_and_can_hold_the_key(shop: Shop) -> Result<()> {
    let policy = shop.orders.worker().immediate_retries(1).delayed_retries(1).time_increase(secs(3));
    let _worker = policy.finally(Finally::Hold).activate(shop.handler(|_| Err::<(), _>("no soup")));
    shop.orders.enqueue(&1).await?;
    shop.orders.enqueue(&2).await?;
    assert_eq!((shop.handled_after(2).await, shop.handled_after(1).await), (vec![1, 1], vec![1, 1]));
    assert_eq!(shop.states().await, [(1, Failed), (2, Ready)]);
    Ok(())
}

async fn retry_later_doubles_its_wait_and_is_not_counted(shop: Shop) -> Result<()> {
    let _worker = shop.orders.activate(shop.handler(|order| match order {
        1 => Err::<(), _>(HandlerError::retry_later("offline")),
        _ => Err(HandlerError::retry_after(secs(5), "busy")),
    }));
    shop.orders.enqueue(&1).key("a").await?;
    shop.orders.enqueue(&2).key("b").await?;
    assert_eq!(shop.handled_after(7).await, [1, 2, 1, 1, 2, 1]);
    shop.clock.advance(secs(200)).await;
    assert_eq!(shop.states().await, [(1, Retrying), (2, Retrying)]);
    assert_eq!(shop.orders.pending().await?[1].attempts, 0);
    Ok(())
}

async fn retry_forever_ends_only_if_the_handler_gives_up(shop: Shop) -> Result<()> {
    let handler =
        shop.handler(|order| Err::<(), _>(if order == 1 { HandlerError::give_up("no") } else { "later".into() }));
    let _worker = shop.orders.worker().finally(Finally::RetryForever).activate(handler);
    shop.orders.enqueue(&1).await?;
    shop.orders.enqueue(&2).await?;
    assert_eq!(shop.handled_after(600).await[..2], [1, 2]);
    assert_eq!(shop.states().await, [(1, Failed), (2, Retrying)]);
    Ok(())
}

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

async fn what_a_handler_adds_is_committed_only_with_its_message(shop: Shop) -> Result<()> {
    let invoices = shop.client.queue::<(MessageId, u64)>("invoices").await?;
    let queue = invoices.clone();
    let _worker = shop.orders.activate_with(async move |order, tx| {
        tx.enqueue(&queue, &(order.id, order.attempts)).await?;
        if order.attempts < 2 { Err("no paper".into()) } else { Ok(()) }
    });
    let id = shop.orders.enqueue(&1).await?;
    assert_eq!(shop.states().await, []);
    assert_eq!(Vec::from_iter(invoices.pending().await?.into_iter().map(|invoice| invoice.body)), [Ok((id, 2))]);
    Ok(())
}

async fn a_refused_commit_counts_as_a_failed_attempt(shop: Shop) -> Result<()> {
    let invoices = shop.client.queue::<u32>("invoices").max_length(1).await?;
    let _worker = shop.orders.worker().immediate_retries(0).activate_with(async move |_, tx| {
        tx.enqueue(&invoices, &1).await?;
        Ok(invoices.enqueue(&2).await.unwrap())
    });
    shop.orders.enqueue(&1).await?;
    assert_eq!(shop.states().await, [(1, Retrying)]);
    assert_has(shop.last_error().await, "has no room");
    Ok(())
}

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

async fn a_handler_that_takes_too_long_is_dropped_and_counted(shop: Shop) -> Result<()> {
    let (handler, _finish) = slow(&shop);
    let _worker = shop.orders.worker().handler_timeout(secs(5)).immediate_retries(2).activate(handler);
    shop.orders.enqueue(&1).await?;
    assert_eq!(shop.handled_after(15).await, [1, 1, 1]);
    assert_eq!(shop.states().await, [(1, Retrying)]);
    assert_has(shop.last_error().await, "`handler_timeout`");
    Ok(())
}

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

async fn a_dropped_idle_worker_takes_nothing(shop: Shop) -> Result<()> {
    let worker = shop.orders.activate(shop.handler(drop));
    shop.clock.advance(secs(1)).await;
    drop(worker);
    shop.orders.enqueue(&1).await?;
    assert_eq!(shop.handled_after(60).await, [0; 0]);
    assert!(!shop.orders.pending().await?[0].may_be_applied);
    Ok(())
}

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
