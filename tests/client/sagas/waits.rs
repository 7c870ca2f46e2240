//! Steps that wait for a signal.

use pocket_broker::Wait;

use super::support::*;

const TIP: StepName<u32> = StepName::new("tip");
const SIGNATURE: StepName<String> = StepName::new("signature");
const MINUTE: Duration = Duration::from_mins(1);

type Waiting = SagaBuilder<(), Wait<u32>>;

/// The steps a, tip and b, in a new tab.
async fn checkout(world: &World, limit: fn(Waiting) -> Waiting) -> Result<Saga<()>> {
    world.add(limit(world.steps(&world.tab().await?, &["a"]).wait_for(TIP)), "b").await
}

async fn waiting(saga: &Saga<()>) -> Vec<String> {
    saga.list().waiting_for(TIP).await.unwrap().into_iter().map(|run| run.id).collect()
}

#[apply(scenario)]
async fn a_run_waits_without_a_reader_until_any_tab_signals(world: &World) -> Result<()> {
    let tab = world.tab().await?;
    let saga = world.add(world.steps(&tab, &["a"]).wait_for(TIP), "b").max_readers(1).await?;
    for id in 1..=3 {
        saga.start(id, &()).await?;
    }
    assert_eq!(world.calls_after(86_400).await, ["a"; 3]);
    let before = run(&saga).await;
    assert_eq!((story(&before), before.last_error, before.retry_at), ("Running: a Done".into(), None, None));
    assert_eq!((before.waiting_for.as_deref(), before.step.as_deref()), (Some("tip"), Some("tip")));
    assert_eq!(saga.list().state(RunState::Running).await?.len(), 3);
    assert!(!saga.retry(1).await?);

    let other = checkout(world, |wait| wait).await?;
    other.stop().await;
    assert!(other.signal(1, TIP, &200).await?);
    let after = saga.result(1).await?;
    assert_eq!((story(&after), after.result(TIP)?), ("Done: a Done, tip Signalled, tip Done, b Done".into(), 200));
    assert_eq!(waiting(&saga).await, ["2", "3"]);
    Ok(())
}

#[apply(scenario)]
async fn an_early_signal_is_kept_and_only_the_first_counts(world: &World) -> Result<()> {
    world.server.answer_after("a", MINUTE, Answer::Accept);
    let saga = checkout(world, |wait| wait).await?;
    saga.start(1, &()).await?;
    assert_eq!([saga.signal(1, TIP, &1).await?, saga.signal(1, TIP, &2).await?], [true, false]);
    assert_eq!(world.calls_after(60).await, ["a", "b"]);
    assert_eq!(run(&saga).await.result(TIP)?, 1);
    assert!(!saga.signal(1, TIP, &3).await?);
    Ok(())
}

#[apply(scenario)]
async fn an_early_signal_leaves_the_waits_of_a_failing_step_as_they_are(world: &World) -> Result<()> {
    world.server.answer("a", Answer::Postpone);
    let saga = checkout(world, |wait| wait).await?;
    saga.start(1, &()).await?;
    assert!(saga.signal(1, TIP, &1).await?);
    assert_eq!(world.calls_after(3_599).await, ["a"]);
    assert_eq!(world.calls_after(3_600).await, ["a"]);
    world.server.answer("a", Answer::Accept);
    assert_eq!(world.calls_after(1).await, ["a", "b"]);
    Ok(())
}

#[apply(scenario)]
async fn a_signal_for_a_later_wait_does_not_end_this_one(world: &World) -> Result<()> {
    let saga = world.tab().await?.saga::<()>("trip").wait_for(TIP).wait_for(SIGNATURE).await?;
    saga.stop().await;
    saga.start(1, &()).await?;
    assert!(saga.signal(1, SIGNATURE, &"Ada".into()).await?);
    assert_eq!(waiting(&saga).await, ["1"]);
    world.tab().await?.saga::<()>("trip").wait_for(TIP).wait_for(SIGNATURE).await?;
    assert!(saga.signal(1, TIP, &5).await?);
    assert_eq!(saga.result(1).await?.result(SIGNATURE)?, "Ada");
    Ok(())
}

#[apply(scenario)]
async fn the_timeout_counts_from_when_the_run_reaches_the_step(world: &World) -> Result<()> {
    world.server.answer_after("a", 2 * MINUTE, Answer::Accept);
    let saga = checkout(world, |wait| wait.timeout(MINUTE).otherwise(7)).await?;
    saga.start(1, &()).await?;
    assert_eq!(world.calls_after(179).await, ["a"]);
    assert_eq!(world.calls_after(1).await, ["b"]);
    let run = run(&saga).await;
    assert_eq!((story(&run), run.result(TIP)?), ("Done: a Done, tip TimedOut, tip Done, b Done".into(), 7));
    Ok(())
}

#[apply(scenario)]
async fn a_timeout_without_another_result_compensates(world: &World) -> Result<()> {
    let saga = checkout(world, |wait| wait.timeout(MINUTE)).await?;
    saga.start(1, &()).await?;
    assert_eq!(world.calls_after(60).await, ["a", "undo a"]);
    let run = run(&saga).await;
    assert_eq!((run.state, run.cause), (RunState::Undone, Some(RunOutcome::Expired)));
    assert_has(run.last_error.unwrap(), "\"tip\"");
    Ok(())
}

