//! The point of no return.

use super::support::*;

const PICKUP: StepName<()> = StepName::new("pickup");

/// The steps a, pay and print, of which pay is the pivot. Only a has an undo.
fn checkout(world: &World, tab: &Client) -> Builder {
    world.add_final(world.add_final(world.steps(tab, &["a"]), "pay").pivot(), "print")
}

async fn start(world: &World) -> Result<Saga<()>> {
    let saga = checkout(world, &world.tab().await?).await?;
    saga.start(1, &()).deadline(world.clock.now() + HOUR).await?;
    Ok(saga)
}

#[apply(scenario)]
async fn after_the_pivot_neither_a_cancel_nor_the_deadline_counts(world: &World) -> Result<()> {
    world.server.answer("print", Answer::Postpone);
    let saga = start(world).await?;
    assert!(!saga.cancel(1).await?);
    assert_eq!(world.calls_after(7_199).await, ["a", "pay", "print", "print"]);
    world.server.answer("print", Answer::Accept);
    assert_eq!(world.calls_after(1).await, ["print"]);
    assert_eq!(story(&run(&saga).await), "Done: a Done, pay Done, print Done");
    Ok(())
}

#[apply(scenario)]
async fn a_refusal_after_the_pivot_makes_the_run_stuck_until_a_retry(world: &World) -> Result<()> {
    world.server.answer("print", Answer::Refuse);
    let saga = start(world).await?;
    assert_eq!(world.calls_after(7_200).await, ["a", "pay", "print"]);
    assert_eq!(story(&saga.result(1).await?), "Stuck: a Done, pay Done");
    world.server.answer("print", Answer::Accept);
    assert!(saga.retry(1).await?);
    assert_eq!(saga.result(1).await?.state, RunState::Done);
    Ok(())
}

#[apply(scenario)]
async fn a_pivot_without_an_answer_is_repeated_after_a_cancel_and_its_answer_decides(world: &World) -> Result<()> {
    let saga = checkout(world, &world.tab().await?).await?;
    let endings = [
        (Answer::Accept, "Done: a Done, Cancelled, pay Done, print Done"),
        (Answer::Refuse, "Undone: a Done, Cancelled, pay Refused, a Undone"),
    ];
    for (id, (answer, ending)) in endings.into_iter().enumerate() {
        world.server.answer("pay", Answer::Postpone);
        saga.start(id, &()).await?;
        assert!(saga.cancel(id).await?);
        assert_eq!(world.calls_after(3_599).await, ["a", "pay", "pay"]);
        let in_doubt = saga.get(id).await?.unwrap();
        assert_eq!((in_doubt.state, in_doubt.step.as_deref(), in_doubt.cause), (RunState::Running, Some("pay"), None));
        world.server.answer("pay", answer);
        world.calls_after(1).await;
        assert_eq!(story(&saga.result(id).await?), ending);
    }
    Ok(())
}

#[apply(scenario)]
async fn a_slow_pivot_is_not_cut_short_by_the_deadline(world: &World) -> Result<()> {
    world.server.answer("pay", Answer::Fail);
    let saga = start(world).await?;
    world.clock.advance(HOUR).await;
    world.server.calls.take();
    assert!(world.calls_after(600).await.len() <= 20);
    world.server.answer_after("pay", secs(120), Answer::Accept);
    assert_eq!(world.calls_after(180).await, ["pay", "print"]);
    assert_eq!(run(&saga).await.state, RunState::Done);
    Ok(())
}

#[apply(scenario)]
async fn a_pivot_that_was_never_tried_does_not_stop_a_cancel(world: &World) -> Result<()> {
    world.server.answer_after("a", secs(1), Answer::Accept);
    let saga = start(world).await?;
    assert!(saga.cancel(1).await?);
    assert_eq!(world.calls_after(1).await, ["a", "undo a"]);
    Ok(())
}

