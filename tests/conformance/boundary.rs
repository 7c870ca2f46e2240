//! What `RawBroker` does with an argument of the wrong type. The package checks first, so `tests/js` can't show it.

use js_sys::{Array, Function, JSON, Promise};
use pocket_broker::engine::RawBroker;
use pocket_broker::engine::body::Value;
use wasm_bindgen::convert::TryFromJsValue;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use wasm_bindgen_test::wasm_bindgen_test;

fn json(text: &str) -> JsValue {
    JSON::parse(text).expect("the text is JSON")
}

fn open(options: &str) -> Promise {
    let ignore = || Closure::<dyn Fn()>::new(|| {}).into_js_value().unchecked_into::<Function>();
    RawBroker::open("boundary".to_owned(), json(options), ignore(), ignore())
}

#[wasm_bindgen_test]
async fn a_wrong_type_is_an_invalid_argument_that_names_it() {
    let broker = JsFuture::from(open(r#"{"storage": "memory"}"#)).await.expect("it opens");
    let broker = RawBroker::try_from_js_value(broker).expect("it is a broker");
    let enqueue = |options| {
        broker.enqueue("error".into(), Array::of1(&1.into()), None, vec![8.0], JsValue::UNDEFINED, &json(options), None)
    };
    let calls = [
        ("options", open(r#"{"storage": "disk"}"#)),
        ("options", open(r#"{"storage": "memory", "delayed": {"numberOfRetries": "3"}}"#)),
        ("definitions", broker.define(json(r#"{"queues": [["work", {"maxRows": "9"}]]}"#))),
        ("options", broker.beginDialog(&json("7"))),
        ("options", broker.receive("error".into(), json(r#"{"top": "1"}"#), None)),
        ("options", enqueue(r#"{"ordered": "no"}"#)),
        ("filter", broker.count("error".into(), json(r#"{"status": [1, "2"]}"#))),
    ];
    for (argument, call) in calls {
        let error = Value(JsFuture::from(call).await.expect_err(argument));
        assert_eq!(error.field("code").text().as_deref(), Some("InvalidArgument"), "{argument}");
        let message = error.field("message").text().expect("a message");
        assert!(message.starts_with(&format!("`{argument}` can't be read (")), "{message}");
    }
    let stored = JsFuture::from(broker.count("error".into(), JsValue::UNDEFINED)).await.expect("it counts");
    assert_eq!(stored.as_f64(), Some(0.0));
    JsFuture::from(broker.close()).await.expect("it closes");
}
