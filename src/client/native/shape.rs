//! JavaScript's values outside a browser.
//!
//! `Value` has no BigInt and no `Map`. Each is an object with the same name twice, which no real object has.

use std::collections::HashMap;
use std::hash::Hash;

use crate::base::Value;
use crate::client::shape::{Shape, index, is_object, pairs};

fn marked(content: Value) -> Value {
    Value::object(vec![("", Value::Null), ("", content)])
}

impl From<Value> for Shape {
    fn from(value: Value) -> Self {
        match value {
            Value::Undefined => Self::Undefined,
            Value::Null => Self::Null,
            Value::Bool(flag) => Self::Bool(flag),
            Value::Number(number) => Self::Number(number),
            Value::Text(text) => Self::Text(text),
            Value::Bytes(bytes) => Self::Bytes(bytes.to_vec()),
            Value::List(items) => Self::List(items),
            Value::Object(fields) => match fields.as_slice() {
                [(one, _), (other, Value::Text(digits))] if one == other => Self::BigInt(digits.clone()),
                [(one, _), (other, Value::List(pairs))] if one == other => {
                    Self::Map(pairs.iter().map(|pair| (pair.item(0), pair.item(1))).collect())
                }
                _ => Self::Object(fields),
            },
        }
    }
}

impl From<Shape> for Value {
    fn from(shape: Shape) -> Self {
        match shape {
            Shape::Undefined | Shape::Other(_) => Self::Undefined,
            Shape::Null => Self::Null,
            Shape::Bool(flag) => Self::Bool(flag),
            Shape::Number(number) => Self::Number(number),
            Shape::BigInt(digits) => marked(Self::Text(digits)),
            Shape::Text(text) => Self::Text(text),
            Shape::Bytes(bytes) => Self::Bytes(bytes.into()),
            Shape::List(items) => Self::List(items),
            Shape::Object(fields) => {
                let mut fields = distinct(fields, |name| Some(name.clone()));
                // JavaScript lists the names that are array indexes first, by their number.
                fields.sort_by_key(|(name, _)| index(name).unwrap_or(u32::MAX));
                Self::Object(fields)
            }
            Shape::Map(entries) => {
                // A `Map` turns the key -0 into 0, and takes no two objects for the same key.
                let key = |key: Self| if key.number() == Some(0.0) { Self::Number(0.0) } else { key };
                let entries = entries.into_iter().map(|(given, value)| (key(given), value)).collect();
                let identity = |key: &Self| (!is_object(&key.clone().into())).then(|| format!("{key:?}"));
                marked(Self::List(pairs(distinct(entries, identity))))
            }
        }
    }
}

/// A repeated key keeps its first place and its last value.
fn distinct<K, I: Eq + Hash>(entries: Vec<(K, Value)>, identity: impl Fn(&K) -> Option<I>) -> Vec<(K, Value)> {
    let (mut kept, mut places) = (Vec::new(), HashMap::new());
    for entry in entries {
        let place = identity(&entry.0).map(|identity| *places.entry(identity).or_insert(kept.len()));
        match place.and_then(|place| kept.get_mut(place)) {
            Some(earlier) => *earlier = entry,
            None => kept.push(entry),
        }
    }
    kept
}
