//! Converts between the package's plain objects and types that derive `Deserialize` or `Serialize`.
//!
//! Do not use `flatten`, `tag` or `untagged` on a type that is read and holds an [`Opaque`]. serde buffers such input
//! first, which would convert the body. Read the object once for each type instead.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_wasm_bindgen::{Deserializer, Serializer};
use wasm_bindgen::JsValue;

use crate::base::{Error, ErrorCode, Part, Result, Value};

/// A body, headers or another value that crosses by reference. serde does not look into it.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(transparent)]
pub(crate) struct Opaque(#[serde(with = "serde_wasm_bindgen::preserve")] pub(crate) JsValue);

impl From<&Value> for Opaque {
    fn from(value: &Value) -> Self {
        Self(value.0.clone())
    }
}

impl From<&Part> for Opaque {
    fn from(part: &Part) -> Self {
        Self(part.value().0)
    }
}

impl From<Opaque> for Value {
    fn from(opaque: Opaque) -> Self {
        Self(opaque.0)
    }
}

/// Reads the argument called `name`. A wrong type is an `InvalidArgument`. The package has checked each field by then,
/// with an error that names it.
pub(crate) fn read<T: DeserializeOwned>(value: &JsValue, name: &str) -> Result<T> {
    T::deserialize(Deserializer::from(value.clone()))
        .map_err(|error| Error::invalid_argument(name, &format!("can't be read ({})", problem(&error))))
}

/// As [`read`], for an argument that may be undefined or null.
pub(crate) fn read_or_default<T: DeserializeOwned + Default>(value: &JsValue, name: &str) -> Result<T> {
    if value.is_null_or_undefined() { Ok(T::default()) } else { read(value, name) }
}

/// Makes a plain object, with null for `None`. It fails only on a `u64` above 2^53, so a result that follows a commit
/// holds `f64`s for numbers that can be that large.
pub(crate) fn write(value: &impl Serialize) -> Result<JsValue> {
    const PLAIN: Serializer = Serializer::new().serialize_missing_as_null(true).serialize_maps_as_objects(true);
    value.serialize(&PLAIN).map_err(|error| {
        Error::new(ErrorCode::StorageCorrupt, format!("A stored number is too large: {}.", problem(&error)))
    })
}

fn problem(error: &serde_wasm_bindgen::Error) -> String {
    error.to_string().trim_start_matches("Error: ").to_owned()
}
