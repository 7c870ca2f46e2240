//! A cancel, a deadline or an abandon, at each moment of a run.

use futures_util::future::join;

use super::support::*;

/// The two ways to turn a run to compensating.
const CAUSES: [RunOutcome; 2] = [RunOutcome::Cancelled, RunOutcome::Expired];

/// Starts a run, and cancels it or lets it expire after five seconds.
async fn interrupt(world: &World, saga: &Saga<()>, id: &str, cause: RunOutcome) -> Result<()> {
    let start = saga.start(id, &());
    if cause == RunOutcome::Expired {
        start.deadline(world.clock.now() + secs(5)).await?;
        world.clock.advance(secs(5)).await;
    } else {
        start.await?;
        world.clock.advance(secs(5)).await;
        assert_eq!([saga.cancel(id).await?, saga.cancel(id).await?], [true, false]);
    }
    Ok(())
}

async fn assert_undone(saga: &Saga<()>, id: &str, cause: RunOutcome) {
    let run = saga.get(id).await.unwrap().unwrap();
    assert_eq!((run.state, run.cause), (RunState::Undone, Some(cause)), "{id}: {}", story(&run));
}

#[apply(scenario)]
async fn an_attempt_that_hangs_is_dropped_after_half_a_minute_and_undone(world: &World) -> Result<()> {
    let saga = world.saga().await?;
    world.server.answer_after("b", HOUR, Answer::Accept);
    for cause in CAUSES {
        let id = format!("{cause:?}");
        interrupt(world, &saga, &id, cause).await?;
        assert_eq!(world.calls_after(29).await, ["a", "b"], "{id}");
        assert_eq!(world.calls_after(2).await, ["undo b", "undo a"], "{id}");
        assert_undone(&saga, &id, cause).await;
    }
    Ok(())
}

#[apply(scenario)]
async fn the_attempt_in_progress_finishes_and_is_undone_unless_it_is_refused(world: &World) -> Result<()> {
    let saga = world.saga().await?;
    for (answer, undos) in [
        (Answer::Accept, &["undo b", "undo a"][..]),
        (Answer::Postpone, &["undo b", "undo a"]),
        (Answer::Refuse, &["undo a"]),
    ] {
        for cause in CAUSES {
            let id = format!("{answer:?} {cause:?}");
            world.server.answer_after("b", secs(10), answer);
            interrupt(world, &saga, &id, cause).await?;
            assert_eq!(world.calls_after(4).await, ["a", "b"], "{id}");
            assert_eq!(saga.get(&id).await?.unwrap().step.as_deref(), Some("b"), "{id}");
            assert_eq!(world.calls_after(1).await, undos, "{id}");
            assert_eq!(saga.get(&id).await?.unwrap().state, RunState::Undone, "{id}");
        }
    }
    Ok(())
}

#[apply(scenario)]
async fn a_last_step_that_succeeds_too_late_is_undone(world: &World) -> Result<()> {
    let saga = world.saga().await?;
    world.server.answer_after("c", secs(10), Answer::Accept);
    for cause in CAUSES {
        let id = format!("{cause:?}");
        interrupt(world, &saga, &id, cause).await?;
        assert_eq!(world.calls_after(5).await, ["a", "b", "c", "undo c", "undo b", "undo a"]);
        assert_undone(&saga, &id, cause).await;
    }
    Ok(())
}

#[apply(scenario)]
async fn a_wait_for_a_retry_ends_at_once_and_its_step_is_undone(world: &World) -> Result<()> {
    let saga = world.saga().await?;
    world.server.answer("b", Answer::Postpone);
    for cause in CAUSES {
        let id = format!("{cause:?}");
        interrupt(world, &saga, &id, cause).await?;
        assert_eq!(world.calls_after(0).await, ["a", "b", "undo b", "undo a"]);
        assert_undone(&saga, &id, cause).await;
    }
    Ok(())
}

#[apply(scenario)]
async fn a_step_that_was_never_tried_is_neither_run_nor_undone(world: &World) -> Result<()> {
    let saga = world.saga().await?;
    world.server.answer_after("a", secs(1), Answer::Accept);
    let deadline = world.clock.now() + secs(5);
    saga.start("cancelled at b", &()).await?;
    saga.start("expired at b", &()).deadline(deadline).await?;
    join(saga.stop(), world.clock.advance(secs(1))).await;
    saga.start("cancelled at a", &()).await?;
    saga.start("expired at a", &()).deadline(deadline).await?;
    assert!(saga.cancel("cancelled at a").await? && saga.cancel("cancelled at b").await?);
    assert_eq!(world.calls_after(4).await, ["a", "a"]);

    world.saga().await?;
    assert_eq!(world.calls_after(0).await, ["undo a", "undo a"]);
    let stories = Vec::from_iter(saga.list().await?.iter().map(story));
    let at_b = ["Undone: a Done, Cancelled, a Undone", "Undone: a Done, Expired, a Undone"];
    assert_eq!(stories, [at_b, ["Undone: Cancelled", "Undone: Expired"]].concat());
    Ok(())
}

#[apply(scenario)]
async fn a_step_whose_tab_has_closed_is_undone_without_another_attempt(world: &World) -> Result<()> {
    world.server.answer_after("b", HOUR, Answer::Accept);
    for cause in CAUSES {
        let id = format!("{cause:?}");
        let tab = world.tab().await?;
        interrupt(world, &world.steps(&tab, &["a", "b", "c"]).await?, &id, cause).await?;
        tab.close().await;
        let saga = world.saga().await?;
        assert_eq!(world.calls_after(0).await, ["a", "b", "undo b", "undo a"]);
        assert_undone(&saga, &id, cause).await;
        saga.stop().await;
    }
    Ok(())
}

#[apply(scenario)]
async fn an_undo_has_no_deadline_and_retry_ends_its_wait(world: &World) -> Result<()> {
    let saga = world.saga().await?;
    world.server.answer("b", Answer::Refuse);
    world.server.answer("undo a", Answer::Postpone);
    saga.start(1, &()).deadline(world.clock.now() + secs(5)).await?;
    assert_eq!(world.calls_after(60).await, ["a", "b", "undo a"]);
    world.server.answer("undo a", Answer::Accept);
    assert!(saga.retry(1).await?);
    assert_eq!(story(&run(&saga).await), "Undone: a Done, b Refused, a Undone");
    Ok(())
}

#[apply(scenario)]
async fn abandon_drops_the_attempt_in_any_tab_and_undoes_nothing(world: &World) -> Result<()> {
    let saga = world.steps(&world.tab().await?, &["a", "b"]).max_readers(1).await?;
    let other = world.saga().await?;
    other.stop().await;
    world.server.answer_after("b", HOUR, Answer::Accept);
    for (id, abandoning) in [&saga, &other].into_iter().enumerate() {
        saga.start(id, &()).await?;
        assert!(abandoning.abandon(id).await?);
        // The only reader is free again.
        assert_eq!(world.calls_after(0).await, ["a", "b"]);
    }
    saga.start(LUCKY, &()).await?;
    assert_eq!(saga.get(LUCKY).await?.unwrap().state, RunState::Done);
    assert!(world.calls_after(7_200).await.is_empty());
    assert_eq!(story(&run(&saga).await), "Abandoned: a Done, b Abandoned");
    assert_eq!(world.errors.take(), []);
    Ok(())
}
