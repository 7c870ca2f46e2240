//! What the typed API gives a step, an undo and a reader of runs.

use futures_util::FutureExt;
use futures_util::future::join;

use super::support::*;

const DOUBLE: StepName<u32> = StepName::new("double");
const DESCRIBE: StepName<String> = StepName::new("describe");

#[apply(scenario)]
async fn a_step_and_a_run_have_the_input_and_the_results(world: &World) -> Result<()> {
    let saga = world.tab().await?.saga::<u32>("sums");
    let saga = saga
        .step(DOUBLE, async |number, _| Ok(2 * number))
        .step(DESCRIBE, async |number, step| Ok(format!("{}: {number}, {}", step.id, step.result(DOUBLE)?)))
        .await?;
    let now = world.clock.now();
    saga.start("one", &21).deadline(now + HOUR).await?;
    let run = saga.result("one").await?;
    assert_eq!((run.result(DOUBLE)?, run.result(DESCRIBE)?), (42, "one: 21, 42".into()));
    assert_eq!((run.started_at, run.ended_at, run.deadline), (now, Some(now), Some(now + HOUR)));
    assert_eq!(run.result(StepName::<()>::new("other")).unwrap_err().code(), ErrorCode::InvalidState);
    assert_eq!(story(&run), "Done: double Done, describe Done");
    assert_eq!((run.input, run.step, run.last_error), (Ok(21), None, None));
    assert_eq!(run.steps, ["double", "describe"]);
    Ok(())
}

#[derive(Serialize, Deserialize)]
enum Receipt {
    Stored,
    #[serde(skip_serializing)]
    Unstorable,
}

#[apply(scenario)]
async fn an_undo_has_its_steps_key_and_its_result_unless_that_could_not_be_stored(world: &World) -> Result<()> {
    let calls = Log::default();
    let [on_step, on_undo] = [calls.writer(), calls.writer()];
    let saga = world.tab().await?.saga::<bool>("trip");
    let saga = saga
        .step("charge", async move |is_storable, step| {
            on_step((step.idempotency_key.clone(), None));
            Ok(if is_storable { Receipt::Stored } else { Receipt::Unstorable })
        })
        .undo(async move |_, step| {
            on_undo((step.run_key.clone(), Some(step.result.is_some())));
            Ok(())
        })
        .step("ship", async |_, _| Err::<(), _>(HandlerError::give_up("refused")))
        .await?;
    for is_storable in [true, false] {
        saga.start(is_storable, &is_storable).await?;
        assert_eq!(saga.result(is_storable).await?.state, RunState::Undone);
        let [step, undo] = calls.take().try_into().unwrap();
        assert_eq!(undo, (step.0, Some(is_storable)));
        assert_eq!(world.errors.take().len(), usize::from(!is_storable));
    }
    Ok(())
}

#[apply(scenario)]
async fn a_last_step_whose_result_cannot_be_stored_is_reported_and_done(world: &World) -> Result<()> {
    let saga = world.steps(&world.tab().await?, &["a"]).step("ship", async |(), _| Ok(Receipt::Unstorable)).await?;
    saga.start(1, &()).await?;
    assert_eq!(story(&saga.result(1).await?), "Done: a Done, ship Done");
    let [error] = world.errors.take().try_into().unwrap();
    assert_eq!(error.code(), ErrorCode::NotCloneable);
    assert_has(error, "\"ship\"");
    Ok(())
}

#[apply(scenario)]
async fn a_steps_transaction_commits_only_if_it_succeeds(world: &World) -> Result<()> {
    let tab = world.tab().await?;
    let notes = tab.queue::<String>("notes").await?;
    let queue = notes.clone();
    let saga = tab.saga::<()>("trip").step("note", async move |(), step| {
        let id = step.tx.enqueue(&queue, &step.id).await?;
        match &*step.id {
            "refused" => Err(HandlerError::give_up("refused")),
            // An ordinary worker would not retry this `ClientError`.
            "failed" => Ok(step.tx.fail(id, "only a worker can")?),
            _ => Ok(()),
        }
    });
    let saga = saga.await?;
    for id in ["refused", "failed", "done"] {
        saga.start(id, &()).await?;
    }
    world.clock.advance(secs(600)).await;
    let states = Vec::from_iter(saga.list().await?.iter().map(|run| run.state));
    assert_eq!(states, [RunState::Undone, RunState::Running, RunState::Done]);
    assert_eq!(Vec::from_iter(notes.pending().await?.into_iter().map(|note| note.body.unwrap())), ["done"]);
    Ok(())
}

#[apply(scenario)]
async fn a_start_is_part_of_its_transaction(world: &World) -> Result<()> {
    let tab = world.tab().await?;
    let saga = world.steps(&tab, &["a"]).await?;
    assert!(tab.begin()?.start(&saga, "rolled back", &()).await?);
    let tx = tab.begin()?;
    assert_eq!([tx.start(&saga, 1, &()).await?, tx.start(&saga, 1, &()).await?], [true, false]);
    assert!(world.calls_after(0).await.is_empty());
    tx.commit().await?;
    assert_eq!(world.calls_after(0).await, ["a"]);

    let tx = tab.begin()?;
    assert!(tx.start(&saga, 2, &()).await? && saga.start(2, &()).await?);
    assert_eq!(tx.commit().await.unwrap_err().code(), ErrorCode::Conflict);
    assert_eq!(saga.list().await?.len(), 2);
    Ok(())
}

