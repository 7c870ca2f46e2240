//! Bodies in a browser, as plain JavaScript values.

use std::collections::BTreeMap;

use js_sys::{Array, ArrayBuffer, JsString, Map, Reflect, Symbol};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_wasm_bindgen::Deserializer;
use wasm_bindgen::prelude::*;
use web_sys::Blob;

use super::serializer::Plain;
use crate::base::Value;
use crate::base::browser::parts;
use crate::client::format_rules::{LIST_AS_MAP, NOT_ITERABLE, WORD, deeper, describe};

type Error = serde_path_to_error::Error<serde_wasm_bindgen::Error>;

#[wasm_bindgen]
extern "C" {
    /// Calls `call`, and catches what JavaScript throws during it.
    #[wasm_bindgen(js_namespace = Reflect, js_name = apply, catch)]
    fn catching(call: &mut dyn FnMut(), this: &JsValue, arguments: &Array) -> Result<(), JsValue>;
}

/// The value, and its estimated size in bytes.
pub(crate) fn serialize<T: Serialize + ?Sized>(body: &T) -> Result<(Value, f64), String> {
    let value = serde_path_to_error::serialize(body, Plain).map_err(explain)?;
    size(&value, 0).map(|size| (Value(value), size))
}

pub(crate) fn deserialize<T: DeserializeOwned>(value: &Value) -> Result<T, String> {
    size(&value.0, 0)?;
    if let Some(body) = read(value) {
        return body.map_err(explain);
    }
    // A throw has lost the field. In this copy, the same field fails with an error.
    let copy = value.copy().unwrap_or_default();
    forbid_null_entries(&copy.0);
    Err(read::<T>(&copy).and_then(Result::err).map_or(LIST_AS_MAP.into(), |error| describe(error.path(), LIST_AS_MAP)))
}

/// `None`: serde-wasm-bindgen takes the items of a list for the entries of a map, and throws if one is null.
fn read<T: DeserializeOwned>(Value(value): &Value) -> Option<Result<T, Error>> {
    let mut body = None;
    let mut read = || body = Some(serde_path_to_error::deserialize(Deserializer::from(value.clone())));
    let _ = catching(&mut read, &JsValue::UNDEFINED, &Array::new());
    body
}

/// Gives each list with a null an iterator that fails. A list is iterated only if it is read as a map.
fn forbid_null_entries(value: &JsValue) {
    if !value.is_object() || ArrayBuffer::is_view(value) {
        return;
    }
    for part in parts(value) {
        if part.is_null_or_undefined() && value.is_array() {
            let _ = Reflect::set(value, &Symbol::iterator(), &Value(Map::new().into()).field("entries").0);
        }
        forbid_null_entries(&part);
    }
}

/// A cycle is too deep.
pub(crate) fn is_too_deep(value: &Value) -> bool {
    size(&value.0, 0).is_err()
}

pub(crate) fn text_object(fields: &BTreeMap<String, String>) -> Value {
    // Texts always serialize.
    Value(fields.serialize(Plain).unwrap_or_default())
}

fn explain(error: Error) -> String {
    let text = error.inner().to_string();
    // Anything else is the browser's TypeError for a value that can't be iterated.
    let problem = text.strip_prefix("Error: ").unwrap_or(NOT_ITERABLE);
    // Of a dump such as `JsValue(Object({"a":1}))`, only the kind is kept.
    let dump = problem.strip_prefix("invalid type: JsValue(").and_then(|rest| rest.rsplit_once("), expected "));
    let Some((dump, expected)) = dump else { return describe(error.path(), problem) };
    let kind = if dump.starts_with('[') { "Array" } else { dump.split(['(', ':']).next().unwrap_or(dump) };
    describe(error.path(), &format!("invalid type: {kind}, expected {expected}"))
}

/// The engine needs it to store a large body apart from its neighbours. It also checks the depth.
fn size(value: &JsValue, depth: u32) -> Result<f64, String> {
    if !value.is_object() {
        return Ok(value.dyn_ref::<JsString>().map_or(WORD, |text| 2.0 * f64::from(text.length())));
    }
    let depth = deeper(depth)?;
    let bytes = |field| Ok(Value(value.clone()).field(field).number().unwrap_or(WORD));
    if ArrayBuffer::is_view(value) || value.is_instance_of::<ArrayBuffer>() {
        bytes("byteLength")
    } else if value.is_instance_of::<Blob>() {
        bytes("size")
    } else {
        parts(value).iter().map(|part| Ok(WORD + size(&part, depth)?)).sum()
    }
}
