//! What a run does after each answer of a step or an undo, and how long it is kept.

use std::collections::BTreeSet;

use futures_util::future::join;

use super::support::*;

#[apply(scenario)]
async fn a_refusal_undoes_the_earlier_steps_last_first_and_one_at_a_time(world: &World) -> Result<()> {
    let saga = world.saga().await?;
    world.server.answer("c", Answer::Refuse);
    world.server.answer_after("undo b", secs(10), Answer::Accept);
    saga.start(1, &()).await?;
    assert_eq!(world.calls_after(9).await, ["a", "b", "c", "undo b"]);
    assert_eq!(run(&saga).await.state, RunState::Compensating);
    assert_eq!(world.calls_after(1).await, ["undo a"]);
    let run = run(&saga).await;
    assert_eq!(story(&run), "Undone: a Done, b Done, c Refused, b Undone, a Undone");
    assert_eq!((run.cause, run.last_error.as_deref()), (Some(RunOutcome::Refused), Some("refused")));
    Ok(())
}

#[apply(scenario)]
async fn a_step_and_an_undo_are_retried_without_limit_under_one_key_each(world: &World) -> Result<()> {
    let saga = world.saga().await?;
    world.server.answer("b", Answer::Fail);
    world.server.answer("undo b", Answer::Fail);
    saga.start(1, &()).await?;
    for state in [RunState::Running, RunState::Compensating] {
        world.clock.advance(HOUR).await;
        let run = run(&saga).await;
        assert_eq!((run.state, run.step.as_deref(), run.last_error.as_deref()), (state, Some("b"), Some("offline")));
        assert!(run.retry_at.unwrap() <= world.clock.now() + secs(60));
        world.server.answer("b", Answer::Accept);
        world.server.answer("c", Answer::Refuse);
    }
    world.server.answer("undo b", Answer::Accept);
    world.clock.advance(secs(60)).await;
    assert_eq!(story(&run(&saga).await), "Undone: a Done, b Done, c Refused, b Undone, a Undone");

    let calls = world.server.calls.take();
    assert!(calls.len() > 100 && calls.len() < 300, "{} calls", calls.len());
    let keys = BTreeSet::from_iter(calls.iter().map(|(_, key)| key));
    assert_eq!((BTreeSet::from_iter(&calls).len(), keys.len()), (5, 5));
    Ok(())
}

#[apply(scenario)]
async fn a_panic_is_retried(world: &World) -> Result<()> {
    let saga = world.saga().await?;
    world.server.answer("a", Answer::Panic);
    saga.start(1, &()).await?;
    assert_has(run(&saga).await.last_error.unwrap(), "a bug");
    world.server.answer("a", Answer::Accept);
    assert_eq!(world.calls_after(1).await, ["a", "a", "b", "c"]);
    Ok(())
}

#[apply(scenario)]
async fn a_timeout_ends_an_attempt_as_one_without_an_answer(world: &World) -> Result<()> {
    let saga = world.steps(&world.tab().await?, &["a"]).timeout(24 * HOUR).await?;
    world.server.answer_after("a", Duration::MAX, Answer::Accept);
    saga.start(1, &()).await?;
    world.server.answer("a", Answer::Refuse);
    // So long that the clock no longer stops for the idle worker.
    world.clock.advance(48 * HOUR).await;
    let run = run(&saga).await;
    assert_eq!(story(&run), "Undone: a Unanswered, a Refused, a Undone");
    assert!((24 * HOUR..=24 * HOUR + secs(1)).contains(&run.ended_at.unwrap().duration_since(run.started_at).unwrap()));
    Ok(())
}

#[apply(scenario)]
async fn a_step_times_out_five_minutes_after_its_last_progress(world: &World) -> Result<()> {
    let clock = world.clock.clone();
    let step = async move |(), step: &StepContext| {
        clock.sleep(secs(200)).await;
        step.tx.progress(1);
        std::future::pending::<Result<(), HandlerError>>().await
    };
    let saga = world.tab().await?.saga("trip").step("a", step).await?;
    saga.start(1, &()).await?;
    world.clock.advance(secs(499)).await;
    assert_eq!(run(&saga).await.last_error, None);
    world.clock.advance(secs(1)).await;
    assert_has(run(&saga).await.last_error.unwrap(), "no answer within 300000 ms");
    Ok(())
}

#[apply(scenario)]
async fn a_step_is_repeated_however_often_its_tab_closes_and_is_then_undone_too(world: &World) -> Result<()> {
    world.server.answer_after("b", HOUR, Answer::Accept);
    for _ in 0..25 {
        let tab = world.tab().await?;
        world.steps(&tab, &["a", "b", "c"]).await?.start(1, &()).await?;
        assert_eq!(world.calls_after(1).await.last().unwrap(), "b");
        tab.close().await;
    }
    world.server.answer("b", Answer::Refuse);
    let saga = world.saga().await?;
    assert_eq!(world.calls_after(0).await, ["b", "undo b", "undo a"]);
    assert_eq!(story(&run(&saga).await), "Undone: a Done, b Unanswered, b Refused, b Undone, a Undone");
    Ok(())
}

#[apply(scenario)]
async fn a_failure_of_an_earlier_step_does_not_make_a_refused_one_uncertain(world: &World) -> Result<()> {
    let saga = world.saga().await?;
    world.server.answer("a", Answer::Fail);
    saga.start(1, &()).await?;
    world.server.answer("a", Answer::Accept);
    world.server.answer("b", Answer::Refuse);
    assert_eq!(world.calls_after(1).await, ["a", "a", "b", "undo a"]);
    Ok(())
}

