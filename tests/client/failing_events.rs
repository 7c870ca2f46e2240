use crate::support::*;

#[apply(mount)]
async fn a_timer_whose_handler_keeps_failing_is_pending_with_its_error(shop: Shop) -> Result<()> {
    let counter = shop.client.service::<String>("Counter").await?;
    let kitchen = shop.client.service::<u32>("Kitchen").retention(true).await?;
    let _cook = kitchen.activate_with(async |message, tx| match message.body {
        DialogEvent::Timer(_) => Err(HandlerError::give_up("no gas")),
        _ => Ok(tx.begin_timer(message.conversation, "cooked", secs(1)).await?),
    });
    let queue = kitchen.queue();
    counter.begin_dialog("Kitchen").await?.send(&1).await?;
    shop.clock.advance(secs(3_600)).await;

    let listed = queue.pending().await?;
    let [timer] = &listed[..] else { panic!("{listed:?}") };
    assert_eq!(timer.event, Some(DialogEvent::Timer("cooked".into())));
    assert_eq!((timer.state, timer.attempts), (PendingState::Retrying, 60));
    assert_eq!(timer.last_error.as_deref(), Some("no gas"));
    assert_eq!(queue.watch().next().await.unwrap()?, listed);
    assert_eq!(queue.pending_count().await?, 1);
    assert_eq!(queue.cancel(Filter::all()).await?, 0);
    assert_eq!(queue.cancel(timer.id).await?, 1);
    assert_eq!(queue.pending().await?, []);
    Ok(())
}
