//! The Rust side of `bench/level.mjs`: waits, signals, series and staged calls, with the same methods as there.

use futures_channel::mpsc;
use futures_util::StreamExt;
use futures_util::future::try_join_all;
use idb::builder::{DatabaseBuilder, ObjectStoreBuilder};
use idb::{Database, TransactionMode};
use pocket_broker::client::Outbox;
use pocket_broker::prelude::*;
use wasm_bindgen::prelude::*;

use crate::Order;

const HOUR: Duration = Duration::from_secs(3_600);
const TIP: StepName<u32> = StepName::new("tip");

type Result<T = ()> = std::result::Result<T, JsError>;

fn order(n: u32) -> Order {
    Order { n, dish: "a bowl of soup with bread".into(), price: 12.5, when: 1_700_000_000_000, note: ".".repeat(90) }
}

fn check(is_done: bool) -> Result {
    if is_done { Ok(()) } else { Err(JsError::new("the work was not done")) }
}

#[wasm_bindgen]
pub struct Level {
    client: Client,
    checkout: Saga<Order>,
    stepped: mpsc::UnboundedReceiver<()>,
    jobs: Service<Order>,
    database: Database,
    outbox: Outbox,
}

#[wasm_bindgen]
impl Level {
    pub async fn open(name: String) -> Result<Level> {
        let client = Client::builder(&name).open().await?;
        let (step, stepped) = mpsc::unbounded();
        let checkout = client.saga("checkout").step("hold", async move |_, _| Ok(step.unbounded_send(())?));
        let checkout = checkout.wait_for(TIP).timeout(HOUR).otherwise(0).step("charge", async |_, _| Ok(())).await?;
        let store = ObjectStoreBuilder::new("outbox").auto_increment(true);
        let database = DatabaseBuilder::new(&format!("{name}-app")).add_object_store(store).build().await?;
        let outbox = client.outbox(&database, "outbox")?;
        Ok(Self { jobs: client.service("jobs").await?, client, checkout, stepped, database, outbox })
    }

    pub async fn start(&mut self, ids: Vec<String>) -> Result {
        try_join_all(ids.iter().zip(0..).map(|(id, n)| self.checkout.start(id, &order(n)).into_future())).await?;
        self.stepped.by_ref().take(ids.len()).count().await;
        // The last steps have yet to commit.
        while self.checkout.get(&ids[ids.len() - 1]).await?.is_some_and(|run| run.waiting_for.is_none()) {}
        Ok(())
    }

    pub async fn signal(&self, ids: Vec<String>) -> Result {
        let finish = async |id| {
            self.checkout.signal(id, TIP, &200).await?;
            self.checkout.result(id).await
        };
        check(try_join_all(ids.iter().map(finish)).await?.iter().all(|run| run.state == RunState::Done))
    }

    pub async fn repeat(&self, keys: Vec<String>) -> Result {
        let begin = |(key, n)| self.jobs.queue().enqueue(&order(n)).key(key).repeat(Repeat::every(HOUR)).into_future();
        try_join_all(keys.iter().zip(0..).map(begin)).await?;
        Ok(())
    }

    pub async fn stage(&self, keys: Vec<String>) -> Result {
        let queue = self.jobs.queue();
        self.stage_each(&keys, |tx, key, n| self.outbox.stage(tx, queue.enqueue(&order(n)).key(key)).map(drop)).await
    }

    #[wasm_bindgen(js_name = stageSend)]
    pub async fn stage_send(&self, keys: Vec<String>) -> Result {
        let dialog = self.jobs.begin_dialog("jobs").await?;
        self.stage_each(&keys, |tx, _, n| self.outbox.stage_send(tx, dialog.send(&order(n))).map(drop)).await
    }

    #[wasm_bindgen(js_name = stageCancel)]
    pub async fn stage_cancel(&self, keys: Vec<String>) -> Result {
        self.stage_each(&keys, |tx, key, _| self.outbox.stage_cancel(tx, self.jobs.queue(), key)).await
    }

    /// How many messages the queue has.
    pub async fn count(&self) -> Result<usize> {
        Ok(self.jobs.queue().pending().await?.len())
    }

    pub async fn close(&self) {
        self.client.close().await;
        self.database.close();
    }
}

impl Level {
    async fn stage_each(
        &self,
        keys: &[String],
        stage: impl Fn(&idb::Transaction, &str, u32) -> std::result::Result<(), ClientError>,
    ) -> Result {
        let transaction = self.database.transaction(&["outbox"], TransactionMode::ReadWrite)?;
        for (key, n) in keys.iter().zip(0..) {
            stage(&transaction, key, n)?;
        }
        check(transaction.await?.is_committed())?;
        Ok(self.outbox.idle().await?)
    }
}
