//! A counter orders dishes and a kitchen confirms them, in the same tab or in different ones.
#![cfg(target_arch = "wasm32")]

use pocket_broker::definitions::{DEFAULT, Definitions, QueueOptions, ServiceOptions};
use pocket_broker::{BeginDialog, BrowserBroker, EndOptions, ReceiveOptions, Rows};
use wasm_bindgen::prelude::*;

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(js_namespace = console)]
    fn log(text: &str);
}

async fn open_shop() -> Result<BrowserBroker, JsError> {
    let broker = BrowserBroker::open("shop").await?;
    let queue = |name: &str| (name.into(), QueueOptions::default());
    let service = |queue: &str| ServiceOptions { queue: Some(queue.into()), contracts: vec![DEFAULT.into()] };
    let queues = vec![queue("counter"), queue("kitchen")];
    let services = vec![("Counter".into(), service("counter")), ("Kitchen".into(), service("kitchen"))];
    broker.define(Definitions { queues, services, ..Default::default() }).await?;
    Ok(broker)
}

fn wait_for_one() -> ReceiveOptions {
    ReceiveOptions { top: Some(1.0), timeout: Some(f64::INFINITY), ..Default::default() }
}

/// Orders a dish and returns the kitchen's answer.
#[wasm_bindgen]
pub async fn order(dish: String) -> Result<Option<String>, JsError> {
    let broker = open_shop().await?;
    let options = BeginDialog { from: "Counter".into(), to: "Kitchen".into(), ..Default::default() };
    let dialog = broker.begin_dialog(options).await?.handle;
    broker.send(vec![dialog.clone()], vec![broker.message(DEFAULT, dish)], None).await?;

    let options = ReceiveOptions { conversation: Some(dialog.clone()), ..wait_for_one() };
    let answers = broker.receive("counter", options, None).await?;
    broker.end_conversation(&dialog, EndOptions::default()).await?;
    Ok(answers.iter().flat_map(Rows::messages).find_map(|answer| answer.body.text()))
}

/// Answers orders for as long as the page is open.
#[wasm_bindgen]
pub async fn cook() -> Result<(), JsError> {
    let broker = open_shop().await?;
    broker.on_change(|queues| log(&format!("changed: {}", queues.join(", "))));
    loop {
        // A transaction that is dropped rolls back, so an error leaves the order in its queue.
        let tx = broker.begin()?;
        for order in tx.receive("kitchen", wait_for_one()).await?.iter().flat_map(Rows::messages) {
            if let Some(dish) = order.body.text() {
                let answer = broker.message(DEFAULT, format!("Your {dish} is ready"));
                tx.send(vec![order.conversation_handle.clone()], vec![answer]).await?;
            }
            tx.end_conversation(&order.conversation_handle, EndOptions::default()).await?;
        }
        tx.commit().await?;
    }
}
