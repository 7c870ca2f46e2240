//! The sagas of docs/rust.md.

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
    async fn post(&self, path: &str, _: &impl Serialize, step: &StepContext<Self>) -> Result<Receipt, HandlerError> {
        match (path, &*step.id) {
            ("charge", "offline") => Err("no connection".into()),
            ("charge", "declined") => Err(HandlerError::give_up("declined")),
            _ => Ok(Receipt(7)),
        }
    }

    async fn undo(&self, _path: &str, _: &UndoContext<Receipt, Self>) -> Result<(), HandlerError> {
        Ok(())
    }
}

const CHARGE: StepName<Receipt> = StepName::new("charge");

async fn closing(client: &Client, api: Api) -> Result<Saga<Job>, ClientError> {
    client.saga::<Job>("closing").state(api)
        .step("parts", async |job, step| step.state.post("reserve", &job, step).await)
        .undo(async |_, step| step.state.undo("release", step).await)
        .step(CHARGE, async |job, step| step.state.post("charge", &job, step).await)
        .undo(async |_, step| step.state.undo("refund", step).await).timeout(Duration::from_secs(30))
        .step("report", async |_, step| step.state.post("report", &step.result(CHARGE)?, step).await)
        .undo(async |_, step| step.state.undo("retract", step).await)
        .await
}

const TIP: StepName<u32> = StepName::new("tip");

async fn checkout(client: &Client, api: Api, closed: Queue<String>) -> Result<Saga<Job>, ClientError> {
    client.saga::<Job>("checkout").state(api)
        .step("hold", async |bill, step| step.state.post("reserve", &bill, step).await)
        .undo(async |_, step| step.state.undo("release", step).await)
        .wait_for(TIP).timeout(Duration::from_secs(600)).otherwise(0)
        .step("capture", async |bill, step| step.state.post("charge", &(bill.cents + step.result(TIP)?), step).await)
        .pivot()
        .on_end(async move |run, step| Ok(step.tx.enqueue(&closed, &run.id).await?))
        .await
}

#[test]
fn a_bill_waits_for_its_tip() -> Result<(), ClientError> {
    block_on(async {
        let client = Client::builder("till").in_memory().open().await?;
        let closed = client.queue("closed").await?;
        let checkout = checkout(&client, Api, closed.clone()).await?;
        checkout.start("bill-1", &Job { cents: 4900 }).await?;
        assert_eq!(checkout.watch_waiting(TIP).next().await.unwrap()?.len(), 1);
        checkout.signal("bill-1", TIP, &200).await?;
        assert_eq!((checkout.result("bill-1").await?.result(TIP)?, closed.pending_count().await?), (200, 1));
        Ok(())
    })
}

#[test]
fn a_job_that_stays_offline_is_undone() -> Result<(), ClientError> {
    block_on(async {
        let clock = TestClock::new();
        let client = Client::builder("jobs").in_memory().clock(&clock).open().await?;
        let closing = closing(&client, Api).await?;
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
        let closing = closing(&Client::builder("jobs").in_memory().open().await?, Api).await?;
        for id in ["paid", "declined"] {
            closing.start(id, &Job { cents: 4900 }).await?;
        }
        assert_eq!(closing.result("paid").await?.result(CHARGE)?.0, 7);
        assert_eq!(closing.result("declined").await?.state, RunState::Undone);
        Ok(())
    })
}
