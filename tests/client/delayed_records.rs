//! Delayed messages that a store saves with serde.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ffi::CString;
use std::rc::Rc;
use std::time::SystemTime;

use pocket_broker::client::{DelayedMessage, DelayedStore};
use serde_json::{Error, Value as Json, from_str, json, to_string};

use crate::formats::{reloaded, stored};
use crate::support::*;

const ID: &str = "3f0c1b9e-7d52-4a86-9c11-5e2d8a4b6f01";

/// Applications keep such records, so this one must stay readable.
const SAMPLE: &str = r#"{"v1":{"messageId":"3f0c1b9e-7d52-4a86-9c11-5e2d8a4b6f01","destination":"orders",
    "time":"1893456060000","numberOfRetries":0,"headers":[{"object":["waiter"]},{"text":"3"}],
    "properties":{"key":"a","messageType":"DEFAULT","priority":"5"},
    "body":[{"list":4},{"bigInt":"18446744073709551615"},{"number":"NaN"},{"bytes":[255]},{"map":1},{"bool":true},"null"],
    "packing":0,"size":"89"}}"#;

type Order = (u64, f64, CString, BTreeMap<bool, ()>);

fn order() -> Order {
    (u64::MAX, f64::NAN, c"\xff".into(), [(true, ())].into())
}

#[derive(Clone, Default)]
struct JsonStore(Rc<RefCell<BTreeMap<MessageId, String>>>);

impl JsonStore {
    async fn open(&self, shop: &Shop) -> Result<Client> {
        let builder = Client::builder("shop").in_memory().clock(&shop.clock).on_critical_error(shop.errors.writer());
        builder.delayed_store(self.clone()).open().await
    }
}

impl DelayedStore for JsonStore {
    type Error = Error;

    async fn store(&self, message: DelayedMessage) -> Result<bool, Error> {
        Ok(self.0.borrow_mut().insert(message.id(), to_string(&message)?).is_none())
    }

    fn is_unrecoverable(error: &Error) -> bool {
        error.is_data()
    }

    async fn remove(&self, id: MessageId) -> Result<bool, Error> {
        Ok(self.0.borrow_mut().remove(&id).is_some())
    }

    async fn increment_failure_count(&self, id: MessageId, _: SystemTime) -> Result<bool, Error> {
        panic!("the dispatch of {id} has failed")
    }

    async fn next(&self) -> Result<Option<SystemTime>, Error> {
        Ok(self.list().await?.iter().map(DelayedMessage::due_at).min())
    }

    async fn fetch_next_due(&self, at: SystemTime) -> Result<Option<DelayedMessage>, Error> {
        Ok(self.list().await?.into_iter().find(|message| message.due_at() <= at))
    }

    async fn release(&self, _: MessageId) -> Result<(), Error> {
        Ok(())
    }

    async fn list(&self) -> Result<Vec<DelayedMessage>, Error> {
        self.0.borrow().values().map(|text| from_str(text)).collect()
    }
}

#[apply(mount)]
async fn a_message_is_saved_as_the_sample(shop: Shop) -> Result<()> {
    let store = JsonStore::default();
    let orders = store.open(&shop).await?.queue("orders").await?;
    let id = orders.enqueue(&order()).key("a").header("waiter", "3").delay(secs(60)).await?;
    shop.clock.advance(secs(1)).await;
    assert_eq!(store.0.borrow()[&id].replace(&id.to_string(), ID), SAMPLE.replace("\n    ", ""));
    Ok(())
}

#[apply(mount)]
async fn the_sample_is_delivered(shop: Shop) -> Result<()> {
    let store = JsonStore::default();
    store.0.borrow_mut().insert(ID.parse()?, SAMPLE.into());
    let orders = store.open(&shop).await?.queue::<Order>("orders").await?;
    shop.clock.advance(secs(60)).await;
    let found = orders.pending_matching(Filter::key("a")).await?.remove(0);
    assert_eq!((found.id, found.state, &*found.headers["waiter"]), (ID.parse()?, PendingState::Ready, "3"));
    assert_eq!(format!("{:?}", found.body?), format!("{:?}", order()));
    assert!(store.0.borrow().is_empty());
    Ok(())
}

#[apply(mount)]
async fn a_failure_and_a_large_body_are_kept(shop: Shop) -> Result<()> {
    let (body, later) = ("large ".repeat(6_000), shop.client.now() + secs(9));
    let mut message = stored(&shop, json!(body)).await?;
    message.record_failure(later);
    let message = reloaded(&message);
    assert_eq!((message.number_of_retries(), message.due_at(), message.body()), (1, later, Ok(body)));
    Ok(())
}

