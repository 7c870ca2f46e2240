//! A delayed message as serde writes and reads it. Applications store this form, so any change needs a new [`Version`].

use std::collections::BTreeMap;
use std::rc::Rc;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

use super::delayed::DelayedMessage;
use super::format_rules::deeper;
use super::shape::Shape;
use crate::base::{Body, Value};
use crate::model;

const VERSION: &str = "v1";

/// The key of the record. A field would not be read first from a store that sorts the fields.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Version;

impl<'de> Deserialize<'de> for Version {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match String::deserialize(deserializer)?.as_str() {
            VERSION => Ok(Self),
            other => Err(de::Error::custom(format!(
                "VersionTooNew: the delayed message has the format {other:?}, not {VERSION:?}: a newer version of pocket-broker may have saved it"
            ))),
        }
    }
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Record {
    message_id: Rc<str>,
    destination: Rc<str>,
    time: Number,
    number_of_retries: u64,
    headers: Option<Vec<Token>>,
    properties: BTreeMap<Rc<str>, Rc<str>>,
    body: Vec<Token>,
    packing: u32,
    size: Number,
}

/// Saved as text, because JSON has no NaN, and serde_json may read a number's last digit wrong.
struct Number(f64);

impl Serialize for Number {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(format!("{:?}", self.0).trim_end_matches(".0"))
    }
}

impl<'de> Deserialize<'de> for Number {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map(Self).map_err(de::Error::custom)
    }
}

/// A value is a flat list of these. Nested, a deep body would be more than serde_json reads back.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
enum Token {
    Undefined,
    Null,
    Bool(bool),
    Number(Number),
    BigInt(Rc<str>),
    Text(Rc<str>),
    Bytes(Vec<u8>),
    /// So many items follow.
    List(usize),
    /// A value follows for each name.
    Object(Vec<Rc<str>>),
    /// So many keys follow, each with its value.
    Map(usize),
}

fn flatten(value: Value, depth: u32, tokens: &mut Vec<Token>) -> Result<(), String> {
    let (token, parts) = match value.into() {
        Shape::Undefined => (Token::Undefined, vec![]),
        Shape::Null => (Token::Null, vec![]),
        Shape::Bool(flag) => (Token::Bool(flag), vec![]),
        Shape::Number(number) => (Token::Number(Number(number)), vec![]),
        Shape::BigInt(digits) => (Token::BigInt(digits), vec![]),
        Shape::Text(text) => (Token::Text(text), vec![]),
        Shape::Bytes(bytes) => (Token::Bytes(bytes), vec![]),
        Shape::List(items) => (Token::List(items.len()), items),
        Shape::Object(fields) => {
            let (names, values) = fields.into_iter().unzip();
            (Token::Object(names), values)
        }
        Shape::Map(entries) => (Token::Map(entries.len()), entries.into_iter().flat_map(<[_; 2]>::from).collect()),
        Shape::Other(kind) => return Err(format!("it has a JavaScript {kind}, which only `JsValue::from` keeps")),
    };
    tokens.push(token);
    for part in parts {
        flatten(part, deeper(depth)?, tokens)?;
    }
    Ok(())
}

fn rebuild(tokens: &mut impl Iterator<Item = Token>, depth: u32) -> Result<Value, String> {
    let token = tokens.next().ok_or("a value is missing")?;
    let mut part = || rebuild(tokens, deeper(depth)?);
    Ok(Value::from(match token {
        Token::Undefined => Shape::Undefined,
        Token::Null => Shape::Null,
        Token::Bool(flag) => Shape::Bool(flag),
        Token::Number(Number(number)) => Shape::Number(number),
        Token::BigInt(digits) if is_integer(&digits) => Shape::BigInt(digits),
        Token::BigInt(other) => return Err(format!("{other:?} is not an integer")),
        Token::Text(text) => Shape::Text(text),
        Token::Bytes(bytes) => Shape::Bytes(bytes),
        Token::List(count) => Shape::List((0..count).map(|_| part()).collect::<Result<_, _>>()?),
        Token::Object(names) => {
            Shape::Object(names.into_iter().map(|name| Ok((name, part()?))).collect::<Result<_, String>>()?)
        }
        Token::Map(count) => Shape::Map((0..count).map(|_| Ok((part()?, part()?))).collect::<Result<_, String>>()?),
    }))
}

fn is_integer(text: &str) -> bool {
    let digits = text.strip_prefix('-').unwrap_or(text);
    !digits.is_empty() && digits.bytes().all(|digit| digit.is_ascii_digit())
}

/// The form is the same natively and in a browser, and keeps the body exactly, also in JSON. It fails for a JavaScript
/// value that serde has no type for, such as a `Blob` or a `Date`.
impl Serialize for DelayedMessage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(message) = self;
        let failed =
            |problem| ser::Error::custom(format!("the delayed message {} can't be saved: {problem}", self.id()));
        let tokens = |value| {
            let mut tokens = Vec::new();
            flatten(value, 0, &mut tokens).map(|()| tokens).map_err(failed)
        };
        let record = Record {
            message_id: Rc::clone(&message.message_id),
            destination: Rc::clone(&message.destination),
            time: Number(message.time),
            number_of_retries: message.number_of_retries,
            headers: message.headers.as_ref().map(|headers| tokens(headers.value())).transpose()?,
            properties: message.properties.iter().cloned().collect(),
            body: tokens(message.body.value.value())?,
            packing: message.body.packing,
            size: Number(message.body.size),
        };
        serializer.collect_map([(VERSION, record)])
    }
}

/// It fails for a record that is damaged, or has the format of a newer version.
impl<'de> Deserialize<'de> for DelayedMessage {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let record = BTreeMap::<Version, Record>::deserialize(deserializer)?.remove(&Version);
        let record = record.ok_or_else(|| de::Error::missing_field(VERSION))?;
        let id = &record.message_id;
        let damaged = |problem| de::Error::custom(format!("the delayed message {id} is damaged: {problem}"));
        let value = |tokens: Vec<Token>| {
            let mut tokens = tokens.into_iter();
            let value = rebuild(&mut tokens, 0).map_err(damaged)?;
            if tokens.next().is_none() { Ok(value.into()) } else { Err(damaged("a value is left over".into())) }
        };
        Ok(Self(model::DelayedMessage {
            message_id: Rc::clone(id),
            destination: record.destination,
            time: record.time.0,
            headers: record.headers.map(value).transpose()?,
            properties: record.properties.into_iter().collect(),
            body: Body { value: value(record.body)?, packing: record.packing, size: record.size.0 },
            number_of_retries: record.number_of_retries,
        }))
    }
}
