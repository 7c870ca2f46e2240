//! Bodies and headers, to and from the engine's values.

use std::any::type_name;
use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::{ClientError, Result};
use super::platform::format;
use crate::base::{Body, ErrorCode, Ids, Value};
use crate::model::{DEFAULT, OutgoingMessage};

/// The packings of the npm package that Rust can read: see `pkg/src/body/blobs.ts`.
const AS_IS: u32 = 0;
const WITH_BYTES: u32 = 1;

pub(super) fn encode<T: Serialize + ?Sized>(body: &T) -> Result<Body> {
    let (value, size) = format::serialize(body).map_err(|problem| {
        let text = format!("This `{}` can't be serialized: {problem}.", type_name::<T>());
        ClientError::new(ErrorCode::NotCloneable, text)
    })?;
    Ok(Body { value: value.into(), packing: AS_IS, size })
}

pub(super) fn decode<T: DeserializeOwned>(value: &Value, packing: u32) -> Result<T> {
    decode_named("body", value, packing)
}

/// `name` is what the error calls the value.
pub(super) fn decode_named<T: DeserializeOwned>(name: &str, value: &Value, packing: u32) -> Result<T> {
    let body = match packing {
        AS_IS => format::deserialize(value),
        WITH_BYTES => format::deserialize(&value.field("value")),
        _ => Err("it is still in the staging store of a JavaScript outbox".into()),
    };
    body.map_err(|problem| {
        let text = format!("The {name} can't be read as `{}`: {problem}.", type_name::<T>());
        ClientError::new(ErrorCode::ValidationFailed, text)
    })
}

pub(super) fn headers(stored: &Value) -> BTreeMap<String, String> {
    let entries = stored.entries().into_iter().flatten();
    entries.filter_map(|(name, value)| Some((name.to_string(), value.text()?))).collect()
}

/// A message in a builder. Its body is serialized at once, so the builder borrows nothing.
#[derive(Debug)]
pub(super) struct Draft {
    body: Result<Body>,
    pub(super) message_type: String,
    pub(super) headers: BTreeMap<String, String>,
}

impl Draft {
    pub(super) fn new<T: Serialize + ?Sized>(body: &T) -> Self {
        Self { body: encode(body), message_type: DEFAULT.into(), headers: BTreeMap::new() }
    }

    pub(super) fn finish(self, ids: &dyn Ids) -> Result<OutgoingMessage> {
        let headers = (!self.headers.is_empty()).then(|| format::text_object(&self.headers).into());
        Ok(OutgoingMessage { message_type: self.message_type.into(), id: ids.uuid(), headers, body: self.body? })
    }
}
