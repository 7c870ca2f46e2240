#![cfg(target_arch = "wasm32")]

use orders::{Answer, Order, place, start_sending};
use pocket_broker::prelude::*;
use wasm_bindgen_test::{wasm_bindgen_test, wasm_bindgen_test_configure};

wasm_bindgen_test_configure!(run_in_browser);

#[wasm_bindgen_test]
async fn an_order_is_sent_on_the_next_visit() -> Result<(), ClientError> {
    let client = Client::builder("next-visit").open().await?;
    let id = place(&client.queue("orders").await?, &Order { table: 7, dish: "soup".into() }).await?;
    client.close().await;

    let client = Client::builder("next-visit").open().await?;
    let orders = client.queue("orders").keep_outcomes(Duration::from_secs(60)).await?;
    let _worker = start_sending(&orders, async |id, _| Ok((201, Some(Answer::Accepted(id)))));
    assert_eq!(orders.outcome(id).await?.state, OutcomeState::Done(()));
    Ok(())
}
