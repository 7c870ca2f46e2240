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
async fn post(path: &str, _: &impl Serialize, step: &StepContext) -> Result<Receipt, HandlerError> {
    match (path, &*step.id) {
        ("charge", "offline") => Err("no connection".into()),
        ("charge", "declined") => Err(HandlerError::give_up("declined")),
        _ => Ok(Receipt(7)),
    }
}

const CHARGE: StepName<Receipt> = StepName::new("charge");

async fn closing(client: &Client) -> Result<Saga<Job>, ClientError> {
    client.saga::<Job>("closing")
        .step("parts", async |job, step| post("reserve", &job, step).await)
        .undo(async |_, step| post("release", &step.run_key, step).await)
        .step(CHARGE, async |job, step| post("charge", &job, step).await)
        .undo(async |_, step| post("refund", &step.run_key, step).await)
        .timeout(Duration::from_secs(30))
        .step("report", async |_, step| post("report", &step.result(CHARGE)?, step).await)
        .await
}

#[test]
fn a_job_that_stays_offline_is_undone() -> Result<(), ClientError> {
    block_on(async {
        let clock = TestClock::new();
        let client = Client::builder("jobs").in_memory().clock(&clock).open().await?;
        let closing = closing(&client).await?;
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
        let closing = closing(&Client::builder("jobs").in_memory().open().await?).await?;
        for id in ["paid", "declined"] {
            closing.start(id, &Job { cents: 4900 }).await?;
        }
        assert_eq!(closing.result("paid").await?.result(CHARGE)?.0, 7);
        assert_eq!(closing.result("declined").await?.state, RunState::Undone);
        Ok(())
    })
}
