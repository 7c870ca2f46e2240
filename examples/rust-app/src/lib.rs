//! A counter orders dishes and a kitchen cooks them, in the same tab or in different ones.
#![cfg(target_arch = "wasm32")]

use pocket_broker::prelude::*;
use wasm_bindgen::prelude::*;

/// Orders a dish and returns the kitchen's answer.
#[wasm_bindgen]
pub async fn order(dish: String) -> Result<String, JsError> {
    let client = Client::builder("shop").open().await?;
    let counter = client.service::<String>("Counter").await?;
    let dialog = counter.begin_dialog("Kitchen").await?;
    dialog.send(&dish).await?;
    let answer = dialog.receive().timeout(Duration::from_secs(60)).await?;
    dialog.end().await?;
    match answer.map(|answer| answer.body) {
        Some(DialogEvent::Message(text)) => Ok(text),
        _ => Err(JsError::new("The kitchen has not answered.")),
    }
}

/// Starts to answer orders, for as long as the page is open.
#[wasm_bindgen]
pub async fn cook() -> Result<(), JsError> {
    let client = Client::builder("shop").open().await?;
    let kitchen = client.service::<String>("Kitchen").retention(true).await?;
    let worker = kitchen.clone().activate_with(async move |message, tx| {
        let dialog = kitchen.conversation(message.conversation);
        match message.body {
            DialogEvent::Message(_) => tx.begin_timer(&dialog, "cooked", Duration::from_secs(1)).await?,
            DialogEvent::Timer(_) => {
                // Retention has kept the order, even if the page was reloaded meanwhile.
                for row in tx.retained(&dialog).await? {
                    if let DialogEvent::Message(dish) = row.message::<String>()?.body {
                        tx.send(&dialog, &format!("Your {dish} is ready")).await?;
                    }
                }
                tx.end(&dialog).await?;
            }
            _ => tx.end(&dialog).await?,
        }
        Ok(())
    });
    worker.detach();
    Ok(())
}