#[apply(scenario)]
async fn a_pivot_that_a_release_adds_counts_for_older_runs(world: &World) -> Result<()> {
    let old = world.steps(&world.tab().await?, &["a", "pay", "print"]).await?;
    old.stop().await;
    old.start(1, &()).await?;
    world.server.answer("print", Answer::Postpone);
    checkout(world, &world.tab().await?).await?;
    assert_eq!(world.calls_after(0).await, ["a", "pay", "print"]);
    assert!(!old.cancel(1).await?);
    Ok(())
}

#[apply(scenario)]
async fn a_timeout_after_the_pivot_makes_the_run_stuck_and_a_retry_waits_again(world: &World) -> Result<()> {
    let saga = checkout(world, &world.tab().await?).wait_for(PICKUP).timeout(HOUR).await?;
    saga.start(1, &()).await?;
    for _ in 0..2 {
        world.clock.advance(HOUR).await;
        let stuck = run(&saga).await;
        assert_eq!(stuck.state, RunState::Stuck);
        assert_has(stuck.last_error.unwrap(), "\"pickup\"");
        assert!(!saga.signal(1, PICKUP, &()).await?);
        assert!(saga.retry(1).await?);
    }
    assert!(saga.signal(1, PICKUP, &()).await?);
    assert_eq!(saga.result(1).await?.state, RunState::Done);
    Ok(())
}

#[apply(scenario)]
async fn a_retried_wait_takes_its_signal_before_any_tab_has_worked(world: &World) -> Result<()> {
    let saga = checkout(world, &world.tab().await?).wait_for(PICKUP).timeout(HOUR).await?;
    saga.start(1, &()).await?;
    world.clock.advance(HOUR).await;
    saga.stop().await;
    assert!(saga.retry(1).await?);
    assert!(saga.signal(1, PICKUP, &()).await?);
    checkout(world, &world.tab().await?).wait_for(PICKUP).timeout(HOUR).await?;
    assert_eq!(saga.result(1).await?.state, RunState::Done);
    Ok(())
}

#[apply(scenario)]
async fn a_release_that_takes_up_a_wait_is_no_retry_of_it(world: &World) -> Result<()> {
    let old = checkout(world, &world.tab().await?).wait_for(PICKUP).timeout(HOUR).await?;
    old.start(1, &()).await?;
    old.stop().await;
    let lacking = checkout(world, &world.tab().await?).await?;
    world.clock.advance(2 * HOUR).await;
    lacking.stop().await;
    let restored = checkout(world, &world.tab().await?).wait_for(PICKUP).timeout(HOUR).await?;
    assert!(!restored.signal(1, PICKUP, &()).await?);
    assert_has(restored.result(1).await?.last_error.unwrap(), "no signal");
    Ok(())
}

#[apply(scenario)]
async fn a_second_pivot_and_an_undo_from_the_pivot_on_are_refused(world: &World) -> Result<()> {
    let tab = world.tab().await?;
    let cases = [
        (checkout(world, &tab).pivot(), "`pivot` of the step \"print\""),
        (world.steps(&tab, &["a"]).pivot(), "`undo` of the step \"a\""),
        (world.add(checkout(world, &tab), "z"), "`undo` of the step \"z\""),
    ];
    for (saga, name) in cases {
        assert_has(saga.await.unwrap_err(), name);
    }
    Ok(())
}

#[apply(scenario)]
async fn a_pivot_that_a_release_adds_counts_for_a_run_that_has_done_that_step(world: &World) -> Result<()> {
    world.server.answer("print", Answer::Postpone);
    let old = world.steps(&world.tab().await?, &["a", "pay", "print"]).await?;
    old.start(1, &()).deadline(world.clock.now() + HOUR / 2).await?;
    assert_eq!(world.calls_after(0).await, ["a", "pay", "print"]);
    old.stop().await;

    world.server.answer("print", Answer::Refuse);
    let new = checkout(world, &world.tab().await?).await?;
    assert!(!new.cancel(1).await?);
    assert_eq!(world.calls_after(7_200).await, ["print"]);
    assert_eq!(run(&new).await.state, RunState::Stuck);
    Ok(())
}
