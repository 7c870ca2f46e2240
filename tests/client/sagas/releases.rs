//! Runs that one release has started and another finds.

use super::support::*;

/// Starts the run 1 with the steps a, b and c. It takes no step.
async fn start(world: &World) -> Result<()> {
    let saga = world.saga().await?;
    saga.stop().await;
    saga.start(1, &()).deadline(world.clock.now() + HOUR).await.map(drop)
}

#[apply(scenario)]
async fn a_run_waits_for_a_release_with_its_step_and_keeps_its_own_list(world: &World) -> Result<()> {
    start(world).await?;
    let lacking = world.steps(&world.tab().await?, &["a", "c"]).await?;
    assert_eq!(world.calls_after(600).await, ["a"]);
    let waiting = run(&lacking).await;
    assert_eq!((waiting.state, waiting.step.as_deref()), (RunState::Running, Some("b")));
    assert_has(waiting.last_error.unwrap(), "\"b\"");
    lacking.stop().await;

    let next = world.steps(&world.tab().await?, &["c", "new", "b", "a"]).await?;
    assert_eq!(world.calls_after(0).await, ["b", "c"]);
    assert_eq!(run(&next).await.state, RunState::Done);
    Ok(())
}

#[apply(scenario)]
async fn a_run_that_one_tab_skips_has_no_wait_and_can_be_cancelled(world: &World) -> Result<()> {
    start(world).await?;
    let lacking = world.steps(&world.tab().await?, &["a", "c"]).await?;
    assert_eq!(world.calls_after(600).await, ["a"]);
    assert_eq!(run(&lacking).await.retry_at, None);
    lacking.cancel(1).await?;
    assert_eq!(world.calls_after(0).await, ["undo a"]);
    assert_eq!(story(&run(&lacking).await), "Undone: a Done, Cancelled, a Undone");
    Ok(())
}

#[apply(scenario)]
async fn the_deadline_ends_the_wait_for_an_unknown_step_which_is_not_undone(world: &World) -> Result<()> {
    start(world).await?;
    let lacking = world.steps(&world.tab().await?, &["a", "c"]).await?;
    assert_eq!(world.calls_after(3_599).await, ["a"]);
    assert_eq!(world.calls_after(1).await, ["undo a"]);
    assert_eq!(story(&run(&lacking).await), "Undone: a Done, Expired, a Undone");
    Ok(())
}

#[apply(scenario)]
async fn a_run_waits_for_a_release_with_its_undo(world: &World) -> Result<()> {
    start(world).await?;
    let saga = world.tab().await?.saga::<()>("trip").step("a", async |(), _| Ok(()));
    let lacking = saga.step("b", async |(), _| Err::<(), _>(HandlerError::give_up("refused"))).await?;
    world.clock.advance(2 * HOUR).await;
    assert_eq!(story(&run(&lacking).await), "Compensating: a Done, b Refused");
    lacking.stop().await;
    world.saga().await?;
    assert_eq!(world.calls_after(0).await, ["undo a"]);
    Ok(())
}

#[apply(scenario)]
async fn an_input_that_cannot_be_read_makes_the_run_wait_uncalled(world: &World) -> Result<()> {
    start(world).await?;
    let saga = world.tab().await?.saga::<u32>("trip").step("a", async |_, _| Ok(())).undo(async |_, _| Ok(())).await?;
    world.clock.advance(secs(600)).await;
    let waiting = run(&saga).await;
    assert_eq!(story(&waiting), "Running: ");
    assert_eq!(waiting.last_error, Some(waiting.input.unwrap_err().to_string()));
    saga.cancel(1).await?;
    assert_eq!(story(&run(&saga).await), "Undone: Cancelled");
    Ok(())
}

#[apply(scenario)]
async fn a_result_that_cannot_be_read_makes_the_next_step_and_its_own_undo_wait_uncalled(world: &World) -> Result<()> {
    start(world).await?;
    world.steps(&world.tab().await?, &["a"]).await?.stop().await;
    let calls = Log::default();
    let [on_step, on_undo] = [calls.writer(), calls.writer()].map(|log| {
        move |call| {
            log(call);
            Ok(())
        }
    });
    let saga = world.tab().await?.saga::<()>("trip").step("a", async |(), _| Ok(7));
    let saga = saga.undo(async move |(), _| on_undo("undo a")).step("b", async move |(), _| on_step("b")).await?;
    world.clock.advance(secs(600)).await;
    assert_has(run(&saga).await.last_error.unwrap(), "\"a\"");
    world.clock.advance(HOUR).await;
    assert_eq!((story(&run(&saga).await), calls.take()), ("Compensating: a Done, Expired".into(), vec![]));
    saga.stop().await;

    world.saga().await?;
    assert_eq!(world.calls_after(0).await, ["a", "undo a"]);
    Ok(())
}

#[apply(scenario)]
async fn a_new_tab_leaves_a_run_that_has_asked_for_a_wait(world: &World) -> Result<()> {
    world.server.answer("a", Answer::Postpone);
    world.saga().await?.start(1, &()).await?;
    assert_eq!(world.calls_after(0).await, ["a"]);
    world.saga().await?;
    assert!(world.calls_after(3_599).await.is_empty());
    assert_eq!(world.calls_after(1).await, ["a"]);
    Ok(())
}
