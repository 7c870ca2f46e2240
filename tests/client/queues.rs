use futures_util::FutureExt;
use pocket_broker::prelude::PendingState::{Delayed, Failed, Ready};

use crate::support::*;

#[apply(mount)]
async fn a_pending_message_shows_what_it_was_enqueued_with(shop: Shop) -> Result<()> {
    let id = shop.orders.enqueue(&1).key("table-7").header("__proto__", "Zoë").delay(secs(60)).await?;
    let order = shop.orders.pending().await?.remove(0);
    assert_eq!((order.id, order.key.as_deref(), order.body), (id, Some("table-7"), Ok(1)));
    assert_eq!((order.state, order.due_at), (Delayed, Some(shop.client.now() + secs(60))));
    assert_eq!(order.headers["__proto__"], "Zoë");
    assert_eq!(id.to_string().parse(), Ok(id));
    Ok(())
}

#[apply(mount)]
async fn priority_and_after_decide_the_order(shop: Shop) -> Result<()> {
    let tables = shop.client.queue::<()>("tables").await?;
    let table = tables.enqueue(&()).key("7").await?;
    shop.orders.enqueue(&1).key("a").after_in("tables", "7").await?;
    shop.orders.enqueue(&2).key("b").after("a").await?;
    shop.orders.enqueue(&3).unordered().await?;
    shop.orders.enqueue(&4).priority(9).await?;
    let _worker = shop.orders.activate(shop.handler(drop));
    assert_eq!(shop.handled_after(0).await, [4, 3]);
    assert_eq!(shop.orders.pending_matching(Filter::key("a")).await?[0].blocked_by, Some(table));
    let _tables = tables.activate(async |()| {});
    assert_eq!(shop.handled_after(0).await, [1, 2]);
    Ok(())
}

#[apply(mount)]
async fn a_duplicate_gives_the_first_id_until_its_window_ends(shop: Shop) -> Result<()> {
    let enqueue = || shop.orders.enqueue(&1).dedupe_id("once", secs(10));
    let first = enqueue().await?;
    assert_eq!(enqueue().await?, first);
    shop.clock.advance(secs(11)).await;
    assert_ne!(enqueue().await?, first);
    Ok(())
}

#[apply(mount)]
async fn a_queue_keeps_its_limits_when_it_is_opened_without_them(shop: Shop) -> Result<()> {
    shop.client.queue::<u32>("orders").time_to_live(secs(10)).max_length(2).await?;
    let orders = shop.client.queue::<u32>("orders").await?;
    orders.enqueue(&1).await?;
    orders.enqueue(&2).time_to_live(Duration::MAX).await?;
    let full = orders.enqueue(&3).await.unwrap_err();
    assert_eq!((full.code(), full.is_retryable()), (ErrorCode::QueueFull, true));
    assert_eq!((full.queue(), full.limit()), (Some(shop.orders.name()), Some(2)));
    assert_has(full, "`max_length` is 2");
    shop.clock.advance(secs(10)).await;
    assert_eq!(shop.states().await, [(1, Failed), (2, Ready)]);
    assert_has(shop.last_error().await, "time to live");
    Ok(())
}

#[apply(mount)]
async fn cancel_and_retry_take_an_id_a_key_or_a_state(shop: Shop) -> Result<()> {
    let first = shop.orders.enqueue(&1).key("a").await?;
    shop.orders.enqueue(&2).key("a").await?;
    shop.orders.enqueue(&3).key("a").delay(secs(60)).await?;
    shop.orders.enqueue(&4).key("b").time_to_live(secs(1)).await?;
    shop.clock.advance(secs(1)).await;
    assert_eq!(shop.orders.pending_count().await?, 4);
    assert_eq!(shop.orders.cancel(first).await?, 1);
    assert_eq!(shop.orders.cancel(Filter::key("a").state(Delayed)).await?, 1);
    assert_eq!(shop.orders.retry_now(Filter::key("a")).await?, 0);
    assert_eq!(shop.orders.retry_now(Failed).await?, 1);
    assert_eq!(shop.states().await, [(2, Ready), (4, Ready)]);
    assert_eq!(shop.orders.cancel(Filter::all()).await?, 2);
    Ok(())
}

