use anyhow::Context;
use pocket_broker::prelude::PendingState::{Failed, Ready};

use crate::support::*;

#[apply(mount)]
async fn a_delayed_send_on_an_ended_conversation_says_where_and_why(shop: Shop) -> Result<()> {
    let (client, start) = (&shop.client, shop.client.now());
    let dialog = client.service::<u32>("Counter").await?.begin_dialog("orders").await?;
    let id = dialog.send(&7).header("waiter", "3").delay(secs(5)).await?;
    dialog.send(&1).await?;
    let peer = client.service::<u32>("orders").await?;
    peer.conversation(peer.receive().await?.unwrap().conversation).end().await?;
    shop.clock.advance(secs(9)).await;

    let [message] = client.queue::<u32>("error").await?.pending().await?.try_into().unwrap();
    assert_eq!((message.id, &message.body, message.state, &*message.headers["waiter"]), (id, &Ok(7), Failed, "3"));
    let letter = message.dead_letter().unwrap();
    assert_eq!((&letter.queue, letter.conversation), (&None, Some(dialog.handle())));
    assert_eq!((letter.code, letter.failed_at), (Some(ErrorCode::InvalidState), start + secs(5)));
    assert_eq!(message.last_error.as_ref(), Some(&letter.error));
    assert_eq!(client.queue::<u32>("error").await?.cancel(id).await?, 1);
    Ok(())
}

#[apply(mount)]
async fn every_reader_of_the_error_queue_learns_where_and_why(shop: Shop) -> Result<()> {
    shop.orders.enqueue(&1).time_to_live(secs(1)).await?;
    shop.clock.advance(secs(1)).await;
    shop.orders.enqueue(&2).key("a").await?;
    shop.client.service::<u32>("Counter").await?.begin_dialog("orders").await?.send("three").await?;
    let end = shop.client.service::<u32>("orders").await?.select().await?[1].message::<String>()?.conversation;
    let _worker = shop
        .orders
        .worker()
        .delayed_retries(0)
        .finally(Finally::ErrorQueue)
        .activate(async |_| Err::<(), _>("no soup"));
    shop.clock.advance(Duration::ZERO).await;

    let (errors, pending) = (shop.client.service::<serde_json::Value>("error").await?, shop.orders.pending().await?);
    assert_eq!(shop.client.queue("error").await?.pending().await?, pending);
    let letters = Vec::from_iter(pending.iter().map(|message| message.dead_letter().unwrap().clone()));
    for (reason, attempts, conversation, code) in [
        ("expired", 0, None, None),
        ("no soup", 6, None, None),
        ("`u32`", 1, Some(end), Some(ErrorCode::ValidationFailed)),
    ] {
        let letter = letters.iter().find(|letter| letter.attempts == attempts).unwrap();
        assert_eq!((letter.queue.as_deref(), letter.conversation, letter.code), (Some("orders"), conversation, code));
        assert_has(&letter.error, reason);
    }

    assert_eq!(errors.select().await?[0].message::<u32>()?.dead_letter(), letters.first());
    assert_eq!(errors.receive().await?.unwrap().dead_letter(), letters.first());
    let handled = Log::default();
    let log = handled.writer();
    let _worker = errors.queue().activate_with(async move |message, _| {
        log(message.dead_letter().unwrap().clone());
        Ok(())
    });
    shop.clock.advance(Duration::ZERO).await;
    assert_eq!(handled.take(), letters[1..]);
    Ok(())
}

#[apply(mount)]
async fn a_filter_selects_by_the_state_that_the_error_queue_lists(shop: Shop) -> Result<()> {
    let errors = shop.client.queue::<u32>("error").await?;
    for states in [[(Failed, 1), (Ready, 2)], [(Ready, 2), (Failed, 1)]] {
        shop.orders.enqueue(&1).time_to_live(secs(1)).await?;
        errors.enqueue(&2).await?;
        shop.clock.advance(secs(1)).await;
        for (state, body) in states {
            let [message] = errors.pending_matching(state).await?.try_into().unwrap();
            assert_eq!((&message.body, message.dead_letter().is_some()), (&Ok(body), state == Failed));
            assert_eq!(errors.watch_matching(state).next().await, Some(Ok(vec![message])));
            assert_eq!(errors.cancel(state).await?, 1);
        }
    }
    Ok(())
}

