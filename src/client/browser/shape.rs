//! JavaScript's values in a browser. Whatever would not convert back unchanged is `Shape::Other`.

use js_sys::{Array, BigInt, JsString, Map, Object};
use wasm_bindgen::prelude::*;

use crate::base::Value;
use crate::client::shape::Shape;

impl From<Value> for Shape {
    fn from(value: Value) -> Self {
        let Value(js) = &value;
        let names = || Object::keys(js.unchecked_ref::<Object>());
        let is_unicode = |text: &JsValue| text.unchecked_ref::<JsString>().is_valid_utf16();
        match kind(js).as_str() {
            "Undefined" => Self::Undefined,
            "Null" => Self::Null,
            _ if let Some(flag) = value.boolean() => Self::Bool(flag),
            _ if let Some(number) = value.number() => Self::Number(number),
            _ if let Some(integer) = js.dyn_ref::<BigInt>() => Self::BigInt(format!("{integer}").into()),
            // Rust gets a lone surrogate as U+FFFD.
            _ if let Some(text) = value.text() => {
                if *js == text {
                    Self::Text(text.into())
                } else {
                    Self::Other("string with a lone surrogate".into())
                }
            }
            "Uint8Array" if let Some(bytes) = value.bytes() => Self::Bytes(bytes),
            "Array" if is_dense(&Value(names().into()), value.len()) => Self::List(value.items()),
            "Array" => Self::Other("Array with holes or named fields".into()),
            "Object" if names().iter().all(|name| is_unicode(&name)) => {
                Self::Object(value.entries().unwrap_or_default())
            }
            "Object" => Self::Other("name with a lone surrogate".into()),
            "Map" => Self::Map(Array::from(js).iter().map(Value).map(|pair| (pair.item(0), pair.item(1))).collect()),
            other => Self::Other(other.into()),
        }
    }
}

impl From<Shape> for Value {
    fn from(shape: Shape) -> Self {
        match shape {
            Shape::Undefined | Shape::Other(_) => Self::undefined(),
            Shape::Null => Self::null(),
            Shape::Bool(flag) => flag.into(),
            Shape::Number(number) => number.into(),
            Shape::BigInt(digits) => Self(digits.parse::<BigInt>().map(Into::into).unwrap_or_default()),
            Shape::Text(text) => Self::from(&*text),
            Shape::Bytes(bytes) => Self::from_bytes(&bytes),
            Shape::List(items) => Self::list(items),
            Shape::Object(fields) => {
                let fields = map(fields.into_iter().map(|(name, value)| (Self::from(&*name), value)));
                Self(Object::from_entries(&fields).unwrap_or_default().into())
            }
            Shape::Map(entries) => Self(map(entries).into()),
        }
    }
}

/// Such as "Blob". Unlike `instanceof`, it is right for a value of another realm.
fn kind(value: &JsValue) -> String {
    let to_string: js_sys::Function = Value(Object::new().into()).field("toString").0.unchecked_into();
    let tag = to_string.call0(value).ok().and_then(|tag| tag.as_string()).unwrap_or_default();
    tag.trim_start_matches("[object ").trim_end_matches(']').into()
}

/// Indexes come first among an array's names, so the last name tells whether all are indexes.
fn is_dense(names: &Value, length: usize) -> bool {
    names.len() == length && length.checked_sub(1).is_none_or(|last| names.item(last).text() == Some(last.to_string()))
}

fn map(entries: impl IntoIterator<Item = (Value, Value)>) -> Map {
    let map = Map::new();
    for (key, value) in entries {
        map.set(&key.0, &value.0);
    }
    map
}
