//! A delayed message as a plain object, which a custom store can put into IndexedDB.

use std::collections::BTreeMap;
use std::rc::Rc;

use serde::{Deserialize, Serialize};
use wasm_bindgen::JsValue;

use super::serializer::Plain;
use crate::base::{Body, Value};
use crate::client::delayed::DelayedMessage;
use crate::client::id::MessageId;
use crate::model;
use crate::web::convert::{Opaque, read};

/// Applications store this, so fields may be added with a default, but not changed.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Record {
    message_id: MessageId,
    destination: Rc<str>,
    time: f64,
    number_of_retries: u64,
    headers: Option<Opaque>,
    properties: BTreeMap<Rc<str>, Rc<str>>,
    #[serde(default)]
    body: Opaque,
    packing: u32,
    size: f64,
}

/// A plain object. A store can index its `messageId`, and its `time` in milliseconds since 1970.
impl From<DelayedMessage> for JsValue {
    fn from(DelayedMessage(message): DelayedMessage) -> Self {
        let record = Record {
            message_id: MessageId::of(&message.message_id),
            destination: message.destination,
            time: message.time,
            number_of_retries: message.number_of_retries,
            headers: message.headers.as_ref().map(Opaque::from),
            properties: message.properties.into_iter().collect(),
            body: Opaque::from(&message.body.value),
            packing: message.body.packing,
            size: message.body.size,
        };
        // None of its fields can fail to serialize.
        record.serialize(Plain).unwrap_or_default()
    }
}

/// Reads what `JsValue::from` has made. If a store fetches anything else, the broker moves that to the error queue.
impl From<JsValue> for DelayedMessage {
    fn from(value: JsValue) -> Self {
        let Ok(record) = read::<Record>(&value, "message") else {
            let value = Value(value);
            let id = value.field("messageId").text().unwrap_or_default();
            return Self(model::DelayedMessage {
                body: Body::small(value),
                ..model::DelayedMessage::with_id(id.into())
            });
        };
        Self(model::DelayedMessage {
            message_id: record.message_id.text(),
            destination: record.destination,
            time: record.time,
            headers: record.headers.map(|headers| Value::from(headers).into()),
            properties: record.properties.into_iter().collect(),
            body: Body { value: Value::from(record.body).into(), packing: record.packing, size: record.size },
            number_of_retries: record.number_of_retries,
        })
    }
}
