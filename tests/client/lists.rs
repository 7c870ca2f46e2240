use pocket_broker::client::{ConversationState, Row, RowStatus};

use crate::support::*;

fn numbers(rows: Vec<Row>) -> Vec<u32> {
    let number = |row: Row| match row.message().unwrap().body {
        DialogEvent::Message(number) => number,
        event => panic!("{event:?}"),
    };
    rows.into_iter().map(number).collect()
}

#[apply(mount)]
async fn a_stream_reads_its_next_page_only_when_it_gets_there(shop: Shop) -> Result<()> {
    let kitchen = shop.client.service::<u32>("Kitchen").await?;
    let dialog = shop.client.service::<u32>("Counter").await?.begin_dialog("Kitchen").await?;
    let tx = shop.client.begin()?;
    for number in 0..600 {
        tx.send(&dialog, &number).await?;
    }
    tx.commit().await?;

    let mut stream = kitchen.select();
    let mut rows = vec![stream.next().await.unwrap()?];
    dialog.send(&600).await?;
    while let Some(row) = stream.next().await {
        rows.push(row?);
    }
    assert_eq!(numbers(rows), Vec::from_iter(0..=600));
    assert_eq!(numbers(kitchen.select().reverse().limit(300).await?), Vec::from_iter((301..=600).rev()));

    let mut stream = kitchen.select();
    stream.next().await.unwrap()?;
    shop.client.close().await;
    let mut rest = Vec::new();
    while let Some(row) = stream.next().await {
        rest.push(row.map(drop).map_err(|error| error.code()));
    }
    assert_eq!(rest.pop(), Some(Err(ErrorCode::Closed)));
    assert!(rest.iter().all(Result::is_ok));
    Ok(())
}

#[apply(mount)]
async fn rows_say_their_order_service_and_direction_and_are_filtered(shop: Shop) -> Result<()> {
    let counter = shop.client.service::<u32>("Counter").retention(true).await?;
    let kitchen = shop.client.service::<u32>("Kitchen").await?;
    let [dialog, other] = [counter.begin_dialog("Kitchen").await?, counter.begin_dialog("Kitchen").await?];
    dialog.send(&1).await?;
    dialog.send(&2).await?;
    kitchen.conversation(kitchen.receive().await?.unwrap().conversation).send(&3).await?;
    other.send(&4).await?;

    let rows = dialog.select().await?;
    let facts = Vec::from_iter(rows.iter().map(|row| (row.is_sent(), row.service(), row.sequence_number())));
    assert_eq!(facts, [(true, "Kitchen", 0), (true, "Kitchen", 1), (false, "Counter", 0)]);
    assert_eq!(numbers(counter.select().after(rows[1].order()).await?), [3, 4]);
    assert_eq!(numbers(counter.select().status(RowStatus::Ready).await?), [3]);
    assert_eq!(numbers(counter.select().group(other.info().await?.unwrap().group).await?), [4]);
    assert!(counter.select().message_type("Other").await?.is_empty());

    dialog.end().with_archive().await?;
    let archived = shop.client.archive().reverse().await?;
    let senders = Vec::from_iter(archived.iter().map(|row| row.sender().unwrap()));
    assert_eq!(senders, ["Kitchen", "Counter", "Counter"]);
    Ok(())
}