#[apply(mount)]
async fn a_failed_message_is_retried_with_another_body(shop: Shop) -> Result<()> {
    let id = shop.orders.enqueue(&1).time_to_live(secs(1)).await?;
    shop.clock.advance(secs(1)).await;
    assert!(shop.orders.retry_with(id, &2).await?);
    assert!(!shop.orders.retry_with(id, &3).await?);
    assert_eq!(shop.states().await, [(2, Ready)]);
    Ok(())
}

#[apply(mount)]
async fn outcomes_say_how_each_message_ended(shop: Shop) -> Result<()> {
    shop.orders.cancel(shop.orders.enqueue(&1).await?).await?;
    shop.orders.enqueue(&2).key("a").await?;
    let by = shop.orders.enqueue(&3).key("a").replace().await?;
    let last = shop.orders.enqueue(&0).delay(secs(1)).await?;
    let _worker = shop.orders.activate(async |order| 6_u32.checked_div(order).ok_or(HandlerError::give_up("zero")));
    let (awaited, ()) = futures_util::future::join(shop.orders.outcome::<u32>(last), shop.clock.advance(secs(1))).await;
    assert_eq!(awaited?.at, shop.clock.now());
    let all = shop.orders.outcomes::<u32>(Filter::all()).await?.into_iter().map(|outcome| outcome.state);
    use OutcomeState::{Cancelled, Done, Failed, Replaced};
    assert_eq!(
        Vec::from_iter(all),
        [Cancelled { may_be_applied: false }, Replaced(by), Done(2), Failed("zero".into())]
    );
    assert_has(shop.orders.outcome::<String>(by).await.unwrap_err(), "The handler's result can't be read as");
    Ok(())
}

#[apply(mount)]
async fn a_watch_gives_each_change_once_and_ends_when_the_client_closes(shop: Shop) -> Result<()> {
    let mut watch = shop.orders.watch_matching(Filter::key("a"));
    let mut next = async || {
        for _ in 0..3 {
            shop.clock.advance(Duration::ZERO).await;
            if let Some(list) = watch.next().now_or_never() {
                return Some(Vec::from_iter(list.unwrap().unwrap().iter().map(|order| order.state)));
            }
        }
        None
    };
    assert_eq!(next().await, Some(vec![]));
    shop.orders.enqueue(&1).key("b").await?;
    assert_eq!(next().await, None);
    let id = shop.orders.enqueue(&2).key("a").delay(secs(1)).time_to_live(secs(1)).await?;
    for state in [Delayed, Ready, Failed] {
        assert_eq!(next().await, Some(vec![state]));
        shop.clock.advance(secs(1)).await;
    }
    shop.orders.cancel(id).await?;
    assert_eq!(next().await, Some(vec![]));
    shop.client.close().await;
    assert_eq!((watch.next().await, watch.next().await), (None, None));
    Ok(())
}

#[apply(mount)]
async fn a_transaction_commits_everything_or_nothing(shop: Shop) -> Result<()> {
    let (dropped, kept) = (shop.client.begin()?, shop.client.begin()?);
    dropped.enqueue(&shop.orders, &1).await?;
    let late = dropped.enqueue(&shop.orders, &2);
    drop(dropped);
    assert_eq!(late.await.unwrap_err().code(), ErrorCode::TransactionClosed);
    let ids = [kept.enqueue(&shop.orders, &3).await?, kept.enqueue(&shop.orders, &4).delay(secs(1)).await?];
    assert_eq!(shop.states().await, []);
    kept.commit().await?;
    assert_eq!(Vec::from_iter(shop.orders.pending().await?.iter().map(|order| order.id)), ids);
    Ok(())
}

