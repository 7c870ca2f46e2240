//! A counter that orders dishes from a JavaScript kitchen. Each has its own database, and they share only a channel.
#![cfg(target_arch = "wasm32")]

mod checkout;

use pocket_broker::client::{Delivery, Envelope, MessageEnvelope, SendResult};
use pocket_broker::prelude::*;
use serde::{Deserialize, Serialize};
use wasm_bindgen::prelude::*;
use web_sys::MessagePort;

#[derive(Serialize)]
struct Order {
    id: u64,
    dish: String,
}

#[derive(Deserialize)]
struct Ready {
    id: u64,
    text: String,
}

#[wasm_bindgen]
pub struct Counter {
    client: Client,
    service: Service<Ready>,
}

#[wasm_bindgen]
impl Counter {
    /// Opens the counter's broker, which sends the kitchen's messages to `port`.
    pub async fn open(port: MessagePort) -> Result<Counter, JsError> {
        let client = Client::builder("counter").open().await?;
        let service = client.service("Counter").await?;
        let transport = async move |envelopes: Vec<MessageEnvelope>| {
            let json = serde_json::to_string(&envelopes)?;
            port.post_message(&json.into()).map_err(|_| "The port has refused the message.")?;
            Ok(vec![SendResult::accepted(); envelopes.len()])
        };
        client.route("Kitchen", transport).await?.detach();
        Ok(Self { client, service })
    }

    /// Stores the envelopes that the kitchen has sent. Returns those that must go back, if there are any.
    pub async fn receive(&self, json: String) -> Result<Option<String>, JsError> {
        let envelopes: Vec<Envelope> = serde_json::from_str(&json)?;
        let deliveries = self.client.deliver(envelopes).await?;
        let answers: Vec<Envelope> = deliveries.into_iter().filter_map(Delivery::answer).collect();
        Ok(if answers.is_empty() { None } else { Some(serde_json::to_string(&answers)?) })
    }

    /// Orders a dish and returns the kitchen's answer.
    pub async fn order(&self, id: u64, dish: String) -> Result<String, JsError> {
        let dialog = self.service.begin_dialog("Kitchen").await?;
        dialog.send(&Order { id, dish }).await?;
        let answer = dialog.receive().timeout(Duration::from_secs(60)).await?;
        dialog.end().await?;
        match answer.map(|answer| answer.body) {
            Some(DialogEvent::Message(Ready { id, text })) => Ok(format!("Order {id}: {text}")),
            _ => Err(JsError::new("The kitchen has not answered.")),
        }
    }
}
