//! An enum's value as a message: the variant's name is the message type, and its content is the body.

use std::rc::Rc;

use serde::de::value::{Error, StrDeserializer};
use serde::de::{DeserializeOwned, Deserializer, Error as _, Visitor};

use super::shape::Shape;
use crate::base::{Body, Value};
use crate::model::DEFAULT;

type Names = &'static [&'static str];

/// The names of the variants. `None` unless serde reads `E` as an externally tagged enum.
pub(super) fn names<E: DeserializeOwned>() -> Option<Names> {
    let mut names = None;
    // A probe has no value to give.
    let _ = E::deserialize(Probe(&mut names));
    names
}

/// Whether `E` has a variant of this name with content.
pub(super) fn has_content<E: DeserializeOwned>(name: &str) -> bool {
    // A bare name is the whole of a unit variant.
    is_of::<E>(name) && E::deserialize(StrDeserializer::<Error>::new(name)).is_err()
}

/// Whether a message of this type is a variant of `E`, rather than a whole `E`.
pub(super) fn is_of<E: DeserializeOwned>(message_type: &str) -> bool {
    message_type != DEFAULT && names::<E>().is_some_and(|names| names.contains(&message_type))
}

/// The variant with `#[serde(other)]`, which stands for all that `E` lacks.
pub(super) fn other<E: DeserializeOwned>() -> Option<E> {
    // No variant has this name, because no message type may have it.
    names::<E>().and_then(|_| E::deserialize(StrDeserializer::<Error>::new("")).ok())
}

/// The name and the content of a serialized variant. A unit variant has no body.
pub(super) fn split(variant: &Value) -> Option<(Rc<str>, Value)> {
    if let Some(name) = variant.text() {
        return Some((name.into(), Value::undefined()));
    }
    let [entry] = variant.entries()?.try_into().ok()?;
    Some(entry)
}

/// [`split`] for a body.
pub(super) fn split_body(body: &Body) -> Option<(Rc<str>, Body)> {
    let (name, content) = split(&body.value.value())?;
    Some((name, Body { value: content.into(), ..*body }))
}

pub(super) fn join(name: &str, content: Value) -> Value {
    Shape::Object(vec![(name.into(), content)]).into()
}

/// Notes the names that a derived `Deserialize` passes to `deserialize_enum`.
struct Probe<'a>(&'a mut Option<Names>);

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(Error::custom("a probe has no value"))
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &'static str, names: Names, visitor: V) -> Result<V::Value, Error> {
        *self.0 = Some(names);
        self.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}
