//! The format of the npm package devalue, for the values that serde has a type for.
//!
//! It is a JSON array of values, of which the first is the root. A list or an object holds the indexes of its parts. An
//! array that begins with a string is a value of that type. A few values have a negative index, and no entry.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value as Json, json};

use super::wire_body::{BYTES, Decoder, Problem, json_number, shortened};
use crate::base::Value;
use crate::client::format_rules::{WORD, deeper};
use crate::client::shape::Shape;

const UNDEFINED: i64 = -1;
const HOLE: i64 = -2;
const SPARSE: i64 = -7;
const NUMBERS: [(i64, f64); 4] = [(-3, f64::NAN), (-4, f64::INFINITY), (-5, f64::NEG_INFINITY), (-6, -0.0)];

pub(super) fn stringify(value: Value) -> Result<String, Problem> {
    let mut values = Vec::new();
    let root = flatten(value, 0, &mut values)?;
    Ok(if values.is_empty() { root } else { values.into() }.to_string())
}

/// Adds a value and its parts, and returns its index.
fn flatten(value: Value, depth: u32, values: &mut Vec<Json>) -> Result<Json, Problem> {
    let shape = Shape::from(value);
    match shape {
        Shape::Undefined => return Ok(UNDEFINED.into()),
        Shape::Number(number) if let Some(index) = index_of(number) => return Ok(index.into()),
        _ => {}
    }
    let index = values.len();
    values.push(Json::Null);
    let mut part = |part| flatten(part, deeper(depth).map_err(Problem::Unsupported)?, values);
    let entry = match shape {
        Shape::Undefined | Shape::Null => Json::Null,
        Shape::Bool(flag) => flag.into(),
        Shape::Number(number) => json_number(number).unwrap_or_default(),
        Shape::BigInt(digits) => json!(["BigInt", *digits]),
        Shape::Text(text) => (*text).into(),
        Shape::Bytes(bytes) => {
            values.push(json!(["ArrayBuffer", BASE64_STANDARD.encode(bytes)]));
            json!([BYTES, index + 1])
        }
        Shape::List(items) => items.into_iter().map(part).collect::<Result<_, _>>()?,
        Shape::Object(fields) if fields.iter().any(|(name, _)| &**name == "__proto__") => {
            return Err(Problem::unsupported("field named __proto__"));
        }
        Shape::Object(fields) => {
            fields.into_iter().map(|(name, value)| Ok((name.to_string(), part(value)?))).collect::<Result<_, _>>()?
        }
        Shape::Map(entries) => {
            let parts = entries.into_iter().flat_map(<[_; 2]>::from).map(part);
            std::iter::once(Ok("Map".into())).chain(parts).collect::<Result<Vec<Json>, _>>()?.into()
        }
        Shape::Other(kind) => return Err(Problem::unsupported(&kind)),
    };
    if let Some(place) = values.get_mut(index) {
        *place = entry;
    }
    Ok(index.into())
}

fn index_of(number: f64) -> Option<i64> {
    let is_same = |other: f64| other.to_bits() == number.to_bits() || (other.is_nan() && number.is_nan());
    NUMBERS.into_iter().find(|(_, other)| is_same(*other)).map(|(index, _)| index)
}

pub(super) fn parse(text: &str, decoder: &mut Decoder) -> Result<Value, Problem> {
    match serde_json::from_str(text).map_err(|_| malformed())? {
        Json::Array(values) => Parser { values: &values, decoder }.value(&0.into(), 0),
        root => Parser { values: &[], decoder }.value(&root, 0),
    }
}

fn malformed() -> Problem {
    Problem::Malformed("`body` is not in the format of devalue".into())
}

fn as_index(json: &Json) -> Result<usize, Problem> {
    json.as_u64().and_then(|index| index.try_into().ok()).ok_or_else(malformed)
}

struct Parser<'a> {
    values: &'a [Json],
    decoder: &'a mut Decoder,
}

impl<'a> Parser<'a> {
    fn entry(&self, index: &Json) -> Result<&'a Json, Problem> {
        self.values.get(as_index(index)?).ok_or_else(malformed)
    }

    fn value(&mut self, index: &Json, depth: u32) -> Result<Value, Problem> {
        self.decoder.add(WORD)?;
        let shape = match index.as_i64().ok_or_else(malformed)? {
            UNDEFINED => Shape::Undefined,
            HOLE | SPARSE => return Err(Problem::unsupported("Array with holes")),
            index if let Some((_, number)) = NUMBERS.into_iter().find(|(own, _)| *own == index) => {
                Shape::Number(number)
            }
            _ => match self.entry(index)? {
                Json::Array(parts) => self.array(parts, deeper(depth).map_err(Problem::Unsupported)?)?,
                Json::Object(fields) => {
                    let depth = deeper(depth).map_err(Problem::Unsupported)?;
                    let fields =
                        fields.iter().map(|(name, at)| Ok((self.decoder.text(name)?.into(), self.value(at, depth)?)));
                    Shape::Object(fields.collect::<Result<_, Problem>>()?)
                }
                leaf => return self.decoder.json(leaf, depth),
            },
        };
        Ok(shape.into())
    }

    /// A list, or a value of a named type.
    fn array(&mut self, parts: &[Json], depth: u32) -> Result<Shape, Problem> {
        let [Json::String(kind), content @ ..] = parts else {
            return parts.iter().map(|at| self.value(at, depth)).collect::<Result<_, _>>().map(Shape::List);
        };
        match (kind.as_str(), content) {
            ("BigInt", [Json::String(digits)]) => {
                let digits = self.decoder.text(digits)?;
                let fits = digits.parse().map(|n: i128| n.to_string()).or(digits.parse().map(|n: u128| n.to_string()));
                Ok(Shape::BigInt(fits.map_err(|_| Problem::unsupported("BigInt of more than 128 bits"))?.into()))
            }
            ("Map", _) if let (pairs, []) = content.as_chunks() => {
                let entries = pairs.iter().map(|[key, value]| Ok((self.value(key, depth)?, self.value(value, depth)?)));
                entries.collect::<Result<_, _>>().map(Shape::Map)
            }
            ("ArrayBuffer", _) => self.buffer(parts).map(Shape::Bytes),
            (BYTES, [buffer, range @ ..]) => {
                let bytes = self.buffer(self.entry(buffer)?.as_array().ok_or_else(malformed)?)?;
                let [offset, length] = range else { return Ok(Shape::Bytes(bytes)) };
                let rest = bytes.get(as_index(offset)?..).ok_or_else(malformed)?;
                Ok(Shape::Bytes(rest.get(..as_index(length)?).ok_or_else(malformed)?.to_vec()))
            }
            ("BigInt" | "Map" | BYTES, _) => Err(malformed()),
            (other, _) => Err(Problem::unsupported(&shortened(other))),
        }
    }

    fn buffer(&mut self, parts: &[Json]) -> Result<Vec<u8>, Problem> {
        match parts {
            [kind, Json::String(text)] if kind == "ArrayBuffer" => self.decoder.base64(text),
            _ => Err(malformed()),
        }
    }
}
