use pocket_broker::client::{ConversationState, GroupId};

use crate::support::*;

async fn two_dialogs(shop: &Shop) -> Result<[Conversation<u32>; 2]> {
    let counter = shop.client.service("Counter").retention(true).await?;
    Ok([counter.begin_dialog("orders").await?, counter.begin_dialog("orders").await?])
}

#[apply(mount)]
async fn a_groups_state_is_typed_and_commits_with_its_transaction(shop: Shop) -> Result<()> {
    let [dialog, _] = two_dialogs(&shop).await?;
    let client = &shop.client;
    assert_eq!(client.group_state::<u32>(&dialog).await?, None);
    client.set_group_state(&dialog, &1).await?;
    assert_eq!(client.group_state::<String>(&dialog).await.unwrap_err().code(), ErrorCode::ValidationFailed);

    let tx = client.begin()?;
    tx.set_group_state(&dialog, &2).await?;
    assert_eq!(tx.group_state(&dialog).await?, Some(2));
    tx.clear_group_state(&dialog).await?;
    assert_eq!(tx.group_state::<u32>(&dialog).await?, None);
    drop(tx);
    assert_eq!(client.group_state(&dialog).await?, Some(1));
    client.clear_group_state(&dialog).await?;
    assert_eq!(client.group_state::<u32>(&dialog).await?, None);
    Ok(())
}

#[apply(mount)]
async fn conversations_join_a_group_when_they_begin_or_move(shop: Shop) -> Result<()> {
    let group: GroupId = "0f8fad5b-d9cb-469f-a165-70867728950e".parse()?;
    let [moved, moved_in_tx] = two_dialogs(&shop).await?;
    let first = shop.client.service::<u32>("Counter").await?.begin_dialog("orders").related_group(group).await?;
    shop.client.set_group_state(group, "table 7").await?;
    moved.move_to(group).await?;
    let tx = shop.client.begin()?;
    tx.move_conversation(&moved_in_tx, &first).await?;
    let dialogs = [&moved, &moved_in_tx, &first];
    for dialog in dialogs {
        tx.send(dialog, &1).await?;
    }
    let senders = Vec::from_iter(tx.retained(&first).whole_group().await?.iter().map(|row| row.conversation()));
    assert_eq!(senders, dialogs.map(Conversation::handle));
    tx.commit().await?;

    assert_eq!(shop.client.group_state(&moved_in_tx).await?, Some("table 7".to_owned()));
    assert_eq!(shop.client.conversations().group(group).await?.len(), 3);
    Ok(())
}

#[apply(mount)]
async fn a_conversation_shows_its_state_and_keeps_its_last_error(shop: Shop) -> Result<()> {
    let kitchen = shop.client.service::<u32>("Kitchen").await?;
    let dialog = shop.client.service::<u32>("Counter").await?.begin_dialog("Kitchen").lifetime(secs(60)).await?;
    dialog.begin_timer("late", secs(5)).await?;
    let info = dialog.info().await?.unwrap();
    assert_eq!((info.state, info.last_error, info.is_initiator), (ConversationState::StartedOutbound, None, true));
    assert_eq!([info.service, info.far_service, info.contract], ["Counter", "Kitchen", "DEFAULT"]);
    let now = shop.clock.now();
    assert_eq!(
        (info.created_at, info.next_timer_at, info.expires_at),
        (now, Some(now + secs(5)), Some(now + secs(60)))
    );

    dialog.send(&1).await?;
    kitchen.conversation(kitchen.receive().await?.unwrap().conversation).end().with_error(7, "no soup").await?;
    assert_eq!(dialog.receive().await?.unwrap().group, info.group);
    let info = dialog.info().await?.unwrap();
    let error = info.last_error.unwrap();
    assert_eq!((info.state, error.code, &*error.description), (ConversationState::Error, 7, "no soup"));
    dialog.end().await?;
    assert_eq!(dialog.info().await?, None);
    Ok(())
}

#[apply(mount)]
async fn a_queue_or_service_is_dropped_once_it_is_unused(shop: Shop) -> Result<()> {
    let client = &shop.client;
    let counter = client.service::<u32>("Counter").await?;
    let dialog = counter.begin_dialog("Kitchen").await?;
    shop.orders.enqueue(&1).await?;
    assert_eq!(client.drop_service("Counter").await.unwrap_err().code(), ErrorCode::InUse);
    assert_eq!(client.drop_queue("orders").await.unwrap_err().code(), ErrorCode::InUse);

    dialog.end().await?;
    shop.orders.cancel(Filter::all()).await?;
    client.drop_service("Counter").await?;
    client.drop_queue("orders").await?;
    assert_eq!(client.drop_service("Counter").await.unwrap_err().code(), ErrorCode::ServiceNotFound);
    assert_eq!(shop.orders.enqueue(&1).await.unwrap_err().code(), ErrorCode::QueueNotFound);
    Ok(())
}

#[apply(mount)]
async fn a_group_retains_the_sends_of_a_transaction_in_the_order_of_the_calls(shop: Shop) -> Result<()> {
    let counter = shop.client.service::<u32>("Counter").retention(true).await?;
    shop.client.service::<u32>("Kitchen").await?;
    let tx = shop.client.begin()?;
    let local = tx.begin_dialog(&counter, "Kitchen").await?;
    let remote = tx.begin_dialog(&counter, "Farm").related_conversation(&local).await?;
    for (dialog, number) in [(&local, 1), (&remote, 2), (&local, 3), (&remote, 4)] {
        tx.send(dialog, &number).await?;
    }
    let undo = async |tx: &Transaction| {
        let rows = tx.retained(&local).whole_group().sent().reverse().await.unwrap();
        Vec::from_iter(rows.iter().map(|row| row.message::<u32>().unwrap().body))
    };
    assert_eq!(undo(&tx).await, [4, 3, 2, 1].map(DialogEvent::Message));
    tx.commit().await?;
    assert_eq!(undo(&shop.client.begin()?).await, [4, 3, 2, 1].map(DialogEvent::Message));
    Ok(())
}
