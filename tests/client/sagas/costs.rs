//! What a saga asks of the storage.

use pocket_broker::engine::error::Error;
use pocket_broker::engine::store::{Fault, Operation};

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