#[apply(scenario)]
async fn other_input_under_a_used_id_is_refused(world: &World) -> Result<()> {
    type Cart = std::collections::HashMap<String, u32>;
    let cart = |cents| (0..20).map(|item| (format!("item {item}"), cents)).collect::<Cart>();
    let tab = world.tab().await?;
    let saga = tab.saga::<Cart>("cart").step("charge", async |_, _| Ok(())).await?;
    let tx = tab.begin()?;
    assert_eq!([tx.start(&saga, 1, &cart(100)).await?, tx.start(&saga, 1, &cart(100)).await?], [true, false]);
    assert_eq!(tx.start(&saga, 1, &cart(4_900)).await.unwrap_err().argument(), Some("input"));
    tx.commit().await?;
    assert!(!saga.start(1, &cart(100)).await?);
    assert_eq!(saga.start(1, &cart(4_900)).await.unwrap_err().argument(), Some("input"));

    // The second start of one storage transaction sees the first.
    let starts = [100, 4_900].map(|cents| saga.start(2, &cart(cents)).into_future());
    assert!(matches!(futures_util::future::join_all(starts).await[..], [Ok(true), Err(_)]));
    Ok(())
}

#[apply(scenario)]
async fn the_order_of_an_input_counts_for_a_list_and_not_for_a_set(world: &World) -> Result<()> {
    let tab = world.tab().await?;
    let sets = tab.saga::<std::collections::HashSet<u32>>("sets").step("a", async |_, _| Ok(())).await?;
    assert_eq!([sets.start(1, &(0..20).collect()).await?, sets.start(1, &(0..20).collect()).await?], [true, false]);
    let lists = tab.saga::<[u32; 2]>("lists").step("a", async |_, _| Ok(())).await?;
    lists.start(1, &[1, 2]).await?;
    assert_eq!(lists.start(1, &[2, 1]).await.unwrap_err().argument(), Some("input"));
    Ok(())
}

#[apply(scenario)]
async fn a_run_goes_on_after_all_handles_are_dropped(world: &World) -> Result<()> {
    world.server.answer_after("a", secs(1), Answer::Accept);
    world.saga().await?.start(1, &()).await?;
    assert_eq!(world.calls_after(1).await, ["a", "b", "c"]);
    Ok(())
}

#[apply(scenario)]
async fn result_and_the_live_views_follow_the_work_of_another_tab(world: &World) -> Result<()> {
    let tab = world.tab().await?;
    let saga = world.steps(&tab, &["a", "b"]).await?;
    saga.stop().await;
    world.saga().await?;
    world.server.answer_after("b", secs(1), Answer::Refuse);
    world.server.answer("undo a", Answer::Refuse);
    let mut one = saga.watch(1);
    let mut stuck = saga.watch_list(RunState::Stuck);
    assert_eq!((one.next().await.unwrap()?, stuck.next().await.unwrap()?), (None, vec![]));

    saga.start(1, &()).await?;
    assert_eq!(story(&one.next().await.unwrap()?.unwrap()), "Running: a Done");
    let mut result = Box::pin(saga.result(1));
    assert!((&mut result).now_or_never().is_none());
    world.clock.advance(secs(1)).await;
    // By the notification, and not by the poll that backs it up.
    let run = std::iter::repeat_with(|| (&mut result).now_or_never()).take(10).flatten().next().unwrap()?;
    assert_eq!(run.state, RunState::Stuck);
    assert_eq!(one.next().await.unwrap()?, Some(run.clone()));
    assert_eq!(stuck.next().await.unwrap()?, [run]);

    saga.start(2, &()).await?;
    let (result, ()) = join(saga.result(2), tab.close()).await;
    assert_eq!(result.unwrap_err().code(), ErrorCode::Closed);
    assert!(one.next().await.is_none());
    Ok(())
}

#[apply(scenario)]
async fn every_function_gets_the_state_and_the_number_of_its_attempt(world: &World) -> Result<()> {
    let calls = Log::default();
    let log = calls.writer();
    let call = move |name, attempt| {
        log((name, attempt));
        if attempt < 2 { Err(HandlerError::from("offline")) } else { Ok(()) }
    };
    let saga = world.tab().await?.saga::<()>("trip").state(call);
    let saga = saga.step("a", async |(), step| (step.state)("a", step.attempt));
    let saga = saga.undo(async |(), step| (step.state)("undo a", step.attempt));
    let saga = saga.step("b", async |(), _| Err::<(), _>(HandlerError::give_up("no")));
    saga.on_end(async |_, step| (step.state)("end", step.attempt)).await?.start(1, &()).await?;
    world.clock.advance(HOUR).await;
    assert_eq!(calls.take(), [("a", 1), ("a", 2), ("undo a", 1), ("undo a", 2), ("end", 1), ("end", 2)]);
    Ok(())
}

#[apply(scenario)]
async fn an_attempt_that_its_tab_has_cut_off_counts(world: &World) -> Result<()> {
    let attempts = Log::default();
    for _ in 0..3 {
        let tab = world.tab().await?;
        let saga = tab.saga::<()>("trip").state(attempts.writer()).step("a", async |(), step| {
            (step.state)(step.attempt);
            std::future::pending::<Result<(), HandlerError>>().await
        });
        saga.await?.start(1, &()).await?;
        tab.close().await;
    }
    assert_eq!(attempts.take(), [1, 2, 3]);
    Ok(())
}

#[apply(scenario)]
async fn a_retry_during_an_attempt_ends_the_wait_that_follows_and_no_other(world: &World) -> Result<()> {
    world.server.answer_after("a", secs(10), Answer::Postpone);
    let saga = world.saga().await?;
    saga.start(1, &()).await?;
    assert!(saga.retry(1).await?);
    assert_eq!(world.calls_after(600).await, ["a", "a"]);
    Ok(())
}
