//! What a saga asks of the storage.

use futures_util::FutureExt;
use futures_util::future::try_join_all;
use pocket_broker::Live;
use pocket_broker::engine::error::Error;
use pocket_broker::engine::store::{Fault, Operation, StoreName};

use super::support::*;

#[derive(Debug, PartialEq)]
struct Cost {
    transactions: u32,
    commits: u32,
    reads: u32,
    writes: u32,
}

async fn cost<T>(world: &World, call: impl IntoFuture<Output = Result<T>>) -> Result<Cost> {
    let faults = &world.faults;
    faults.reset_counts();
    call.await?;
    Ok(Cost {
        transactions: faults.calls(Operation::Begin),
        commits: faults.calls(Operation::Change),
        reads: faults.reads(),
        writes: faults.writes(),
    })
}

#[apply(scenario)]
async fn a_step_or_an_undo_costs_one_commit(world: &World) -> Result<()> {
    world.server.answer("z", Answer::Refuse);
    let mut commits = Vec::new();
    for (id, steps) in [&["a", "z"][..], &["a", "b", "c", "d", "z"]].into_iter().enumerate() {
        let tab = world.tab().await?;
        let saga = world.steps(&tab, steps).await?;
        commits.push(cost(world, saga.start(id, &())).await?.commits);
        assert_eq!(saga.get(id).await?.unwrap().state, RunState::Undone);
        tab.close().await;
    }
    // The start and the mark of the first attempt have one each.
    assert_eq!(commits, [2 + 3, 2 + 9]);
    Ok(())
}

#[apply(scenario)]
async fn a_backlog_writes_each_record_once_per_step_and_reads_its_index_in_pages(world: &World) -> Result<()> {
    let mut costs = Vec::new();
    for (round, steps) in [&["a"][..], &["a", "b"]].into_iter().enumerate() {
        let tab = world.tab().await?;
        let stopped = world.steps(&tab, steps).await?;
        stopped.stop().await;
        for id in 0..100 {
            stopped.start(100 * round + id, &()).await?;
        }
        costs.push(cost(world, world.steps(&tab, steps).max_readers(1)).await?);
        tab.close().await;
    }
    // A step writes its event, its lane and the queue. The last one also ends its run, and marks the next.
    assert_eq!([costs[0].writes, costs[1].writes], [700, 700 + 300]);
    assert_eq!(costs[1].reads - costs[0].reads, 200);
    assert!(costs[0].reads < 450, "{costs:?}");
    Ok(())
}

#[apply(scenario)]
async fn ended_runs_add_nothing_to_a_run_or_to_a_list_of_unended_ones(world: &World) -> Result<()> {
    let saga = world.steps(&world.tab().await?, &["a", "b"]).await?;
    world.server.answer("b", Answer::Postpone);
    saga.start("waiting", &()).await?;
    world.server.answer("b", Answer::Accept);
    let mut costs = Vec::new();
    for ended in [0..2, 2..200] {
        for id in ended.clone() {
            saga.start(id, &()).await?;
        }
        let run = cost(world, saga.start(format!("after {ended:?}"), &())).await?;
        costs.push([run, cost(world, saga.list().state(RunState::Running)).await?]);
    }
    assert_eq!(costs[0], costs[1]);
    assert_eq!(saga.list().state(RunState::Done).await?.len(), 202);
    Ok(())
}

const TIP: StepName<u32> = StepName::new("tip");

#[apply(scenario)]
async fn only_a_call_that_returns_a_run_reads_its_large_bodies(world: &World) -> Result<()> {
    let tab = world.tab().await?;
    let saga =
        tab.saga::<String>("large").step("a", async |_, _| Err::<(), _>(HandlerError::retry_after(HOUR, "busy")));
    let saga = saga.wait_for(TIP).await?;
    for id in 0..3 {
        saga.start(id, &"x".repeat(100_000)).await?;
    }
    saga.stop().await;
    world.faults.reset_counts();
    for state in [RunState::Stuck, RunState::Compensating, RunState::Done, RunState::Undone, RunState::Abandoned] {
        assert!(saga.list().state(state).await?.is_empty());
    }
    assert!(saga.signal(0, TIP, &1).await?);
    assert_eq!(world.faults.reads_of(StoreName::Bodies), 0);

    let first = saga.list().state(RunState::Running).limit(1).await?.remove(0);
    assert_eq!((&*first.id, first.input?.len()), ("0", 100_000));
    assert_eq!(world.faults.reads_of(StoreName::Bodies), 1);
    Ok(())
}

#[apply(scenario)]
async fn pages_have_the_same_runs_as_the_whole_list(world: &World) -> Result<()> {
    let saga = world.steps(&world.tab().await?, &["a"]).await?;
    for id in 0..60 {
        world.server.answer("a", [Answer::Accept, Answer::Postpone][id % 2]);
        saga.start(id, &()).await?;
    }
    let ids = |runs: Vec<Run<()>>| runs.iter().map(|run| run.id.parse().unwrap()).collect::<Vec<usize>>();
    assert_eq!(ids(saga.list().limit(99).await?), Vec::from_iter(0..60));
    for (first, state) in [RunState::Done, RunState::Running].into_iter().enumerate() {
        assert_eq!(ids(saga.list().state(state).limit(99).await?), Vec::from_iter((first..60).step_by(2)));
    }
    Ok(())
}

