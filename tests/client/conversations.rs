use futures_util::future::join;
use pocket_broker::client::{RowStatus, SentBy};
use pocket_broker::prelude::DialogEvent::{Ended, Error, Timer};

use crate::support::*;

async fn services(shop: &Shop) -> Result<(Service<String>, Service<u32>)> {
    Ok((shop.client.service("Counter").await?, shop.client.service("Kitchen").await?))
}

async fn events(dialog: &Conversation<String>) -> Result<Vec<DialogEvent<String>>> {
    let mut events = Vec::new();
    while let Some(message) = dialog.receive().await? {
        events.push(message.body);
    }
    Ok(events)
}

#[apply(mount)]
async fn retention_keeps_both_directions_until_the_end(shop: Shop) -> Result<()> {
    shop.client.service::<String>("Counter").retention(true).await?;
    let (counter, kitchen) = services(&shop).await?;
    let dialog = counter.begin_dialog("Kitchen").await?;
    let id = dialog.send(&7).header("waiter", "3").await?;
    let order = kitchen.receive().await?.unwrap();
    assert_eq!((order.id, &order.body, &*order.headers["waiter"]), (id, &DialogEvent::Message(7), "3"));
    kitchen.conversation(order.conversation).send("ready").await?;
    assert_eq!(events(&dialog).await?, [DialogEvent::Message("ready".into())]);

    let rows = dialog.select().await?;
    assert_eq!(
        Vec::from_iter(rows.iter().map(|row| row.status())),
        [RowStatus::RetainedSent, RowStatus::RetainedReceived]
    );
    assert_eq!(rows[0].message::<u32>()?.body, order.body);
    dialog.end().await?;
    assert!(counter.select().await?.is_empty());
    assert_eq!(kitchen.receive().await?.unwrap().body, Ended);
    Ok(())
}

#[apply(mount)]
async fn retention_has_bounds(shop: Shop) -> Result<()> {
    let counter = shop.client.service::<()>("Counter").retain_at_most(2).retain_for(secs(60)).await?;
    let dialog = counter.begin_dialog("orders").await?;
    for order in 1..=3 {
        dialog.send(&order).await?;
    }
    assert_eq!(counter.select().await?.len(), 2);
    shop.clock.advance(secs(120)).await;
    assert_eq!(counter.select().await?.len(), 0);
    Ok(())
}

#[apply(mount)]
async fn a_contract_limits_what_each_end_sends(shop: Shop) -> Result<()> {
    let types = [("Order", SentBy::Initiator), ("Bill", SentBy::Target)];
    shop.client.service::<u32>("Kitchen").contract("Ordering", types).await?;
    let (counter, kitchen) = services(&shop).await?;
    let dialog = counter.begin_dialog("Kitchen").contract("Ordering").await?;
    assert_eq!(dialog.send(&1).message_type("Bill").await.unwrap_err().code(), ErrorCode::WrongDirection);
    dialog.send(&1).message_type("Order").await?;
    assert_eq!(kitchen.receive().await?.unwrap().message_type, "Order");
    Ok(())
}

#[apply(mount)]
async fn an_older_release_opens_and_leaves_the_message_types_that_it_lacks(shop: Shop) -> Result<()> {
    let (order, cancel) = (("Order", SentBy::Initiator), ("Cancel", SentBy::Initiator));
    let newer = shop.client.service::<String>("Kitchen").contract("Ordering", [order, cancel]).await?;
    let dialog = shop.client.service::<String>("Counter").await?.begin_dialog("Kitchen").contract("Ordering").await?;
    dialog.send("soup").message_type("Order").await?;
    dialog.send("too late").message_type("Cancel").await?;
    dialog.end().await?;

    let older = shop.client.service::<String>("Kitchen").contract("Ordering", [order]).await?;
    let said = |text: &str| DialogEvent::Message(text.to_owned());
    for (release, expected) in [(older, vec![said("soup")]), (newer, vec![said("too late"), Ended])] {
        let handled = Log::default();
        let log = handled.writer();
        let _worker = release.worker().activate_across_keys(10, async move |messages, _tx| {
            for message in messages {
                log(message.body);
            }
            Ok(())
        });
        shop.clock.advance(secs(90)).await;
        assert_eq!(handled.take(), expected);
    }
    Ok(())
}

#[apply(mount)]
async fn timers_and_the_lifetime_arrive_as_events(shop: Shop) -> Result<()> {
    let (counter, _) = services(&shop).await?;
    let dialog = counter.begin_dialog("Kitchen").lifetime(secs(60)).reuse("table-7").await?;
    assert_eq!(counter.begin_dialog("Kitchen").reuse("table-7").await?.handle(), dialog.handle());
    dialog.begin_timer("remind", secs(10)).await?;
    dialog.begin_timer("leave", secs(5)).await?;
    dialog.cancel_timer("leave").await?;
    shop.clock.advance(secs(10)).await;
    assert_eq!(events(&dialog).await?, [Timer("remind".into())]);
    shop.clock.advance(secs(50)).await;
    assert!(matches!(events(&dialog).await?[..], [Error { code: ..0, .. }]));
    Ok(())
}