#[apply(mount)]
async fn failed_and_delayed_messages_are_filtered_and_counted(shop: Shop) -> Result<()> {
    let client = &shop.client;
    let bills = client.queue::<u32>("bills").await?;
    let refuse = |queue: &Queue<u32>| queue.activate(async |_| Err::<(), _>(HandlerError::give_up("no")));
    let _workers = [refuse(&shop.orders), refuse(&bills)];
    shop.orders.enqueue(&1).await?;
    bills.enqueue(&2).key("held").await?;
    shop.clock.advance(secs(1)).await;
    shop.orders.enqueue(&3).await?;
    shop.clock.advance(Duration::ZERO).await;
    let bodies = |list: Vec<PendingMessage<u32>>| Vec::from_iter(list.into_iter().map(|row| row.body.unwrap()));
    assert_eq!(bodies(client.failed().queue("orders").await?), [1, 3]);
    assert_eq!(bodies(client.failed().before(client.now()).limit(9).await?), [1, 2]);

    let dialog = client.service::<u32>("Counter").await?.begin_dialog("orders").await?;
    let soon = shop.orders.enqueue(&4).delay(secs(5)).await?;
    let bill = bills.enqueue(&5).delay(secs(60)).await?;
    let sent = dialog.send(&6).delay(secs(60)).await?;
    let all = || client.delayed();
    for (list, id) in [
        (all().before(client.now() + secs(9)), soon),
        (all().queue("bills"), bill),
        (all().conversation(&dialog), sent),
    ] {
        assert_eq!(Vec::from_iter(list.await?.iter().map(|message| message.id())), [id]);
    }
    let stats = client.stats().await?;
    assert_eq!((stats.failed, stats.delayed), (3, 3));
    Ok(())
}

#[apply(mount)]
async fn messages_for_an_unknown_service_wait_in_the_transmission_queue(shop: Shop) -> Result<()> {
    let client = &shop.client;
    let counter = client.service::<u32>("Counter").await?;
    let began = client.now();
    let [soup, tea] = [counter.begin_dialog("Farm").await?, counter.begin_dialog("Farm").await?];
    soup.send(&1).await?;
    tea.send(&2).await?;
    tea.send(&3).await?;
    shop.clock.advance(secs(1)).await;
    let unused = client.service::<u32>("Bar").await?.begin_dialog("Farm").await?;

    let [_, last] = client.transmission_queue().conversation(&tea).await?.try_into().unwrap();
    assert_eq!((last.conversation(), last.sender(), last.service()), (tea.handle(), "Counter", "Farm"));
    assert_eq!((last.sequence_number(), last.sent_at(), last.body()?), (1, began, DialogEvent::Message(3)));
    assert!(last.reason().is_some());

    let stats = client.stats().await?;
    assert_eq!((stats.sends, stats.transmission_queued, stats.oldest_transmission), (3, 3, Some(began)));
    assert_eq!(stats.conversations[&ConversationState::StartedOutbound], 1);
    let unused = [unused.info().await?.unwrap()];
    assert_eq!(client.conversations().state(ConversationState::StartedOutbound).await?, unused);
    assert_eq!(client.conversations().service("Bar").await?, unused);
    assert_eq!(client.conversations().before(client.now()).await?.len(), 2);
    Ok(())
}

#[apply(mount)]
async fn a_further_filter_only_narrows_a_list(shop: Shop) -> Result<()> {
    let client = &shop.client;
    let counter = client.service::<u32>("Counter").retention(true).await?;
    let [dialog, other] = [counter.begin_dialog("Farm").await?, counter.begin_dialog("Farm").await?];
    other.send(&1).await?;
    other.send(&2).await?;
    shop.orders.enqueue(&3).delay(secs(5)).await?;
    let first = other.select().await?[0].order();
    assert_eq!(numbers(other.select().conversation(&other).await?), [1, 2]);
    assert_eq!(numbers(other.select().after(first).after(0).await?), [2]);
    assert_eq!(numbers(other.select().limit(1).limit(9).await?), [1]);
    assert!(dialog.select().conversation(&other).limit(9).await?.is_empty());
    assert!(client.delayed().conversation(&dialog).queue("orders").await?.is_empty());
    assert!(client.delayed().before(client.now()).before(client.now() + secs(9)).await?.is_empty());
    assert!(client.begin()?.retained(&other).message_type("Other").message_type("DEFAULT").await?.is_empty());
    assert_eq!(shop.orders.cancel(Filter::from(PendingState::Ready).state(PendingState::Delayed)).await?, 0);
    Ok(())
}