#[apply(scenario)]
async fn the_time_of_a_signal_decides_also_if_no_tab_works(world: &World) -> Result<()> {
    let limit = |wait: Waiting| wait.timeout(MINUTE).otherwise(0);
    let saga = checkout(world, limit).await?;
    for id in 1..=2 {
        saga.start(id, &()).await?;
    }
    saga.stop().await;
    world.clock.advance(secs(59)).await;
    assert!(saga.signal(1, TIP, &9).await?);
    world.clock.advance(HOUR).await;
    assert!(waiting(&saga).await.is_empty());
    assert!(!saga.signal(2, TIP, &9).await?);

    checkout(world, limit).await?;
    assert_eq!([saga.result(1).await?.result(TIP)?, saga.result(2).await?.result(TIP)?], [9, 0]);
    Ok(())
}

#[apply(scenario)]
async fn a_cancel_an_abandon_and_the_deadline_end_a_wait_at_once(world: &World) -> Result<()> {
    let saga = checkout(world, |wait| wait.timeout(HOUR).otherwise(0)).await?;
    saga.start(1, &()).await?;
    saga.start(2, &()).await?;
    saga.start(3, &()).deadline(world.clock.now() + MINUTE).await?;
    assert!(saga.cancel(1).await? && saga.abandon(2).await?);
    assert_eq!(world.calls_after(59).await, ["a", "a", "a", "undo a"]);
    assert_eq!(world.calls_after(1).await, ["undo a"]);
    let stories: Vec<_> = saga.list().await?.iter().map(story).collect();
    assert_eq!(
        stories,
        [
            "Undone: a Done, Cancelled, a Undone",
            "Abandoned: a Done, tip Abandoned",
            "Undone: a Done, Expired, a Undone"
        ]
    );
    for id in 1..=3 {
        assert!(!saga.signal(id, TIP, &1).await?);
    }
    assert!(world.calls_after(7_200).await.is_empty());
    Ok(())
}

#[apply(scenario)]
async fn a_signal_commits_with_its_transaction(world: &World) -> Result<()> {
    let tab = world.tab().await?;
    let saga = world.steps(&tab, &["a"]).wait_for(TIP).await?;
    let tx = tab.begin()?;
    tx.start(&saga, 1, &()).await?;
    assert_eq!([tx.signal(&saga, 1, TIP, &1).await?, tx.signal(&saga, 1, TIP, &2).await?], [true, false]);
    tx.commit().await?;
    assert_eq!(saga.result(1).await?.result(TIP)?, 1);

    saga.start(2, &()).await?;
    let tx = tab.begin()?;
    assert!(tx.signal(&saga, 2, TIP, &1).await?);
    assert_eq!(waiting(&saga).await, ["2"]);
    assert!(saga.signal(2, TIP, &2).await?);
    assert_eq!(tx.commit().await.unwrap_err().code(), ErrorCode::Conflict);
    assert_eq!(saga.result(2).await?.result(TIP)?, 2);
    Ok(())
}

#[apply(scenario)]
async fn a_signal_for_no_run_or_no_wait_is_refused_by_name(world: &World) -> Result<()> {
    world.server.answer("a", Answer::Postpone);
    world.saga().await?.start("old", &()).await?;
    let saga = checkout(world, |wait| wait).await?;
    saga.start(1, &()).await?;
    let unknown = saga.signal("nobody", TIP, &1).await.unwrap_err();
    assert_eq!(unknown.code(), ErrorCode::ConversationNotFound);
    assert_has(unknown, "\"nobody\"");
    for (id, step) in [("1", "a"), ("1", "tpi"), ("old", "tip")] {
        let error = saga.signal(id, StepName::new(step), &1).await.unwrap_err();
        assert_eq!(error.code(), ErrorCode::InvalidArgument);
        assert_has(error, &format!("\"{step}\""));
    }
    assert_has(saga.list().waiting_for(SIGNATURE).await.unwrap_err(), "\"signature\"");
    assert_eq!(story(&run(&saga).await), "Running: ");
    Ok(())
}

#[apply(scenario)]
async fn a_renamed_wait_is_listed_and_signalled_by_its_new_name(world: &World) -> Result<()> {
    const GRATUITY: StepName<u32> = StepName::new("gratuity");
    let old = checkout(world, |wait| wait).await?;
    old.start(1, &()).await?;
    old.stop().await;
    let saga = world.add(world.steps(&world.tab().await?, &["a"]).wait_for(GRATUITY).was("tip"), "b").await?;
    assert_eq!(saga.list().waiting_for(GRATUITY).await?.len(), 1);
    assert!(saga.signal(1, GRATUITY, &3).await?);
    assert_eq!([saga.result(1).await?.result(GRATUITY)?, run(&old).await.result(TIP)?], [3, 3]);
    Ok(())
}

#[apply(scenario)]
async fn runs_that_wait_cost_other_calls_nothing(world: &World) -> Result<()> {
    let saga = checkout(world, |wait| wait.timeout(100 * HOUR).otherwise(0)).await?;
    let mut reads = Vec::new();
    for ids in [0..10, 10..100] {
        let first = ids.start;
        for id in ids {
            saga.start(id, &()).await?;
        }
        world.faults.reset_counts();
        checkout(world, |wait| wait).await?.stop().await;
        assert!(saga.list().state(RunState::Stuck).await?.is_empty());
        assert!(saga.signal(first, TIP, &1).await?);
        reads.push(world.faults.reads());
    }
    assert!(reads[1] * 2 <= reads[0] * 3, "{reads:?}");
    world.faults.reset_counts();
    world.clock.advance(HOUR).await;
    assert_eq!(world.faults.writes(), 0);
    Ok(())
}

#[apply(scenario)]
async fn otherwise_needs_a_timeout(world: &World) -> Result<()> {
    assert_has(checkout(world, |wait| wait.otherwise(0)).await.unwrap_err(), "`otherwise` of the step \"tip\"");
    Ok(())
}