#[apply(mount)]
async fn a_call_that_is_dropped_half_way_does_not_block_its_transaction(shop: Shop) -> Result<()> {
    let tx = shop.client.begin()?;
    assert_eq!(tx.enqueue(&shop.orders, &1).into_future().now_or_never(), None);
    tx.commit().await?;
    assert_eq!(shop.states().await, [(1, Ready)]);
    Ok(())
}

#[apply(mount)]
async fn a_number_is_the_same_key_as_its_text(shop: Shop) -> Result<()> {
    shop.orders.enqueue(&1).key("7").await?;
    let parent = shop.orders.enqueue(&2).key(7).replace().await?;
    shop.orders.enqueue(&3).key(8).after(7).await?;
    assert_eq!(shop.states().await, [(2, Ready), (3, Ready)]);
    assert_eq!(shop.orders.pending_matching(Filter::key(8)).await?[0].blocked_by, Some(parent));
    Ok(())
}

#[apply(mount)]
async fn handles_are_equal_if_they_name_the_same_thing_of_one_client(shop: Shop) -> Result<()> {
    let (client, other) = (shop.client.clone(), Shop::open().await);
    assert!(client == shop.client && client != other.client);
    assert!(shop.orders == client.queue("orders").await? && shop.orders != other.orders);
    assert_ne!(shop.orders, client.queue("invoices").await?);
    let counter = client.service::<u32>("Counter").await?;
    assert!(counter == client.service("Counter").await? && counter != client.service("Kitchen").await?);
    let dialog = counter.begin_dialog("Kitchen").await?;
    assert!(dialog == counter.conversation(dialog.handle()) && dialog != counter.begin_dialog("Kitchen").await?);
    Ok(())
}

#[apply(mount)]
async fn bad_input_gets_an_error_in_the_words_of_the_rust_api(shop: Shop) -> Result<()> {
    let (plain, other) = (shop.client.queue::<u32>("plain").await?, Shop::open().await);
    for (error, part) in [
        (shop.orders.enqueue(&1).replace().await.err(), "`replace`"),
        (shop.orders.enqueue(&1).key("a").unordered().await.err(), "unordered"),
        (shop.orders.enqueue(&1).priority(0).await.err(), "`priority`"),
        (shop.orders.enqueue(&1).delay(Duration::MAX).await.err(), "`delay` is too long."),
        (shop.orders.enqueue(&1).dedupe_id(1, Duration::MAX).await.err(), "`window`"),
        (shop.orders.outcomes::<()>(Failed).await.err(), "`state`"),
        (plain.outcomes::<()>(Filter::all()).await.err(), "`keep_outcomes` is not set"),
        (shop.client.queue::<u32>("").await.err(), "is empty"),
        (shop.client.begin()?.enqueue(&other.orders, &1).await.err(), "another broker"),
        (Client::builder("").in_memory().open().await.err(), "`name` is empty"),
        ("7".parse::<MessageId>().err(), "\"7\" is not a UUID"),
    ] {
        assert_eq!(error.as_ref().map(ClientError::code), Some(ErrorCode::InvalidArgument), "{part}");
        assert_has(error.unwrap(), part);
    }
    let too_late = shop.orders.enqueue(&1).dedupe_id(1, Duration::MAX).await.unwrap_err();
    assert_eq!((too_late.argument(), too_late.queue()), (Some("window"), None));
    assert_eq!(shop.states().await, []);
    shop.client.close().await;
    assert_has(shop.orders.enqueue(&1).await.unwrap_err(), "Open it again with `Client::builder`.");
    Ok(())
}

// This also shows that the prelude leaves the trait `Send` alone.
const _: () = {
    const fn is_data<T: Send + Sync + Clone + PartialEq>() {}
    const fn is_handle<T: Clone + std::fmt::Debug>() {}
    struct Opaque;
    is_data::<(ClientError, HandlerError, PendingMessage<u32>, Message<DialogEvent<u32>>, OutcomeState<u32>)>();
    is_handle::<(Client, Queue<Opaque>, Service<Opaque>, Conversation<Opaque>, Worker, TestClock)>();
};
