//! The saga of checkout.js in Rust. Both use one database, so either can finish the other's runs.

use pocket_broker::prelude::*;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use wasm_bindgen::prelude::*;

#[wasm_bindgen]
extern "C" {
    #[derive(Clone)]
    pub type Server;

    /// Takes and gives JSON. It rejects if there is no answer.
    #[wasm_bindgen(method, catch)]
    async fn post(this: &Server, path: &str, key: &str, body: &str) -> Result<JsValue, JsValue>;
}

#[derive(Serialize, Deserialize)]
struct Order {
    dish: String,
}

#[derive(Serialize, Deserialize)]
struct Receipt {
    number: u32,
}

const CHARGE: StepName<Receipt> = StepName::new("charge");

async fn post(server: &Server, path: &str, body: Value, step: &StepContext) -> Result<Receipt, HandlerError> {
    let answer = server.post(path, &step.idempotency_key, &body.to_string()).await.map_err(|_| "No answer.")?;
    let receipt: Option<Receipt> = serde_json::from_str(&answer.as_string().unwrap_or_default())?;
    receipt.ok_or_else(|| HandlerError::give_up("Refused."))
}

#[wasm_bindgen]
pub struct Checkout(Saga<Order>);

#[wasm_bindgen]
impl Checkout {
    /// Starts working on the runs.
    pub async fn open(server: Server) -> Result<Checkout, JsError> {
        let [charging, refunding, cooking] = [server.clone(), server.clone(), server];
        let client = Client::builder("checkout").open().await?;
        let saga = client
            .saga::<Order>("checkout")
            .step(CHARGE, async move |order, step| post(&charging, "charge", json!(order), step).await)
            .undo(async move |_, step| post(&refunding, "refund", json!({ "undoes": step.run_key }), step).await)
            .step("cook", async move |order, step| {
                post(&cooking, "cook", json!({ "dish": order.dish, "paid": step.result(CHARGE)?.number }), step).await
            });
        Ok(Self(saga.await?))
    }

    pub async fn start(&self, id: String, dish: String) -> Result<bool, JsError> {
        Ok(self.0.start(id, &Order { dish }).await?)
    }

    /// Waits for the end of a run, and returns its state.
    pub async fn result(&self, id: String) -> Result<String, JsError> {
        Ok(format!("{:?}", self.0.result(id).await?.state).to_lowercase())
    }

    pub async fn stop(&self) {
        self.0.stop().await;
    }
}