#[apply(mount)]
async fn a_handler_sets_a_timer_and_ends_with_an_error(shop: Shop) -> Result<()> {
    let (counter, kitchen) = services(&shop).await?;
    let _cook = kitchen.activate_with(async |message, tx| match message.body {
        Timer(name) => Ok(tx.end(message.conversation).with_error(7, name).await?),
        _ => Ok(tx.begin_timer(message.conversation, "burnt", secs(5)).await?),
    });
    let tx = shop.client.begin()?;
    let dialog = tx.begin_dialog(&counter, "Kitchen").await?;
    tx.send(&dialog, &1).delay(secs(5)).await?;
    tx.commit().await?;
    let (early, ()) = join(dialog.receive().timeout(secs(9)).into_future(), shop.clock.advance(secs(9))).await;
    assert_eq!(early?, None);
    let (answer, ()) = join(dialog.receive().timeout(Duration::MAX).into_future(), shop.clock.advance(secs(1))).await;
    assert_eq!(answer?.unwrap().body, Error { code: 7, description: "burnt".into() });
    Ok(())
}

#[apply(mount)]
async fn the_worker_of_a_queue_ends_a_dialog_that_its_peer_has_ended(shop: Shop) -> Result<()> {
    let dialog = services(&shop).await?.0.begin_dialog("orders").await?;
    let _worker = shop.orders.activate(shop.handler(drop));
    dialog.send(&1).await?;
    dialog.end().await?;
    assert_eq!((shop.handled_after(0).await, shop.states().await), (vec![1], vec![]));
    Ok(())
}

#[apply(mount)]
async fn receive_moves_an_unreadable_body_to_the_error_queue(shop: Shop) -> Result<()> {
    let (counter, kitchen) = services(&shop).await?;
    let dialog = counter.begin_dialog("Kitchen").await?;
    let bad = dialog.send("one").await?;
    dialog.send(&2).await?;
    assert_eq!(kitchen.receive().await?.unwrap().body, DialogEvent::Message(2));
    assert_eq!(kitchen.queue().pending_matching(PendingState::Failed).await?[0].id, bad);
    Ok(())
}

#[apply(mount)]
async fn an_event_is_pending_only_once_its_handler_has_failed(shop: Shop) -> Result<()> {
    let (counter, kitchen) = services(&shop).await?;
    let (ended, refused) = (counter.begin_dialog("Kitchen").await?, counter.begin_dialog("Kitchen").await?);
    refused.send(&1).await?;
    kitchen.conversation(kitchen.receive().await?.unwrap().conversation).begin_timer("late", secs(1)).await?;
    shop.clock.advance(secs(1)).await;
    refused.end().with_error(7, "left").await?;
    ended.send(&2).await?;
    ended.end().await?;
    assert_eq!(kitchen.select().await?.len(), 4);
    let pending = kitchen.queue().pending().await?;
    assert_eq!(Vec::from_iter(pending.iter().map(|message| &message.body)), [&Ok(2)]);
    assert_eq!(kitchen.queue().watch().next().await, Some(Ok(pending)));

    let _worker = kitchen.activate_with(async |message, _| match message.body {
        Ended => Err(HandlerError::retry_later("busy")),
        _ => Ok(()),
    });
    shop.clock.advance(Duration::ZERO).await;
    let [event] = kitchen.queue().pending().await?.try_into().unwrap();
    assert_eq!((event.last_error.as_deref(), event.body.unwrap_err().code()), (Some("busy"), ErrorCode::InvalidState));
    Ok(())
}

#[apply(mount)]
async fn errors_say_what_to_do_in_rust(shop: Shop) -> Result<()> {
    let client =
        Client::builder("impatient").in_memory().clock(&shop.clock).lock_timeout(Duration::ZERO).open().await?;
    let (counter, kitchen) = (client.service::<u32>("Counter").await?, client.service::<u32>("Kitchen").await?);
    assert_has(counter.begin_dialog("Kitchen").lifetime(Duration::ZERO).await.unwrap_err(), "from 1 ms to 68 years");
    let dialog = counter.begin_dialog("Kitchen").await?;
    assert_has(dialog.begin_timer("late", Duration::MAX).await.unwrap_err(), "`timeout` is too long.");

    let errors = Log::default();
    let log = errors.writer();
    let _worker = kitchen.clone().activate_with(async move |message, _tx| {
        log(kitchen.conversation(message.conversation).end().await.unwrap_err());
        Ok(())
    });
    dialog.send(&1).await?;
    shop.clock.advance(secs(1)).await;
    assert_has(&errors.take()[0], "In a handler, make the call on `tx`. Otherwise try again, or raise `lock_timeout`");
    Ok(())
}

#[apply(mount)]
async fn a_transaction_selects_its_own_send_and_cancels_with_it(shop: Shop) -> Result<()> {
    let (counter, kitchen) = services(&shop).await?;
    let id = shop.orders.enqueue(&1).await?;
    let tx = shop.client.begin()?;
    let dialog = tx.begin_dialog(&counter, "Kitchen").await?;
    tx.send(&dialog, &7).await?;
    assert_eq!(tx.cancel(&shop.orders, id).await?, 1);
    assert_eq!((tx.select(&kitchen).await?.len(), kitchen.select().await?.len()), (1, 0));
    tx.commit().await?;

    assert_eq!(shop.orders.pending_count().await?, 0);
    let row = kitchen.queue().pending().await?.remove(0);
    let message = kitchen.receive().await?.unwrap();
    assert_eq!((row.conversation, &*row.message_type), (Some(message.conversation), "DEFAULT"));
    Ok(())
}
