use crate::support::*;

#[apply(mount)]
async fn a_sent_message_expires_after_its_time_to_live(shop: Shop) -> Result<()> {
    let counter = shop.client.service::<String>("Counter").await?;
    let kitchen = shop.client.service::<u32>("Kitchen").await?;
    let dialog = counter.begin_dialog("Kitchen").await?;
    let id = dialog.send(&1).time_to_live(secs(5)).await?;
    dialog.send(&2).time_to_live(Duration::MAX).await?;
    shop.clock.advance(secs(5)).await;
    let failed = kitchen.queue().pending_matching(PendingState::Failed).await?;
    assert_eq!(Vec::from_iter(failed.iter().map(|message| message.id)), [id]);
    assert_eq!(kitchen.receive().await?.unwrap().body, DialogEvent::Message(2));

    let remote = counter.begin_dialog("Elsewhere").await?;
    assert_eq!(remote.send(&3).time_to_live(secs(5)).await.unwrap_err().code(), ErrorCode::InvalidArgument);
    Ok(())
}
