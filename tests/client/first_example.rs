//! The first example of docs/rust.md.

type Order = String;

async fn send(order: Order) -> Result<(), String> {
    Err(format!("no connection for the {order}"))
}

#[wasm_bindgen_test::wasm_bindgen_test]
async fn an_order_that_is_not_sent_stays_in_the_list_with_its_reason() -> pocket_broker::client::Result<()> {
    let order = Order::from("soup");
    use pocket_broker::prelude::*;

    let client = Client::builder("shop").open().await?;
    let orders = client.queue::<Order>("orders").await?;
    let worker = orders.activate(async |order| send(order).await.map_err(HandlerError::retry_later));
    orders.enqueue(&order).key("table-7").await?;
    let mut unsent = orders.watch();

    while unsent.next().await.unwrap()?[0].state != PendingState::Retrying {}
    worker.stop().await;
    assert_eq!(orders.pending().await?[0].last_error.as_deref(), Some("no connection for the soup"));
    client.close().await;
    Client::delete("shop").await
}
