//! Bad definitions, and ordinary calls on a saga's queue.

use std::fmt::Debug;
use std::time::UNIX_EPOCH;

use pocket_broker::engine::definitions::{Definitions, QueueOptions, ServiceChange, ServiceOptions, Status};
use pocket_broker::{FailedFilter, GroupId};

use super::support::*;

#[track_caller]
fn refused<T: Debug>(result: Result<T, impl Into<ClientError>>) -> ClientError {
    let error = result.map_err(Into::into).unwrap_err();
    assert_eq!(error.code(), ErrorCode::InvalidArgument, "{error}");
    error
}

/// Starts the run 1, which gets stuck.
async fn stuck(world: &World, tab: &Client) -> Result<Saga<()>> {
    let saga = world.steps(tab, &["a", "b"]).await?;
    world.server.answer("b", Answer::Refuse);
    world.server.answer("undo a", Answer::Refuse);
    saga.start(1, &()).await?;
    assert_eq!(world.calls_after(0).await, ["a", "b", "undo a"]);
    Ok(saga)
}

#[apply(scenario)]
async fn bad_input_is_refused_by_name_and_stores_nothing(world: &World) -> Result<()> {
    let tab = world.tab().await?;
    assert_eq!(refused(tab.saga::<()>("trip").await).argument(), Some("steps"));
    for (saga, argument) in [
        (world.steps(&tab, &["a", "a"]), "step"),
        (world.steps(&tab, &[""]), "step"),
        (world.steps(&tab, &["a"]).keep(Duration::ZERO), "keep"),
        (world.steps(&tab, &["a"]).timeout(Duration::ZERO), "timeout"),
    ] {
        assert_eq!(refused(saga.await).argument(), Some(argument));
    }
    tab.queue::<()>("trip").await?;
    assert_eq!(world.saga().await.unwrap_err().code(), ErrorCode::DefinitionConflict);
    tab.drop_queue("trip").await?;

    let saga = world.saga().await?;
    for id in [String::new(), "x".repeat(1_025)] {
        assert_eq!(refused(saga.start(id, &()).await).argument(), Some("id"));
    }
    assert_eq!(refused(saga.start(1, &()).deadline(UNIX_EPOCH + secs(60)).await).argument(), Some("deadline"));
    assert_eq!(saga.list().await?, []);
    assert_eq!(saga.result(1).await.unwrap_err().code(), ErrorCode::ConversationNotFound);
    Ok(())
}

#[apply(scenario)]
async fn no_ordinary_call_changes_a_run(world: &World) -> Result<()> {
    let tab = world.tab().await?;
    // Handles from a time when the name was an ordinary queue's.
    let service = tab.service::<()>("trip").await?;
    let queue = service.queue();
    tab.drop_queue("trip").await?;
    let saga = stuck(world, &tab).await?;
    let before = run(&saga).await;
    let message = tab.failed::<()>().await?[0].id;
    let lane = service.conversation(before.conversation);

    refused(tab.queue::<()>("trip").await);
    refused(tab.service::<()>("trip").await);
    refused(queue.enqueue(&()).key(1).await);
    refused(tab.queue::<()>("notes").await?.enqueue(&()).after_in("trip", 1).await);
    refused(service.receive().timeout(Duration::ZERO).await);
    refused(queue.cancel(Filter::all()).await);
    refused(queue.cancel(message).await);
    refused(queue.retry_with(message, &()).await);
    refused(service.begin_dialog("notes").await);
    refused(lane.begin_timer("timer", secs(1)).await);
    refused(lane.move_to("7f1b9c1e-0a52-4c3b-9d55-2f6f0a1e8c11".parse::<GroupId>()?).await);
    refused(lane.end().await);
    assert!(lane.send(&()).await.is_err());
    assert_eq!(tab.discard_failed(FailedFilter::all()).await?, 0);
    assert_eq!(tab.drop_queue("trip").await.unwrap_err().code(), ErrorCode::InUse);

    let dialog = tab.service::<()>("Counter").await?.begin_dialog("trip").await?;
    dialog.send(&()).await?;
    assert!(matches!(dialog.receive().timeout(Duration::ZERO).await?.unwrap().body, DialogEvent::Error { .. }));
    assert_eq!(saga.list().await?, [before]);

    saga.stop().await;
    saga.start(2, &()).await?;
    let handled = Log::default();
    let worker = queue.activate({
        let log = handled.writer();
        async move |()| log(())
    });
    refused(worker.idle().await);
    assert_eq!(handled.take(), []);
    // That worker has left no attempt behind.
    saga.cancel(2).await?;
    assert_eq!(story(&world.saga().await?.result(2).await?), "Undone: Cancelled");
    Ok(())
}

#[apply(scenario)]
async fn a_sagas_queue_takes_no_service_and_can_only_be_paused(world: &World) -> Result<()> {
    let tab = world.tab().await?;
    let saga = world.steps(&tab, &["a"]).await?;
    let engine = tab.engine();
    let sagas = engine.queues().await?.into_iter().filter(|queue| queue.is_saga);
    assert_eq!(Vec::from_iter(sagas.map(|queue| queue.name.to_string())), ["trip"]);

    tab.queue::<()>("notes").await?;
    let service = |queue: &str| Definitions {
        services: vec![("Desk".into(), ServiceOptions { queue: Some(queue.into()), contracts: vec![] })],
        ..Definitions::default()
    };
    refused(engine.define(service("trip")).await);
    engine.define(service("notes")).await?;
    refused(engine.alter_service("Desk", ServiceChange { queue: Some("trip".into()), ..Default::default() }).await);
    let accept = ServiceChange { add_contracts: vec!["DEFAULT".into()], ..Default::default() };
    refused(engine.alter_service("trip", accept).await);
    refused(engine.alter_queue("trip", QueueOptions { retention: Some(false), ..Default::default() }).await);

    let activation = |status| QueueOptions { activation: Some(status), ..Default::default() };
    engine.alter_queue("trip", activation(Status::Off)).await?;
    saga.start(1, &()).await?;
    assert!(world.calls_after(60).await.is_empty());
    engine.alter_queue("trip", activation(Status::On)).await?;
    assert_eq!(world.calls_after(0).await, ["a"]);
    Ok(())
}

#[apply(scenario)]
async fn retry_failed_retries_a_stuck_run_and_cleanup_removes_it(world: &World) -> Result<()> {
    let tab = world.tab().await?;
    let saga = stuck(world, &tab).await?;
    assert_eq!(tab.retry_failed(FailedFilter::all()).await?, 1);
    assert_eq!(world.calls_after(0).await, ["undo a"]);

    saga.start(LUCKY, &()).await?;
    for run in saga.list().await? {
        let tx = tab.begin()?;
        tx.end(run.conversation).with_cleanup().await?;
        tx.commit().await?;
    }
    assert_eq!(saga.list().await?, []);
    Ok(())
}
