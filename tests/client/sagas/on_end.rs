//! What is called when a run ends.

use std::rc::Rc;

use super::support::*;

/// The steps a and b. Its `on_end` adds the run's story to the queue, and then calls the server as "end".
async fn closing(world: &World) -> Result<(Saga<()>, Queue<String>)> {
    let tab = world.tab().await?;
    let closed = tab.queue::<String>("closed").await?;
    let (queue, server, clock) = (closed.clone(), Rc::clone(&world.server), world.clock.clone());
    let saga = world.steps(&tab, &["a", "b"]).on_end(async move |run, step| {
        assert!(run.ended_at.is_some());
        step.tx.enqueue(&queue, &story(&run)).await?;
        server.call(&clock, "end", step).await
    });
    Ok((saga.await?, closed))
}

async fn stories(closed: &Queue<String>) -> Vec<String> {
    closed.pending().await.unwrap().into_iter().map(|message| message.body.unwrap()).collect()
}

#[apply(scenario)]
async fn it_is_called_for_every_kind_of_end(world: &World) -> Result<()> {
    let (saga, closed) = closing(world).await?;
    saga.start(1, &()).await?;
    world.server.answer("b", Answer::Refuse);
    saga.start(2, &()).await?;
    world.server.answer_after("a", HOUR, Answer::Accept);
    saga.start(3, &()).await?;
    assert_eq!([saga.abandon(3).await?, saga.abandon(3).await?], [true, false]);
    saga.result(3).await?;
    assert_eq!(
        stories(&closed).await,
        ["Done: a Done, b Done", "Undone: a Done, b Refused, a Undone", "Abandoned: a Abandoned"]
    );
    Ok(())
}

#[apply(scenario)]
async fn it_is_retried_commits_once_and_nothing_changes_the_end_meanwhile(world: &World) -> Result<()> {
    world.server.answer("end", Answer::Postpone);
    let (saga, closed) = closing(world).await?;
    saga.start(1, &()).deadline(world.clock.now() + secs(60)).await?;
    assert!(!saga.cancel(1).await?);
    assert_eq!(world.calls_after(3_599).await, ["a", "b", "end"]);
    let before = run(&saga).await;
    assert_eq!((before.state, before.ended_at, before.last_error.as_deref()), (RunState::Running, None, Some("busy")));
    assert!(stories(&closed).await.is_empty());
    world.server.answer("end", Answer::Accept);
    assert_eq!(world.calls_after(1).await, ["end"]);
    assert_eq!((run(&saga).await.state, stories(&closed).await.len()), (RunState::Done, 1));
    Ok(())
}

#[apply(scenario)]
async fn an_abandon_counts_at_once_but_its_result_waits(world: &World) -> Result<()> {
    world.server.answer("a", Answer::Postpone);
    world.server.answer_after("end", secs(60), Answer::Accept);
    let (saga, closed) = closing(world).await?;
    saga.start(1, &()).await?;
    // This tab's release has no `on_end`.
    let other = world.saga().await?;
    other.stop().await;
    other.abandon(1).await?;
    assert_eq!(run(&saga).await.state, RunState::Abandoned);
    let after_result = async {
        saga.result(1).await.unwrap();
        stories(&closed).await.len()
    };
    assert_eq!(futures_util::future::join(after_result, world.clock.advance(HOUR)).await.0, 1);
    Ok(())
}

#[apply(scenario)]
async fn a_refusal_makes_the_run_stuck_and_an_abandon_gives_it_up(world: &World) -> Result<()> {
    world.server.answer("end", Answer::Refuse);
    let (saga, closed) = closing(world).await?;
    saga.start(1, &()).await?;
    assert_eq!(saga.result(1).await?.state, RunState::Stuck);
    assert!(saga.abandon(1).await?);
    assert_eq!(saga.result(1).await?.state, RunState::Abandoned);
    assert_eq!(world.calls_after(60).await, ["a", "b", "end"]);
    assert!(stories(&closed).await.is_empty());
    Ok(())
}

#[apply(scenario)]
async fn a_release_without_it_leaves_the_end_to_one_that_has_it(world: &World) -> Result<()> {
    let (saga, closed) = closing(world).await?;
    saga.stop().await;
    saga.start(1, &()).await?;
    world.saga().await?;
    assert_eq!(world.calls_after(60).await, ["a", "b"]);
    assert_eq!(run(&saga).await.state, RunState::Stuck);
    closing(world).await?;
    assert_eq!((saga.result(1).await?.state, stories(&closed).await.len()), (RunState::Done, 1));
    Ok(())
}