#[apply(mount)]
async fn a_failed_message_of_a_conversation_is_cancelled_wherever_it_is_listed(shop: Shop) -> Result<()> {
    let dialog = shop.client.service::<u32>("Counter").await?.begin_dialog("orders").await?;
    let worker = shop.orders.worker().finally(Finally::ErrorQueue);
    let _worker = worker.activate(async |_| Err::<(), _>(HandlerError::give_up("no soup")));
    for queue in [shop.orders.clone(), shop.client.queue("error").await?] {
        let first = dialog.send(&1).await?;
        dialog.send(&2).await?;
        shop.orders.enqueue(&3).await?;
        shop.clock.advance(Duration::ZERO).await;
        assert_eq!(shop.client.queue::<u32>("Counter").await?.cancel(Filter::all()).await?, 0);
        for (filter, count) in [(Ready.into(), 0), (Filter::key("a"), 0), (first.into(), 1), (Filter::all(), 2)] {
            assert_eq!(queue.cancel(filter).await?, count);
        }
        assert_eq!(shop.states().await, []);
    }
    Ok(())
}

#[apply(mount)]
async fn a_held_message_is_listed_as_failed_and_can_be_cancelled(shop: Shop) -> Result<()> {
    let dialog = shop.client.service::<u32>("Counter").await?.begin_dialog("orders").await?;
    let ids = [dialog.send(&1).await?, shop.orders.enqueue(&2).key("a").await?];
    dialog.send(&3).await?;
    shop.orders.enqueue(&4).key("a").await?;
    let refuse = |order| if order < 3 { Err(HandlerError::give_up("no soup")) } else { Ok(()) };
    let _worker = shop.orders.activate(shop.handler(refuse));
    assert_eq!(shop.handled_after(0).await, [1, 2]);

    for failed in [shop.client.failed::<u32>().await?, shop.orders.pending_matching(Failed).await?] {
        assert_eq!(Vec::from_iter(failed.iter().map(|message| message.id)), ids);
        for letter in failed.iter().map(|message| message.dead_letter().unwrap()) {
            assert_eq!((letter.queue.as_deref(), &*letter.error), (Some("orders"), "no soup"));
            assert_eq!((letter.attempts, letter.failed_at), (1, shop.client.now()));
        }
    }
    for (id, next) in ids.into_iter().zip([3, 4]) {
        assert_eq!(shop.orders.cancel(id).await?, 1);
        assert_eq!(shop.handled_after(0).await, [next]);
    }
    Ok(())
}

#[apply(mount)]
async fn an_unreadable_body_holds_up_its_key(shop: Shop) -> Result<()> {
    shop.client.queue("orders").await?.enqueue(&"one").key("a").await?;
    shop.orders.enqueue(&2).key("a").await?;
    shop.orders.enqueue(&3).key("b").await?;
    let _worker = shop.orders.activate(shop.handler(|_| ()));
    assert_eq!(shop.handled_after(0).await, [3]);
    Ok(())
}

#[apply(mount)]
async fn a_refusal_that_cannot_succeed_later_ends_the_attempts_unless_it_is_caught(shop: Shop) -> Result<()> {
    let orders = shop.orders.clone();
    let _worker = shop.orders.worker().delayed_retries(0).activate_with(async move |order, tx| {
        let refusal = tx.enqueue(&orders, &0).priority(99).await.unwrap_err();
        Err::<(), HandlerError>(match order.body {
            1 => refusal.into(),
            2 => anyhow::Error::from(refusal).context("billing").into(),
            _ => "no soup".into(),
        })
    });
    for order in 1..=3 {
        shop.orders.enqueue(&order).await?;
    }
    shop.clock.advance(Duration::ZERO).await;
    let failed = shop.orders.pending().await?;
    let letters = failed.iter().map(|order| order.dead_letter().unwrap());
    let refused = (1, Some(ErrorCode::InvalidArgument));
    assert_eq!(Vec::from_iter(letters.map(|letter| (letter.attempts, letter.code))), [refused, refused, (6, None)]);
    Ok(())
}

#[apply(mount)]
async fn an_error_keeps_its_causes(shop: Shop) -> Result<()> {
    const WHOLE: &str = "reading the order: invalid digit found in string";
    let parse = || "soup".parse::<u32>().context("reading the order");
    let _worker = shop.orders.activate(async move |_| parse());
    shop.orders.enqueue(&1).await?;
    shop.clock.advance(Duration::ZERO).await;
    assert_eq!(shop.last_error().await, WHOLE);
    assert_eq!(HandlerError::give_up(parse().unwrap_err()).message(), WHOLE);
    Ok(())
}