#[apply(scenario)]
async fn a_refused_undo_is_stuck_and_reported_until_retry_or_abandon(world: &World) -> Result<()> {
    let tab = world.tab().await?;
    let saga = world.steps(&tab, &["a", "b", "c"]).await?;
    world.server.answer("c", Answer::Refuse);
    world.server.answer("undo b", Answer::Refuse);
    for id in [1, 2] {
        saga.start(id, &()).await?;
        assert_eq!(saga.result(id).await?.state, RunState::Stuck);
        assert_eq!(world.calls_after(3_600).await, ["a", "b", "c", "undo b"]);
    }
    assert_eq!(tab.failed::<()>().queue("trip").await?.len(), 2);
    // Nor does a new start of the app try it again.
    world.saga().await?;
    world.audit().await;
    assert!(world.calls_after(60).await.is_empty());

    world.server.answer("undo b", Answer::Accept);
    assert_eq!([saga.cancel(1).await?, saga.retry(1).await?, saga.abandon(2).await?], [false, true, true]);
    assert_eq!(world.calls_after(60).await, ["undo b", "undo a"]);
    assert_eq!(run(&saga).await.state, RunState::Undone);
    let abandoned = saga.result(2).await?;
    assert_eq!(story(&abandoned), "Abandoned: a Done, b Done, c Refused, b Abandoned");
    assert_eq!([saga.retry(2).await?, saga.abandon(2).await?, saga.abandon(3).await?], [false; 3]);
    assert_eq!(tab.failed::<()>().await?, []);
    Ok(())
}

#[apply(scenario)]
async fn an_id_has_one_run_in_all_tabs_until_keep_has_passed(world: &World) -> Result<()> {
    let tab = world.tab().await?;
    let saga = world.steps(&tab, &["a"]).keep(HOUR).timeout(Duration::MAX).await?;
    let other = world.steps(&world.tab().await?, &["a"]).keep(HOUR).timeout(Duration::MAX).await?;
    world.server.answer_after("a", 2 * HOUR, Answer::Accept);
    let (here, there) = join(saga.start(1, &()).into_future(), other.start("1", &()).into_future()).await;
    assert_ne!(here?, there?);
    world.clock.advance(3 * HOUR - secs(1)).await;
    assert!(!other.start(1, &()).await?);
    let [(_, first_key)] = world.server.calls.take().try_into().unwrap();

    world.clock.advance(secs(1)).await;
    assert_eq!(saga.get(1).await?, None);
    assert!(saga.start(1, &()).await?);
    let [(_, second_key)] = world.server.calls.take().try_into().unwrap();
    assert_ne!(first_key, second_key);
    Ok(())
}

#[apply(scenario)]
async fn runs_are_listed_by_state_and_leave_nothing_after_keep(world: &World) -> Result<()> {
    use RunState::{Abandoned, Compensating, Done, Running, Stuck, Undone};
    let tab = world.tab().await?;
    let saga = world.steps(&tab, &["a", "b"]).keep(secs(60)).await?;
    let runs = [
        (Done, Answer::Accept, Answer::Accept),
        (Undone, Answer::Refuse, Answer::Accept),
        (Stuck, Answer::Refuse, Answer::Refuse),
        (Compensating, Answer::Refuse, Answer::Postpone),
        (Running, Answer::Postpone, Answer::Accept),
        (Abandoned, Answer::Postpone, Answer::Accept),
    ];
    for (state, step, undo) in runs {
        world.server.answer("b", step);
        world.server.answer("undo a", undo);
        saga.start(format!("{state:?}"), &()).await?;
    }
    saga.abandon("Abandoned").await?;
    world.audit().await;
    assert_eq!(Vec::from_iter(saga.list().await?.iter().map(|run| run.state)), runs.map(|(state, ..)| state));
    for (state, ..) in runs {
        assert_eq!(
            Vec::from_iter(saga.list().state(state).await?.into_iter().map(|run| run.id)),
            [format!("{state:?}")]
        );
    }

    world.clock.advance(secs(60)).await;
    let left = saga.list().await?;
    assert_eq!(Vec::from_iter(left.iter().map(|run| run.state)), [Stuck, Compensating, Running]);
    for run in left {
        saga.abandon(run.id).await?;
    }
    world.clock.advance(secs(60)).await;
    assert_eq!((tab.conversations().await?, tab.archive().await?.len()), (vec![], 0));
    saga.stop().await;
    tab.drop_queue("trip").await
}

#[apply(scenario)]
async fn slow_stuck_and_failing_runs_hold_up_no_other(world: &World) -> Result<()> {
    let saga = world.saga().await?;
    world.server.answer("b", Answer::Refuse);
    world.server.answer("undo a", Answer::Refuse);
    saga.start("stuck", &()).await?;
    world.server.answer_after("b", HOUR, Answer::Accept);
    saga.start("slow", &()).await?;
    world.server.answer("b", Answer::Fail);
    world.server.answer("undo a", Answer::Accept);
    for id in 2..42 {
        saga.start(id, &()).await?;
    }
    let deadline = world.clock.now() + secs(100);
    saga.start(1, &()).deadline(deadline).await?;

    world.clock.advance(secs(110)).await;
    let run = run(&saga).await;
    assert_eq!((run.state, run.ended_at), (RunState::Undone, Some(deadline)));
    saga.start(LUCKY, &()).await?;
    assert_eq!(saga.get(LUCKY).await?.unwrap().state, RunState::Done);
    Ok(())
}
