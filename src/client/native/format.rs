//! Bodies outside a browser, as MessagePack. Like a JavaScript value, and unlike JSON, it keeps bytes, NaN and any map key.

use std::collections::BTreeMap;

use num_traits::ToPrimitive;
use rmp_serde::decode::Error;
use rmp_serde::{Deserializer, Serializer};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::base::Value;

const NIL: u8 = 0xc0;

/// The value, and its size in bytes.
pub(crate) fn serialize<T: Serialize + ?Sized>(body: &T) -> Result<(Value, f64), String> {
    let mut bytes = Vec::new();
    let mut serializer = Serializer::new(&mut bytes).with_struct_map().with_human_readable();
    serde_path_to_error::serialize(body, &mut serializer).map_err(|error| error.to_string())?;
    Ok((Value::from_bytes(&bytes), bytes.len().to_f64().unwrap_or_default()))
}

pub(crate) fn deserialize<T: DeserializeOwned>(value: &Value) -> Result<T, String> {
    let bytes = value.bytes().unwrap_or_else(|| vec![NIL]);
    let mut deserializer = Deserializer::new(bytes.as_slice()).with_human_readable();
    serde_path_to_error::deserialize(&mut deserializer).map_err(|error| match error.inner() {
        // Its text is about MessagePack, which the application does not know of.
        mismatch @ Error::TypeMismatch(_) => error.to_string().replace(&mismatch.to_string(), "invalid type"),
        _ => error.to_string(),
    })
}

pub(crate) fn text_object(fields: &BTreeMap<String, String>) -> Value {
    Value::Object(fields.iter().map(|(name, text)| (name.as_str().into(), text.as_str().into())).collect())
}
