//! The saga of docs/rust.md.

use pocket_broker::prelude::*;
use pocket_broker::testing::{TestClock, block_on};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Job {
    cents: u32,
}

#[derive(Serialize, Deserialize)]
struct Receipt(u32);

/// A server that is offline for the job "offline", and declines the card of "declined".
struct Api;

impl Api {
    async fn post(&self, path: &str, _: &impl Serialize, step: &StepContext) -> Result<Receipt, HandlerError> {
        match (path, &*step.id) {
            ("charge", "offline") => Err("no connection".into()),
            ("charge", "declined") => Err(HandlerError::give_up("declined")),
            _ => Ok(Receipt(7)),
        }
    }

    async fn undo(&self, _path: &str, _: &UndoContext<Receipt>) -> Result<(), HandlerError> {
        Ok(())
    }
}

const CHARGE: StepName<Receipt> = StepName::new("charge");

async fn closing(client: &Client, api: &'static Api) -> Result<Saga<Job>, ClientError> {
    let limit = Duration::from_secs(30);
    client.saga::<Job>("closing")
        .step("parts", async move |job, step| api.post("reserve", &job, step).await)
        .undo(async move |_, step| api.undo("release", step).await).timeout(limit)
        .step(CHARGE, async move |job, step| api.post("charge", &job, step).await)
        .undo(async move |_, step| api.undo("refund", step).await).timeout(limit)
        .step("report", async move |_, step| api.post("report", &step.result(CHARGE)?, step).await)
        .undo(async move |_, step| api.undo("retract", step).await).timeout(limit)
        .await
}

#[test]
fn a_job_that_stays_offline_is_undone() -> Result<(), ClientError> {
    block_on(async {
        let clock = TestClock::new();
        let client = Client::builder("jobs").in_memory().clock(&clock).open().await?;
        let closing = closing(&client, &Api).await?;
        let hour = Duration::from_secs(3600);
        closing.start("offline", &Job { cents: 4900 }).deadline(client.now() + hour).await?;
        clock.advance(hour).await;
        assert_eq!(closing.result("offline").await?.state, RunState::Undone);
        Ok(())
    })
}

#[test]
fn a_job_is_charged_or_declined() -> Result<(), ClientError> {
    block_on(async {
        let closing = closing(&Client::builder("jobs").in_memory().open().await?, &Api).await?;
        for id in ["paid", "declined"] {
            closing.start(id, &Job { cents: 4900 }).await?;
        }
        assert_eq!(closing.result("paid").await?.result(CHARGE)?.0, 7);
        assert_eq!(closing.result("declined").await?.state, RunState::Undone);
        Ok(())
    })
}