#[apply(mount)]
async fn a_failed_message_is_cancelled_while_the_store_fails_to_list(shop: Shop) -> Result<()> {
    let store = JsonStore::default();
    let client = store.open(&shop).await?;
    let id = client.queue("orders").await?.enqueue(&1).time_to_live(secs(1)).await?;
    shop.clock.advance(secs(1)).await;
    store.0.borrow_mut().insert(ID.parse()?, "no JSON".into());
    assert_eq!(client.queue::<u32>("error").await?.cancel(id).await?, 1);
    Ok(())
}

#[apply(mount)]
async fn a_newer_or_damaged_record_is_refused(_: Shop) -> Result<()> {
    let with_body = |body| {
        let mut record: Json = from_str(SAMPLE).unwrap();
        record["v1"]["body"] = body;
        record
    };
    for (record, problem) in [
        (json!({ "v2": { "body": 1 } }), r#"VersionTooNew: the delayed message has the format "v2""#),
        (json!({}), "missing field `v1`"),
        (with_body(json!([{ "list": u32::MAX }, "null"])), "6f01 is damaged: a value is missing"),
        (with_body(json!(["undefined", "null"])), "a value is left over"),
        (with_body(json!([{ "bigInt": "0x1" }])), r#""0x1" is not an integer"#),
        (with_body(json!([{ "number": "" }])), "cannot parse float"),
        (with_body(vec![json!({ "list": 1 }); 200].into()), "more than 128 levels deep"),
    ] {
        assert_has(from_str::<DelayedMessage>(&record.to_string()).unwrap_err(), problem);
    }
    Ok(())
}

#[cfg(target_arch = "wasm32")]
mod javascript {
    use js_sys::{Reflect, eval};
    use wasm_bindgen::JsValue;
    use wasm_bindgen_test::wasm_bindgen_test;

    use super::*;

    #[wasm_bindgen_test]
    fn a_value_is_saved_exactly_or_not_at_all() {
        let with_body = |body: &str| {
            let object = JsValue::from(from_str::<DelayedMessage>(SAMPLE).unwrap());
            Reflect::set(&object, &"body".into(), &eval(&format!("[{body}]")).unwrap()).unwrap();
            DelayedMessage::from(object)
        };
        assert_eq!(
            json!(reloaded(&with_body("undefined, -(10n ** 40n), new Map([['\\ufffd', []]])")))["v1"]["body"],
            json!([{ "list": 3 }, "undefined", { "bigInt": format!("-1{:040}", 0) }, { "map": 1 }, { "text": "\u{fffd}" }, { "list": 0 }])
        );
        for (body, problem) in [
            ("{ photo: new Blob([]) }", "6f01 can't be saved: it has a JavaScript Blob"),
            ("new Date()", "Date"),
            ("new Set()", "Set"),
            ("new ArrayBuffer(1)", "ArrayBuffer"),
            ("new Int8Array(1)", "Int8Array"),
            ("new Number(1)", "Number"),
            ("'\\ud800'", "string with a lone surrogate"),
            ("{ '\\ud800': 1 }", "name with a lone surrogate"),
            ("[, 1]", "holes"),
            ("Object.assign([, 1], { a: 1 })", "named fields"),
            ("(list => (list.push(list), list))([])", "it contains itself"),
        ] {
            assert_has(to_string(&with_body(body)).unwrap_err(), problem);
        }
    }

    #[wasm_bindgen_test]
    async fn a_blob_fails_with_its_reason_and_holds_up_no_other_message() -> Result<()> {
        #[derive(Serialize, Deserialize)]
        struct Js(#[serde(with = "serde_wasm_bindgen::preserve")] JsValue);

        let shop = Shop::open().await;
        let photos = JsonStore::default().open(&shop).await?.queue("photos").await?;
        photos.enqueue(&Js(eval("new Blob(['a'])").unwrap())).key("a").delay(secs(50)).await?;
        photos.enqueue(&Js(JsValue::NULL)).key("b").delay(secs(50)).await?;
        shop.clock.advance(secs(50)).await;
        assert_has(photos.pending().await?.remove(0).last_error.unwrap(), "it has a JavaScript Blob");
        for (key, state) in [("a", PendingState::Failed), ("b", PendingState::Ready)] {
            assert_eq!(photos.pending_matching(Filter::key(key)).await?[0].state, state);
        }
        Ok(())
    }
}
