//! The Rust side of `bench/rust.mjs`: an application of `Client`, with the same methods as the JavaScript side there.

#![cfg(target_arch = "wasm32")]

mod level;
mod live_app;

use futures_channel::mpsc;
use futures_util::StreamExt;
use pocket_broker::prelude::*;
use serde::{Deserialize, Serialize};
use wasm_bindgen::prelude::*;

/// The `body` of `bench/lines.mjs`.
#[derive(Serialize, Deserialize)]
struct Order {
    n: u32,
    dish: String,
    price: f64,
    when: u64,
    note: String,
}

#[wasm_bindgen]
pub struct App {
    client: Client,
    orders: Queue<Order>,
}

#[wasm_bindgen]
impl App {
    pub async fn open(name: String) -> Result<App, JsError> {
        let client = Client::builder(name).open().await?;
        Ok(Self { orders: client.queue("orders").await?, client })
    }

    /// A message without a key is unordered.
    pub async fn enqueue(&self, order: JsValue, key: Option<String>) -> Result<(), JsError> {
        let message = self.orders.enqueue(&serde_wasm_bindgen::from_value(order)?);
        match key {
            Some(key) => message.key(key).await?,
            None => message.unordered().await?,
        };
        Ok(())
    }

    /// Runs a worker until it has handled and committed `count` orders. Returns their numbers.
    pub async fn handle(&self, count: usize, readers: usize) -> Vec<u32> {
        let (handled, numbers) = mpsc::unbounded();
        let worker = self.orders.worker().max_readers(readers);
        let worker = worker.activate(async move |order| handled.unbounded_send(order.n));
        let numbers = numbers.take(count).collect().await;
        worker.stop().await;
        numbers
    }

    pub async fn left(&self) -> Result<usize, JsError> {
        Ok(self.orders.pending().await?.len())
    }

    pub async fn close(&self) {
        self.client.close().await;
    }
}