/// The length of a watched list, if it has changed.
async fn news(world: &World, watch: &mut Live<Vec<Run<()>>>) -> Option<usize> {
    world.clock.advance(Duration::ZERO).await;
    let early = watch.next().now_or_never();
    world.clock.advance(Duration::ZERO).await;
    Some(early.or_else(|| watch.next().now_or_never())?.unwrap().unwrap().len())
}

#[apply(scenario)]
async fn a_healthy_run_wakes_no_watch_of_a_list_that_it_never_enters(world: &World) -> Result<()> {
    let tab = world.tab().await?;
    let saga = world.steps(&tab, &["a", "b"]).await?;
    let states = [RunState::Stuck, RunState::Compensating, RunState::Undone, RunState::Abandoned];
    let mut watches = Vec::from(states.map(|state| saga.watch_list(state)));
    for watch in &mut watches {
        watch.next().await.unwrap()?;
    }
    saga.start(1, &()).await?;
    assert_eq!(run(&saga).await.state, RunState::Done);
    world.faults.reset_counts();
    for watch in &mut watches {
        assert_eq!(news(world, watch).await, None);
    }
    assert_eq!([StoreName::Members, StoreName::Messages].map(|store| world.faults.reads_of(store)), [0, 0]);
    Ok(())
}

#[apply(scenario)]
async fn many_timeouts_at_once_wake_no_call_that_they_do_not_concern(world: &World) -> Result<()> {
    let saga = world.steps(&world.tab().await?, &["a"]).wait_for(TIP).timeout(secs(1)).otherwise(0).await?;
    try_join_all((0..300).map(|id| saga.start(id, &()).into_future())).await?;
    let mut watch = saga.watch_list(RunState::Stuck);
    watch.next().await.unwrap()?;
    world.clock.advance(secs(1)).await;
    assert_eq!(saga.list().state(RunState::Done).await?.len(), 300);
    // Advancing the clock takes transactions too.
    let first = cost(world, news(world, &mut watch).map(Ok)).await?;
    assert_eq!(first, cost(world, news(world, &mut watch).map(Ok)).await?);
    Ok(())
}

#[apply(scenario)]
async fn watches_of_lists_follow_a_run_through_each_state(world: &World) -> Result<()> {
    use RunState::{Abandoned, Compensating, Stuck, Undone};
    let saga = world.steps(&world.tab().await?, &["a"]).wait_for(TIP).await?;
    let mut watches = Vec::from([Compensating, Stuck, Undone, Abandoned].map(|state| saga.watch_list(state)));
    watches.push(saga.watch_waiting(TIP));
    let mut lengths = [usize::MAX; 5];
    // The clock stands still, so only a notification makes a watch read.
    let mut expect = async |expected: [usize; 5]| {
        for (watch, length) in watches.iter_mut().zip(&mut lengths) {
            *length = news(world, watch).await.unwrap_or(*length);
        }
        assert_eq!(lengths, expected);
    };
    expect([0; 5]).await;
    saga.start(1, &()).await?;
    expect([0, 0, 0, 0, 1]).await;
    world.server.answer("undo a", Answer::Postpone);
    saga.cancel(1).await?;
    expect([1, 0, 0, 0, 0]).await;
    world.server.answer("undo a", Answer::Refuse);
    saga.retry(1).await?;
    expect([0, 1, 0, 0, 0]).await;
    world.server.answer("undo a", Answer::Accept);
    saga.retry(1).await?;
    expect([0, 0, 1, 0, 0]).await;
    saga.start(2, &()).await?;
    saga.abandon(2).await?;
    expect([0, 0, 1, 1, 0]).await;
    Ok(())
}

#[apply(scenario)]
async fn no_step_begins_while_its_attempt_cannot_be_recorded(world: &World) -> Result<()> {
    let stopped = world.saga().await?;
    stopped.stop().await;
    stopped.start(1, &()).await?;
    let tab = world.tab().await?;
    for nth in 1..100 {
        world.faults.plan(
            Operation::Change,
            nth,
            Fault::Fail(Error::new(ErrorCode::QuotaExceeded, "The disk is full.")),
        );
    }
    let saga = world.steps(&tab, &["a", "b", "c"]).await?;
    assert!(world.calls_after(10).await.is_empty());
    assert_eq!(world.errors.take().first().map(ClientError::code), Some(ErrorCode::QuotaExceeded));

    world.faults.clear();
    world.server.answer("a", Answer::Refuse);
    world.clock.advance(secs(60)).await;
    assert_eq!(story(&saga.result(1).await?), "Undone: a Refused");
    Ok(())
}
