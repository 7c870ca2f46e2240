use std::collections::BTreeMap;
use std::pin::pin;

use futures_util::FutureExt;
use futures_util::future::{Either, select};
use wasm_bindgen::JsValue;
use wasm_bindgen_futures::JsFuture;

use crate::support::*;

/// A body as JavaScript sees it.
#[derive(Serialize, Deserialize)]
struct Js(#[serde(with = "serde_wasm_bindgen::preserve")] JsValue);

fn js(expression: &str, body: &JsValue) -> JsValue {
    js_sys::Function::new_with_args("body", &format!("return {expression}")).call1(&JsValue::NULL, body).unwrap()
}

fn random_name() -> String {
    format!("client-{}", js_sys::Math::random())
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Order {
    ids: Vec<u64>,
    extras: BTreeMap<String, u32>,
    next: Option<Box<Order>>,
}

#[apply(mount)]
async fn javascript_sees_plain_objects_and_a_bigint_only_where_a_number_would_round(shop: Shop) -> Result<()> {
    let order = Order { ids: vec![(1 << 53) - 1, 1 << 53], extras: [("salt".into(), 1)].into(), next: None };
    shop.client.queue("orders").await?.enqueue(&order).await?;
    let Js(body) = shop.client.queue("orders").await?.pending().await?.remove(0).body?;
    assert_eq!(
        js("JSON.stringify(body, (_, value) => typeof value === 'bigint' ? `${value}n` : value)", &body),
        r#"{"ids":[9007199254740991,"9007199254740992n"],"extras":{"salt":1},"next":null}"#
    );
    Ok(())
}

#[apply(mount)]
async fn no_value_of_javascript_stops_a_worker(shop: Shop) -> Result<()> {
    let name = random_name();
    let client = Client::builder(&name).on_critical_error(shop.errors.writer()).open().await?;
    let orders = client.queue::<Order>("orders").keep_outcomes(secs(60)).await?;
    let (_worker, raw) = (orders.activate(async |_| {}), pocket_broker::engine::BrowserBroker::open(&name).await?);
    for (body, problem) in [
        ("undefined", "expected struct Order"),
        ("{ ids: [2 ** 53] }", "expected u64. JavaScript must send a safe integer or a BigInt."),
        ("{ ids: [2n ** 64n] }", "ids[0]: Couldn't deserialize u64"),
        ("{ ids: null }", "ids: invalid type"),
        ("{ ids: new Date() }", "ids: invalid type"),
        ("{ extras: [null] }", "a list where a map is expected"),
        ("(body = {}, body.next = body)", "it contains itself"),
    ] {
        let message = raw.message("DEFAULT", js(body, &JsValue::NULL));
        let id = message.id.to_string().parse()?;
        raw.enqueue("orders", vec![message], Default::default()).await?;
        let OutcomeState::<()>::Failed(error) = orders.outcome(id).await?.state else { panic!("{body} was handled") };
        assert_has(error, problem);
    }
    assert_eq!(orders.outcome(orders.enqueue(&Order::default()).await?).await?.state, OutcomeState::Done(()));
    Client::delete(name).await?;
    assert_has(&shop.errors.take()[0], "its database was deleted");
    Ok(())
}

#[apply(mount)]
async fn a_blob_is_stored_and_outlasts_its_client(_: Shop) -> Result<()> {
    let name = random_name();
    let photos = async || Client::builder(&name).on_critical_error(drop).open().await?.queue::<Js>("photos").await;
    photos().await?.enqueue(&Js(js("new Blob([new Uint8Array(100000)])", &JsValue::NULL))).await?;
    assert_eq!(js("body.size", &photos().await?.pending().await?.remove(0).body?.0), 100_000);
    Client::delete(name).await
}

#[apply(mount)]
async fn an_open_that_was_dropped_does_not_block_the_next(shop: Shop) -> Result<()> {
    let name = random_name();
    let builder = Client::builder(&name).clock(&shop.clock);
    assert!(builder.clone().open().now_or_never().is_none());
    let client = builder.open().await?;
    assert_has(Client::builder(&name).open().await.unwrap_err(), "`clock` differs");
    client.close().await;
    Client::delete(name).await
}

#[apply(mount)]
async fn an_error_converts_into_a_javascript_error(shop: Shop) -> Result<()> {
    let error = shop.orders.enqueue(&1).replace().await.unwrap_err();
    assert_eq!(js("body instanceof Error && body.message", &error.clone().into()), error.to_string());
    Ok(())
}

/// A handler whose first attempt evaluates `event`, waits for the storage, and fails. The second succeeds.
fn failing_once(
    orders: &Queue<u32>,
    event: &'static str,
    error: HandlerError,
) -> impl AsyncFn(u32) -> Result<(), HandlerError> + use<> {
    let orders = orders.clone();
    let error = std::cell::Cell::new(Some(error));
    async move |_| {
        let Some(error) = error.take() else { return Ok(()) };
        js(event, &JsValue::NULL);
        orders.pending().await?;
        Err(error)
    }
}

#[apply(mount)]
async fn a_worker_skips_the_wait_after_an_attempt_during_which_the_page_resumed(shop: Shop) -> Result<()> {
    for event in ["dispatchEvent(new Event('online'))", "document.dispatchEvent(new Event('visibilitychange'))"] {
        let _worker = shop.orders.activate(failing_once(&shop.orders, event, HandlerError::retry_later("offline")));
        shop.orders.enqueue(&1).await?;
        assert_eq!(shop.states().await, [], "{event}");
    }
    Ok(())
}

#[apply(mount)]
async fn a_worker_keeps_an_attempt_that_fails_during_a_navigation(_: Shop) -> Result<()> {
    let name = random_name();
    let client = Client::builder(&name).on_critical_error(drop).open().await?;
    let orders = client.queue::<u32>("orders").keep_outcomes(secs(60)).await?;
    let event = "dispatchEvent(new Event('beforeunload'))";
    let _worker = orders.activate(failing_once(&orders, event, HandlerError::give_up("aborted")));
    assert_eq!(orders.outcome(orders.enqueue(&1).await?).await?.state, OutcomeState::Done(()));
    Client::delete(name).await
}

#[apply(mount)]
async fn a_delete_waits_for_a_tab_that_keeps_the_database_open(_: Shop) -> Result<()> {
    let name = random_name();
    let open = "new Promise((opened) => indexedDB.open(body).onsuccess = (event) => opened(event.target.result))";
    let frozen = JsFuture::from(js_sys::Promise::from(js(open, &name.as_str().into()))).await.unwrap();
    let mut delete = pin!(Client::delete(&name));
    // An open waits behind the delete, and gives up after five seconds.
    for _ in 0..2 {
        let Either::Right((opened, _)) = select(&mut delete, pin!(Client::builder(&name).open())).await else {
            panic!("the delete has not waited");
        };
        assert_eq!(opened.unwrap_err().code(), ErrorCode::UpgradeBlocked);
    }
    js("body.close()", &frozen);
    delete.await?;
    // It was no broker's database, so this works only if it is gone.
    Client::builder(&name).open().await?.close().await;
    Client::delete(&name).await
}

#[apply(mount)]
async fn a_unit_variant_is_an_empty_message_type_for_javascript(_: Shop) -> Result<()> {
    #[derive(Serialize, Deserialize)]
    enum Step {
        Cook(u32),
        Stop,
    }
    let name = random_name();
    let client = Client::builder(&name).on_critical_error(drop).open().await?;
    let kitchen = client.service("Kitchen").accepts(Contract::<Step, Step>::new("Cooking")).await?;
    kitchen.begin_dialog("Kitchen").await?.send(&Step::Stop).await?;
    let DialogEvent::Message(Js(body)) = kitchen.select().await?[0].message()?.body else { panic!("no message") };
    assert!(body.is_undefined());
    let raw = pocket_broker::engine::BrowserBroker::open(&name).await?;
    assert_eq!(["Cook", "Stop"].map(|name| raw.validation_of(name).unwrap().letter()), ["N", "E"]);
    Client::delete(name).await
}

#[apply(mount)]
async fn no_error_counts_while_the_browser_is_offline(shop: Shop) -> Result<()> {
    shop.orders.enqueue(&1).await?;
    js("Object.defineProperty(navigator, 'onLine', { value: false, configurable: true })", &JsValue::NULL);
    let _worker = shop.orders.activate(shop.handler(|_| Err::<(), _>("Failed to fetch")));
    shop.clock.advance(secs(600)).await;
    js("delete navigator.onLine", &JsValue::NULL);
    assert_eq!(shop.states().await, [(1, PendingState::Retrying)]);
    shop.clock.advance(secs(600)).await;
    assert_eq!(shop.states().await, [(1, PendingState::Failed)]);
    Ok(())
}
