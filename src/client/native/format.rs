//! Bodies outside a browser. They are written, measured and read as in a browser, so that a native test has the same result.

use std::collections::BTreeMap;
use std::fmt::Display;

use num_traits::ToPrimitive;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::serializer::Plain;
use crate::base::Value;
use crate::client::format_rules::{WORD, deeper, describe};
use crate::client::shape::{Shape, pairs};

/// The value, and its estimated size in bytes.
pub(crate) fn serialize<T: Serialize + ?Sized>(body: &T) -> Result<(Value, f64), String> {
    let value = serde_path_to_error::serialize(body, Plain).map_err(explain)?;
    size(value.clone(), 0).map(|size| (value, size))
}

pub(crate) fn deserialize<T: DeserializeOwned>(value: &Value) -> Result<T, String> {
    serde_path_to_error::deserialize(Shape::from(value.clone())).map_err(explain)
}

pub(crate) fn is_too_deep(value: &Value) -> bool {
    size(value.clone(), 0).is_err()
}

pub(crate) fn text_object(fields: &BTreeMap<String, String>) -> Value {
    // Texts always serialize.
    fields.serialize(Plain).unwrap_or_default()
}

fn explain(error: serde_path_to_error::Error<impl Display>) -> String {
    describe(error.path(), &error.inner().to_string())
}

/// It also checks the depth.
fn size(value: Value, depth: u32) -> Result<f64, String> {
    let parts = match value.into() {
        Shape::Text(text) => return Ok(2.0 * text.encode_utf16().count().to_f64().unwrap_or_default()),
        Shape::Bytes(bytes) => return deeper(depth).map(|_| bytes.len().to_f64().unwrap_or_default()),
        Shape::List(items) => items,
        Shape::Object(fields) => fields.into_iter().map(|(_, value)| value).collect(),
        Shape::Map(entries) => pairs(entries),
        _ => return Ok(WORD),
    };
    let depth = deeper(depth)?;
    parts.into_iter().map(|part| Ok(WORD + size(part, depth)?)).sum()
}
