//! Compares the input of a start with that of the run which has its id.

use std::rc::Rc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::base::{Body, Value};
use crate::client::body::{decode_named, encode};
use crate::client::shape::Shape;

/// A `HashSet` with two items keeps their order this often in a row only by a negligible chance.
const ROUND_TRIPS: usize = 64;

/// Each input is read as an `I` and written again, so a field that a release has added with a default is no difference.
pub(super) fn is_same<I: Serialize + DeserializeOwned>(given: &Body, stored: &Body) -> bool {
    let canonical = |body: &Body| {
        let input: I = decode_named("input", &body.value.value(), body.packing).ok()?;
        Some(Canonical::of(encode(&input).ok()?.value.value()))
    };
    let (Some(one), Some(other)) = (canonical(given), canonical(stored)) else { return false };
    // serde writes a set as a list. Only a round trip shows that `I` does not keep a list's order.
    one == other
        || (one.clone().sorted() == other.sorted()
            && (0..ROUND_TRIPS).any(|_| canonical(given).is_some_and(|again| again != one)))
}

/// A value whose maps are sorted, because two equal `HashMap`s have different orders.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Canonical {
    Nothing,
    Bool(bool),
    Number(u64),
    Text(Rc<str>),
    Bytes(Vec<u8>),
    List(Vec<Self>),
    Map(Vec<(Self, Self)>),
}

impl Canonical {
    fn of(value: Value) -> Self {
        match value.into() {
            Shape::Undefined | Shape::Null | Shape::Other(_) => Self::Nothing,
            Shape::Bool(flag) => Self::Bool(flag),
            Shape::Number(number) => Self::Number(number.to_bits()),
            Shape::BigInt(text) | Shape::Text(text) => Self::Text(text),
            Shape::Bytes(bytes) => Self::Bytes(bytes),
            Shape::List(items) => Self::List(items.into_iter().map(Self::of).collect()),
            Shape::Object(fields) => Self::map(fields.into_iter().map(|(name, value)| (Self::Text(name), value))),
            Shape::Map(entries) => Self::map(entries.into_iter().map(|(key, value)| (Self::of(key), value))),
        }
    }

    /// With its lists sorted too.
    fn sorted(self) -> Self {
        match self {
            Self::List(items) => {
                let mut items: Vec<_> = items.into_iter().map(Self::sorted).collect();
                items.sort_unstable();
                Self::List(items)
            }
            Self::Map(entries) => Self::Map(entries.into_iter().map(|(key, value)| (key, value.sorted())).collect()),
            other => other,
        }
    }

    fn map(entries: impl Iterator<Item = (Self, Value)>) -> Self {
        let mut entries: Vec<_> = entries.map(|(key, value)| (key, Self::of(value))).collect();
        entries.sort_unstable();
        Self::Map(entries)
    }
}
