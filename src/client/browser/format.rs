//! Bodies in a browser, as plain JavaScript values.

use std::collections::BTreeMap;

use js_sys::{Array, ArrayBuffer, JsString, Map, Object, Set};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_wasm_bindgen::Deserializer;
use wasm_bindgen::prelude::*;
use web_sys::Blob;

use super::serializer::Plain;
use crate::base::Value;

/// As in serde_json. A deeper body, or one that contains itself, could overflow the stack.
const MAX_DEPTH: u32 = 128;

#[wasm_bindgen]
extern "C" {
    /// Calls `call`, and catches what JavaScript throws during it.
    #[wasm_bindgen(js_namespace = Reflect, js_name = apply, catch)]
    fn catching(call: &mut dyn FnMut(), this: &JsValue, arguments: &Array) -> Result<(), JsValue>;
}

/// The value, and its estimated size in bytes.
pub(crate) fn serialize<T: Serialize + ?Sized>(body: &T) -> Result<(Value, f64), String> {
    let value = serde_path_to_error::serialize(body, Plain).map_err(describe)?;
    size(&value, 0).map(|size| (Value(value), size))
}

pub(crate) fn deserialize<T: DeserializeOwned>(Value(value): &Value) -> Result<T, String> {
    size(value, 0)?;
    // serde-wasm-bindgen takes the items of a list for the entries of a map, and throws if one is null.
    let mut body = Err("it has a list where a map is expected".to_owned());
    let mut read = || body = serde_path_to_error::deserialize(Deserializer::from(value.clone())).map_err(describe);
    let _ = catching(&mut read, &JsValue::UNDEFINED, &Array::new());
    body
}

pub(crate) fn text_object(fields: &BTreeMap<String, String>) -> Value {
    // Texts always serialize.
    Value(fields.serialize(Plain).unwrap_or_default())
}

fn describe(error: serde_path_to_error::Error<serde_wasm_bindgen::Error>) -> String {
    let text = error.inner().to_string();
    // Anything else is the browser's TypeError for a value that can't be iterated.
    let problem = text.strip_prefix("Error: ").unwrap_or("invalid type, expected a list or a map");
    let is_inexact = problem.contains("floating point") && (problem.ends_with("u64") || problem.ends_with("i64"));
    let advice = if is_inexact { ". JavaScript must send a safe integer or a BigInt" } else { "" };
    let path = if error.path().iter().len() == 0 { String::new() } else { format!("{}: ", error.path()) };
    format!("{path}{problem}{advice}")
}

/// The engine needs it to store a large body apart from its neighbours. It also checks the depth.
fn size(value: &JsValue, depth: u32) -> Result<f64, String> {
    const WORD: f64 = 8.0;
    if !value.is_object() {
        return Ok(value.dyn_ref::<JsString>().map_or(WORD, |text| 2.0 * f64::from(text.length())));
    }
    if depth == MAX_DEPTH {
        return Err(format!("it contains itself, or is nested more than {MAX_DEPTH} levels deep"));
    }
    let bytes = |field| Ok(Value(value.clone()).field(field).number().unwrap_or(WORD));
    let parts = if ArrayBuffer::is_view(value) || value.is_instance_of::<ArrayBuffer>() {
        return bytes("byteLength");
    } else if value.is_instance_of::<Blob>() {
        return bytes("size");
    } else if value.is_instance_of::<Map>() || value.is_instance_of::<Set>() {
        Array::from(value)
    } else {
        Object::values(value.unchecked_ref::<Object>())
    };
    parts.iter().map(|part| Ok(WORD + size(&part, depth + 1)?)).sum()
}
