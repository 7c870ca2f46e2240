//! Runs whose call keeps failing back off as a whole.

use super::support::*;

const RUNS: usize = 100;
/// The attempts at so many runs that five minutes may add to their first ones.
const PROBES: usize = 25;

/// The step "b" of each run has failed for five minutes.
async fn outage(world: &World, tab: &Client) -> Result<Saga<()>> {
    let saga = world.steps(tab, &["a", "b", "c"]).await?;
    world.server.answer("b", Answer::Fail);
    for id in 0..RUNS {
        saga.start(id, &()).await?;
    }
    let attempts = attempts(world, 300).await;
    assert!((RUNS..RUNS + PROBES).contains(&attempts), "{attempts} attempts");
    Ok(saga)
}

async fn attempts(world: &World, seconds: u64) -> usize {
    world.calls_after(seconds).await.iter().filter(|call| *call == "b").count()
}

async fn done(saga: &Saga<()>) -> Result<usize> {
    Ok(saga.list().state(RunState::Done).await?.len())
}

#[apply(scenario)]
async fn failing_runs_probe_in_turn_and_all_go_on_when_one_succeeds(world: &World) -> Result<()> {
    let saga = outage(world, &world.tab().await?).await?;
    assert!((5..PROBES).contains(&attempts(world, 300).await));
    world.server.answer("b", Answer::Accept);
    world.clock.advance(secs(60)).await;
    assert_eq!(done(&saga).await?, RUNS);
    Ok(())
}

#[apply(scenario)]
async fn healthy_runs_go_on_at_once_and_do_not_wake_the_failing_ones(world: &World) -> Result<()> {
    let saga = outage(world, &world.tab().await?).await?;
    saga.start(LUCKY, &()).await?;
    assert_eq!(attempts(world, 0).await, 1);
    assert_eq!(done(&saga).await?, 1);
    assert!(attempts(world, 300).await < PROBES);
    Ok(())
}

#[apply(scenario)]
async fn a_run_that_has_failed_once_is_the_next_probe(world: &World) -> Result<()> {
    let saga = outage(world, &world.tab().await?).await?;
    saga.start("new", &()).await?;
    let (_, key) = world.server.calls.take().pop().unwrap();
    world.clock.advance(secs(120)).await;
    assert!(world.server.calls.take().iter().any(|(_, other)| *other == key));
    Ok(())
}

#[apply(scenario)]
async fn an_outage_delays_no_deadline_cancel_retry_or_undo(world: &World) -> Result<()> {
    let saga = outage(world, &world.tab().await?).await?;
    saga.start("late", &()).deadline(world.clock.now() + secs(90)).await?;
    world.calls_after(90).await;
    assert_eq!(saga.get("late").await?.unwrap().state, RunState::Undone);

    assert!(saga.retry(2).await?);
    assert_eq!(world.calls_after(0).await, ["b"]);

    world.server.answer("undo b", Answer::Fail);
    saga.cancel(1).await?;
    assert_eq!(world.calls_after(0).await, ["undo b"]);
    world.server.answer("undo b", Answer::Accept);
    world.clock.advance(secs(1)).await;
    assert_eq!(run(&saga).await.state, RunState::Undone);
    Ok(())
}

#[apply(scenario)]
async fn the_last_failing_run_is_probed_although_the_others_are_gone(world: &World) -> Result<()> {
    let saga = outage(world, &world.tab().await?).await?;
    for id in (0..RUNS).filter(|id| *id != RUNS / 2) {
        saga.abandon(id).await?;
    }
    world.server.answer("b", Answer::Accept);
    world.clock.advance(secs(60)).await;
    assert_eq!(done(&saga).await?, 1);
    Ok(())
}

#[apply(scenario)]
async fn a_new_tab_tries_the_failing_runs_at_once(world: &World) -> Result<()> {
    let tab = world.tab().await?;
    outage(world, &tab).await?;
    tab.close().await;
    world.server.answer("b", Answer::Accept);
    let saga = world.saga().await?;
    world.clock.advance(Duration::ZERO).await;
    assert_eq!(done(&saga).await?, RUNS);
    Ok(())
}

#[apply(scenario)]
async fn an_open_tab_goes_on_after_the_one_that_has_seen_the_outage_closes(world: &World) -> Result<()> {
    let tab = world.tab().await?;
    outage(world, &tab).await?;
    let other = world.saga().await?;
    world.clock.advance(secs(300)).await;
    tab.close().await;
    world.server.answer("b", Answer::Accept);
    world.clock.advance(secs(120)).await;
    assert_eq!(done(&other).await?, RUNS);
    Ok(())
}
