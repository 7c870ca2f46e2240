//! Runs that one release has started and another finds.

use super::support::*;

const TIP: StepName<u32> = StepName::new("tip");

/// Starts the run 1 with the steps a, b and c. It takes no step.
async fn start(world: &World) -> Result<()> {
    let saga = world.saga().await?;
    saga.stop().await;
    saga.start(1, &()).deadline(world.clock.now() + HOUR).await.map(drop)
}

#[apply(scenario)]
async fn a_run_is_stuck_until_a_release_has_its_step_and_keeps_its_own_list(world: &World) -> Result<()> {
    start(world).await?;
    let lacking = world.steps(&world.tab().await?, &["a", "c"]).await?;
    assert_eq!(world.calls_after(600).await, ["a"]);
    let stuck = lacking.list().state(RunState::Stuck).await?.remove(0);
    assert_eq!(stuck.step.as_deref(), Some("b"));
    assert_has(stuck.last_error.unwrap(), "\"b\"");

    let next = world.steps(&world.tab().await?, &["c", "new", "b", "a"]).await?;
    assert_eq!(world.calls_after(0).await, ["b", "c"]);
    assert_eq!(run(&next).await.state, RunState::Done);
    Ok(())
}

#[apply(scenario)]
async fn a_run_whose_step_no_tab_has_has_no_wait_and_can_be_cancelled(world: &World) -> Result<()> {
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
    assert_eq!(story(&run(&lacking).await), "Stuck: a Done, b Refused");
    lacking.stop().await;
    world.saga().await?;
    assert_eq!(world.calls_after(0).await, ["undo a"]);
    Ok(())
}

#[apply(scenario)]
async fn an_input_that_cannot_be_read_makes_the_run_stuck_uncalled(world: &World) -> Result<()> {
    start(world).await?;
    let saga = world.tab().await?.saga::<u32>("trip").step("a", async |_, _| Ok(())).undo(async |_, _| Ok(())).await?;
    world.clock.advance(secs(600)).await;
    let waiting = run(&saga).await;
    assert_eq!(story(&waiting), "Stuck: ");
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
    assert_eq!((story(&run(&saga).await), calls.take()), ("Stuck: a Done, Expired".into(), vec![]));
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

#[apply(scenario)]
async fn a_run_is_not_stuck_while_a_busy_tab_has_its_step(world: &World) -> Result<()> {
    world.server.answer_after("b", secs(60), Answer::Accept);
    let tab = world.tab().await?;
    let old = world.steps(&tab, &["b"]).max_readers(1).await?;
    old.start(0, &()).await?;
    old.start(1, &()).await?;
    let new = world.steps(&world.tab().await?, &["c"]).await?;
    assert_eq!(world.calls_after(59).await, ["b"]);
    assert_eq!(run(&new).await.state, RunState::Running);

    // Without that tab, nobody is left who could finish it.
    tab.close().await;
    world.clock.advance(secs(10)).await;
    assert_eq!(run(&new).await.state, RunState::Stuck);
    Ok(())
}

#[apply(scenario)]
async fn a_renamed_step_keeps_its_keys_and_its_result(world: &World) -> Result<()> {
    const FIRST: StepName<()> = StepName::new("first");
    world.server.answer("b", Answer::Postpone);
    let old = world.saga().await?;
    old.start(1, &()).await?;
    old.stop().await;
    let (_, key) = world.server.calls.take().remove(1);

    world.server.answer("c", Answer::Refuse);
    let saga = world.steps(&world.tab().await?, &["first"]).was("a");
    let saga = world.add(world.add(saga, "second").was("older").was("b"), "c").await?;
    saga.retry(1).await?;
    let run = saga.result(1).await?;
    assert_eq!(story(&run), "Undone: first Done, second Done, c Refused, second Undone, first Undone");
    run.result(FIRST)?;
    assert_eq!(world.server.calls.take().remove(0), ("second".into(), key));
    assert_has(world.steps(&world.tab().await?, &["a", "b"]).was("a").await.unwrap_err(), "\"a\"");
    Ok(())
}

#[apply(scenario)]
async fn a_result_that_an_old_run_lacks_makes_it_stuck_unless_the_step_allows_for_that(world: &World) -> Result<()> {
    let release = async |is_lenient: bool| {
        let saga = world.steps(&world.tab().await?, &["a"]).wait_for(TIP);
        let tip = async move |(), step: &StepContext| match step.result(TIP) {
            Err(_) if is_lenient => Ok(0),
            tip => Ok(tip?),
        };
        world.add(saga.step("b", tip), "c").await
    };
    start(world).await?;
    let strict = release(false).await?;
    let stuck = strict.result(1).await?;
    assert_eq!(story(&stuck), "Stuck: a Done");
    assert_has(stuck.last_error.unwrap(), "\"b\" needs the result of \"tip\"");
    strict.stop().await;

    let lenient = release(true).await?;
    assert!(lenient.retry(1).await?);
    assert_eq!(lenient.result(1).await?.state, RunState::Done);
    Ok(())
}

/// The steps a, tip and b, in a new tab. The wait ends after an hour.
async fn with_wait(world: &World) -> Result<Saga<()>> {
    world.add(world.steps(&world.tab().await?, &["a"]).wait_for(TIP).timeout(HOUR).otherwise(0), "b").await
}

#[apply(scenario)]
async fn a_run_at_a_removed_wait_is_stuck_only_without_a_tab_that_has_it_and_keeps_its_timeout(
    world: &World,
) -> Result<()> {
    let old = with_wait(world).await?;
    old.start(1, &()).await?;
    assert_eq!(world.calls_after(600).await, ["a"]);
    let new = world.steps(&world.tab().await?, &["a", "b"]).await?;
    world.clock.advance(secs(600)).await;
    assert_eq!(story(&run(&new).await), "Running: a Done");

    old.stop().await;
    world.steps(&world.tab().await?, &["a", "b"]).await?;
    world.clock.advance(secs(600)).await;
    assert_has(new.list().state(RunState::Stuck).await?.remove(0).last_error.unwrap(), "\"tip\"");

    let restored = with_wait(world).await?;
    assert!(world.calls_after(1_799).await.is_empty());
    assert_eq!(story(&run(&restored).await), "Running: a Done");
    world.clock.advance(secs(11)).await;
    assert_eq!(run(&restored).await.state, RunState::Done);
    Ok(())
}

#[apply(scenario)]
async fn a_function_that_replaces_a_wait_is_called_and_undone_like_any_step(world: &World) -> Result<()> {
    let old = with_wait(world).await?;
    old.start(1, &()).await?;
    assert_eq!(world.calls_after(0).await, ["a"]);
    old.stop().await;

    world.server.answer_after("tip", secs(10), Answer::Accept);
    let new = world.steps(&world.tab().await?, &["a", "tip", "b"]).await?;
    assert_eq!(world.calls_after(1).await, ["tip"]);
    assert!(new.cancel(1).await?);
    assert_eq!(world.calls_after(7_200).await, ["undo tip", "undo a"]);
    Ok(())
}
