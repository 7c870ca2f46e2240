//! Bodies and headers, to and from the engine's values.

use std::any::type_name;
use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::contract::Sends;
use super::error::{ClientError, Result};
use super::platform::format;
use super::shape::Shape;
use super::variant;
use crate::base::{Body, ErrorCode, Ids, Value};
use crate::model::series::{SCHEDULED_FOR, SERIES};
use crate::model::{DEFAULT, OutgoingMessage};

/// The packings of the npm package that Rust can read: see `pkg/src/broker/body/blobs.ts`.
const AS_IS: u32 = 0;
const WITH_BYTES: u32 = 1;

pub(super) fn encode<T: Serialize + ?Sized>(body: &T) -> Result<Body> {
    let (value, size) = format::serialize(body).map_err(|problem| {
        let text = format!("This `{}` can't be serialized: {problem}.", type_name::<T>());
        ClientError::new(ErrorCode::NotCloneable, text)
    })?;
    Ok(Body { value: value.into(), packing: AS_IS, size })
}

/// Reads a message's body. If `T` is an enum with a variant named like the message type, the body is its content.
pub(super) fn decode<T: DeserializeOwned>(message_type: &str, value: &Value, packing: u32) -> Result<T> {
    if !variant::is_of::<T>(message_type) {
        let other = || variant::other().filter(|_| names_other_variant::<T>(message_type, value, packing));
        return decode_named("body", value, packing).or_else(|error| other().ok_or(error));
    }
    let body = unpack(value, packing).and_then(|body| {
        format::deserialize(&variant::join(message_type, Value::clone(&body))).or_else(|problem| {
            // An untyped `send` with a `message_type` has stored the whole enum.
            let is_whole = variant::split(&body).is_some_and(|(name, _)| *name == *message_type);
            if is_whole { format::deserialize(&body) } else { Err(problem) }
        })
    });
    body.map_err(|problem| unreadable::<T>("body", &problem))
}

/// Whether a message is no `T` because it has a variant that an enum lacks, as its type or anywhere in its body.
pub(super) fn has_unknown_variant<T: DeserializeOwned>(message_type: &str, value: &Value, packing: u32) -> bool {
    let Ok(body) = unpack(value, packing).map(Cow::into_owned) else { return false };
    if format::is_too_deep(&body) {
        return false;
    }
    let whole = if variant::is_of::<T>(message_type) { variant::join(message_type, body) } else { body };
    names_other_variant::<T>(message_type, value, packing)
        || T::deserialize(Shape::from(whole)).is_err_and(|error| error.is_unknown_variant)
}

/// Whether a message that is no `T` has the form of a variant that the enum `T` lacks.
fn names_other_variant<T: DeserializeOwned>(message_type: &str, value: &Value, packing: u32) -> bool {
    let (Some(names), Ok(body)) = (variant::names::<T>(), unpack(value, packing)) else { return false };
    let is_lacking = variant::split(&body).map_or(message_type != DEFAULT, |(name, _)| !names.contains(&&*name));
    is_lacking && !variant::is_of::<T>(message_type)
}

/// `name` is what the error calls the value.
pub(super) fn decode_named<T: DeserializeOwned>(name: &str, value: &Value, packing: u32) -> Result<T> {
    unpack(value, packing)
        .and_then(|body| format::deserialize(&body))
        .map_err(|problem| unreadable::<T>(name, &problem))
}

fn unpack(value: &Value, packing: u32) -> Result<Cow<'_, Value>, String> {
    match packing {
        AS_IS => Ok(Cow::Borrowed(value)),
        WITH_BYTES => Ok(Cow::Owned(value.field("value"))),
        _ => Err("it is still in the staging store of an outbox".into()),
    }
}

fn unreadable<T>(name: &str, problem: &str) -> ClientError {
    let text = format!("The {name} can't be read as `{}`: {problem}.", type_name::<T>());
    ClientError::new(ErrorCode::ValidationFailed, text)
}

pub(super) fn headers(stored: &Value) -> BTreeMap<String, String> {
    let entries =
        stored.entries().into_iter().flatten().filter(|(name, _)| ![SERIES, SCHEDULED_FOR].contains(&&**name));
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

    /// For a conversation that sends `S`.
    pub(super) fn of<S: Sends<B>, B: Serialize + ?Sized>(body: &B) -> Self {
        let mut draft = Self::new(body);
        if S::IS_VARIANT
            && let Some((name, content)) = draft.body.as_ref().ok().and_then(variant::split_body)
        {
            draft.message_type = name.to_string();
            draft.body = Ok(content);
        }
        draft
    }

    pub(super) fn finish(self, ids: &dyn Ids) -> Result<OutgoingMessage> {
        let headers = (!self.headers.is_empty()).then(|| format::text_object(&self.headers).into());
        Ok(OutgoingMessage { message_type: self.message_type.into(), id: ids.uuid(), headers, body: self.body? })
    }
}
